package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/controller"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/refusal"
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
	controller   *controller.Controller
	controls     func() bool // see Parts.Controls
	unresponsive func() []cluster.BrokerID
	improve      topics.Improver
	newID        func(ctx context.Context, topic string, partitions int32) (cluster.TopicID, error)
	placing      chan struct{} // held by requests that place partitions: placingMax
}

// takenNames are the names of topics that are not free, as far as they concern a request.
type takenNames struct {
	all      []string // sorted; the topics that have a znode, and the marked ones
	marked   []string // for deletion
	accepted []string // earlier in the same request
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
	return cmp.Or(topics.CheckCase(name, existing.all, h.config.DiskIgnoresCase), topics.CheckCase(name, existing.accepted, h.config.DiskIgnoresCase))
}

func checkPartitionCount(asked int64) error {
	if asked <= newPartitionsMax {
		return nil
	}
	return refusal.New(kerr.PolicyViolation,
		"Excessively large number of partitions per request: %d. At most %d can be created at once; ask for fewer, or send several requests.",
		asked, newPartitionsMax)
}

func checkReplicas(list []int32, cordoned []cluster.BrokerID) ([]cluster.BrokerID, error) {
	if len(list) == 0 {
		return nil, refusal.New(kerr.InvalidReplicaAssignment, "Replica assignment has an empty replica list.")
	}
	var replicas []cluster.BrokerID
	for _, id := range list {
		if id < 0 || slices.Contains(replicas, cluster.BrokerID(id)) {
			return nil, refusal.New(kerr.InvalidReplicaAssignment, "Duplicate or negative replica in assignment: %v", list)
		}
		if slices.Contains(cordoned, cluster.BrokerID(id)) {
			return nil, refusal.New(kerr.InvalidReplicaAssignment, "Broker %d has all its log directories in cordoned.log.dirs.", id)
		}
		replicas = append(replicas, cluster.BrokerID(id))
	}
	return replicas, nil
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
