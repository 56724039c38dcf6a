// Package offsets has the committed offsets of one consumer group, whatever the group's protocol.
// It is deterministic, like the groups that use it.
//
// An offset becomes visible when its record is durable, the offsets of a transaction when the
// transaction commits. A write can complete after later changes. So each change has a number (seq)
// in the order of the log, and the latest change of a partition wins.
package offsets

import (
	"maps"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/statemachine"
)

// Table is the committed offsets of one group.
type Table struct {
	group     string
	committed map[cluster.TopicPartition]*change // pointers, because most groups use few slots of the map
	// inFlight counts the commits that are being written. It is nil while there are none: an empty
	// map would keep its memory.
	inFlight map[cluster.TopicPartition]int
	// discardUpTo voids commits in flight up to a seq: their partition was deleted.
	discardUpTo map[cluster.TopicPartition]uint64
	open        map[int64]map[cluster.TopicPartition]change // by producer: its open transaction
	seq         uint64
	deleting    int // writes of Delete that have not ended
}

type change struct {
	offset records.Offset
	seq    uint64
}

// New makes the table of a group without offsets.
func New(group string) *Table {
	return &Table{
		group: group, committed: map[cluster.TopicPartition]*change{},
		discardUpTo: map[cluster.TopicPartition]uint64{}, open: map[int64]map[cluster.TopicPartition]change{},
	}
}

func (t *Table) next(offset records.Offset) change {
	t.seq++
	return change{offset, t.seq}
}

// Put replays a plain commit from the log.
func (t *Table) Put(tp cluster.TopicPartition, offset records.Offset) {
	c := t.committed[tp]
	if c == nil {
		c = new(change)
		t.committed[tp] = c
	}
	*c = t.next(offset)
}

// PutOpen replays a commit in a producer's transaction.
func (t *Table) PutOpen(producerID int64, tp cluster.TopicPartition, offset records.Offset) {
	t.putOpen(producerID, tp, t.next(offset))
}

func (t *Table) putOpen(producerID int64, tp cluster.TopicPartition, c change) {
	if t.open[producerID] == nil {
		t.open[producerID] = map[cluster.TopicPartition]change{}
	}
	if t.open[producerID][tp].seq < c.seq {
		t.open[producerID][tp] = c
	}
}

// Remove replays a tombstone.
func (t *Table) Remove(tp cluster.TopicPartition) { t.removeUpTo(tp, t.seq) }

// removeUpTo removes the offsets committed up to a change, also in open transactions.
func (t *Table) removeUpTo(tp cluster.TopicPartition, seq uint64) {
	if c := t.committed[tp]; c != nil && c.seq <= seq {
		delete(t.committed, tp)
	}
	for producerID, offsets := range t.open { // any order: each is independent
		if offsets[tp].seq <= seq {
			delete(offsets, tp)
		}
		if len(offsets) == 0 {
			delete(t.open, producerID) // no later event is about it
		}
	}
}

// EndTransaction makes the offsets of a producer's transaction visible, or drops them. A plain
// commit that came after the transaction's own wins.
func (t *Table) EndTransaction(producerID int64, committed bool) {
	if committed {
		for tp, c := range t.open[producerID] { // any order: each is independent
			t.apply(tp, c)
		}
	}
	delete(t.open, producerID)
}

// apply makes a change visible unless a later one already is.
func (t *Table) apply(tp cluster.TopicPartition, c change) {
	if before := t.committed[tp]; (before == nil || before.seq < c.seq) && t.discardUpTo[tp] < c.seq {
		t.committed[tp] = &c
	}
}

// Get returns a committed offset.
func (t *Table) Get(tp cluster.TopicPartition) (records.Offset, bool) {
	c := t.committed[tp]
	if c == nil {
		return records.Offset{}, false
	}
	return c.offset, true
}

// Len is the number of committed offsets.
func (t *Table) Len() int { return len(t.committed) }

// Empty reports whether nothing is committed, being written, or open in a transaction.
func (t *Table) Empty() bool {
	return len(t.committed) == 0 && len(t.inFlight) == 0 && len(t.open) == 0
}

// Partitions returns the partitions with a committed offset, in order.
func (t *Table) Partitions() []cluster.TopicPartition {
	return slices.SortedFunc(maps.Keys(t.committed), cluster.TopicPartition.Compare)
}

// Expired returns the partitions whose committed offset is over and is not being replaced, in order.
func (t *Table) Expired(over func(cluster.TopicPartition) bool) (expired []cluster.TopicPartition) {
	for tp := range t.committed { // any order: sorted below
		if over(tp) && !t.InFlight(tp) {
			expired = append(expired, tp)
		}
	}
	slices.SortFunc(expired, cluster.TopicPartition.Compare)
	return expired
}

// Outlived is the rule of expiry for groups of both protocols. An offset that no member uses is kept for the retention,
// from its commit or, if that is later, from when the group became empty. emptySince is zero if it does not count.
//
// For an empty classic group Kafka ignores the commit, so its next check can delete an offset that a tool has just set.
func (t *Table) Outlived(now time.Time, retention time.Duration, emptySince time.Time, used func(topic string) bool) []cluster.TopicPartition {
	return t.Expired(func(tp cluster.TopicPartition) bool {
		offset, _ := t.Get(tp)
		if offset.ExpireMs != records.NoTimestamp {
			return now.UnixMilli() >= offset.ExpireMs
		}
		return now.UnixMilli()-max(offset.CommitMs, emptySince.UnixMilli()) >= retention.Milliseconds() && !used(tp.Topic)
	})
}

// Recorded returns the partitions of which the log may have an offset, in order: committed, being
// written, or in an open transaction.
func (t *Table) Recorded() []cluster.TopicPartition {
	return t.RecordedAmong(func(cluster.TopicPartition) bool { return true })
}

