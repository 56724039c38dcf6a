package replication

import (
	"slices"
	"testing"

	"understudy/internal/streaming/cluster"
)

// Broker 2 has written a record in epoch 1 that was never committed. After a restore of the ensemble, broker 1
// leads in the same epoch, before broker 2 returns and notices the restore.
func TestEpochThatWasUsedTwiceHidesNoDivergence(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, []cluster.BrokerID{1, 2})
	c.mustProduce(1, t0, "both")
	c.stopCleanly(1)
	c.elect(t0, 2, []cluster.BrokerID{1, 2})
	c.await(c.produce(2, t0, 1, "old"))
	c.stopCleanly(2)

	c.states[t0].LeaderEpoch = 0
	c.restart(1)
	c.elect(t0, 1, []cluster.BrokerID{1})
	c.mustProduce(1, t0, "new")

	c.config = func(config *Config) { config.Forgotten = func() cluster.LeaderEpoch { return 2 } }
	c.restart(2)
	c.states[t0].LeaderEpoch = cluster.EpochReserve
	c.elect(t0, 1, []cluster.BrokerID{1})
	c.eventually("broker 2 is in sync", func() bool { return len(c.describe(1, t0).ISR) == 2 })
	if got := c.values(2, t0); !slices.Equal(got, []string{"both", "new"}) {
		t.Errorf("broker 2 has %q", got)
	}
}
