package api

import (
	"bytes"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/wire"
)

// JoinGroup (key 11), versions 0 to 9. v1 rebalance timeout; v4 MEMBER_ID_REQUIRED
// (KIP-394); v5 static members (KIP-345); v7 protocol type in the answer; v8 reason; v9
// SkipAssignment (KIP-814).

func (h *groupHandlers) joinGroupAPI() api {
	return api{key: 11, max: 9, handle: h.handleJoinGroup, needs: onGroup(access.Read, func(r *kmsg.JoinGroupRequest) string { return r.Group })}
}

func (h *groupHandlers) handleJoinGroup(request *wire.Request) {
	body := request.Body.(*kmsg.JoinGroupRequest)
	size := 0
	for i := range body.Protocols {
		size += len(body.Protocols[i].Name) + len(body.Protocols[i].Metadata)
	}
	if !h.storable(body.Group, size) {
		request.Reply(joinResponse(request, &classic.JoinResult{Err: kerr.UnknownServerError, MemberID: body.MemberID}))
		return
	}
	join := &classic.JoinRequest{
		MemberID: body.MemberID, InstanceID: body.InstanceID, ClientID: request.ClientID, ClientHost: clientHost(request),
		SessionTimeout:     time.Duration(body.SessionTimeoutMillis) * time.Millisecond,
		RebalanceTimeout:   time.Duration(body.RebalanceTimeoutMillis) * time.Millisecond,
		ProtocolType:       body.ProtocolType,
		Reason:             body.Reason,
		RequireKnownMember: request.Version >= 4 && body.InstanceID == nil,
		SkipAssignment:     request.Version >= 9,
	}
	if request.Version < 1 || join.RebalanceTimeout < 0 {
		join.RebalanceTimeout = join.SessionTimeout
	}
	for i := range body.Protocols {
		// The group keeps the metadata; the request's buffer serves another request soon.
		join.Protocols = append(join.Protocols, classic.Protocol{Name: body.Protocols[i].Name, Metadata: bytes.Clone(body.Protocols[i].Metadata)})
	}
	h.groups.Join(body.Group, join, func(result classic.JoinResult) {
		request.Reply(joinResponse(request, &result))
	})
}

// storable reports whether a member's metadata fits into a record of the offsets topic. In the end
// all metadata of a classic group must. Apache's coordinator keeps too large metadata until it writes
// the group, and returns the same error then.
func (h *groupHandlers) storable(id string, size int) bool {
	log := h.logs.Get(cluster.TopicPartition{Topic: group.Topic, Partition: h.groups.PartitionOf(id)})
	if log == nil {
		return true // another broker coordinates this group; the response says so
	}
	return size <= int(log.Config().MaxMessageBytes)
}

func joinResponse(request *wire.Request, result *classic.JoinResult) *kmsg.JoinGroupResponse {
	response := respond[*kmsg.JoinGroupResponse](request)
	response.MemberID = result.MemberID
	if result.Err != nil {
		response.ErrorCode, response.Generation = result.Err.Code, -1
		return response
	}
	response.Generation, response.ProtocolType, response.Protocol = result.Generation, &result.ProtocolType, &result.Protocol
	response.LeaderID, response.SkipAssignment = result.Leader, result.SkipAssignment
	for i := range result.Members {
		member := kmsg.NewJoinGroupResponseMember()
		member.MemberID, member.InstanceID, member.ProtocolMetadata = result.Members[i].MemberID, result.Members[i].InstanceID, result.Members[i].Metadata
		response.Members = append(response.Members, member)
	}
	return response
}

// clientHost returns a member's address as Java prints it, because tools expect that.
func clientHost(request *wire.Request) string {
	if request.Address == nil {
		return "/unknown"
	}
	return "/" + request.Host
}