// RecordedAmong is Recorded for some partitions. It allocates nothing for a group without them: the deletion of a topic
// asks all groups.
func (t *Table) RecordedAmong(wanted func(cluster.TopicPartition) bool) []cluster.TopicPartition {
	recorded := appendWanted(appendWanted(nil, t.committed, wanted), t.inFlight, wanted)
	for _, offsets := range t.open { // any order: sorted below
		recorded = appendWanted(recorded, offsets, wanted)
	}
	slices.SortFunc(recorded, cluster.TopicPartition.Compare)
	return slices.Compact(recorded)
}

func appendWanted[V any](list []cluster.TopicPartition, from map[cluster.TopicPartition]V, wanted func(cluster.TopicPartition) bool) []cluster.TopicPartition {
	for tp := range from { // any order: the caller sorts
		if wanted(tp) {
			list = append(list, tp)
		}
	}
	return list
}

// Unstable reports whether a transaction that has not ended may change the partition's offset.
func (t *Table) Unstable(tp cluster.TopicPartition) bool {
	for _, offsets := range t.open { // any order: each is independent
		if offsets[tp].seq > 0 {
			return true
		}
	}
	return false
}

// InFlight reports whether a commit of the partition is being written or in an open transaction.
func (t *Table) InFlight(tp cluster.TopicPartition) bool { return t.inFlight[tp] > 0 || t.Unstable(tp) }

// HasOpen reports whether a producer has committed offsets in a transaction that has not ended.
func (t *Table) HasOpen(producerID int64) bool { return len(t.open[producerID]) > 0 }

// Commit is one partition's offset in a Write.
type Commit struct {
	TP     cluster.TopicPartition
	Offset records.Offset
}

// Write returns the write of some commits. When it is durable they become visible, or, in a
// producer's transaction, when that commits. done is called when the write has ended.
func (t *Table) Write(commits []Commit, producer *statemachine.Producer, done func(err error, out *statemachine.Effects)) statemachine.Write {
	write := statemachine.Write{Acknowledged: true, Producer: producer, Records: make([]statemachine.Record, len(commits))}
	changes := make([]change, len(commits))
	if t.inFlight == nil {
		t.inFlight = map[cluster.TopicPartition]int{}
	}
	for i := range commits {
		c := &commits[i]
		changes[i] = t.next(c.Offset)
		t.inFlight[c.TP]++
		write.Records[i] = statemachine.Record{Key: records.EncodeOffsetKey(t.group, c.TP), Value: records.EncodeOffset(&c.Offset), Headers: c.Offset.Headers()}
	}
	write.OnComplete = func(_ time.Time, err error, out *statemachine.Effects) {
		for i, c := range changes {
			tp := commits[i].TP
			switch {
			case err != nil:
			case producer == nil:
				t.apply(tp, c)
			case t.discardUpTo[tp] < c.seq:
				t.putOpen(producer.ID, tp, c)
			}
			if t.inFlight[tp]--; t.inFlight[tp] == 0 {
				delete(t.inFlight, tp)
				delete(t.discardUpTo, tp)
			}
		}
		if len(t.inFlight) == 0 {
			t.inFlight = nil
		}
		done(err, out)
	}
	return write
}

// DropEpochsBelow commits offsets again without their leader epoch, if that is of a standby's source. Apache's brokers
// would send the consumers of such offsets to the log's start. A commit in flight must win, so its partition is left out.
func (t *Table) DropEpochsBelow(first cluster.LeaderEpoch, out *statemachine.Effects) {
	const commitsMax = 500 // of one write
	if t.deleting > 0 {    // a commit would undo that
		return
	}
	var commits []Commit
	for _, tp := range t.Expired(func(tp cluster.TopicPartition) bool {
		epoch := cluster.LeaderEpoch(t.committed[tp].offset.LeaderEpoch)
		return epoch >= 0 && epoch < first
	}) {
		commits = append(commits, Commit{tp, t.committed[tp].offset})
		commits[len(commits)-1].Offset.LeaderEpoch = int32(cluster.NoLeaderEpoch)
	}
	for some := range slices.Chunk(commits, commitsMax) {
		out.Write(t.Write(some, nil, func(error, *statemachine.Effects) {})) // the next sweep tries again
	}
}

// Delete returns the write that deletes offsets. They stay until it is durable: if it fails,
// acknowledged offsets must not be lost.
func (t *Table) Delete(partitions []cluster.TopicPartition, done func(now time.Time, err error, out *statemachine.Effects)) statemachine.Write {
	t.seq++
	t.deleting++
	seq := t.seq
	return statemachine.Write{
		Acknowledged: true, Records: t.Tombstones(partitions),
		OnComplete: func(now time.Time, err error, out *statemachine.Effects) {
			if t.deleting--; err == nil {
				for _, tp := range partitions {
					t.removeUpTo(tp, seq)
				}
			}
			done(now, err, out)
		},
	}
}

// Forget removes offsets immediately, also those that are being written, and returns their
// tombstones.
func (t *Table) Forget(partitions []cluster.TopicPartition) []statemachine.Record {
	for _, tp := range partitions {
		t.removeUpTo(tp, t.seq)
		if t.inFlight[tp] > 0 {
			t.discardUpTo[tp] = t.seq
		}
	}
	return t.Tombstones(partitions)
}

// Tombstones are the records that delete offsets.
func (t *Table) Tombstones(partitions []cluster.TopicPartition) []statemachine.Record {
	tombstones := make([]statemachine.Record, len(partitions))
	for i, tp := range partitions {
		tombstones[i].Key = records.EncodeOffsetKey(t.group, tp)
	}
	return tombstones
}
