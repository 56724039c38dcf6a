package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/wire"
)

// UpdateMetadata (key 6), versions 0 to 8: the controller tells every broker the state of the
// cluster. v5 broker epoch, partitions by topic; v7 topic ids; v8 KRaft flag.

func (h *controlHandlers) updateMetadataAPI() api {
	return api{key: 6, max: 8, waits: true, handle: h.handleUpdateMetadata, needs: fromController(func(r *kmsg.UpdateMetadataRequest) (int64, int32) {
		return r.BrokerEpoch, r.ControllerEpoch
	}), exempt: true}
}

func (h *controlHandlers) handleUpdateMetadata(request *wire.Request) {
	body := request.Body.(*kmsg.UpdateMetadataRequest)
	if h.tooLate(request, body.BrokerEpoch, body.ControllerEpoch) {
		return
	}
	response := respond[*kmsg.UpdateMetadataResponse](request)
	err := h.replicas.CheckControl(cluster.BrokerEpoch(body.BrokerEpoch), cluster.ControllerEpoch(body.ControllerEpoch))
	if err != nil {
		response.ErrorCode = h.code(err)
		request.Reply(response)
		return
	}
	change := h.metadata.ApplyUpdateMetadata(body)
	h.logger.Debug("metadata updated", "partitions", change.Image.PartitionCount(), "brokers", len(change.Image.Brokers()),
		"controller", int32(change.Image.ControllerID()), "topics", len(change.Topics))
	if len(change.Joined) > 0 {
		h.senders.Learn(change.Joined)
		_ = h.mixed.Check() // so that the next client finds the kind of the new broker known
	}
	h.sizes.Refresh()
	h.groups.TopicsChanged(change.Image, change.Removed)
	if !metadata.Marked(body) {
		h.listTopics()
	}
	request.Reply(response)
}
