// Package catalog knows which segments are in tiered storage. It is deterministic: the events of __remote_log_metadata go
// in, and with a log's leader epochs it answers which copy has an offset, and which copies may be deleted.
//
// Each replica rolls its segments at other offsets, so copies overlap after an election. After an accident, a copy can also
// have records that the log has lost. So nothing here depends on a copy without comparing it with a Lineage.
package catalog

import (
	"iter"
	"slices"
	"sort"

	"understudy/internal/streaming/cluster"
)

// Copies are those of one partition. The zero value has none.
type Copies struct {
	finished []*Segment // by First; a Segment is never changed
	others   []Copy     // begun, or being deleted
	byID     map[SegmentID]Copy

	longest  int64    // no finished copy has more offsets
	deleted  *Segment // the last finished copy whose deletion has begun
	imported bool     // see Imported
}

// Copy is a segment with its state.
type Copy struct {
	*Segment
	State State
	// HiddenMs is when the deletion of a finished copy began, otherwise 0. Its objects stay for a while after that.
	HiddenMs int64
}

// Apply takes the next event. A state never goes back, so events that come twice or late change nothing.
func (c *Copies) Apply(event Event) {
	old, known := c.byID[event.Segment.ID]
	switch {
	case event.Kind == Added && !known:
		c.add(Copy{Segment: new(event.Segment), State: event.State})
		c.imported = c.imported || event.Segment.Broker == ByRestore
	case event.Kind == Updated && known && event.State > old.State:
		c.remove(old)
		segment := *old.Segment
		if event.Segment.Custom != nil {
			segment.Custom = event.Segment.Custom
		}
		next := Copy{Segment: &segment, State: event.State}
		if old.State == CopyFinished {
			next.HiddenMs = event.Segment.Time
		}
		c.add(next)
	}
}

func (c *Copies) add(one Copy) {
	switch one.State {
	case DeletionFinished:
		return
	case CopyFinished:
		c.finished = slices.Insert(c.finished, c.after(cluster.Offset(one.First)), one.Segment)
		c.longest = max(c.longest, one.Last+1-one.First)
	default:
		c.others = append(c.others, one)
	}
	if c.byID == nil {
		c.byID = map[SegmentID]Copy{}
	}
	c.byID[one.ID] = one
}

func (c *Copies) remove(one Copy) {
	delete(c.byID, one.ID)
	if one.State != CopyFinished {
		c.others = without(c.others, one)
		return
	}
	c.finished = without(c.finished, one.Segment)
	if c.deleted == nil || one.Last >= c.deleted.Last {
		c.deleted = one.Segment
	}
}

// without removes an element. That is usually the first, so the earlier ones move.
func without[T comparable](list []T, one T) []T {
	copy(list[1:], list[:slices.Index(list, one)])
	clear(list[:1])
	return list[1:]
}

// Finished returns the finished copies of all lineages, by their first offsets. The slice is valid until the next Apply.
func (c *Copies) Finished() []*Segment { return c.finished }

// after returns the index of the first finished copy that begins after an offset.
func (c *Copies) after(offset cluster.Offset) int {
	return sort.Search(len(c.finished), func(i int) bool { return c.finished[i].First > int64(offset) })
}

// Next returns the offset after the segment.
func (s *Segment) Next() cluster.Offset { return cluster.Offset(s.Last + 1) }

// EpochAt returns the leader epoch of a record in the segment, or NoLeaderEpoch.
func (s *Segment) EpochAt(offset cluster.Offset) cluster.LeaderEpoch {
	for _, e := range slices.Backward(s.Epochs) {
		if e.StartOffset <= int64(offset) {
			return cluster.LeaderEpoch(e.Epoch)
		}
	}
	return cluster.NoLeaderEpoch
}

// All yields the copies in any state but DeletionFinished.
func (c *Copies) All(yield func(Copy) bool) {
	for _, one := range c.others {
		if !yield(one) {
			return
		}
	}
	for _, s := range c.finished {
		if !yield(Copy{Segment: s, State: CopyFinished}) {
			return
		}
	}
}

// Holding yields the finished copies that have an offset, of whichever lineage. The one that begins last comes first.
func (c *Copies) Holding(offset cluster.Offset) iter.Seq[*Segment] {
	return func(yield func(*Segment) bool) {
		for _, s := range slices.Backward(c.finished[:c.after(offset)]) {
			if s.First+c.longest <= int64(offset) || offset < s.Next() && !yield(s) {
				return
			}
		}
	}
}

// Reaching returns the finished copies that end at or after an offset, of whichever lineage.
func (c *Copies) Reaching(offset cluster.Offset) []*Segment {
	return append(slices.Collect(c.Holding(offset-1)), c.finished[c.after(offset-1):]...)
}

// Summary returns few events from which Apply makes the same copies. They are not for the topic: they skip states.
func (c *Copies) Summary() (events []Event) {
	if c.deleted != nil {
		events = append(events, Event{Added, *c.deleted, CopyFinished}, Event{Updated, *c.deleted, DeletionFinished})
	}
	for one := range c.All {
		if one.HiddenMs == 0 {
			events = append(events, Event{Added, *one.Segment, one.State})
			continue
		}
		hidden := Segment{Partition: one.Partition, ID: one.ID, Time: one.HiddenMs}
		events = append(events, Event{Added, *one.Segment, CopyFinished}, Event{Updated, hidden, one.State})
	}
	return events
}
