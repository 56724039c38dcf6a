package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// LeaveGroup (key 13), versions 0 to 5. v3 several members, by id or instance id (KIP-345); v5
// reason. Before v3 there is one member, and its error code is that of the response.

func (h *groupHandlers) leaveGroupAPI() api {
	return api{key: 13, max: 5, handle: h.handleLeaveGroup, needs: onGroup(access.Read, func(r *kmsg.LeaveGroupRequest) string { return r.Group })}
}

func (h *groupHandlers) handleLeaveGroup(request *wire.Request) {
	body := request.Body.(*kmsg.LeaveGroupRequest)
	members := []classic.LeaveRequest{{MemberID: body.MemberID}}
	if request.Version >= 3 {
		members = members[:0]
		for _, m := range body.Members {
			members = append(members, classic.LeaveRequest{MemberID: m.MemberID, InstanceID: m.InstanceID, Reason: m.Reason})
		}
	}
	results, err := h.groups.Leave(body.Group, members)
	response := respond[*kmsg.LeaveGroupResponse](request)
	response.ErrorCode = refusal.Code(err)
	switch {
	case err != nil:
	case request.Version < 3:
		response.ErrorCode = refusal.Code(results[0])
	default:
		for i := range members {
			member := kmsg.NewLeaveGroupResponseMember()
			member.MemberID, member.InstanceID, member.ErrorCode = members[i].MemberID, members[i].InstanceID, refusal.Code(results[i])
			response.Members = append(response.Members, member)
		}
	}
	request.Reply(response)
}
