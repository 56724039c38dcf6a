package api

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// ConsumerGroupDescribe (key 69), versions 0 and 1: groups of the consumer protocol (KIP-848). v1 the
// members' type.

func (h *groupHandlers) consumerGroupDescribeAPI() api {
	return api{key: 69, max: h.consumerVersion(), handle: h.handleConsumerGroupDescribe}
}

func (h *groupHandlers) handleConsumerGroupDescribe(request *wire.Request) {
	body := request.Body.(*kmsg.ConsumerGroupDescribeRequest)
	response := respond[*kmsg.ConsumerGroupDescribeResponse](request)
	for _, id := range boundRepeats(body.Groups, func(id *string) string { return *id }) {
		answer := kmsg.NewConsumerGroupDescribeResponseGroup()
		answer.Group = id
		if !h.config.ConsumerProtocol {
			answer.ErrorCode = kerr.UnsupportedVersion.Code
		} else if err := h.describeConsumers(request, &answer); err != nil {
			answer.ErrorCode, answer.ErrorMessage = refusal.Code(err), refusal.Message(err)
		} else if body.IncludeAuthorizedOperations {
			answer.AuthorizedOperations = h.authorizedOperations(request, access.Group(id))
		}
		response.Groups = append(response.Groups, answer)
	}
	request.Reply(response)
}

func (h *groupHandlers) describeConsumers(request *wire.Request, answer *kmsg.ConsumerGroupDescribeResponseGroup) error {
	if err := h.may(request, access.Describe, access.Group(answer.Group)); err != nil {
		return err
	}
	description, err := h.groups.DescribeConsumers(answer.Group)
	if err != nil {
		return err
	}
	members := make([]kmsg.ConsumerGroupDescribeResponseGroupMember, len(description.Members))
	for i := range description.Members {
		if members[i], err = h.describeConsumer(request, &description.Members[i]); err != nil {
			return err
		}
	}
	answer.State, answer.AssignorName, answer.Members = description.State.String(), description.Assignor, members
	answer.Epoch, answer.AssignmentEpoch = description.Epoch, description.TargetEpoch
	return nil
}

var errHiddenTopics = refusal.New(kerr.TopicAuthorizationFailed, "The group has described topic(s) that the client is not authorized to describe.")

func (h *groupHandlers) describeConsumer(
	request *wire.Request, from *consumer.MemberDescription,
) (member kmsg.ConsumerGroupDescribeResponseGroupMember, err error) {
	member = kmsg.NewConsumerGroupDescribeResponseGroupMember()
	member.MemberID, member.MemberEpoch = from.MemberID, from.Epoch
	s := &from.Subscription
	member.InstanceID, member.RackID, member.ClientID, member.ClientHost = s.InstanceID, s.RackID, s.ClientID, s.ClientHost
	member.SubscribedTopics, member.SubscribedTopicRegex = s.Topics, s.Regex
	if member.MemberType = 1; s.Classic != nil {
		member.MemberType = 0
	}
	for _, name := range s.Topics {
		if h.may(request, access.Describe, access.Topic(name)) != nil {
			return member, errHiddenTopics
		}
	}
	if member.Assignment.TopicPartitions, err = h.nameTopics(request, from.Assigned); err == nil {
		member.TargetAssignment.TopicPartitions, err = h.nameTopics(request, from.Target)
	}
	return member, err
}

// nameTopics adds the names of topics, and leaves out those that do not exist. As in Kafka, a client
// that may not know of one of the topics gets no member of the group.
func (h *groupHandlers) nameTopics(request *wire.Request, topics []records.TopicPartitions) (named []kmsg.AssignmentTopicPartition, err error) {
	image := h.metadata.Image()
	for _, topic := range topics {
		name, found := image.TopicName(topic.Topic)
		if !found {
			continue
		}
		if h.may(request, access.Describe, access.Topic(name)) != nil {
			return nil, errHiddenTopics
		}
		named = append(named, kmsg.AssignmentTopicPartition{TopicID: topic.Topic, Topic: name, Partitions: topic.Partitions})
	}
	return named, nil
}
