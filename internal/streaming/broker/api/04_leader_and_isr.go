package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// LeaderAndIsr (key 4), versions 0 to 7: the controller gives this broker's replicas their
// roles. v1 IsNew; v2 broker epoch; v5 topic ids; v6 leader recovery state (KIP-704); v7
// KRaft flag.

func (h *controlHandlers) leaderAndISRAPI() api {
	return api{key: 4, max: 7, waits: true, handle: h.handleLeaderAndISR, needs: fromController(func(r *kmsg.LeaderAndISRRequest) (int64, int32) {
		return r.BrokerEpoch, r.ControllerEpoch
	}), exempt: true, refuse: refuseRoles}
}

func (h *controlHandlers) handleLeaderAndISR(request *wire.Request) {
	body := request.Body.(*kmsg.LeaderAndISRRequest)
	carryOut := h.replicas.PrepareLeaderAndISR(body)
	if h.tooLate(request, body.BrokerEpoch, body.ControllerEpoch) {
		return
	}
	response := carryOut()
	if response.ErrorCode != 0 {
		repeatError(body, response)
	} else {
		// Before the response: clients that learn of the new leader must not get the old one here.
		h.metadata.OverlayLeaderAndISR(body)
		h.groups.TopicsChanged(h.metadata.Image(), nil) // for partitions that this broker leads now
	}
	request.Reply(response)
}

func refuseRoles(request *wire.Request, err error) {
	response := respond[*kmsg.LeaderAndISRResponse](request)
	response.ErrorCode = refusal.Code(err)
	repeatError(request.Body.(*kmsg.LeaderAndISRRequest), response)
	request.Reply(response)
}

// repeatError repeats the error for each partition, as Apache's broker does
// (LeaderAndIsrRequest.getErrorResponse).
func repeatError(body *kmsg.LeaderAndISRRequest, response *kmsg.LeaderAndISRResponse) {
	refused := func(topic string, number int32) kmsg.LeaderAndISRResponseTopicPartition {
		answer := kmsg.LeaderAndISRResponseTopicPartition{Topic: topic, Partition: number, ErrorCode: response.ErrorCode}
		return answer
	}
	for i := range body.PartitionStates {
		response.Partitions = append(response.Partitions, refused(body.PartitionStates[i].Topic, body.PartitionStates[i].Partition))
	}
	for i := range body.TopicStates {
		topic := &body.TopicStates[i]
		answer := kmsg.LeaderAndISRResponseTopic{TopicID: topic.TopicID}
		for j := range topic.PartitionStates {
			if body.Version < 5 {
				response.Partitions = append(response.Partitions, refused(topic.Topic, topic.PartitionStates[j].Partition))
				continue
			}
			answer.Partitions = append(answer.Partitions, refused("", topic.PartitionStates[j].Partition))
		}
		response.Topics = append(response.Topics, answer)
	}
}
