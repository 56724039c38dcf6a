package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/process/config"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/topics"
	"understudy/internal/streaming/wire"
)

// CreateTopics (key 19), versions 0 to 7, served by the active controller's broker. v1 validateOnly
// and messages; v4 the broker's default counts (-1); v5 the configuration in the response; v6
// THROTTLING_QUOTA_EXCEEDED; v7 the topic id. The handler writes the topics' znodes. The controller
// finds them by its watch. The response waits until this broker's metadata has the leaders, and for
// a moment until the other brokers have them, too.

func (h *topicAdmin) createTopicsAPI() api {
	return api{key: 19, max: 7, administer: h.handleCreateTopics, controller: true}
}

// topicCreation is one topic of a request in progress. It is refused if err is set.
type topicCreation struct {
	asked      *kmsg.CreateTopicsRequestTopic
	topic      cluster.NewTopic // without its partitions once they are written
	partitions int32
	factor     int16
	err        error
}

func (h *topicAdmin) handleCreateTopics(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.CreateTopicsRequest)
	timeout := time.Duration(body.TimeoutMillis) * time.Millisecond
	ctx, cancel := context.WithTimeout(context.Background(), max(timeout, h.config.RequestTimeout))
	defer cancel()
	creations := h.createTopics(ctx, store, request, body)
	if !body.ValidateOnly {
		h.awaitTopics(timeout, creations)
	}
	request.Reply(h.createTopicsResponse(request, body, creations))
}

var errNotController = refusal.New(kerr.NotController, "This is not the correct controller for this cluster.")

func (h *topicAdmin) createTopics(ctx context.Context, store Store, request *wire.Request, body *kmsg.CreateTopicsRequest) []*topicCreation {
	creations, names := make([]*topicCreation, len(body.Topics)), make([]string, len(body.Topics))
	for i := range body.Topics {
		creations[i], names[i] = &topicCreation{asked: &body.Topics[i]}, body.Topics[i].Topic
	}
	h.placing <- struct{}{}
	defer func() { <-h.placing }()
	if !h.controls() {
		refuseAll(creations, errNotController)
		return creations
	}
	if err := checkPartitionCount(h.partitionsAsked(body)); err != nil {
		refuseAll(creations, err)
		return creations
	}
	all, marked, err := store.TopicNamesLike(ctx, names, h.metadata.Image().TopicCount(), h.config.DiskIgnoresCase)
	if err != nil {
		refuseAll(creations, err)
		return creations
	}
	cordoned, err := store.Cordoned(ctx)
	if err != nil {
		refuseAll(creations, err)
		return creations
	}
	quota := h.quotas.mutationsOf(request, 6)
	seen, taken := map[string]int{}, takenNames{all: all, marked: marked}
	for _, creation := range creations {
		seen[creation.asked.Topic]++
	}
	for _, creation := range creations {
		if seen[creation.asked.Topic] > 1 {
			creation.err = refusal.New(kerr.InvalidRequest, "Found multiple entries for this topic.")
			continue
		}
		if creation.err = h.mayCreate(request, creation.asked.Topic); creation.err == nil {
			creation.err = h.prepareTopic(ctx, store, creation, taken, cordoned)
		}
		if creation.err == nil {
			creation.err = h.continueStoredTopic(request, creation)
		}
		if creation.err == nil && !body.ValidateOnly {
			creation.err = quota.spend(int(creation.partitions))
		}
		if creation.err == nil {
			taken.accepted = append(taken.accepted, creation.asked.Topic)
		}
	}
	if !body.ValidateOnly {
		h.writeTopics(ctx, store, request, creations)
	}
	for _, creation := range creations {
		creation.topic.Assignment.Partitions = nil
	}
	return creations
}

func refuseAll(creations []*topicCreation, err error) {
	for _, creation := range creations {
		creation.err = err
	}
}

