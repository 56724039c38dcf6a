package catalog

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// ByRestore is the Broker of a copy that was found in the store. Another cluster may have made it.
const ByRestore = -1

// Imported reports whether the partition has or had such a copy.
func (c *Copies) Imported() bool { return c.imported }

// Lists reports whether a copy is known, in any state but DeletionFinished.
func (c *Copies) Lists(id SegmentID) bool { return c.byID[id].Segment != nil }

// Revival returns the events that make a copy finished, which must be stored in one batch. A state never goes back, also
// for Apache's brokers, so a copy that is being deleted ends and is added again.
func (c *Copies) Revival(s Segment) []Event {
	known, listed := c.byID[s.ID]
	if !listed {
		s.Broker = ByRestore
	}
	events := []Event{{Updated, s, DeletionFinished}, {Added, s, CopyStarted}, {Updated, s, CopyFinished}}
	switch {
	case !listed:
		return events[1:]
	case known.State == CopyStarted:
		return events[2:]
	case known.State == CopyFinished:
		return nil
	}
	return events
}

// Expired returns events which say that a partition has deleted all its records, up to an offset.
func Expired(p Partition, id SegmentID, next cluster.Offset) []Event {
	last := int64(next) - 1
	s := Segment{Partition: p, ID: id, First: last, Last: last, Broker: ByRestore, Epochs: []Epoch{{0, last}}}
	return []Event{{Added, s, CopyStarted}, {Updated, s, CopyFinished}, {Updated, s, DeletionStarted}, {Updated, s, DeletionFinished}}
}

// LastEpoch returns the leader epoch of the segment's last record.
func (s *Segment) LastEpoch() cluster.LeaderEpoch { return s.EpochAt(s.Next() - 1) }

// Further orders copies as an election orders logs: by their last epochs, then by their ends.
func Further(a, b *Segment) int {
	return cmp.Or(cmp.Compare(a.LastEpoch(), b.LastEpoch()), cmp.Compare(a.Last, b.Last))
}

// Head returns the furthest copy that was ever finished, or nil. deleted says that it no longer is.
func (c *Copies) Head() (head *Segment, deleted bool) {
	if len(c.finished) > 0 {
		head = slices.MaxFunc(c.finished, Further)
	}
	if c.deleted != nil && (head == nil || Further(c.deleted, head) > 0) {
		return c.deleted, true
	}
	return head, false
}

// After returns what is known of a log that ends with a copy, and has no local records.
func After(s *Segment) Lineage {
	return Lineage{Epochs: []cluster.EpochStart{{Epoch: s.LastEpoch(), Start: s.Next() - 1}}, LocalStart: s.Next(), End: s.Next()}
}

// Chain is the part of a log before its local start, put together from copies.
type Chain struct {
	Lineage  // its Start is the first offset with a copy, or the local start
	Spans    []Span
	Diverged int // copies that have none of the log's records
}

// ChainOf extends a lineage backwards as far as the copies reach, also across gaps, but not below its Start.
func ChainOf(segments []*Segment, l Lineage) Chain {
	var c Copies
	for _, s := range slices.SortedStableFunc(slices.Values(segments), func(a, b *Segment) int { return cmp.Compare(a.First, b.First) }) {
		c.add(Copy{Segment: s, State: CopyFinished})
	}
	l.Epochs = c.epochsAcrossGaps(l)
	chain := Chain{Lineage: l}
	for span := range c.Spans(l, l.Start) {
		if span.From >= l.LocalStart && len(chain.Spans) > 0 {
			break
		}
		chain.Spans = append(chain.Spans, span)
	}
	if chain.Start = max(l.Start, l.LocalStart); len(chain.Spans) > 0 {
		chain.Start = chain.Spans[0].From
	}
	for _, s := range segments {
		if s.Next() > l.Start && l.shared(s) <= cluster.Offset(s.First) {
			chain.Diverged++
		}
	}
	return chain
}

// epochsAcrossGaps counts the offsets of a gap for the epoch before it.
func (c *Copies) epochsAcrossGaps(l Lineage) []cluster.EpochStart {
	for {
		l.Epochs = slices.CompactFunc(append(c.LostEpochs(l), l.Epochs...), func(a, b cluster.EpochStart) bool { return a.Epoch == b.Epoch })
		if len(l.Epochs) == 0 || l.Epochs[0].Start <= l.Start {
			return l.Epochs
		}
		earlier := slices.DeleteFunc(slices.Clone(c.finished), func(s *Segment) bool {
			return s.Next() > l.Epochs[0].Start || s.LastEpoch() > l.Epochs[0].Epoch
		})
		if len(earlier) == 0 {
			return l.Epochs
		}
		l.Epochs = append(After(slices.MaxFunc(earlier, Further)).Epochs, l.Epochs...)
	}
}

// Gaps yields each span after which offsets have no copy, and the offset at which the log continues.
func (c Chain) Gaps(yield func(before Span, next cluster.Offset) bool) {
	for i, span := range c.Spans {
		next := c.LocalStart
		if i+1 < len(c.Spans) {
			next = c.Spans[i+1].From
		}
		if span.Next < next && !yield(span, next) {
			return
		}
	}
}
