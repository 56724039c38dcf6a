package controller

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// confirmation is the proof for journal.Decision.Drained. Only the elections of sick.go depend on it.
type confirmation struct {
	drained map[cluster.TopicPartition]bool
	until   time.Time // then the leader may take records again
}

// confirmationOf reads a leader's answer to a request that was sent at a time.
func confirmationOf(response *kmsg.ListOffsetsResponse, sent time.Time) confirmation {
	c := confirmation{map[cluster.TopicPartition]bool{}, sent.Add(cluster.DrainLease)}
	for _, topic := range response.Topics {
		for i := range topic.Partitions {
			c.drained[cluster.TopicPartition{Topic: topic.Topic, Partition: topic.Partitions[i].Partition}] = topic.Partitions[i].ErrorCode == 0
		}
	}
	return c
}

// handsOver reports whether an election replaces a leader that has drained with a member of its ISR.
func (e *electionRecords) handsOver(p *partition, next *cluster.PartitionState, now time.Time) bool {
	drained := func(leader *drainedLeader) bool { return leader.hasDrained(p, now) }
	return slices.Contains(p.state.ISR, next.Leader) && slices.ContainsFunc(e.drained, drained)
}

// hasDrained reports whether this is the partition's leader, and takes no records that an election could lose or double.
func (l *drainedLeader) hasDrained(p *partition, now time.Time) bool {
	return l.broker.ID == p.state.Leader && l.confirmed.drained[p.tp] && now.Before(l.confirmed.until)
}
