package api

import (
	"testing"
	"time"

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

// silentConnection has a timer that the test fires.
type silentConnection struct {
	after        time.Duration
	condition    func() bool
	otherLibrary bool
}

func (c *silentConnection) DisconnectIfLast(after time.Duration, condition func() bool) {
	c.after, c.condition = after, condition
}

func (c *silentConnection) closesWithin(limit time.Duration) bool {
	for c.condition != nil && c.after <= limit {
		condition := c.condition
		c.condition, limit = nil, limit-c.after
		if condition() {
			return true
		}
	}
	return false
}

func TestProducerIsWatchedUntilItsTransactionEnds(t *testing.T) {
	var stuck stuckProducers
	var conn silentConnection
	state := metadata.Partition{Replicas: []cluster.BrokerID{1, 2, 3}}
	state.Leader, state.ISR = 1, state.Replicas
	addOffsets := func() {
		stuck.begin(7, 0, func() (metadata.Partition, bool) { return state, true })
		stuck.watch(&conn, 7)
	}
	expect := func(when string, limit time.Duration, want bool) {
		t.Helper()
		if got := conn.closesWithin(limit); got != want {
			t.Errorf("%s: closed %v, want %v", when, got, want)
		}
	}

	addOffsets()
	expect("without a failover", time.Hour, false)
	addOffsets()
	expect("before a late failover", stuckProducerWait, false)
	state.Leader, state.LeaderEpoch = 2, 1
	expect("after it", stuckProducerWait, true)

	addOffsets()
	stuck.end(7, true)
	expect("after a commit", time.Hour, false)
	if conn.condition != nil {
		t.Error("the watch does not end")
	}
	addOffsets()
	expect("in a pause of the next transaction", 3*stuckProducerWait, false)
	state.Leader, state.LeaderEpoch = 3, 2
	expect("after a failover in that pause", stuckProducerWait, true)
}

func (c *silentConnection) FromLibrdkafka() bool { return !c.otherLibrary }

// kafka-go fails an EndTxn on a connection that was closed.
func TestOtherLibrariesAreNotWatched(t *testing.T) {
	var stuck stuckProducers
	conn := silentConnection{otherLibrary: true}
	stuck.begin(7, 0, func() (metadata.Partition, bool) { return metadata.Partition{Replicas: []cluster.BrokerID{1}}, true })
	if stuck.watch(&conn, 7); conn.closesWithin(time.Hour) {
		t.Error("the connection is closed")
	}
}