// prepareTopic checks a topic, and chooses the brokers of its replicas.
func (h *topicAdmin) prepareTopic(ctx context.Context, store Store, creation *topicCreation, existing takenNames, cordoned []cluster.BrokerID) error {
	asked := creation.asked
	if err := h.checkTopicName(asked.Topic, existing); err != nil {
		return err
	}
	overrides, err := topicOverrides(asked.Configs)
	if err != nil {
		return err
	}
	assignment, err := h.assignTopic(asked, cordoned)
	if err != nil {
		return err
	}
	if err := h.layers().CheckTopic(overrides); err != nil {
		return refuseConfig(err, "")
	}
	creation.partitions, creation.factor = int32(len(assignment)), int16(len(assignment[0].Replicas))
	id, err := h.newID(ctx, asked.Topic, creation.partitions)
	if err != nil {
		return err
	}
	creation.topic = cluster.NewTopic{
		Name: asked.Topic, Config: overrides,
		Assignment: cluster.TopicAssignment{ID: id, Partitions: assignment},
	}
	return store.CheckTopicSize(&creation.topic)
}

func topicOverrides(configs []kmsg.CreateTopicsRequestTopicConfig) (map[string]string, error) {
	overrides := make(map[string]string, len(configs))
	for _, entry := range configs {
		if entry.Value == nil {
			return nil, refusal.New(kerr.InvalidConfig, "Null value not supported for topic configs: %s", entry.Name)
		}
		overrides[entry.Name] = *entry.Value
	}
	return overrides, nil
}

// assignTopic returns the replicas that the request names, or places them itself. The result has
// partitions 0 to n-1, and at least one.
func (h *topicAdmin) assignTopic(asked *kmsg.CreateTopicsRequestTopic, cordoned []cluster.BrokerID) (map[int32]cluster.Assignment, error) {
	if len(asked.ReplicaAssignment) > 0 {
		if asked.NumPartitions != -1 || asked.ReplicationFactor != -1 {
			return nil, refusal.New(kerr.InvalidRequest,
				"Both numPartitions or replicationFactor and replicasAssignments were set. Both cannot be used at the same time.")
		}
		return givenAssignment(asked.ReplicaAssignment, cordoned)
	}
	partitions, factor := asked.NumPartitions, asked.ReplicationFactor
	if partitions == -1 {
		partitions = h.config.NumPartitions
	}
	if factor == -1 {
		factor = h.config.DefaultReplicationFactor
	}
	return topics.AtRandom(h.metadata.Image().Brokers(), cordoned, h.unresponsive(), partitions, factor, h.improve)
}

// givenAssignment checks replica lists as AdminZkClient.validateTopicCreate does. As in Kafka, it
// accepts brokers that do not exist, and uses the last of several lists for the same partition.
func givenAssignment(given []kmsg.CreateTopicsRequestTopicReplicaAssignment, cordoned []cluster.BrokerID) (map[int32]cluster.Assignment, error) {
	lists := make(map[int32][]int32, len(given))
	for _, entry := range given {
		lists[entry.Partition] = entry.Replicas
	}
	out := make(map[int32]cluster.Assignment, len(lists))
	for _, number := range slices.Sorted(maps.Keys(lists)) {
		replicas, err := checkReplicas(lists[number], cordoned)
		if err != nil {
			return nil, err
		}
		out[number] = cluster.Assignment{Replicas: replicas}
	}
	for number := range int32(len(out)) {
		assignment, there := out[number]
		if !there {
			return nil, refusal.New(kerr.InvalidReplicaAssignment, "partitions should be a consecutive 0-based integer sequence")
		}
		if len(assignment.Replicas) != len(out[0].Replicas) {
			return nil, refusal.New(kerr.InvalidReplicaAssignment, "All partitions should have the same number of replicas")
		}
	}
	return out, nil
}

func (h *topicAdmin) writeTopics(ctx context.Context, store Store, request *wire.Request, creations []*topicCreation) {
	var topics []cluster.NewTopic
	var writing []*topicCreation
	for _, creation := range creations {
		if creation.err == nil {
			topics, writing = append(topics, creation.topic), append(writing, creation)
		}
	}
	for i, err := range store.CreateTopics(ctx, topics) {
		h.audit(request, err, "create topic", "topic", topics[i].Name, "partitions", len(topics[i].Assignment.Partitions),
			"settings", changedSettings(kmsg.ConfigResourceTypeTopic, nil, topics[i].Config))
		if writing[i].err = err; err == nil {
			h.logger.Info("topic created", "topic", topics[i].Name, "partitions", len(topics[i].Assignment.Partitions),
				"replicationFactor", writing[i].factor, "topicId", topics[i].Assignment.ID.String())
		}
	}
}

