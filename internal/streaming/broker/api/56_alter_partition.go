package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/wire"
)

// AlterPartition (key 56), versions 0 to 3, served by the active controller: leaders change
// their ISRs through it. v1 leader recovery state (KIP-704), v2 topic ids (KIP-841), v3
// epochs of the ISR's members (KIP-903).

func (h *controlHandlers) alterPartitionAPI() api {
	return api{key: 56, max: 3, handle: h.handleAlterPartition, needs: onCluster(access.ClusterAction), exempt: true}
}

func (h *controlHandlers) handleAlterPartition(request *wire.Request) {
	body := request.Body.(*kmsg.AlterPartitionRequest)
	h.controller.AlterPartition(body,
		func(response *kmsg.AlterPartitionResponse) { request.Reply(response) })
}
