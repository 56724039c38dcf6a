package commitlog

import (
	"bytes"
	"errors"
	"math"

	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/compaction"
)

// The cleaner needs room for the copy of a segment before it frees any. So on a disk that fills up it begins early, and
// passes over the segments whose copies do not fit yet.

// errMadeRoom ends a cleaning that has passed over segments, and has shrunk others. The next one begins immediately.
var errMadeRoom = errors.New("the cleaning has made room for another one")

// urgentRatio is the share of a log that is worth a cleaning when room is short.
const urgentRatio = 0.1

// isShortOfRoom reports whether fewer than two of a log's segments fit on its disk.
func isShortOfRoom(l *Log) bool {
	d := l.location.dir()
	return d.IsFull() || d.Room()/2 < l.location.config.Load().SegmentBytes && d.Room()/2 < l.Size()
}

// policyForRoom lowers min.cleanable.dirty.ratio while a copy of a segment still fits. A ratio of 1 means never, and stays.
func policyForRoom(l *Log) compaction.Policy {
	policy := l.location.config.Load().Compaction
	if policy.MinDirtyRatio < 1 && isShortOfRoom(l) {
		policy.MinDirtyRatio = min(policy.MinDirtyRatio, urgentRatio)
	}
	return policy
}

// rollForRoom gives a large active segment to the cleaner while its copy still fits.
func rollForRoom(l *Log) {
	const worthASegment = 256 << 10
	if isShortOfRoom(l) && float64(l.published.view().activeSize) > max(worthASegment, urgentRatio*float64(l.Size())) {
		if l.closeActiveSegment() == nil {
			_ = l.Flush() // the failure is recorded and reported
		}
	}
}

// hasRoomFor reports whether a whole copy of segments would leave room for producers.
func (c *cleaning) hasRoomFor(segments []ClosedSegment) bool {
	size := int64(0)
	for _, s := range segments {
		size += s.Size
	}
	return c.fits(size, logdir.ForProducers)
}

func (c *cleaning) fits(size int64, p logdir.Purpose) bool {
	d := c.log.location.dir()
	if d.Fits(size, p) {
		return true
	}
	c.removeReplaced()
	return d.Fits(size, p)
}

// removeReplaced does not wait for file.delete.delay.ms: readers keep their files open.
func (c *cleaning) removeReplaced() {
	d := c.log.location.dir()
	d.Remover.Run(math.MaxInt64, c.cleaner.m.threads(removingThreads))
	d.MeasureSpace()
}

// replaceIfItFits reads a segment first, to learn the size of its copy.
func (c *cleaning) replaceIfItFits(s ClosedSegment, filter *compaction.Filter) error {
	before, size, changes := filter.Clone(), int64(0), false
	for batch, err := range s.Batches() {
		if err != nil {
			return err
		}
		kept, err := filter.Apply(batch)
		if err = errors.Join(err, c.pace(len(batch))); err != nil {
			return err
		}
		size, changes = size+int64(len(kept)), changes || !bytes.Equal(kept, batch)
	}
	const indexShare = 100 // with the default index.interval.bytes, indexes take half of that
	switch {
	case !changes:
	case c.fits(size+size/indexShare, logdir.ForCleaner):
		return c.replace([]ClosedSegment{s}, before)
	default:
		c.skipped = true
		filter.KeepTombstones()
	}
	return nil
}
