package zkmode

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// Groups are divided by the number of partitions in the topic's znode, however many the broker knows.
func TestInternalTopicSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stored registry.TopicAssignment
		failures := 0
		read := func(_ context.Context, topics []string, _ bool) (map[string]registry.TopicAssignment, error) {
			if failures > 0 {
				failures--
				return nil, errors.New("no connection")
			}
			return map[string]registry.TopicAssignment{topics[0]: stored}, nil
		}
		store := func(id byte, partitions int32) {
			stored = registry.TopicAssignment{ID: cluster.TopicID{id}, Partitions: map[int32]registry.Assignment{}}
			for number := range partitions {
				stored.Partitions[number] = registry.Assignment{}
			}
		}
		size := newTopicSize(testBroker(t), "internal", read)
		expect := func(what string, now, soon int32) {
			t.Helper()
			if got := size.partitions(); got != now {
				t.Errorf("%s: %d partitions at first, want %d", what, got, now)
			}
			size.await(t.Context())
			if got := size.partitions(); got != soon {
				t.Errorf("%s: %d partitions, want %d", what, got, soon)
			}
		}
		expect("no announcement", -1, -1)
		announce(size.Metadata, "other", 9, 1, true)
		expect("no topic", 0, 0)
		store(1, 50)
		failures = 3
		announce(size.Metadata, "internal", 1, 30, false)
		expect("the first partitions", -1, 50)
		announce(size.Metadata, "internal", 1, 50, false)
		expect("all partitions", 50, 50)
		store(1, 60)
		announce(size.Metadata, "internal", 1, 51, false)
		expect("more partitions", 50, 50)
		store(2, 4)
		announce(size.Metadata, "internal", 2, 1, false)
		expect("another topic of that name", -1, 4)
	})
}

// announce tells a broker of the first partitions of a topic; last: there are no other topics.
func announce(cache *metadata.Cache, topic string, id byte, partitions int32, last bool) {
	request := kmsg.NewPtrUpdateMetadataRequest()
	request.SetVersion(8)
	state := kmsg.UpdateMetadataRequestTopicState{Topic: topic, TopicID: [16]byte{id}}
	for number := range partitions {
		state.PartitionStates = append(state.PartitionStates, kmsg.UpdateMetadataRequestTopicPartition{Partition: number, Leader: 1})
	}
	request.TopicStates = append(request.TopicStates, state)
	if last {
		metadata.MarkEverything(request, nil)
	}
	cache.ApplyUpdateMetadata(request)
}
