package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// TestAnnouncementInParts: all brokers have restarted, so that a new controller elects every leader
// anew and announces them chunk by chunk. At no time do the brokers take a partition for deleted
// because they have not heard of it yet.
func TestAnnouncementInParts(t *testing.T) {
	w := newWorld(t)
	w.register(1)
	w.electedCore(1)
	partitions := make([][]cluster.BrokerID, defaultChunk*2/3)
	for i := range partitions {
		partitions[i] = []cluster.BrokerID{1}
	}
	topics := []string{"a", "b", "c"}
	for _, topic := range topics {
		w.addTopic(topic, partitions...)
	}
	w.addTopic("waiting", []cluster.BrokerID{7}) // no replica has ever been alive
	w.step(topicsChanged{})
	w.finishWork()
	w.create(registry.TopicPath("unreadable"), []byte("{"))
	w.unregister(1)
	w.register(1)
	w.register(2)
	w.sends = nil
	w.electedCore(2)

	cache, updates := metadata.New(), 0
	for _, send := range w.sends {
		request, ok := send.Request.(*kmsg.UpdateMetadataRequest)
		if !ok || send.To != 1 {
			continue
		}
		updates++
		image := cache.ApplyUpdateMetadata(request).Image
		for _, topic := range append(topics, "waiting", "unreadable") {
			if tp := (cluster.TopicPartition{Topic: topic}); image.Deleted(tp) {
				t.Errorf("after %d updates, %v counts as deleted", updates, tp)
			}
		}
	}
	image := cache.Image()
	if !image.Current() || !image.Deleted(cluster.TopicPartition{Topic: "never there"}) {
		t.Error("the broker does not know that it knows all topics")
	}
	if want := len(topics) * len(partitions); image.PartitionCount() != want || updates < 3 {
		t.Errorf("%d of %d partitions after %d updates", image.PartitionCount(), want, updates)
	}
}

// TestNewAddressLosesNoAnnouncement: when a broker changes its address, it may not have received the
// requests that were on their way to the old one.
func TestNewAddressLosesNoAnnouncement(t *testing.T) {
	w, _ := threeBrokers(t)
	broker := cluster.Broker{ID: 2, Endpoints: []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: "elsewhere", Port: 1}}}
	w.set(registry.BrokerPath(2), registry.EncodeBroker(&broker, 0), registry.AnyVersion)
	w.sends = nil
	w.step(brokerModified{2})
	cache, leaders := metadata.New(), 0
	for _, send := range w.sends {
		switch request := send.Request.(type) {
		case *kmsg.UpdateMetadataRequest:
			if send.To == 2 {
				cache.ApplyUpdateMetadata(request)
			}
		case *kmsg.LeaderAndISRRequest:
			if send.To == 2 {
				leaders++
			}
		}
	}
	if image := cache.Image(); !image.Current() || image.Topic("t") == nil || leaders == 0 {
		t.Errorf("the broker got %d LeaderAndIsr, and %d topics", leaders, image.TopicCount())
	}
	if endpoint, _ := cache.Image().Endpoint(2, "PLAINTEXT"); endpoint.Host != "elsewhere" {
		t.Errorf("the broker's address is %v", endpoint)
	}
}

// Until a broker knows of a deletion, transactions wait for the topic, and groups keep their offsets.
func TestDeletionOfATopicWithoutStatesIsAnnounced(t *testing.T) {
	w := newWorld(t)
	w.register(1)
	w.addTopic("t", ids(7))
	w.electedCore(1)
	w.create(registry.DeleteTopicPath("t"), nil)
	w.step(deletionsAsked{})
	w.register(2)
	w.step(brokersChanged{})
	for _, id := range ids(1, 2) {
		cache := metadata.New()
		for _, send := range w.sends {
			if request, ok := send.Request.(*kmsg.UpdateMetadataRequest); ok && send.To == id {
				cache.ApplyUpdateMetadata(request)
			}
		}
		if !cache.Image().Deleted(cluster.TopicPartition{Topic: "t"}) {
			t.Errorf("broker %d does not know of the deletion", id)
		}
	}
}
