package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// Borrow returns an image with the controller and the topics of another broker's response. That has the addresses
// of one listener only, so the brokers are from registered, which is sorted. ok is false if that lacks one of them.
func Borrow(response *kmsg.MetadataResponse, registered []cluster.Broker) (borrowed *Image, ok bool) {
	d := newDraft(New().Image())
	d.image.controllerID = cluster.BrokerID(response.ControllerID)
	for _, broker := range registered {
		if slices.ContainsFunc(response.Brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == int32(broker.ID) }) {
			d.image.brokers = append(d.image.brokers, broker)
		}
	}
	for _, topic := range response.Topics {
		if topic.Topic == nil || len(topic.Partitions) == 0 {
			continue
		}
		for _, p := range topic.Partitions {
			merge(d, *topic.Topic, &kmsg.UpdateMetadataRequestTopicPartition{
				Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, ISR: p.ISR, Replicas: p.Replicas, OfflineReplicas: p.OfflineReplicas,
			})
		}
		if id := cluster.TopicID(topic.TopicID); !id.IsZero() {
			d.identify(*topic.Topic, id)
		}
	}
	return d.image, len(d.image.brokers) == len(response.Brokers)
}
