package catalog

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"sort"

	"understudy/internal/streaming/cluster"
)

// Lineage is the history of a replica's log. Two logs with the same leader epoch at an offset agree up to there.
type Lineage struct {
	Epochs                 []cluster.EpochStart
	Start, LocalStart, End cluster.Offset
}

// EpochAt returns the leader epoch of a record, or NoLeaderEpoch.
func (l Lineage) EpochAt(offset cluster.Offset) cluster.LeaderEpoch {
	after := sort.Search(len(l.Epochs), func(i int) bool { return l.Epochs[i].Start > offset })
	if after == 0 {
		return cluster.NoLeaderEpoch
	}
	return l.Epochs[after-1].Epoch
}

// shared returns the offset below which a copy has the records of the log.
func (l Lineage) shared(s *Segment) cluster.Offset {
	end := s.Next()
	for _, e := range slices.Backward(s.Epochs) {
		at, found := slices.BinarySearchFunc(l.Epochs, cluster.LeaderEpoch(e.Epoch),
			func(known cluster.EpochStart, epoch cluster.LeaderEpoch) int { return cmp.Compare(known.Epoch, epoch) })
		switch {
		case found && at+1 < len(l.Epochs):
			return min(end, l.Epochs[at+1].Start)
		case found:
			return min(end, l.End)
		}
		end = min(end, cluster.Offset(e.StartOffset))
	}
	return cluster.Offset(s.First)
}

// Span is a part of a log that a finished copy has.
type Span struct {
	Segment    *Segment
	From, Next cluster.Offset
}

// Whole reports whether the span is all of its segment.
func (s Span) Whole() bool {
	return s.From == cluster.Offset(s.Segment.First) && s.Next == s.Segment.Next()
}

// At returns the span that begins at an offset.
func (c *Copies) At(l Lineage, offset cluster.Offset) (Span, bool) {
	for s := range c.Holding(offset) {
		if next := l.shared(s); offset < next {
			return Span{s, offset, next}, true
		}
	}
	return Span{}, false
}

// Spans yields the copied parts of a log from an offset on, each offset once. After an accident there can be gaps.
func (c *Copies) Spans(l Lineage, from cluster.Offset) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		for offset := from; ; {
			if span, found := c.At(l, offset); found {
				if offset = span.Next; !yield(span) {
					return
				}
			} else if later := c.after(offset); later < len(c.finished) {
				offset = cluster.Offset(c.finished[later].First)
			} else {
				return
			}
		}
	}
}

// Uncopied returns the first local offset without a copy. The local segments below it may be deleted.
func (c *Copies) Uncopied(l Lineage) cluster.Offset {
	next := l.LocalStart
	for span := range c.Spans(l, next) {
		if span.From > next {
			break
		}
		next = span.Next
	}
	return next
}

// LostEpochs returns the epochs that a log lacks between its start and its first known epoch. Where copies disagree, the
// later leader's counts, as it did in the log.
func (c *Copies) LostEpochs(l Lineage) (lost []cluster.EpochStart) {
	known := cluster.EpochStart{Epoch: math.MaxInt32, Start: l.LocalStart}
	if len(l.Epochs) > 0 {
		known = l.Epochs[0]
	}
	for known.Start > l.Start {
		best := cluster.EpochStart{Epoch: cluster.NoLeaderEpoch}
		for s := range c.Holding(known.Start - 1) {
			for _, e := range s.Epochs {
				one := cluster.EpochStart{Epoch: cluster.LeaderEpoch(e.Epoch), Start: cluster.Offset(e.StartOffset)}
				if one.Epoch == s.EpochAt(known.Start-1) && one.Epoch > best.Epoch && one.Epoch <= known.Epoch {
					best = one
				}
			}
		}
		if best.Epoch == cluster.NoLeaderEpoch {
			break
		}
		lost, known = append(lost, best), best
	}
	slices.Reverse(lost)
	return lost
}

// ByTime returns the first span between an offset and the local start that may have a record from a time on. With largest, it
// is the one with the latest time among those. Its Segment is nil if there is none. doubtful says that the record may be in
// a gap instead, right before that span or the local start.
func (c *Copies) ByTime(l Lineage, from cluster.Offset, timestampMs int64, largest bool) (found Span, doubtful bool) {
	next := max(from, l.Start)
	for span := range c.Spans(l, next) {
		if span.From >= l.LocalStart {
			break
		}
		if span.Segment.MaxTimestamp >= timestampMs {
			if found, timestampMs = span, span.Segment.MaxTimestamp+1; !largest {
				return found, span.From > next
			}
		}
		next = span.Next
	}
	return found, next < l.LocalStart
}
