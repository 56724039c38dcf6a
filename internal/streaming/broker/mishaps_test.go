package broker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/record"
)

// onlyClusterAction gives the brokers' user no other right.
type onlyClusterAction struct{ access.Everybody }

func (onlyClusterAction) Allows(_ *access.Origin, operation access.Operation, _ access.Resource) bool {
	return operation == access.ClusterAction
}

func TestARestartNeedsOnlyClusterAction(t *testing.T) {
	c := newPastCluster(t, 3)
	c.createTopic("t", 1, 3, nil)
	c.write("t", 5)
	c.stopAll()
	c.authorizer, c.extra["understudy.election.replica.wait.ms"] = onlyClusterAction{}, "3600000"
	c.startAll()
	c.awaitISR("t", 3)
}

func TestABrokerWaitsForItsEnsembleAsLongAsApaches(t *testing.T) {
	if wait := newTestCluster(t, 0, nil).newBroker(1).config.ZooKeeperConnectionTimeout; wait < 18*time.Second {
		t.Errorf("it gives up after %v", wait)
	}
}

func TestAFrozenDiskKeepsTheClientsOfSingleReplicas(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	c.createTopic("single", 1, 1, nil)
	victim := c.brokers[c.leader("single", 0)]
	tied, free := c.connect(victim.Endpoints()[0].Address(), "tied"), c.connect(victim.Endpoints()[0].Address(), "free")
	builder := record.NewBuilder(record.DefaultOptions())
	builder.Append(time.Now().UnixMilli(), nil, []byte("once"))
	batch, err := builder.Build()
	must.NoError(t, err)
	request := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "single", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
	c.mu.Lock()
	c.frozen = victim.config.LogDirs[0]
	c.mu.Unlock()
	go func() { <-free.Closed(); close(c.thawed) }()
	for want := range int64(2) {
		response, err := tied.Do(t.Context(), request)
		must.NoError(t, err)
		if got := response.(*kmsg.ProduceResponse).Topics[0].Partitions[0]; got.ErrorCode != 0 || got.BaseOffset != want {
			t.Errorf("record %d: %+v", want, got)
		}
	}
}
