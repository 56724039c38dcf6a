package commitlog

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// knownEnds spares the start after a clean stop all reads of segments and indexes. It has a fingerprint of each log's end, and
// the offset from which the log's leader epochs are confirmed. Readers check the last batches like all others.
//
// The file is only a hint. It gets no fsync and needs no version: a log whose fingerprint is missing is read.
//
//	for each log: uint64 fingerprint, int64 offset
type knownEnds map[uint64]cluster.Offset

const (
	knownEndsName = "known-log-ends" // in each log directory
	knownEndSize  = 16
)

// takeKnownEnds reads the file and deletes it.
func takeKnownEnds(d *logdir.Directory) knownEnds {
	ends, path := knownEnds{}, filepath.Join(d.Path, knownEndsName)
	data, err := vfs.ReadWhile(d.FS, path, func(beginning []byte, _ int64) bool { return int64(len(beginning)) < d.LogCount.Load()*knownEndSize })
	if err != nil {
		return nil
	}
	_ = d.FS.Remove(path) // the next stop replaces it
	if !d.CleanShutdown {
		return nil
	}
	for ; len(data) >= knownEndSize; data = data[knownEndSize:] {
		ends[binary.BigEndian.Uint64(data)] = cluster.Offset(binary.BigEndian.Uint64(data[8:]))
	}
	return ends
}

// writeKnownEnds follows the flushes of a clean stop.
func (k *keeper) writeKnownEnds() {
	logs := slices.Collect(k.logs)
	entries := make([][]byte, len(logs))
	var group errgroup.Group
	group.SetLimit(k.m.threads(closingThreads)) // the inodes of idle logs may not be cached
	for i, l := range logs {
		group.Go(func() error {
			entries[i] = l.knownEnd()
			return nil
		})
	}
	_ = group.Wait()
	_ = vfs.WriteFile(k.dir.FS, filepath.Join(k.dir.Path, knownEndsName), slices.Concat(entries...), false) // only a hint
}

// fingerprintOf changes with the log's end and its leader epochs, and with any write to its last segment or that one's index.
func fingerprintOf(tp cluster.TopicPartition, epochs []epochEntry, last *segment, end cluster.Offset) (fingerprint uint64, ok bool) {
	text := fmt.Appendf(encodeEpochs(epochs), "%s %d %d", tp, last.base, end)
	for _, f := range []*cachedFile{&last.log, &last.index.offsets.file} {
		info, err := last.files.fs.Stat(f.path())
		if err != nil {
			return 0, false
		}
		text = fmt.Appendf(text, " %d %d", info.Size(), info.ModTime().UnixNano())
	}
	sum := fnv.New64a()
	sum.Write(text)
	return sum.Sum64(), true
}

// knownEnd returns the entry for a log; none if the next start should read the log.
func (l *Log) knownEnd() []byte {
	now := l.published.view()
	fingerprint, ok := fingerprintOf(l.location.tp, l.epochs.list(), now.active(), now.end)
	if !ok || len(l.Damages()) > 0 {
		return nil
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, fingerprint), uint64(l.checker.confirmedEpochs.endlessFrom()))
}

// lookUp reports whether a log ends as it did at the stop, and returns the offset from which its leader epochs were confirmed.
func (ends knownEnds) lookUp(tp cluster.TopicPartition, epochs []epochEntry, last *segment, end cluster.Offset) (confirmedFrom cluster.Offset, known bool) {
	if len(ends) == 0 {
		return 0, false
	}
	fingerprint, ok := fingerprintOf(tp, epochs, last, end)
	confirmedFrom, known = ends[fingerprint]
	return confirmedFrom, ok && known
}
