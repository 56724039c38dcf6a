package api

import (
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

func TestSilentProducerIsFreedDuringAFailoverAndOnceAfterIt(t *testing.T) {
	var stuck stuckProducers
	replicas := []cluster.BrokerID{1, 2, 3}
	for _, step := range []struct {
		name     string
		producer int64
		leader   cluster.BrokerID
		epoch    cluster.LeaderEpoch
		want     bool
	}{
		{"before any failover", 7, 1, 0, false},
		{"during a failover", 7, 2, 1, true},
		{"again during it", 7, 2, 1, true},
		{"when the leader is back", 7, 1, 2, true},
		{"in the next slow transaction", 7, 1, 2, false},
		{"another producer", 8, 1, 2, true},
		{"after the next failover", 7, 1, 4, true},
	} {
		state := metadata.Partition{Replicas: replicas}
		state.Leader, state.LeaderEpoch, state.ISR = step.leader, step.epoch, replicas
		if got := stuck.suspect(step.producer, 0, state); got != step.want {
			t.Errorf("%s: suspected %v, want %v", step.name, got, step.want)
		}
	}
}

func TestSlowProducerGetsMoreTimeUntilTheNextFailover(t *testing.T) {
	var stuck stuckProducers
	state := metadata.Partition{Replicas: []cluster.BrokerID{1, 2, 3}}
	state.Leader = 2
	for state.LeaderEpoch = range 3 {
		for closes := range maxQuickCloses + 2 {
			want := stuckProducerWait
			if closes >= maxQuickCloses {
				want = slowProducerWait
			}
			if got := stuck.wait(7, 0, state.LeaderEpoch); got != want {
				t.Errorf("epoch %d, after %d closes: waits %v, want %v", state.LeaderEpoch, closes, got, want)
			}
			if !stuck.suspect(7, 0, state) {
				t.Errorf("epoch %d, after %d closes: the producer is not freed", state.LeaderEpoch, closes)
			}
		}
	}
}
