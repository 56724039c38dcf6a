package api

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/wire"
)

func TestSilentCoordinatorIsNamedOnlyIfNoReplicaCanReplaceIt(t *testing.T) {
	witnesses := []cluster.BrokerID{3, 4}
	for _, test := range []struct {
		name  string
		isr   []int32
		found journal.UnresponsiveBroker
		want  int32
	}{
		{"silent leader", []int32{1, 2}, journal.UnresponsiveBroker{Broker: 1, Witnesses: witnesses}, -1},
		{"last replica in sync", []int32{1}, journal.UnresponsiveBroker{Broker: 1, Witnesses: witnesses}, 1},
		{"silent follower", []int32{1, 2}, journal.UnresponsiveBroker{Broker: 2, Witnesses: witnesses}, 1},
		{"full disk", []int32{1, 2}, journal.UnresponsiveBroker{Broker: 1, Full: true}, 1},
	} {
		view := metadata.New()
		view.ApplyUpdateMetadata(&kmsg.UpdateMetadataRequest{
			Version: 8,
			LiveBrokers: []kmsg.UpdateMetadataRequestLiveBroker{
				{ID: 1, Endpoints: []kmsg.UpdateMetadataRequestLiveBrokerEndpoint{{Host: "one", Port: 9092, ListenerName: "PLAINTEXT"}}},
			},
			TopicStates: []kmsg.UpdateMetadataRequestTopicState{
				{Topic: txn.Topic, PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{Leader: 1, ISR: test.isr}}},
			},
		})
		request := &wire.Request{Origin: &access.Origin{Listener: "PLAINTEXT"}}
		got := coordinatorOf(request, view.Image(), journal.Verdict{test.found}, "tx", cluster.TopicPartition{Topic: txn.Topic})
		if got.NodeID != test.want {
			t.Errorf("%s: coordinator %d, want %d", test.name, got.NodeID, test.want)
		}
	}
}
