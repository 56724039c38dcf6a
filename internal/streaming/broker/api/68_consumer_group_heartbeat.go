package api

import (
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// ConsumerGroupHeartbeat (key 68), versions 0 and 1: a member of the consumer protocol (KIP-848) joins,
// continues or leaves. v1 regular expressions; the member makes its own id. Apache's brokers have only
// version 0 in ZooKeeper mode, and refuse it. Without the protocol we do the same.

func (h *groupHandlers) consumerGroupHeartbeatAPI() api {
	return api{key: 68, max: h.consumerVersion(), handle: h.handleConsumerGroupHeartbeat}
}

func (h *groupHandlers) consumerVersion() int16 {
	if h.config.ConsumerProtocol {
		return 1
	}
	return 0
}

func (h *groupHandlers) handleConsumerGroupHeartbeat(request *wire.Request) {
	body := request.Body.(*kmsg.ConsumerGroupHeartbeatRequest)
	if !h.config.ConsumerProtocol { // clients have a text of their own for this error
		response := respond[*kmsg.ConsumerGroupHeartbeatResponse](request)
		response.ErrorCode = kerr.UnsupportedVersion.Code
		request.Reply(response)
		return
	}
	if err := h.checkHeartbeat(request, body); err != nil {
		request.Reply(heartbeatResponse(request, &consumer.HeartbeatResult{Err: err}))
		return
	}
	heartbeat := &consumer.HeartbeatRequest{
		MemberID: body.MemberID, Epoch: body.MemberEpoch, InstanceID: body.InstanceID, RackID: body.RackID,
		ClientID: request.ClientID, ClientHost: clientHost(request), RebalanceTimeoutMs: body.RebalanceTimeoutMillis,
		Topics: body.SubscribedTopicNames, Regex: body.SubscribedTopicRegex, Assignor: body.ServerAssignor,
	}
	if body.MemberID == "" {
		heartbeat.MemberID = h.groups.NewConsumerID()
	}
	if body.Topics != nil {
		owned := make([]records.TopicPartitions, len(body.Topics))
		for i := range body.Topics {
			owned[i] = records.TopicPartitions{Topic: body.Topics[i].TopicID, Partitions: body.Topics[i].Partitions}
		}
		heartbeat.Owned = &owned
	}
	visible := func(topic string) bool { return h.may(request, access.Describe, access.Topic(topic)) == nil }
	h.groups.ConsumerHeartbeat(body.Group, heartbeat, visible, func(result consumer.HeartbeatResult) {
		request.Reply(heartbeatResponse(request, &result))
	})
}

// checkHeartbeat returns the error of a request that the group does not see. The texts are Kafka's.
func (h *groupHandlers) checkHeartbeat(request *wire.Request, body *kmsg.ConsumerGroupHeartbeatRequest) error {
	if err := h.may(request, access.Read, access.Group(body.Group)); err != nil {
		return err
	}
	for _, topic := range body.SubscribedTopicNames {
		if err := h.may(request, access.Describe, access.Topic(topic)); err != nil {
			return err
		}
	}
	invalid := func(text string) error { return refusal.New(kerr.InvalidRequest, "%s", text) }
	empty := func(text *string) bool { return text != nil && strings.TrimSpace(*text) == "" }
	joins := body.MemberEpoch == 0
	switch {
	case (request.Version >= 1 || body.MemberEpoch > 0 || body.MemberEpoch == -1) && empty(&body.MemberID):
		return invalid("MemberId can't be empty.")
	case empty(&body.Group):
		return invalid("GroupId can't be empty.")
	case empty(body.InstanceID):
		return invalid("InstanceId can't be empty.")
	case empty(body.RackID):
		return invalid("RackId can't be empty.")
	case joins && body.RebalanceTimeoutMillis == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case joins && (body.Topics == nil || len(body.Topics) > 0):
		return invalid("TopicPartitions must be empty when (re-)joining.")
	case joins && body.SubscribedTopicNames == nil && body.SubscribedTopicRegex == nil:
		return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case body.MemberEpoch == -2 && body.InstanceID == nil:
		return invalid("InstanceId can't be null.")
	case body.MemberEpoch < -2:
		return invalid("MemberEpoch is invalid.")
	}
	if err := h.checkHeartbeatSize(body); err != nil {
		return err
	}
	if name := body.ServerAssignor; name != nil && !h.groups.HasAssignor(*name) {
		return refusal.New(kerr.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.",
			*name, strings.Join(h.config.ConsumerAssignors, ", "))
	}
	if joins {
		return h.mixed.Check()
	}
	return nil
}

const (
	memberNameMax = 1000    // bytes of a member's id, instance id or rack
	ownedMax      = 100_000 // partitions that a member reports
)

// checkHeartbeatSize bounds what the group keeps of a member, and what it has to compare.
func (h *groupHandlers) checkHeartbeatSize(body *kmsg.ConsumerGroupHeartbeatRequest) error {
	if longest := max(len(body.MemberID), len(textOrEmpty(body.InstanceID)), len(textOrEmpty(body.RackID))); longest > memberNameMax {
		return refusal.New(kerr.InvalidRequest, "MemberId, InstanceId or RackId has %d bytes; at most %d are allowed.", longest, memberNameMax)
	}
	if len(body.Group) > math.MaxInt16 { // a record's key could not hold it
		return kerr.InvalidGroupID
	}
	owned := 0
	for i := range body.Topics {
		owned += len(body.Topics[i].Partitions)
	}
	if owned > ownedMax {
		return refusal.New(kerr.InvalidRequest, "TopicPartitions has %d partitions; at most %d are allowed.", owned, ownedMax)
	}
	size := 0
	for _, topic := range body.SubscribedTopicNames {
		size += len(topic)
	}
	if !h.storable(body.Group, 2*size) { // with what else the member's records have
		return kerr.UnknownServerError // as for the metadata of classic members
	}
	return nil
}

func heartbeatResponse(request *wire.Request, result *consumer.HeartbeatResult) *kmsg.ConsumerGroupHeartbeatResponse {
	response := respond[*kmsg.ConsumerGroupHeartbeatResponse](request)
	if result.Err != nil {
		response.ErrorCode, response.ErrorMessage = refusal.Code(result.Err), refusal.Message(result.Err)
		return response
	}
	response.MemberID, response.MemberEpoch = &result.MemberID, result.Epoch
	response.HeartbeatIntervalMillis = int32(result.Interval.Milliseconds())
	if result.Assignment != nil {
		assignment := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
		for _, topic := range *result.Assignment {
			assignment.Topics = append(assignment.Topics,
				kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: topic.Topic, Partitions: topic.Partitions})
		}
		response.Assignment = &assignment
	}
	return response
}
