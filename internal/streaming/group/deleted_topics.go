package group

import (
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/statemachine"
)

// Topics are the cluster's topics at one moment.
type Topics interface {
	// Current reports whether the broker knows all topics.
	Current() bool
	// Deleted reports whether a partition that has existed was deleted. It returns false if the
	// broker does not know.
	Deleted(tp cluster.TopicPartition) bool
	// TopicID returns the zero id if the broker does not know the topic.
	TopicID(name string) cluster.TopicID
}

// TopicsChanged deletes the committed offsets of deleted partitions: of those that have just been
// deleted, and, in partitions of the offsets topic that this broker has begun to lead, of those that
// were deleted before. Then the previous coordinator may not have learnt of the deletion. The caller
// passes changes on in the order of their announcement.
//
// In the second case, offsets with a topic id stay until they expire (see outlives). The ensemble may only
// have lost the topic, and an operator creates it again with its records and its id.
func (c *Coordinator) TopicsChanged(topics Topics, removed []cluster.TopicPartition) {
	if len(removed) > 0 {
		set := make(map[cluster.TopicPartition]bool, len(removed))
		for _, tp := range removed {
			set[tp] = true
		}
		isRemoved := func(tp cluster.TopicPartition) bool { return set[tp] }
		concerned := func(g *Group) bool { // as in Kafka, a group without offsets may end, too
			return g.Offsets().Empty() || len(g.Offsets().RecordedAmong(isRemoved)) > 0
		}
		c.EachOnceLoaded(concerned, func(g *Group, now time.Time, out *statemachine.Effects) { g.PartitionsDeleted(isRemoved, now, out) })
	}
	if topics.Current() {
		c.EachNew(func(g *Group, now time.Time, out *statemachine.Effects) {
			isDeleted := func(tp cluster.TopicPartition) bool {
				offset, _ := g.Offsets().Get(tp)
				return offset.TopicID.IsZero() && topics.Deleted(tp)
			}
			if len(g.Offsets().RecordedAmong(isDeleted)) > 0 { // an empty group may stay
				g.PartitionsDeleted(isDeleted, now, out)
			}
		})
	}
}

// outlives reports whether an offset was committed for a topic that no longer exists. No coordinator
// learns of a deletion if the topic is created again before the group's partition has a leader.
func outlives(offset *records.Offset, tp cluster.TopicPartition, topics Topics) bool {
	present := topics.TopicID(tp.Topic)
	return !offset.TopicID.IsZero() && present != offset.TopicID && (!present.IsZero() || topics.Deleted(tp))
}
