package api

import (
	"testing"

	"understudy/internal/streaming/metadata"
)

func TestAnAbandonedTransactionOutlastsOneRound(t *testing.T) {
	var s stuckProducers
	s.begin(7, 0, func() (metadata.Partition, bool) { return metadata.Partition{}, true })
	for round, want := range []int{1, 0} {
		s.age()
		if len(s.open) != want {
			t.Errorf("%d transactions after round %d", len(s.open), round+1)
		}
	}
}

func TestAProducersConnectionOutlastsOneRound(t *testing.T) {
	var c producerConnections
	c.note(7, 2)
	c.age()
	if !c.note(7, 1) {
		t.Error("the newer connection is forgotten after one round")
	}
	c.age()
	if c.note(7, 1) {
		t.Error("the newer connection is known after two rounds")
	}
}
