package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/wire"
)

// ControlledShutdown (key 7), versions 0 to 3, served by the active controller: it moves
// leadership away from the broker that asks. v2 carries the broker's epoch.

func (h *controlHandlers) controlledShutdownAPI() api {
	return api{key: 7, max: 3, handle: h.handleControlledShutdown, needs: onCluster(access.ClusterAction), exempt: true}
}

func (h *controlHandlers) handleControlledShutdown(request *wire.Request) {
	body := request.Body.(*kmsg.ControlledShutdownRequest)
	if body.Version < 2 {
		body.BrokerEpoch = -1
	}
	h.controller.ControlledShutdown(body, func(response *kmsg.ControlledShutdownResponse) {
		if response.ErrorCode == kerr.NotController.Code {
			response.ErrorCode = kerr.StaleControllerEpoch.Code // a ControllerMovedException in Apache's broker
		}
		request.Reply(response)
	})
}
