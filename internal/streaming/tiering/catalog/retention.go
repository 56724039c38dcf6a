package catalog

import (
	"iter"

	"understudy/internal/streaming/cluster"
)

// Retention is that of both tiers together. A negative limit is none.
type Retention struct {
	Ms, Bytes int64
	NowMs     int64
	UndoMs    int64 // how long the objects of a hidden copy stay
	// LocalBytesFrom returns the size of the local segments that begin at or after an offset.
	LocalBytesFrom func(cluster.Offset) int64
}

func (r Retention) expired(s *Segment) bool { return r.Ms >= 0 && s.MaxTimestamp < r.NowMs-r.Ms }

// Undoable reports whether a deletion at a time, which is 0 for none, must leave the objects in place.
func (r Retention) Undoable(timeMs int64) bool {
	return r.UndoMs > 0 && timeMs != 0 && r.NowMs-timeMs < r.UndoMs
}

// Start returns where retention lets the log start. A segment that overlaps the one before it does not count towards
// retention.bytes, because the size of its new part is unknown. So the log may keep more, but never less.
func (c *Copies) Start(l Lineage, r Retention) cluster.Offset {
	var spans []Span
	var size int64
	uncopied := c.Uncopied(l)
	for span := range c.Spans(l, l.Start) {
		if span.From >= uncopied {
			break
		}
		if spans = append(spans, span); span.Whole() {
			size += int64(span.Segment.Size)
		}
	}
	size += r.LocalBytesFrom(uncopied)
	start := max(l.Start, c.DeletedBelow(l))
	for _, span := range spans {
		if span.Whole() {
			size -= int64(span.Segment.Size)
		}
		if !r.expired(span.Segment) && (r.Bytes < 0 || size < r.Bytes) {
			break
		}
		start = span.Next
	}
	return start
}

// DeletedBelow returns a start that a replica has missed, if an earlier leader has deleted the copies of its records.
func (c *Copies) DeletedBelow(l Lineage) cluster.Offset {
	if c.deleted == nil {
		return 0
	}
	below := min(c.deleted.Next(), l.LocalStart)
	if len(c.finished) > 0 {
		below = min(below, cluster.Offset(c.finished[0].First))
	}
	last := c.deleted.Next() - 1
	if epoch := l.EpochAt(last); epoch != cluster.NoLeaderEpoch && epoch != c.deleted.EpochAt(last) {
		return 0
	}
	return below
}

// abandonedMs is the age from which a copy that has not finished never will.
const abandonedMs = 3_600_000

// Garbage yields the copies that may be deleted once all replicas have saved the lineage's start. A copy of lost records
// stays for as long as they would have.
func (c *Copies) Garbage(l Lineage, r Retention) iter.Seq[Copy] {
	return func(yield func(Copy) bool) {
		for one := range c.All {
			garbage := one.State == DeletionStarted || one.Next() <= l.Start
			if !garbage && one.State == CopyStarted && one.Time < r.NowMs-abandonedMs {
				garbage = c.Uncopied(Lineage{Epochs: l.Epochs, LocalStart: max(cluster.Offset(one.First), l.Start), End: l.End}) >= one.Next()
			} else if !garbage && one.State == CopyFinished && r.expired(one.Segment) {
				garbage = l.EpochAt(l.Start) != cluster.NoLeaderEpoch && l.shared(one.Segment) <= max(cluster.Offset(one.First), l.Start)
			}
			if garbage && !r.Undoable(one.HiddenMs) && !yield(one) {
				return
			}
		}
	}
}
