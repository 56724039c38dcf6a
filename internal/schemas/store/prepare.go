package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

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

// CheckWrites returns why a write to the topic would be refused, as far as that shows without one. Sync must have succeeded.
func (s *Store) CheckWrites(ctx context.Context) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil
	}
	v := s.view.Load()
	v.RLock()
	at := v.position
	v.RUnlock()
	if !at.exists {
		return nil
	}
	for _, check := range []func(context.Context, position) error{s.checkRightToWrite, s.checkSettings, s.checkOtherRegistries} {
		if err := check(ctx, at); isFinal(err) {
			return s.explain(err)
		}
	}
	return nil
}

func (s *Store) checkRightToWrite(ctx context.Context, at position) error {
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation, request.IncludeTopicAuthorizedOperations = false, true
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &s.Topic}}
	response, err := ask[*kmsg.MetadataResponse](ctx, &s.writer, at.leader, request)
	if err != nil {
		return err
	}
	topic, err := only(response.Topics)
	if rights := topic.AuthorizedOperations; rights > 0 && rights&(1<<kmsg.ACLOperationWrite) == 0 { // negative: unknown
		return finalf("its Kafka user lacks the right Write")
	}
	return err
}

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

// checkSettings refuses a topic that deletes old records. A producer's first record creates such a topic. It asks once
// for each leader: while ZooKeeper is away, the brokers take records, but tell no settings.
func (s *Store) checkSettings(ctx context.Context, at position) error {
	if s.compacted == at.location {
		return nil
	}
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
	s.compacted = at.location
	return nil
}

// checkOtherRegistries refuses a write while the group of Confluent's server or Karapace has members.
//
// A group does not show which topic its registry uses. But Confluent's server writes a NOOP when it becomes the leader.
// So an unknown group counts only while the topic ends with another writer's record.
func (s *Store) checkOtherRegistries(ctx context.Context, at position) error {
	// Without this topic there is no group. Asking for a coordinator would create it, which is slow, and which fails
	// on a single broker with Apache's defaults. A user who may not see the topic has to ask.
	offsets, err := s.writer.describe(ctx, at.leader, offsetsTopic)
	if (err != nil || offsets == nil) && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return err
	}
	var names []string
	if s.SearchGroups && at.next > at.ownEnd {
		if names, err = s.electionGroups(ctx, at.leader); err != nil {
			return fmt.Errorf("look for the groups of other registries: %w", err)
		}
	}
	if s.Group != "" && !slices.Contains(names, s.Group) {
		names = append(names, s.Group)
	}
	for _, name := range names {
		group, err := s.describeGroup(ctx, at.leader, name)
		if err != nil {
			return fmt.Errorf("look for other registries in the group %s: %w", name, err)
		}
		if group.ProtocolType == electionProtocol && len(group.Members) > 0 {
			return catalog.Errorf(catalog.StoreFailed, "Another registry runs at %s, as a member of the group %s. This one only reads until that has stopped. "+
				"If that one does not use the topic %s, run understudy registry with another --group.",
				strings.TrimPrefix(group.Members[0].ClientHost, "/"), name, s.Topic)
		}
	}
	return nil
}

// electionGroups returns the groups of other registries. The brokers leave out those that the user may not describe.
func (s *Store) electionGroups(ctx context.Context, broker int32) (names []string, err error) {
	cluster, _, err := s.writer.metadata(ctx, broker, s.Topic)
	if err != nil {
		return nil, err
	}
	for _, coordinator := range cluster.Brokers {
		response, err := ask[*kmsg.ListGroupsResponse](ctx, &s.writer, coordinator.NodeID, kmsg.NewPtrListGroupsRequest())
		if err != nil {
			return nil, err
		}
		if err := refusal(response.ErrorCode, nil); err != nil {
			return nil, err
		}
		for _, group := range response.Groups {
			if group.ProtocolType == electionProtocol {
				names = append(names, group.Group)
			}
		}
	}
	return names, nil
}

func (s *Store) describeGroup(ctx context.Context, broker int32, name string) (group kmsg.DescribeGroupsResponseGroup, err error) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey, find.CoordinatorKeys = name, []string{name} // before and since version 4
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
	request.Groups = []string{name}
	response, err := ask[*kmsg.DescribeGroupsResponse](ctx, &s.writer, found.NodeID, request)
	if err != nil {
		return group, err
	}
	if group, err = only(response.Groups); err != nil || group.ErrorCode == kerr.GroupIDNotFound.Code {
		return group, err
	}
	return group, refusal(group.ErrorCode, nil)
}
