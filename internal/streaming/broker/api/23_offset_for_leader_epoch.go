package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/wire"
)

// OffsetForLeaderEpoch (key 23), versions 0 to 4: where a leader epoch ends in the leader's
// log, for consumers (KIP-320) and for followers that do not truncate on fetch. v1 the epoch
// in the answer; v2 current leader epoch; v3 replica id.

func (h *partitionHandlers) offsetForLeaderEpochAPI() api {
	return api{key: 23, max: 4, handle: h.handleOffsetForLeaderEpoch}
}

func (h *partitionHandlers) handleOffsetForLeaderEpoch(request *wire.Request) {
	body := request.Body.(*kmsg.OffsetForLeaderEpochRequest)
	_, inHistory := cluster.Tagged(&body.UnknownTags, cluster.EpochHistoryTag)
	var takeover replication.Takeover
	if request.Version < 3 || cluster.BrokerID(body.ReplicaID) == cluster.ConsumerReplica { // brokers use later versions
		takeover = h.takeover()
	}
	takingOver := takeover.Following && h.standby.TakingOver()
	var parts []replication.EndOffsetPart
	for i := range body.Topics {
		for _, partition := range body.Topics[i].Partitions {
			current := cluster.LeaderEpoch(partition.CurrentLeaderEpoch)
			if request.Version < 2 {
				current = cluster.NoLeaderEpoch
			}
			parts = append(parts, replication.EndOffsetPart{
				TP:                 cluster.TopicPartition{Topic: body.Topics[i].Topic, Partition: partition.Partition},
				CurrentLeaderEpoch: current,
				LeaderEpoch:        cluster.LeaderEpoch(partition.LeaderEpoch),
				InHistory:          inHistory,
				Takeover:           takeover,
			})
		}
	}
	results := h.replicas.EndOffsetForLeaderEpoch(parts)

	response := respond[*kmsg.OffsetForLeaderEpochResponse](request)
	// Old versions name no sender, so Kafka accepts a broker's right from any caller.
	privileged := h.isBroker(request)
	request.Exempt = privileged && body.ReplicaID >= 0
	for i := range body.Topics {
		topic := kmsg.OffsetForLeaderEpochResponseTopic{Topic: body.Topics[i].Topic}
		var denied error
		if !privileged {
			denied = h.may(request, access.Describe, access.Topic(topic.Topic))
		}
		for range body.Topics[i].Partitions {
			part, result := parts[0], results[0]
			parts, results = parts[1:], results[1:]
			if denied != nil {
				result.Err = denied
			} else if takingOver { // the consumer asks again, until the copy has its last records
				result.Err = kerr.NotLeaderForPartition
			}
			answer := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			answer.Partition = part.TP.Partition
			answer.ErrorCode = h.code(result.Err)
			answer.LeaderEpoch, answer.EndOffset = -1, -1
			if result.Err == nil {
				answer.LeaderEpoch, answer.EndOffset = int32(result.Epoch), int64(result.EndOffset)
			}
			topic.Partitions = append(topic.Partitions, answer)
		}
		response.Topics = append(response.Topics, topic)
	}
	request.Reply(response)
}
