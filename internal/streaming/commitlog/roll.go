package commitlog

import (
	"errors"
	"io/fs"
	"math"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// maybeRoll returns the segment to append to. If the active one is full or old, that is a new one
// (Kafka: UnifiedLog.maybeRoll).
func (w *writer) maybeRoll(incoming int64, first, last cluster.Offset, maxTimestamp int64, config *LogConfig, nowMs int64) (*segment, error) {
	active := w.published.active()
	if err := w.learnLargestTimestamp(active); err != nil {
		return nil, err
	}
	due, err := w.rollDue(active, incoming, last, maxTimestamp, config, nowMs)
	if err != nil {
		return nil, err
	}
	if !due {
		return active, nil
	}
	if err := w.claimFiles(); err != nil {
		return nil, err
	}
	if last-w.published.end > math.MaxInt32 {
		// Recovery accepts the gap if the bases are so far apart (layout.Decide).
		base := min(first, max(last-math.MaxInt32, active.base+math.MaxInt32+1))
		return w.rollPastGap(base, nowMs)
	}
	return w.roll(w.published.end, nowMs)
}

func (w *writer) claimFiles() error {
	return w.location.dir().ClaimFiles(w.location.purposeOf(Replication))
}

// rollPastGap rolls if a gap is too large for one segment. The new segment cannot begin where the
// old one ends. Recovery would conclude that the old segment has lost its last records, so these
// must be on disk before the new segment exists.
func (w *writer) rollPastGap(base cluster.Offset, nowMs int64) (*segment, error) {
	if err := w.location.syncSegments([]*segment{w.published.active()}, false); err != nil {
		return nil, w.location.fail(err)
	}
	return w.roll(base, nowMs)
}

func (w *writer) rollDue(active *segment, incoming int64, last cluster.Offset, maxTimestamp int64, config *LogConfig, nowMs int64) (bool, error) {
	size := active.size.Load()
	if last-active.base > math.MaxInt32 {
		return true, nil
	}
	if size == 0 {
		return false, nil
	}
	if size+incoming > config.SegmentBytes || size+incoming > math.MaxInt32 || active.indexesFull(config.SegmentIndexBytes) {
		return true, nil
	}
	if err := w.learnFirstTimestamp(active); err != nil {
		return false, err
	}
	age := nowMs - active.createdMs
	if active.firstTimestamp >= 0 && maxTimestamp >= 0 {
		age = maxTimestamp - active.firstTimestamp
	}
	return age > config.segmentMs()-w.jitter(config), nil
}

// segmentMs is the age at which a segment is closed. Only closed segments are compacted, so
// max.compaction.lag.ms applies to the active one, too.
func (c *LogConfig) segmentMs() int64 {
	if c.Compact {
		return min(c.SegmentMs, c.Compaction.MaxLagMs)
	}
	return c.SegmentMs
}

// jitter spreads the rolls of partitions over time. Each partition always has the same share of
// segment.jitter.ms, so no state is necessary.
func (w *writer) jitter(config *LogConfig) int64 {
	jitterMax := min(config.SegmentJitterMs, config.segmentMs())
	if jitterMax <= 0 {
		return 0
	}
	return int64(uint32(cluster.JavaStringHash(w.location.tp.String()))) % jitterMax
}

// learnLargestTimestamp prepares the time index of a segment that existed at start for appends.
func (w *writer) learnLargestTimestamp(active *segment) error {
	err := w.checker.retryAfterScan(func() error {
		_, err := active.largestTimestamp()
		return err
	})
	if err != nil {
		return w.location.readError(err)
	}
	return nil
}

// learnFirstTimestamp reads the header of the first batch, for a segment that existed at start.
func (w *writer) learnFirstTimestamp(active *segment) error {
	if active.hasFirst {
		return nil
	}
	err := scan(active, active.size.Load(), func(scanner *headerScanner) error {
		first, _, err := scanner.find(0, func(record.Batch) bool { return true })
		active.firstTimestamp = first.maxTimestamp
		return err
	})
	if err != nil && !errors.Is(err, ErrCorrupt) { // a read of the batch finds the damage
		return w.location.fail(err)
	}
	active.hasFirst = true
	return nil
}

// roll closes the active segment and starts one at base. A flush in the background makes the old
// one durable, and moves the recovery point.
func (w *writer) roll(base cluster.Offset, nowMs int64) (*segment, error) {
	old := w.published.active()
	if old.base == base {
		return old, nil // empty: nothing to roll
	}
	if err := w.pinRecoveryPoint(); err != nil {
		return nil, w.location.failUnlessFull(err)
	}
	if err := w.syncCut(old); err != nil {
		return nil, w.location.fail(err)
	}
	if err := old.flushIndexes(true); err != nil {
		return nil, w.location.failUnlessFull(err)
	}
	if err := w.producers.takeSnapshot(base, false); err != nil {
		return nil, w.location.failUnlessFull(err)
	}
	fresh := newSegment(w.location, base)
	fresh.createdMs = nowMs
	if err := fresh.createFiles(); err != nil {
		return nil, w.undoRoll(fresh, err)
	}
	p := w.published
	p.Lock()
	p.segments = append(slices.Clone(p.segments), fresh)
	p.activeSize = 0
	p.Unlock()
	if !w.flushAsked {
		w.flushAsked = true
		w.location.background(taskFlush)
	}
	w.location.dir().Logger.Debug("segment rolled", "topic", w.location.tp.Topic, "partition", w.location.tp.Partition, "base", base)
	return fresh, nil
}

// pinRecoveryPoint checkpoints a log that rolls before its first periodic checkpoint. So a log of several segments
// lacks a recovery point only if the checkpoint was lost, and a start need not take its gaps for the work of a crash.
func (w *writer) pinRecoveryPoint() error {
	points := &w.location.dir().RecoveryPoints
	if points.Mentions(w.location.tp) {
		return nil
	}
	points.Set(w.location.tp, w.recoveryPoint)
	return points.Write(false)
}

// syncCut fsyncs a segment that is about to be closed, if no fsync has followed its truncation. Otherwise a power loss could
// bring the truncated batches back, and keep the next segment. A start would take both for one history, with a hole between them.
func (w *writer) syncCut(s *segment) error {
	if w.truncations == 0 || w.cutTo < s.base || w.cutTo < w.synced.end() {
		return nil
	}
	return w.location.syncSegments([]*segment{s}, false)
}

// undoRoll removes a segment whose files had no room. A start would take it for the end of the log.
func (w *writer) undoRoll(fresh *segment, cause error) error {
	if !vfs.IsFull(cause) {
		return w.location.fail(cause)
	}
	fresh.markDeleted()
	fsys := w.location.files.fs
	for _, suffix := range segmentSuffixes {
		if err := fsys.Remove(w.location.filePath(offsetName(fresh.base, suffix))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return w.location.fail(err)
		}
	}
	if err := fsys.SyncDir(w.location.path()); err != nil {
		return w.location.fail(err)
	}
	return w.location.dir().NoteFull(cause)
}