// awaitTopics waits until this broker knows leaders for all partitions. A topic without them is
// reported as timed out, although it exists.
func (h *topicAdmin) awaitTopics(timeout time.Duration, creations []*topicCreation) {
	led := func(image *metadata.Image, creation *topicCreation) bool {
		return hasLeaders(image, creation.topic.Name, creation.partitions)
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := h.metadata.WaitFor(ctx, func(image *metadata.Image) bool {
		return !slices.ContainsFunc(creations, func(c *topicCreation) bool { return c.err == nil && !led(image, c) })
	})
	if err == nil && timeout > 0 {
		if slices.ContainsFunc(creations, func(c *topicCreation) bool { return c.err == nil }) {
			h.awaitOthers(ctx)
		}
		return
	}
	image := h.metadata.Image()
	for _, creation := range creations {
		if creation.err == nil && (timeout <= 0 || !led(image, creation)) {
			creation.err = kerr.RequestTimedOut
		}
	}
}

// announcementWait bounds how long a response waits for the other brokers. One may be paused.
const announcementWait = 500 * time.Millisecond

// awaitOthers waits until the other brokers know the new partitions, too. The client may turn to one
// of them next: with a group's regular expression, for example, which the topic matches.
func (h *topicAdmin) awaitOthers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, announcementWait)
	defer cancel()
	h.controller.AwaitAnnouncements(ctx)
}

func (h *topicAdmin) createTopicsResponse(request *wire.Request, body *kmsg.CreateTopicsRequest, creations []*topicCreation) *kmsg.CreateTopicsResponse {
	response := respond[*kmsg.CreateTopicsResponse](request)
	for _, creation := range creations {
		answer := kmsg.NewCreateTopicsResponseTopic()
		answer.Topic = creation.asked.Topic
		answer.ErrorCode, answer.ErrorMessage = h.code(creation.err), refusal.Message(creation.err)
		answer.NumPartitions, answer.ReplicationFactor = -1, -1
		answer.Configs = []kmsg.CreateTopicsResponseTopicConfig{} // null means that the client may not see them
		if creation.err == nil {
			if err := h.may(request, access.DescribeConfigs, access.Topic(answer.Topic)); err != nil {
				answer.ConfigErrorCode = refusal.Code(err)
			} else {
				answer.NumPartitions, answer.ReplicationFactor = creation.partitions, creation.factor
				answer.Configs = h.createdConfigs(creation.topic.Config)
			}
			if !body.ValidateOnly {
				answer.TopicID = creation.topic.Assignment.ID
			}
		}
		response.Topics = append(response.Topics, answer)
	}
	return response
}

func (h *topicAdmin) createdConfigs(overrides map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	var out []kmsg.CreateTopicsResponseTopicConfig
	for _, entry := range config.DescribeTopic(overrides, h.layers()) {
		described := kmsg.NewCreateTopicsResponseTopicConfig()
		described.Name, described.Value = entry.Name, entry.Value
		described.ReadOnly, described.Source, described.IsSensitive = entry.ReadOnly, int8(entry.Source), entry.Sensitive
		out = append(out, described)
	}
	return out
}

// refuseConfig is the refusal of invalid overrides, in Kafka's words where tools look for them.
// prefix precedes what is wrong with a value.
func refuseConfig(err error, prefix string) error {
	if problems, ok := errors.AsType[config.Problems](err); ok && len(problems) > 0 && strings.HasPrefix(problems[0].Reason, "no such topic key") {
		return refusal.New(kerr.InvalidConfig, "Unknown topic config name: %s", problems[0].Key)
	}
	return refusal.New(kerr.InvalidConfig, "%s%s", prefix, strings.TrimPrefix(err.Error(), "configuration: "))
}

// partitionsAsked counts the partitions that a request would create.
func (h *topicAdmin) partitionsAsked(body *kmsg.CreateTopicsRequest) (total int64) {
	for i := range body.Topics {
		asked := &body.Topics[i]
		switch {
		case len(asked.ReplicaAssignment) > 0:
			total += int64(len(asked.ReplicaAssignment))
		case asked.NumPartitions == -1:
			total += int64(h.config.NumPartitions)
		default:
			total += int64(max(asked.NumPartitions, 1))
		}
	}
	return total
}
