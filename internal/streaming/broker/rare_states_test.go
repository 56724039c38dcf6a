package broker

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

func TestInternalTopicsGetNoMorePartitions(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	admin := kadm.NewClient(c.client())
	for topic, loss := range map[string]string{"__consumer_offsets": "offsets", "__transaction_state": "open transactions"} {
		c.createTopic(topic, 3, 1, nil)
		grown, err := admin.UpdatePartitions(t.Context(), 5, topic)
		if err != nil || !errors.Is(grown[topic].Err, kerr.InvalidTopicException) || !strings.Contains(grown[topic].ErrMessage, loss) {
			t.Errorf("%s: %+v, %v", topic, grown[topic], err)
		}
	}
}

func TestTopicInDeletionIsSaidToBeMarked(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.createTopic("t", 1, 2, nil)
	c.shutdown(2)
	c.awaitAlive(1)
	must.NoError(t, c.brokers[1].registry.MarkTopicsDeleted(t.Context(), []string{"t"})[0])
	created, err := kadm.NewClient(c.client()).CreateTopic(t.Context(), 1, 1, nil, "t")
	if !errors.Is(err, kerr.TopicAlreadyExists) || created.ErrMessage != "Topic 't' is marked for deletion." {
		t.Errorf("%q, %v", created.ErrMessage, err)
	}
}

func TestPlanInTheZnodeWaitsForItsTarget(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("t", 1, 1, nil)
	produceNumbers(t, c.client(), "t", 0, 10)
	tp, znodes := cluster.TopicPartition{Topic: "t"}, c.znodes()
	plan := registry.EncodeReassignments(map[cluster.TopicPartition][]cluster.BrokerID{tp: {2}})
	must.NoError(t, znodes.Do(t.Context(), zkclient.Create(registry.PathReassignPartitions, plan, zkclient.Persistent)).Err)
	replicas := func(want ...cluster.BrokerID) func(*metadata.Image) bool {
		return func(image *metadata.Image) bool {
			state, _ := image.Partition(tp)
			return slices.Equal(state.Replicas, want)
		}
	}
	for range 2 { // a new controller keeps it, too
		c.await("the old and the new replica", replicas(2, 1))
		if err := znodes.Do(t.Context(), zkclient.GetData(registry.PathReassignPartitions, false)).Err; err != nil {
			t.Fatalf("the plan, while its target is down: %v", err)
		}
		c.shutdown(1)
		c.start(1)
	}
	c.start(2)
	c.await("the new replica alone", replicas(2))
	if end := c.brokers[2].logs.Get(tp).EndOffset(); end != 10 {
		t.Errorf("the new replica ends at %d", end)
	}
}

func TestPlanInTheZnodeIsReplaced(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("t", 1, 1, nil)
	const path = registry.PathReassignPartitions
	znodes := c.znodes()
	for _, target := range []cluster.BrokerID{2, 3, 4} { // none runs
		plan := registry.EncodeReassignments(map[cluster.TopicPartition][]cluster.BrokerID{{Topic: "t"}: {target}})
		write := zkclient.Create(path, plan, zkclient.Persistent)
		switch target {
		case 3:
			write = zkclient.SetData(path, plan, -1)
		case 4:
			must.NoError(t, znodes.Do(t.Context(), zkclient.Delete(path, -1)).Err)
		}
		must.NoError(t, znodes.Do(t.Context(), write).Err)
		c.await("the new target", func(image *metadata.Image) bool { return replicasOf(image, "t")[target] > 0 })
	}
}

// znodes returns a client of the cluster's ensemble.
func (c *testCluster) znodes() *zkclient.Client {
	c.t.Helper()
	client, err := zkclient.Connect(c.t.Context(), zkclient.Config{Servers: c.servers, SessionTimeout: time.Minute})
	must.NoError(c.t, err)
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}
