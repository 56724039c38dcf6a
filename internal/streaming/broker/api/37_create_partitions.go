package api

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/topics"
	"understudy/internal/streaming/wire"
)

// CreatePartitions (key 37), versions 0 to 3, served by the active controller's broker. v3
// THROTTLING_QUOTA_EXCEEDED. The handler writes the longer assignment, which the controller finds
// by its watch. The response waits until this broker's metadata has the new leaders.

func (h *topicAdmin) createPartitionsAPI() api {
	return api{key: 37, max: 3, administer: h.handleCreatePartitions, controller: true}
}

func (h *topicAdmin) handleCreatePartitions(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.CreatePartitionsRequest)
	response := respond[*kmsg.CreatePartitionsResponse](request)
	timeout := time.Duration(body.TimeoutMillis) * time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), max(timeout, h.config.RequestTimeout))
	defer cancel()
	grown := map[string]int32{}   // topics to wait for, with their new counts
	answered := map[string]bool{} // one answer for each name
	quota := h.quotas.mutationsOf(request, 3)
	for i := range body.Topics {
		asked := &body.Topics[i]
		if answered[asked.Topic] {
			continue
		}
		answered[asked.Topic] = true
		err := h.growTopic(ctx, store, request, body, asked, quota)
		message := refusal.Message(err)
		if errors.Is(err, kerr.NotController) {
			message = nil
		}
		if err == nil && !body.ValidateOnly {
			grown[asked.Topic] = asked.Count
		}
		answer := kmsg.CreatePartitionsResponseTopic{Topic: asked.Topic, ErrorCode: h.code(err), ErrorMessage: message}
		response.Topics = append(response.Topics, answer)
	}
	h.awaitPartitions(timeout, grown, response)
	request.Reply(response)
}

// growTopic checks one topic of the request and writes its new assignment.
func (h *topicAdmin) growTopic(
	ctx context.Context, store Store, request *wire.Request, body *kmsg.CreatePartitionsRequest, asked *kmsg.CreatePartitionsRequestTopic, quota *mutations,
) error {
	if !h.controls() {
		return kerr.NotController
	}
	h.placing <- struct{}{}
	defer func() { <-h.placing }()
	times := 0
	for i := range body.Topics {
		if body.Topics[i].Topic == asked.Topic {
			times++
		}
	}
	if times > 1 {
		return refusal.New(kerr.InvalidRequest, "Duplicate topic in request.")
	}
	if err := cmp.Or(h.may(request, access.Alter, access.Topic(asked.Topic)), h.mayChange(asked.Topic)); err != nil {
		return err
	}
	marked, err := store.TopicsMarkedDeleted(ctx)
	if err != nil {
		return err
	}
	if slices.Contains(marked, asked.Topic) {
		return refusal.New(kerr.InvalidTopicException, "The topic is queued for deletion.")
	}
	if body.ValidateOnly {
		assignment, err := store.TopicAssignment(ctx, asked.Topic)
		if err != nil {
			return err
		}
		return h.addPartitions(ctx, store, asked, &assignment)
	}
	accepted := false
	err = store.AlterTopicAssignment(ctx, asked.Topic, func(assignment *cluster.TopicAssignment) error {
		old := len(assignment.Partitions)
		if err := h.addPartitions(ctx, store, asked, assignment); err != nil || accepted {
			return err
		}
		err := quota.spend(len(assignment.Partitions) - old)
		accepted = err == nil
		return err
	})
	if accepted {
		h.audit(request, err, "add partitions", "topic", asked.Topic, "partitions", asked.Count)
	}
	return err
}

