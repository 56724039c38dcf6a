package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/topics"
	"understudy/internal/streaming/wire"
)

// DescribeProducers (key 61), version 0 (KIP-664): the producers that a partition's log remembers.
// Any replica may respond.

func (h *partitionHandlers) describeProducersAPI() api {
	return api{key: 61, max: 0, handle: h.handleDescribeProducers}
}

func (h *partitionHandlers) handleDescribeProducers(request *wire.Request) {
	body := request.Body.(*kmsg.DescribeProducersRequest)
	response := respond[*kmsg.DescribeProducersResponse](request)
	image := h.metadata.Image()
	asked := 0
	for i := range body.Topics {
		asked += len(body.Topics[i].Partitions)
	}
	if asked > repeatsMax {
		body.Topics = mergeNumbered(body.Topics, func(topic *kmsg.DescribeProducersRequestTopic) (string, *[]int32) {
			return topic.Topic, &topic.Partitions
		})
	}
	for i := range body.Topics {
		topic := kmsg.DescribeProducersResponseTopic{Topic: body.Topics[i].Topic}
		for _, number := range body.Topics[i].Partitions {
			topic.Partitions = append(topic.Partitions, h.describeProducers(request, image, cluster.TopicPartition{Topic: topic.Topic, Partition: number}))
		}
		response.Topics = append(response.Topics, topic)
	}
	request.Reply(response)
}

func (h *partitionHandlers) describeProducers(
	request *wire.Request, image *metadata.Image, tp cluster.TopicPartition,
) kmsg.DescribeProducersResponseTopicPartition {
	answer := kmsg.DescribeProducersResponseTopicPartition{Partition: tp.Partition}
	var refused error
	log := h.logs.Get(tp)
	denied := h.may(request, access.Read, access.Topic(tp.Topic))
	switch invalid := topics.ValidateName(tp.Topic); {
	case denied != nil:
		refused = denied
	case invalid != nil:
		refused, answer.ErrorMessage = kerr.InvalidTopicException, refusal.Message(invalid)
	case !known(image, tp):
		refused = kerr.UnknownTopicOrPartition
		if image.Topic(tp.Topic) == nil {
			answer.ErrorMessage = &kerr.UnknownTopicOrPartition.Description
		}
	case log == nil || !h.replicas.Hosted(tp):
		refused = kerr.NotLeaderForPartition
	}
	if refused != nil {
		answer.ErrorCode = h.code(refused)
		return answer
	}
	for _, state := range log.Producers().List() {
		producer := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		producer.ProducerID, producer.ProducerEpoch, producer.LastSequence = state.ProducerID, int32(state.Epoch), state.LastSequence
		producer.LastTimestamp, producer.CoordinatorEpoch = state.LastTimestampMs, state.CoordinatorEpoch
		producer.CurrentTxnStartOffset = int64(state.TxnFirstOffset)
		answer.ActiveProducers = append(answer.ActiveProducers, producer)
	}
	return answer
}
