package replication

import (
	"testing"
	"time"
)

func TestRecordsAreFsyncedWhenTheISRShrinks(t *testing.T) {
	c := newTestCluster(t, 3, nil)
	c.syncAfter = time.Hour
	for _, id := range ids(1, 2) {
		c.kill(id)
		c.restart(id)
	}
	c.elect(t0, 1, ids(1, 2, 3))
	c.mustProduce(1, t0, "a")
	synced := func() int64 {
		return int64(c.brokers[1].logs.Get(t0).SyncedOffset() + c.brokers[2].logs.Get(t0).SyncedOffset())
	}
	if synced() != 0 {
		t.Fatal("the acknowledgement has waited for an fsync")
	}
	c.kill(3)
	c.elect(t0, 1, ids(1, 2))
	c.eventually("leader and follower have fsynced", func() bool { return synced() == 2 })
}
