package replication

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// The request to add a follower gets no answer, and its repetition is refused. When the leader acknowledges a
// record without that follower, the controller can no longer accept the first request.
func TestUnansweredExpansionIsFenced(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	late := make(chan cluster.PartitionEpoch, 1)
	first := true
	c.mu.Lock()
	c.intercept = func(request *wire.Request) bool {
		asked := request.Body.(*kmsg.AlterPartitionRequest).Topics[0].Partitions[0]
		if c.refuse = nil; len(asked.NewEpochISR) > 1 {
			c.refuse = kerr.IneligibleReplica
		}
		if !first {
			return false
		}
		first = false
		late <- cluster.PartitionEpoch(asked.PartitionEpoch)
		request.CloseConnection()
		return true
	}
	c.mu.Unlock()
	c.elect(t0, 1, ids(1))
	epoch := <-late
	c.kill(2)
	c.mustProduce(1, t0, "b")
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.states[t0].PartitionEpoch == epoch {
		t.Error("the first request would still add a replica that lacks an acknowledged record")
	}
}

// A leader that cannot reach the controller learns from the ensemble what became of its request.
func TestStoredStateSettlesAnUnansweredChange(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	asked := make(chan struct{}, 1)
	c.mu.Lock()
	c.intercept = func(request *wire.Request) bool {
		select {
		case asked <- struct{}{}:
		default:
		}
		request.CloseConnection()
		return true
	}
	c.mu.Unlock()
	c.elect(t0, 1, ids(1))
	<-asked
	c.kill(2)
	c.mu.Lock()
	stored := *c.states[t0]
	c.mu.Unlock()
	leader := c.brokers[1].manager
	later := stored
	later.LeaderEpoch, later.PartitionEpoch = stored.LeaderEpoch+1, stored.PartitionEpoch+1
	leader.SettleChange(t0, &stored)
	leader.SettleChange(t0, &later)
	if len(leader.isrChanges.takePending()) != 1 {
		t.Fatal("an old state, or one of another leader epoch, has settled the change")
	}
	stored.PartitionEpoch++
	leader.SettleChange(t0, &stored)
	c.mustProduce(1, t0, "a")
}
