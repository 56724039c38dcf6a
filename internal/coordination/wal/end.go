package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"understudy/internal/platform/vfs"
)

// endFile, in the folder of the log, says how far the log has gone. Without it, a segment that has lost its end looks like
// one whose last write a crash has interrupted. It is one line of a fixed length, which is overwritten in place:
//
//	SETTLED SYNCED CRC
//
// Both numbers are lower bounds, so an outdated, damaged or missing file only makes a start check less.
const endFile = "end"

// logEnd has the sequences of two frames that were durable; 0 if none is known.
type logEnd struct {
	// settled is the last frame at the last start or clean stop. The log must have it.
	settled uint64
	// synced follows the writes. A copy of a running member can end before it, but has no zeros in its place.
	synced uint64
}

// endEveryBytes is how much the log grows between two writes of endFile.
const endEveryBytes = 4096

func (l *Log) endPath() string { return filepath.Join(l.dir, "log", endFile) }

func (e logEnd) sum() uint32 { return sumOf([]uint64{e.settled, e.synced}) }

func (l *Log) readEnd() error {
	data, err := vfs.ReadSmall(l.fs, l.endPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var end logEnd
	var sum uint32
	if n, _ := fmt.Sscan(string(data), &end.settled, &end.synced, &sum); n == 3 && sum == end.sum() {
		l.end = end
	}
	return err
}

// checkEnd returns an error if the frames that were read end too early. zeroed says that zeros follow them.
func (l *Log) checkEnd(s *segment, valid int, zeroed bool) error {
	reached := l.end.settled
	if zeroed {
		reached = l.end.synced
	}
	if l.sequence > reached {
		return nil
	}
	return &CorruptionError{File: s.path, Offset: int64(valid), Cause: fmt.Sprintf("the log has lost its end: it has %d of at least %d "+
		"writes (if the rest exists nowhere else, delete %s to start without it)", l.sequence-1, reached, l.endPath())}
}

// writeEnd notes the last frame, which must be durable. It does not sync.
func (l *Log) writeEnd() (err error) {
	if l.endFile == nil {
		if l.endFile, err = l.fs.OpenFile(l.endPath()); err != nil {
			return err
		}
	}
	l.end.synced = l.sequence - 1
	_, err = l.endFile.WriteAt(fmt.Appendf(nil, "%20d %20d %10d\n", l.end.settled, l.end.synced, l.end.sum()), 0)
	return err
}

// settle makes every later start require the frames so far, which must be durable. On a full disk, the older numbers stay.
func (l *Log) settle() error {
	isNew := l.end == logEnd{}
	l.end.settled = l.sequence - 1
	err := l.writeEnd()
	if err == nil {
		err = l.endFile.Sync()
	}
	if err == nil && isNew {
		err = l.fs.SyncDir(filepath.Dir(l.endPath()))
	}
	if vfs.IsFull(err) {
		return nil
	}
	return err
}
