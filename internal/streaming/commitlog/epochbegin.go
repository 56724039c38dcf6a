package commitlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"strings"
	"sync"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// EpochBegin says where in this log a leader epoch began that this broker led: at Start, right
// after a record of epoch Before. The leader notes it before it commits records that earlier
// leaders have left (partition.Replica.PendingEpochBegin). After restarts, it shows the
// controller which logs have the same records as that leader's. It does not describe the current
// log, so it stays true: truncation and recovery do not change it.
//
// The file leader-epoch-begin holds the latest one. The epoch cache's checkpoint has no room for
// it: it must agree with the records, and an epoch without a record is dropped from it. Apache's
// brokers ignore files with other names. The file is one line, with a checksum over everything
// before the checksum:
//
//	<format version 0> <Epoch> <Before> <Start> <CRC-32C, 8 hexadecimal digits> \n
type EpochBegin struct {
	Epoch, Before cluster.LeaderEpoch
	Start         cluster.Offset
}

// epochBegin caches a log's note. The mutex ensures that the file is written in the order of the
// epochs. It is taken before Log.maintenance.
type epochBegin struct {
	sync.Mutex
	read   bool
	latest EpochBegin // Epoch is NoLeaderEpoch: none
}

var noEpochBegin = EpochBegin{cluster.NoLeaderEpoch, cluster.NoLeaderEpoch, cluster.NoOffset}

const epochBeginVersion = 0

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (b EpochBegin) encode() []byte {
	text := fmt.Appendf(nil, "%d %d %d %d ", epochBeginVersion, b.Epoch, b.Before, b.Start)
	return fmt.Appendf(text, "%08x\n", crc32.Checksum(text, castagnoli))
}

func decodeEpochBegin(data []byte) (EpochBegin, error) {
	text := string(data)
	const sumSize = 9 // with the line's end
	if len(text) < sumSize || !strings.HasSuffix(text, "\n") {
		return noEpochBegin, errors.New("the line is incomplete")
	}
	content := text[:len(text)-sumSize]
	if sum := fmt.Sprintf("%08x\n", crc32.Checksum([]byte(content), castagnoli)); sum != text[len(content):] {
		return noEpochBegin, fmt.Errorf("computed checksum %q, but the line has %q", strings.TrimSpace(sum), strings.TrimSpace(text[len(content):]))
	}
	var version int
	found := noEpochBegin
	if _, err := fmt.Sscanf(content, "%d %d %d %d ", &version, &found.Epoch, &found.Before, &found.Start); err != nil || version != epochBeginVersion {
		return noEpochBegin, fmt.Errorf("%.80q is not of format version %d", content, epochBeginVersion)
	}
	if found.Epoch < 0 || found.Before < cluster.NoLeaderEpoch || found.Before >= found.Epoch || found.Start < 0 {
		return noEpochBegin, fmt.Errorf("invalid values: epoch %d, start offset %d, previous epoch %d", found.Epoch, found.Start, found.Before)
	}
	return found, nil
}

// EpochBegin returns the note that NoteEpochBegin wrote last, in this or an earlier process. ok is
// false if there is none.
func (l *Log) EpochBegin() (begin EpochBegin, ok bool) {
	l.begin.Lock()
	defer l.begin.Unlock()
	l.begin.loadLocked(l.location)
	return l.begin.latest, l.begin.latest.Epoch != cluster.NoLeaderEpoch
}

// loadLocked reads the file when it is first needed.
func (b *epochBegin) loadLocked(h *location) {
	if b.read {
		return
	}
	path := h.filePath(epochBeginName)
	data, err := vfs.ReadSmall(h.files.fs, path)
	b.latest = noEpochBegin
	if err == nil {
		b.latest, err = decodeEpochBegin(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.dir().Logger.Warn("leader-epoch-begin unreadable; ignoring it", "path", path, "error", err)
	}
	b.read = true
}

// NoteEpochBegin writes the note so that it survives the end of the process. With durable, it also
// survives a power loss. Without, it is as safe as the records that it is written for.
func (l *Log) NoteEpochBegin(begin EpochBegin, durable bool) error {
	l.begin.Lock()
	defer l.begin.Unlock()
	if err := l.Failed(); err != nil { // a deletion waits for the lock: nothing is written into the next log of this name
		return err
	}
	l.begin.loadLocked(l.location)
	if begin.Epoch <= l.begin.latest.Epoch {
		return nil // a later note was written first
	}
	path := l.location.filePath(epochBeginName)
	write := func() error {
		if durable {
			return vfs.ReplaceFile(l.location.files.fs, path, begin.encode(), true)
		}
		temporary := path + ".tmp"
		if err := vfs.WriteFile(l.location.files.fs, temporary, begin.encode(), false); err != nil {
			return err
		}
		return l.location.files.fs.Rename(temporary, path)
	}
	if err := write(); err != nil {
		return l.location.fail(fmt.Errorf("write %s: %w", path, err))
	}
	l.begin.latest = begin
	return nil
}
