package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// Heartbeat (key 12), versions 0 to 4. v3 instance id (KIP-345).

func (h *groupHandlers) heartbeatAPI() api {
	return api{key: 12, max: 4, handle: h.handleHeartbeat, needs: onGroup(access.Read, func(r *kmsg.HeartbeatRequest) string { return r.Group })}
}

func (h *groupHandlers) handleHeartbeat(request *wire.Request) {
	body := request.Body.(*kmsg.HeartbeatRequest)
	response := respond[*kmsg.HeartbeatResponse](request)
	response.ErrorCode = refusal.Code(h.groups.Heartbeat(body.Group, &classic.HeartbeatRequest{
		MemberID: body.MemberID, InstanceID: body.InstanceID, Generation: body.Generation,
	}))
	request.Reply(response)
}
