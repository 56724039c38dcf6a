package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/wire"
)

func TestAStuckConsumerIsSentToAnotherReplica(t *testing.T) {
	for name, test := range map[string]struct {
		leader int32
		isr    []int32
		err    error
		want   cluster.BrokerID
	}{
		"a follower names the leader":        {3, []int32{2, 3}, kerr.NotLeaderForPartition, 3},
		"a replaced leader names a follower": {1, []int32{1, 4, 2}, kerr.NotLeaderForPartition, 2},
		"no other replica is in sync":        {1, []int32{1}, kerr.NotLeaderForPartition, cluster.NoBroker},
		"another error stays":                {3, []int32{2, 3}, kerr.TopicAuthorizationFailed, cluster.NoBroker},
	} {
		b, update := bare(t), oneBroker(1)
		update.LiveBrokers = append(update.LiveBrokers, oneBroker(2).LiveBrokers[0], oneBroker(3).LiveBrokers[0])
		update.TopicStates = []kmsg.UpdateMetadataRequestTopicState{{Topic: "t", PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{
			{Leader: test.leader, ISR: test.isr, Replicas: []int32{1, 2, 3, 4}},
		}}}
		b.metadata.ApplyUpdateMetadata(update)
		f := &fetch{
			h: &partitionHandlers{node: b.node}, version: 11, image: b.metadata.Image(),
			request: &wire.Request{Origin: &access.Origin{Listener: "PLAINTEXT"}},
		}
		included := []fetched{{partition: &replication.SessionPart{}, result: noRecords(test.err)}}
		included[0].partition.Part.TP.Topic = "t"
		f.redirect(included)
		got, result := cluster.NoBroker, included[0].result
		if result.NearReader != nil {
			got = *result.NearReader
		}
		if got != test.want || (result.Err == nil) == (got == cluster.NoBroker) {
			t.Errorf("%s: it names %d, with the error %v", name, got, result.Err)
		}
	}
}
