package commitlog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// epochHistory has the leader epochs of the records that a log has deleted from its beginning. A follower
// that returns late deletes its records below the leader's start. Usually the leader has had the same ones. After
// an accident it can have had others at these offsets, and the follower has the only copy. The epochs tell the two
// cases apart. The epoch cache has no room for them: Apache's checkpoint begins at the log's start.
//
// The file leader-epoch-history is an encoded cluster.LogTail, whose Committed is end, and a CRC-32C of that.
// A history that does not reach the log's start is dropped: another program has deleted records since.
type epochHistory struct {
	epochs []epochEntry   // never changed in place; the last one is in force up to end
	end    cluster.Offset // at most the log's start
	dirty  bool           // it differs from the file
}

// historyMax is how many epochs a history keeps, the latest ones.
const historyMax = 256

// extend continues the history up to a new start, with the entries of the cache.
func (h *epochHistory) extend(entries []epochEntry, start cluster.Offset) {
	if start <= h.end {
		return
	}
	epochs := slices.Clone(h.epochs)
	if entries[0].start > h.end {
		epochs = nil
	}
	for i, e := range entries {
		if e.start >= start || i+1 < len(entries) && entries[i+1].start <= h.end {
			continue
		}
		if n := len(epochs); n > 0 && e.epoch < epochs[n-1].epoch { // see markerFile
			epochs = nil
		}
		if n := len(epochs); n == 0 || e.epoch > epochs[n-1].epoch {
			epochs = append(epochs, epochEntry{e.epoch, max(e.start, h.end)})
		}
	}
	*h = epochHistory{epochs: epochs[max(0, len(epochs)-historyMax):], end: start, dirty: true}
}

// cut forgets the offsets from end on.
func (h *epochHistory) cut(end cluster.Offset) {
	if end < h.end {
		h.epochs = slices.DeleteFunc(slices.Clone(h.epochs), func(e epochEntry) bool { return e.start >= end })
		h.end, h.dirty = end, true
	}
}

func (h *epochHistory) tail() cluster.LogTail {
	return cluster.LogTail{Committed: h.end, Epochs: epochStarts(h.epochs)}
}

func historyOf(tail cluster.LogTail) epochHistory {
	h := epochHistory{end: tail.Committed}
	for _, e := range tail.Epochs[max(0, len(tail.Epochs)-historyMax):] {
		h.epochs = append(h.epochs, epochEntry{e.Epoch, e.Start})
	}
	return h
}

// EndOffsetInHistory is EndOffsetForEpoch for followers. It also knows the epochs that ended before the log's start.
func (l *Log) EndOffsetInHistory(epoch cluster.LeaderEpoch) (cluster.LeaderEpoch, cluster.Offset) {
	found, end := l.EndOffsetForEpoch(epoch)
	c := &l.epochs
	c.RLock()
	defer c.RUnlock()
	past := c.history.epochs
	if found == cluster.NoLeaderEpoch || end != c.history.end || len(past) == 0 || len(c.entries) == 0 ||
		epoch >= c.entries[0].epoch || past[len(past)-1].epoch > c.entries[0].epoch {
		return found, end
	}
	for _, e := range slices.Backward(past) {
		if e.epoch <= epoch {
			return e.epoch, end
		}
		end = e.start
	}
	return epoch, end
}

// History returns the leader epochs of the records that the log has deleted. They end at Committed.
func (l *Log) History() cluster.LogTail {
	l.epochs.RLock()
	defer l.epochs.RUnlock()
	return l.epochs.history.tail()
}

// AdoptHistory takes the leader's History, after TruncateFullyAndStartAt. This replica may lead when a late one returns.
func (l *Log) AdoptHistory(leader cluster.LogTail) {
	l.writer.Lock()
	defer l.writer.Unlock()
	if len(leader.Epochs) == 0 || leader.Committed < l.published.logStart {
		return
	}
	history := historyOf(leader)
	history.cut(l.published.logStart)
	history.dirty = true
	l.epochs.Lock()
	l.epochs.history = history
	l.epochs.Unlock()
	l.location.background(taskFiles)
}

// cutHistory forgets the offsets from end on.
func (c *epochCache) cutHistory(end cluster.Offset) {
	c.Lock()
	defer c.Unlock()
	c.history.cut(end)
}

// writeHistory writes the file if the history has changed. It comes before the epoch checkpoint, from which a
// start can still extend the history.
func (c *checker) writeHistory() error {
	c.epochs.Lock()
	history := c.epochs.history
	c.epochs.history.dirty = false
	c.epochs.Unlock()
	if !history.dirty {
		return nil
	}
	data := history.tail().Encode()
	data = binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
	err := vfs.ReplaceFile(c.location.files.fs, c.location.filePath(epochHistoryName), data, false)
	if err != nil {
		c.epochs.Lock()
		c.epochs.history.dirty = true
		c.epochs.Unlock()
	}
	return err
}

// loadHistory reads the file, if there is one. A crash can have moved the log's start back.
func (l *loader) loadHistory() {
	if !l.survey.has(epochHistoryName) {
		return
	}
	path := l.location.filePath(epochHistoryName)
	data, err := vfs.ReadSmall(l.location.files.fs, path)
	size := len(data) - crc32.Size
	if err == nil && (size < 0 || binary.BigEndian.Uint32(data[size:]) != crc32.Checksum(data[:size], castagnoli)) {
		err = errors.New("wrong checksum")
	}
	if err != nil {
		l.location.dir().Logger.Warn("leader-epoch-history unreadable; ignoring it", "path", path, "error", err)
		return
	}
	l.epochs.history = historyOf(cluster.DecodeLogTail(data[:size]))
	l.epochs.history.cut(l.published.logStart)
}
