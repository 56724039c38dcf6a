package admin

import (
	"testing"

	"understudy/internal/streaming/journal"
)

// The session of broker 1 has ended while the command waited for it, and broker 2 has returned.
func TestABrokerWithoutAnAnswerStaysUnresponsive(t *testing.T) {
	s := ClusterState{Unresponsive: journal.Verdict{{Broker: 1}, {Broker: 2}}, Unanswered: map[int32]error{1: errNoAnswer}}
	s.renewVerdict(journal.Verdict{{Broker: 3}})
	if len(s.Unresponsive) != 2 || s.Replaced(1) == nil || s.Replaced(3) == nil {
		t.Errorf("got %+v", s.Unresponsive)
	}
}

func TestAPartitionThatCannotCommitIsNoGapInTheChecks(t *testing.T) {
	s := ClusterState{Topics: []Topic{{MinInSync: 2, Partitions: []Partition{
		{Leader: 1, Replicas: []int32{1, 2}, InSync: []int32{1}},
		{Leader: 2, Replicas: []int32{1, 2}, InSync: []int32{1, 2}},
	}}}}
	if leaders := s.leadersWithout(LogOffsets{}); len(leaders) != 1 || leaders[0] != 2 {
		t.Errorf("got %v", leaders)
	}
}
