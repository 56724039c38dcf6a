package api

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// StopReplica (key 5), versions 0 to 4: the controller stops or deletes replicas. v1 broker
// epoch; v3 leader epoch and deletion per partition (KIP-570); v4 KRaft flag, which package
// wire decodes in Kafka's order.

func (h *controlHandlers) stopReplicaAPI() api {
	return api{key: 5, max: 4, waits: true, handle: h.handleStopReplica, needs: fromController(func(r *kmsg.StopReplicaRequest) (int64, int32) {
		return r.BrokerEpoch, r.ControllerEpoch
	}), exempt: true, refuse: h.refuseStops}
}

func (h *controlHandlers) handleStopReplica(request *wire.Request) {
	body := request.Body.(*kmsg.StopReplicaRequest)
	if !h.tooLate(request, body.BrokerEpoch, body.ControllerEpoch) {
		request.Reply(h.replicas.StopReplica(body))
	}
}

// refuseStops repeats the error for each partition (StopReplicaRequest.getErrorResponse). Like Apache's
// broker, it names none if the request is merely late.
func (h *controlHandlers) refuseStops(request *wire.Request, err error) {
	body := request.Body.(*kmsg.StopReplicaRequest)
	response := respond[*kmsg.StopReplicaResponse](request)
	response.ErrorCode = refusal.Code(err)
	late := body.ControllerEpoch <= int32(h.metadata.Image().ControllerEpoch()) || errors.Is(err, kerr.StaleBrokerEpoch)
	if late && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		request.Reply(response)
		return
	}
	for _, topic := range body.Topics {
		numbers := topic.Partitions // versions 1 and 2
		if request.Version == 0 {
			numbers = append(numbers, topic.Partition)
		}
		for _, state := range topic.PartitionStates {
			numbers = append(numbers, state.Partition)
		}
		for _, number := range numbers {
			refused := kmsg.StopReplicaResponsePartition{Topic: topic.Topic, Partition: number, ErrorCode: response.ErrorCode}
			response.Partitions = append(response.Partitions, refused)
		}
	}
	request.Reply(response)
}
