package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/wire"
)

// StopReplica (key 5), versions 0 to 4: the controller stops or deletes replicas. v1 broker
// epoch; v3 leader epoch and deletion per partition (KIP-570); v4 KRaft flag, which package
// wire decodes in Kafka's order.

func (h *controlHandlers) stopReplicaAPI() api {
	return api{key: 5, max: 4, waits: true, handle: h.handleStopReplica, needs: fromController(func(r *kmsg.StopReplicaRequest) (int64, int32) {
		return r.BrokerEpoch, r.ControllerEpoch
	}), exempt: true}
}

func (h *controlHandlers) handleStopReplica(request *wire.Request) {
	body := request.Body.(*kmsg.StopReplicaRequest)
	if !h.tooLate(request, body.BrokerEpoch, body.ControllerEpoch) {
		request.Reply(h.replicas.StopReplica(body))
	}
}
