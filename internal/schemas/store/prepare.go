package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/schemas/catalog"
)

const (
	replicasWanted = 3
	offsetsTopic   = "__consumer_offsets"
	// electionProtocol is the protocol type with which Confluent's server and Karapace join their group.
	electionProtocol = "sr"
)

func (s *Store) createTopic(ctx context.Context) error {
	cluster, _, err := s.writer.metadata(ctx, anyBroker, s.Topic)
	if err != nil {
		return err
	}
	if cluster.ControllerID < 0 || len(cluster.Brokers) == 0 {
		return errNoController
	}
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = s.Topic, 1, int16(min(len(cluster.Brokers), replicasWanted))
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{
		{Name: "cleanup.policy", Value: new("compact")}, {Name: "unclean.leader.election.enable", Value: new("false")},
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics, request.TimeoutMillis = []kmsg.CreateTopicsRequestTopic{topic}, int32(answerWait.Milliseconds())
	response, err := ask[*kmsg.CreateTopicsResponse](ctx, &s.writer, cluster.ControllerID, request)
	if err != nil {
		return err
	}
	created, err := only(response.Topics)
	switch err = cmp.Or(err, refusal(created.ErrorCode, created.ErrorMessage)); {
	case err == nil:
		s.Logger.Info("the schema registry has created its topic", "topic", s.Topic, "replicas", topic.ReplicationFactor)
	case errors.Is(err, kerr.InvalidReplicationFactor): // a broker has left, so the next attempt asks for fewer
		return errors.New(err.Error())
	case !errors.Is(err, kerr.TopicAlreadyExists):
		return fmt.Errorf("create it: %w", err)
	}
	return nil
}

// checkSettings refuses a topic that deletes old records. A producer's first record creates such a topic.
func (s *Store) checkSettings(ctx context.Context, at location) error {
	const policy = "cleanup.policy"
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.Topic, ConfigNames: []string{policy}}}
	response, err := ask[*kmsg.DescribeConfigsResponse](ctx, &s.writer, at.leader, request)
	if err != nil {
		return err
	}
	topic, err := only(response.Resources)
	if err := cmp.Or(err, refusal(topic.ErrorCode, topic.ErrorMessage)); err != nil {
		return fmt.Errorf("read its settings: %w", err)
	}
	compacted := func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Name == policy && c.Value != nil && *c.Value == "compact"
	}
	if !slices.ContainsFunc(topic.Configs, compacted) {
		return finalf("it would lose old schemas; set its %s to compact", policy)
	}
	return nil
}

// checkOtherRegistries refuses a write while the group of Confluent's server or Karapace has members.
func (s *Store) checkOtherRegistries(ctx context.Context, broker int32) error {
	// Without this topic there is no group. Asking for a coordinator would create it, which is slow, and which fails
	// on a single broker with Apache's defaults. A user who may not see the topic has to ask.
	offsets, err := s.writer.describe(ctx, broker, offsetsTopic)
	if (err != nil || offsets == nil) && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return err
	}
	group, err := s.describeGroup(ctx, broker)
	if err != nil {
		return fmt.Errorf("look for other registries in the group %s: %w", s.Group, err)
	}
	if group.ProtocolType == electionProtocol && len(group.Members) > 0 {
		return catalog.Errorf(catalog.StoreFailed, "Another registry runs at %s, as a member of the group %s. This one only reads until that has stopped.",
			group.Members[0].ClientHost, s.Group)
	}
	return nil
}

func (s *Store) describeGroup(ctx context.Context, broker int32) (group kmsg.DescribeGroupsResponseGroup, err error) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey, find.CoordinatorKeys = s.Group, []string{s.Group} // before and since version 4
	found, err := ask[*kmsg.FindCoordinatorResponse](ctx, &s.writer, broker, find)
	if err != nil {
		return group, err
	}
	if len(found.Coordinators) > 0 {
		found.ErrorCode, found.NodeID = found.Coordinators[0].ErrorCode, found.Coordinators[0].NodeID
	}
	if err := refusal(found.ErrorCode, nil); err != nil {
		return group, err
	}
	request := kmsg.NewPtrDescribeGroupsRequest()
	request.Groups = []string{s.Group}
	response, err := ask[*kmsg.DescribeGroupsResponse](ctx, &s.writer, found.NodeID, request)
	if err != nil {
		return group, err
	}
	if group, err = only(response.Groups); err != nil || group.ErrorCode == kerr.GroupIDNotFound.Code {
		return group, err
	}
	return group, refusal(group.ErrorCode, nil)
}
