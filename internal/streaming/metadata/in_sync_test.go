package metadata

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

func TestTopicsInSyncOn(t *testing.T) {
	cache := New()
	announce := func(topic string, partition int32, isr ...int32) {
		cache.ApplyUpdateMetadata(&kmsg.UpdateMetadataRequest{TopicStates: []kmsg.UpdateMetadataRequestTopicState{{
			Topic: topic, PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{Partition: partition, Leader: isr[0], ISR: isr}},
		}}})
	}
	announce("follows", 2, 2, 1001)
	announce("follows", 0, 2, 3)
	announce("a leader", 0, 70)
	announce("has left", 0, 2, 70)
	announce("has left", 0, 2)
	announce("same low byte", 0, 70+256)
	if got := cache.Image().TopicsInSyncOn([]cluster.BrokerID{70, 1001}); !slices.Equal(got, []string{"a leader", "follows"}) {
		t.Errorf("got %q", got)
	}
}
