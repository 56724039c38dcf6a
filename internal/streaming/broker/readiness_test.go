package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

// A replica that is being added counts against readiness only while the partition lacks one of its others.
func TestReadinessWhileAReplicaIsAdded(t *testing.T) {
	t.Parallel()
	c, tp := newTestCluster(t, 2, map[string]string{"min.insync.replicas": "2", "replica.fetch.max.bytes": "1000"}), cluster.TopicPartition{Topic: "t"}
	c.createTopic("t", 1, 2, map[string]*string{"follower.replication.throttled.replicas": new("0:3")})
	client := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 10 {
		must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 100_000)}).FirstErr())
	}
	_, err := kadm.NewClient(client).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "follower.replication.throttled.rate", Value: new("1")}})
	must.NoError(t, err)
	added := c.start(3)
	c.awaitAlive(3)
	_, err = kadm.NewClient(client).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {1, 2, 3}}})
	must.NoError(t, err)
	is := func(inSync int, wantReady bool) func() bool {
		return func() bool {
			p, _ := added.metadata.Image().Partition(tp)
			_, hosted := added.replicas.Describe(tp)
			serving, _ := added.Serving()
			ready, _ := added.Ready()
			return hosted && len(p.Replicas) == 3 && len(p.ISR) == inSync && serving && ready == wantReady
		}
	}
	c.until("ready during the copy", is(2, true))
	c.shutdown(2)
	c.until("serving, and not ready", is(1, false))
}
