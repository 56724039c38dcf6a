package controller

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// confirmation is the proof for journal.Decision.Drained. No election depends on it.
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
	return slices.Contains(p.state.ISR, next.Leader) && slices.ContainsFunc(e.drained, func(leader *drainedLeader) bool {
		return leader.broker.ID == p.state.Leader && leader.confirmed.drained[p.tp] && now.Before(leader.confirmed.until)
	})
}
