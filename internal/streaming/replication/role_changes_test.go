package replication

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

// Consumers are told the high watermark. A new leader tells them nothing until it has reached the end of
// the log that it began with, because its predecessor may have shown more (KIP-207).
func TestLatestOffsetOfConsumers(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "committed")
	c.kill(2)
	c.await(c.produce(1, t0, AcksLeader, "not replicated"))
	latest := func() ListOffsetsResult {
		parts := []ListOffsetsPart{{TP: t0, CurrentLeaderEpoch: cluster.NoLeaderEpoch, Timestamp: timestampLatest}}
		return listOffsets(c.brokers[1].manager, cluster.ConsumerReplica, 0, parts)[0]
	}
	if got := latest(); got.Err != nil || got.Offset != 1 {
		t.Errorf("%+v", got)
	}
	c.elect(t0, 1, ids(1, 2))
	if got := latest(); !errors.Is(got.Err, kerr.OffsetNotAvailable) {
		t.Errorf("in the next epoch: %+v", got)
	}
}

// The response to a fetch arrives when the replica follows in a later epoch.
func TestLateFetchResponseChangesNoLog(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	late := &follower{hosted: c.brokers[2].manager.partitions.get(t0), epoch: c.describe(2, t0).LeaderEpoch}
	c.elect(t0, 1, ids(1, 2))
	if _, err := late.truncate(0, false); !errors.Is(err, errUnfollowed) {
		t.Errorf("got %v", err)
	}
}

func TestCoordinatorOnAFailedDiskResigns(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	roles := make(chan bool, 8)
	m := c.brokers[1].manager
	m.OnRoleChange(t0.Topic, func(_ int32, _ cluster.LeaderEpoch, leader bool) { roles <- leader })
	c.elect(t0, 1, ids(1))
	m.LogDirFailed(c.brokers[1].logs.Get(t0).Dir())
	if len(roles) != 2 || !<-roles || <-roles {
		t.Error("the coordinator has not been elected and then resigned")
	}
}
