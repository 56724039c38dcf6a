package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// DescribeGroups (key 15), versions 0 to 5. v3 authorized operations; v4 instance id. A group that
// does not exist is in state Dead, and has no error.

func (h *groupHandlers) describeGroupsAPI() api {
	return api{key: 15, max: 5, handle: h.handleDescribeGroups}
}

func (h *groupHandlers) handleDescribeGroups(request *wire.Request) {
	body := request.Body.(*kmsg.DescribeGroupsRequest)
	response := respond[*kmsg.DescribeGroupsResponse](request)
	for _, id := range boundRepeats(body.Groups, func(id *string) string { return *id }) {
		described := h.describeGroup(request, id)
		if body.IncludeAuthorizedOperations && described.ErrorCode == 0 {
			described.AuthorizedOperations = h.authorizedOperations(request, access.Group(id))
		}
		response.Groups = append(response.Groups, described)
	}
	request.Reply(response)
}

func (h *groupHandlers) describeGroup(request *wire.Request, id string) kmsg.DescribeGroupsResponseGroup {
	answer := kmsg.NewDescribeGroupsResponseGroup()
	answer.Group = id
	if err := h.may(request, access.Describe, access.Group(id)); err != nil {
		answer.ErrorCode = refusal.Code(err)
		return answer
	}
	description, err := h.groups.Describe(id)
	if err != nil {
		answer.ErrorCode = err.Code
		return answer
	}
	answer.State, answer.ProtocolType, answer.Protocol = description.State.String(), description.ProtocolType, description.Protocol
	for i := range description.Members {
		from := &description.Members[i]
		member := kmsg.NewDescribeGroupsResponseGroupMember()
		member.MemberID, member.InstanceID, member.ClientID, member.ClientHost = from.MemberID, from.InstanceID, from.ClientID, from.ClientHost
		member.ProtocolMetadata, member.MemberAssignment = from.Metadata, from.Assignment
		answer.Members = append(answer.Members, member)
	}
	return answer
}
