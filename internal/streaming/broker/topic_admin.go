package broker

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/topics"
)

const (
	// newPartitionsMax bounds the partitions that one request creates. They are placed in memory
	// before anything is written, also if the request is only validated.
	newPartitionsMax = 100_000
	// placingMax bounds the requests that place partitions at the same time; others wait.
	placingMax = 4
)

// topicAdmin creates, grows and deletes topics.
type topicAdmin struct {
	*node
	registry   *registry.Registry
	dynamic    *dynamicConfig
	controller *controller.Controller
	newID      func(topic string) cluster.TopicID
	placing    chan struct{} // held by requests that place partitions: placingMax
}

// takenNames are the names of topics that are not free.
type takenNames struct {
	all    []string // sorted; the topics that have a znode, and the marked ones
	marked []string // for deletion
}

func (h *topicAdmin) existingTopics(ctx context.Context) (takenNames, error) {
	topics, err := h.registry.Topics(ctx, false)
	if err != nil {
		return takenNames{}, err
	}
	marked, err := h.registry.TopicsMarkedDeleted(ctx)
	if err != nil {
		return takenNames{}, err
	}
	topics = append(topics, marked...)
	sort.Strings(topics)
	return takenNames{slices.Compact(topics), marked}, nil
}

func (h *topicAdmin) checkTopicName(name string, existing takenNames) error {
	if _, exists := slices.BinarySearch(existing.all, name); exists {
		if slices.Contains(existing.marked, name) {
			return refusal.New(kerr.TopicAlreadyExists, "Topic '%s' is marked for deletion.", name)
		}
		return refusal.New(kerr.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}
	if err := topics.ValidateName(name); err != nil {
		return err
	}
	if name == "__cluster_metadata" {
		return refusal.New(kerr.InvalidRequest, "Creation of internal topic __cluster_metadata is prohibited.")
	}
	if colliding := topics.Colliding(name, existing.all); len(colliding) > 0 {
		return refusal.New(kerr.InvalidTopicException, "Topic '%s' collides with existing topics: %s", name, strings.Join(colliding, ", "))
	}
	return nil
}

func checkPartitionCount(asked int64) error {
	if asked <= newPartitionsMax {
		return nil
	}
	return refusal.New(kerr.PolicyViolation,
		"Excessively large number of partitions per request: %d. At most %d can be created at once; ask for fewer, or send several requests.", asked, newPartitionsMax)
}

// checkTopicSize refuses a topic whose znode would be too large for the ensemble. Apache's broker
// sends the write again until the request times out.
func (h *topicAdmin) checkTopicSize(topic *registry.NewTopic) error {
	err := h.registry.CheckTopicSize(topic)
	if errors.Is(err, registry.ErrTooLarge) {
		return refusal.New(kerr.PolicyViolation, "Topic '%s' with %d partitions is %s. Ask for fewer partitions, or spread them over several topics.",
			topic.Name, len(topic.Assignment.Partitions), err)
	}
	return err
}

// place assigns replicas to live brokers at random.
func (h *topicAdmin) place(partitions int32, factor int16) (map[int32]registry.Assignment, error) {
	placement := topics.Placement{
		Brokers: h.metadata.Image().Brokers(), Partitions: partitions, Factor: factor,
		FixedStart: -1, Random: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())),
	}
	lists, err := placement.Place()
	if err != nil {
		return nil, err
	}
	return numbered(lists, 0), nil
}

func numbered(lists [][]cluster.BrokerID, first int32) map[int32]registry.Assignment {
	out := make(map[int32]registry.Assignment, len(lists))
	for i, replicas := range lists {
		out[first+int32(i)] = registry.Assignment{Replicas: replicas}
	}
	return out
}

func checkReplicas(list []int32) ([]cluster.BrokerID, error) {
	if len(list) == 0 {
		return nil, refusal.New(kerr.InvalidReplicaAssignment, "Replica assignment has an empty replica list.")
	}
	var replicas []cluster.BrokerID
	for _, id := range list {
		if id < 0 || slices.Contains(replicas, cluster.BrokerID(id)) {
			return nil, refusal.New(kerr.InvalidReplicaAssignment, "Duplicate or negative replica in assignment: %v", list)
		}
		replicas = append(replicas, cluster.BrokerID(id))
	}
	return replicas, nil
}

// createWhenDeleted creates topics. For a moment after the deletion of a topic with the same name,
// clients no longer see it, but its deletion mark still exists. createWhenDeleted waits for the end
// of that moment.
func (h *topicAdmin) createWhenDeleted(ctx context.Context, topics []registry.NewTopic) []error {
	errs := h.registry.CreateTopics(ctx, topics)
	patience, cancel := h.runner.WithTimeout(ctx, time.Second)
	defer cancel()
	retry := background.Retry{First: 5 * time.Millisecond, Last: 100 * time.Millisecond}
	for {
		var again []registry.NewTopic
		var at []int
		for i, err := range errs {
			if errors.Is(err, registry.ErrBeingDeleted) {
				again, at = append(again, topics[i]), append(at, i)
			}
		}
		if len(again) == 0 || !background.Sleep(patience, h.runner, retry.Next()) {
			break
		}
		for i, err := range h.registry.CreateTopics(ctx, again) {
			errs[at[i]] = err
		}
	}
	return errs
}

// hasLeaders reports whether the first partitions of a topic are known and have a leader.
func hasLeaders(image *metadata.Image, topic string, partitions int32) bool {
	for number := range partitions {
		p, found := image.Partition(cluster.TopicPartition{Topic: topic, Partition: number})
		if !found || p.Leader < 0 {
			return false
		}
	}
	return true
}

// brokerList formats ids as in Kafka's messages: 1,2,3.
func brokerList(ids []cluster.BrokerID) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.Itoa(int(id))
	}
	return strings.Join(texts, ",")
}
