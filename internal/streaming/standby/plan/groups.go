package plan

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// Groups is what a coordinator would load from one partition of __consumer_offsets.
type Groups struct {
	tables  map[string]*offsets.Table
	classic map[string]*kmsg.GroupMetadataValue
	open    map[int64][]*offsets.Table // by producer: those with offsets of its transaction
}

// NewGroups returns those of an empty log.
func NewGroups() *Groups {
	return &Groups{map[string]*offsets.Table{}, map[string]*kmsg.GroupMetadataValue{}, map[int64][]*offsets.Table{}}
}

// Replay takes the next record or marker. It fails at one of a later release, which our coordinators would pass over.
func (g *Groups) Replay(batch record.Batch, r *record.Record) error {
	if batch.Control() {
		marker, ends, err := batch.Marker()
		if ends {
			for _, table := range g.open[batch.ProducerID()] {
				table.EndTransaction(batch.ProducerID(), marker.Type == record.Commit)
			}
			delete(g.open, batch.ProducerID())
		}
		return err
	}
	switch key, err := records.DecodeKey(r.Key); {
	case err != nil:
		return err
	case key.Kind == records.OffsetKey:
		return g.replayOffset(batch, &key, r)
	case key.Kind == records.GroupKey && r.Value != nil:
		g.classic[key.Group], err = records.DecodeGroup(slices.Clone(r.Value))
		return err
	case key.Kind == records.GroupKey, key.Kind == records.ConsumerGroupKey && r.Value != nil:
		delete(g.classic, key.Group)
	}
	return nil
}

func (g *Groups) replayOffset(batch record.Batch, key *records.Key, r *record.Record) error {
	if g.tables[key.Group] == nil {
		g.tables[key.Group] = offsets.New(key.Group)
	}
	table, tp := g.tables[key.Group], cluster.TopicPartition{Topic: key.Topic, Partition: key.Partition}
	if r.Value == nil {
		table.Remove(tp)
		return nil
	}
	offset, err := records.DecodeOffset(r.Value)
	if err != nil {
		return err
	}
	offset.TopicID = records.TopicIDOf(r.Headers)
	if producer := batch.ProducerID(); batch.Transactional() {
		table.PutOpen(producer, tp, offset)
		g.open[producer] = append(g.open[producer], table)
	} else {
		table.Put(tp, offset)
	}
	return nil
}

// Offset returns what OffsetFetch would.
func (g *Groups) Offset(group string, tp cluster.TopicPartition) cluster.Offset {
	if table := g.tables[group]; table != nil {
		if offset, found := table.Get(tp); found {
			return cluster.Offset(offset.Offset)
		}
	}
	return cluster.NoOffset
}

// Limit returns Tail.Changes.
func (g *Groups) Limit(cuts Cuts, nowMs int64) (changes []Change) {
	for _, group := range slices.Sorted(maps.Keys(g.tables)) {
		for _, tp := range g.tables[group].Partitions() {
			offset, _ := g.tables[group].Get(tp)
			if cut, known := cuts.Of(tp); known && offset.Offset > int64(cut) {
				offset.Offset, offset.LeaderEpoch = int64(cut), int32(cluster.NoLeaderEpoch)
				changes = append(changes, Change{records.EncodeOffsetKey(group, tp), records.EncodeOffset(&offset), offset.Headers()})
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(g.classic)) {
		if old := g.classic[group]; old != nil && len(old.Members) > 0 {
			empty := kmsg.GroupMetadataValue{
				Version: records.GroupValueVersion, ProtocolType: old.ProtocolType, Generation: old.Generation + 1, CurrentStateTimestamp: nowMs,
			}
			changes = append(changes, Change{Key: records.EncodeGroupKey(group), Value: empty.AppendTo(nil)})
		}
	}
	return changes
}