// addPartitions makes an assignment as long as the request asks.
func (h *topicAdmin) addPartitions(ctx context.Context, store Store, asked *kmsg.CreatePartitionsRequestTopic, assignment *cluster.TopicAssignment) error {
	if len(assignment.Partitions) == 0 {
		return refusal.New(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", asked.Topic)
	}
	if keys := cluster.RulesOf(asked.Topic).KeyedBy; keys != "" && int(asked.Count) > len(assignment.Partitions) {
		return refusal.New(kerr.InvalidTopicException, "Cannot add partitions to %s: its records are divided by the "+
			"number of its partitions, so %s could no longer be found.", asked.Topic, keys)
	}
	added, err := h.addedPartitions(ctx, store, asked, assignment)
	if err != nil {
		return err
	}
	maps.Copy(assignment.Partitions, added)
	return store.CheckTopicSize(&cluster.NewTopic{Name: asked.Topic, Assignment: *assignment})
}

func (h *topicAdmin) addedPartitions(
	ctx context.Context, store Store, asked *kmsg.CreatePartitionsRequestTopic, assignment *cluster.TopicAssignment,
) (map[int32]cluster.Assignment, error) {
	old := int32(len(assignment.Partitions))
	for _, p := range assignment.Partitions {
		if p.Reassigning() {
			return nil, refusal.New(kerr.ReassignmentInProgress, "A partition reassignment is in progress for the topic '%s'.", asked.Topic)
		}
	}
	switch {
	case asked.Count == old:
		return nil, refusal.New(kerr.InvalidPartitions, "Topic already has %d partitions.", old)
	case asked.Count < old:
		return nil, refusal.New(kerr.InvalidPartitions, "Topic currently has %d partitions, which is higher than the requested %d.", old, asked.Count)
	}
	if err := checkPartitionCount(int64(asked.Count) - int64(old)); err != nil {
		return nil, err
	}
	live, err := store.LiveBrokers(ctx, h.metadata.Image().Brokers())
	if err != nil {
		return nil, err
	}
	cordoned, err := store.Cordoned(ctx)
	if err != nil {
		return nil, err
	}
	first := assignment.Partitions[0].Replicas
	if asked.Assignment != nil {
		return givenPartitions(asked, old, len(first), live, cordoned)
	}
	start := slices.IndexFunc(live, func(broker cluster.Broker) bool { return len(first) > 0 && broker.ID == first[0] })
	placement := topics.Placement{
		Brokers: live, Cordoned: cordoned, Unresponsive: h.unresponsive(), Improve: h.improve,
		Partitions: asked.Count - old, Factor: int16(len(first)), First: old, FixedStart: max(start, 0),
	}
	for number := range old {
		placement.Existing = append(placement.Existing, assignment.Partitions[number].Replicas)
	}
	lists, err := placement.Place()
	if err != nil {
		return nil, err
	}
	return topics.Numbered(lists, old), nil
}

func givenPartitions(
	asked *kmsg.CreatePartitionsRequestTopic, old int32, factor int, live []cluster.Broker, cordoned []cluster.BrokerID,
) (map[int32]cluster.Assignment, error) {
	if len(asked.Assignment) != int(asked.Count-old) {
		return nil, refusal.New(kerr.InvalidReplicaAssignment,
			"Increasing the number of partitions by %d but %d assignments provided.", asked.Count-old, len(asked.Assignment))
	}
	var lists [][]cluster.BrokerID
	var unknown []cluster.BrokerID
	for _, entry := range asked.Assignment {
		replicas, err := checkReplicas(entry.Replicas, cordoned)
		if err != nil {
			return nil, err
		}
		if len(replicas) != factor {
			return nil, refusal.New(kerr.InvalidReplicaAssignment,
				"Inconsistent replication factor between partitions, partition 0 has %d while partitions [%d] have replication factors [%d], respectively.",
				factor, int(old)+len(lists), len(replicas))
		}
		for _, id := range replicas {
			if !slices.ContainsFunc(live, func(broker cluster.Broker) bool { return broker.ID == id }) {
				unknown = append(unknown, id)
			}
		}
		lists = append(lists, replicas)
	}
	if len(unknown) > 0 {
		return nil, refusal.New(kerr.InvalidReplicaAssignment, "Unknown broker(s) in replica assignment: %s.", brokerList(unknown))
	}
	return topics.Numbered(lists, old), nil
}

func (h *topicAdmin) awaitPartitions(timeout time.Duration, grown map[string]int32, response *kmsg.CreatePartitionsResponse) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := h.metadata.WaitFor(ctx, func(image *metadata.Image) bool {
		for topic, partitions := range grown {
			if !hasLeaders(image, topic, partitions) {
				return false
			}
		}
		return true
	})
	if err == nil {
		if len(grown) > 0 {
			h.awaitOthers(ctx)
		}
		return
	}
	image := h.metadata.Image()
	for i := range response.Topics {
		answer := &response.Topics[i]
		if partitions, waited := grown[answer.Topic]; waited && !hasLeaders(image, answer.Topic, partitions) {
			answer.ErrorCode = kerr.RequestTimedOut.Code
		}
	}
}
