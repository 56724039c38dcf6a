package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/statemachine"
)

// Stored is a host.Reader for a standby: it has what a coordinator would load, and starts no group.
type Stored struct{ *image }

// NewStored returns the groups of an empty log.
func NewStored() Stored { return Stored{newImage(nil, nil)} }

// Finish brings Offset and Limit up to date. More records may follow.
func (s Stored) Finish() error { return s.commits.settle() }

// Offset returns what a group has committed, or NoOffset.
func (s Stored) Offset(group string, tp cluster.TopicPartition) cluster.Offset {
	if offset, found := s.group(group).offsets.Get(tp); found {
		return cluster.Offset(offset.Offset)
	}
	return cluster.NoOffset
}

// Limit returns the records that lower the committed offsets to a failover's cuts, and remove the members of classic groups.
func (s Stored) Limit(cutOf func(cluster.TopicPartition) (cluster.Offset, bool), nowMs int64) (changes []statemachine.Record) {
	for _, id := range slices.Sorted(maps.Keys(s.groups)) {
		table, old := s.groups[id].offsets, s.groups[id].metadata
		for _, tp := range table.Partitions() {
			offset, _ := table.Get(tp)
			if cut, known := cutOf(tp); known && offset.Offset > int64(cut) {
				offset.Offset, offset.LeaderEpoch = int64(cut), int32(cluster.NoLeaderEpoch)
				changes = append(changes, statemachine.Record{Key: records.EncodeOffsetKey(id, tp), Value: records.EncodeOffset(&offset), Headers: offset.Headers()})
			}
		}
		if old != nil && len(old.Members) > 0 {
			empty := kmsg.GroupMetadataValue{
				Version: records.GroupValueVersion, ProtocolType: old.ProtocolType, Generation: old.Generation + 1, CurrentStateTimestamp: nowMs,
			}
			changes = append(changes, statemachine.Record{Key: records.EncodeGroupKey(id), Value: empty.AppendTo(nil)})
		}
	}
	return changes
}
