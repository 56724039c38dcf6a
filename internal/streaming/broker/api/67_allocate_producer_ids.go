package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/wire"
)

// AllocateProducerIds (key 67), version 0, served by the active controller: blocks of a
// thousand producer ids for the brokers.

func (h *controlHandlers) allocateProducerIDsAPI() api {
	return api{key: 67, max: 0, handle: h.handleAllocateProducerIDs, needs: onCluster(access.ClusterAction), exempt: true}
}

func (h *controlHandlers) handleAllocateProducerIDs(request *wire.Request) {
	h.controller.AllocateProducerIDs(request.Body.(*kmsg.AllocateProducerIDsRequest),
		func(response *kmsg.AllocateProducerIDsResponse) { request.Reply(response) })
}
