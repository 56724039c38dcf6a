package understudy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// The test asks each broker once, without a retry, as soon as Start has returned.
func TestFirstRequestsSucceedAfterARestart(t *testing.T) {
	longtest.Slow(t)
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			config := Config{Data: t.TempDir(), Brokers: brokers, Properties: map[string]string{"min.insync.replicas": "2"}}
			if brokers == 1 {
				config.Properties = nil
			}
			cluster := start(t, config)
			writer := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.TransactionalID("shop"))
			admin := kadm.NewClient(writer)
			_, err := admin.CreateTopic(t.Context(), 6, int16(brokers), nil, "orders")
			must.NoError(t, err)
			must.NoError(t, writer.BeginTransaction())
			must.NoError(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
			must.NoError(t, writer.EndTransaction(t.Context(), kgo.TryCommit))
			must.NoError(t, admin.CommitAllOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}))
			for _, killed := range []bool{false, true} {
				for id := 1; killed && id <= brokers; id++ {
					must.NoError(t, cluster.KillBroker(id))
				}
				stop(t, cluster)
				cluster = start(t, config)
				for i, address := range cluster.Kafka() {
					askOnce(t, client(t, kgo.SeedBrokers(address), kgo.RequestRetries(0)).SeedBrokers()[0], int32(i+1))
				}
			}
		})
	}
}

func askOnce(t *testing.T, broker *kgo.Broker, id int32) {
	check := func(what string, code int16) {
		if code != 0 {
			t.Errorf("broker %d: %s: %v", id, what, kerr.ErrorForCode(code))
		}
	}
	groups, err := kmsg.NewPtrListGroupsRequest().RequestWith(t.Context(), broker)
	must.NoError(t, err)
	check("ListGroups", groups.ErrorCode)
	transactions, err := kmsg.NewPtrListTransactionsRequest().RequestWith(t.Context(), broker)
	must.NoError(t, err)
	check("ListTransactions", transactions.ErrorCode)
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), broker)
	must.NoError(t, err)
	for _, topic := range metadata.Topics {
		for _, p := range topic.Partitions {
			check(fmt.Sprint("Metadata of ", *topic.Topic, "-", p.Partition), p.ErrorCode)
			if p.Leader != id {
				continue
			}
			if len(p.ISR) < min(2, len(p.Replicas)) {
				t.Errorf("%s-%d refuses acks=all: its ISR is %v", *topic.Topic, p.Partition, p.ISR)
			}
			latest := kmsg.ListOffsetsRequestTopicPartition{Partition: p.Partition, CurrentLeaderEpoch: -1, Timestamp: -1}
			request := kmsg.NewPtrListOffsetsRequest()
			request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: *topic.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{latest}}}
			offsets, err := request.RequestWith(t.Context(), broker)
			must.NoError(t, err)
			check(fmt.Sprint("ListOffsets of ", *topic.Topic, "-", p.Partition), offsets.Topics[0].Partitions[0].ErrorCode)
		}
	}
}
