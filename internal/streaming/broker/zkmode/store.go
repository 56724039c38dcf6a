package zkmode

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/topics"
)

// Store adapts the registry to api.Store.
type Store struct{ *registry.Registry }

// LiveBrokers returns the brokers that are registered. It reads only those that are not known.
func (s Store) LiveBrokers(ctx context.Context, known []cluster.Broker) ([]cluster.Broker, error) {
	return s.BrokersBesides(ctx, known, false)
}

// ConsumerOffset returns UNKNOWN_TOPIC_OR_PARTITION if the group has committed no offset.
func (s Store) ConsumerOffset(ctx context.Context, group string, tp cluster.TopicPartition) (int64, error) {
	offset, err := s.Registry.ConsumerOffset(ctx, group, tp)
	if errors.Is(err, registry.ErrNoNode) {
		err = kerr.UnknownTopicOrPartition
	}
	return offset, err
}

// TopicNames returns the names that are not free, sorted, and those of them that are marked for deletion.
func (s Store) TopicNames(ctx context.Context) (all, marked []string, err error) {
	if all, err = s.Topics(ctx, false); err != nil {
		return nil, nil, err
	}
	return s.withMarked(ctx, all)
}

func (s Store) withMarked(ctx context.Context, existing []string) (all, marked []string, err error) {
	marked, err = s.TopicsMarkedDeleted(ctx)
	return slices.Compact(slices.Sorted(slices.Values(append(existing, marked...)))), marked, err
}

// namesPerRequest is how many names in a list cost the ensemble and the broker about as much as one request.
const namesPerRequest = 25

// TopicNamesLike is TopicNames, but may leave out the topics that cannot keep some new ones from getting their names. It asks
// for each name that would collide, unless the list of all topics, which are about count, is cheaper.
func (s Store) TopicNamesLike(ctx context.Context, names []string, count int, diskIgnoresCase func() bool) (all, marked []string, err error) {
	var spellings []string
	folded, listing := map[string]bool{}, false
	for _, name := range names {
		if folded[topics.Folded(name)] = true; !listing && topics.ValidateName(name) == nil {
			more := topics.Spellings(name, count/namesPerRequest-len(spellings))
			spellings, listing = append(spellings, more...), more == nil
		}
	}
	if listing || diskIgnoresCase() {
		all, err = s.Topics(ctx, false)
		all = slices.DeleteFunc(all, func(name string) bool { return !folded[topics.Folded(name)] })
	} else {
		all, err = s.TopicsAmong(ctx, slices.DeleteFunc(spellings, func(name string) bool { return topics.ValidateName(name) != nil })) // "_" has "."
	}
	if err != nil {
		return nil, nil, err
	}
	return s.withMarked(ctx, all)
}

// TopicAssignment returns an assignment without partitions if there is no such topic.
func (s Store) TopicAssignment(ctx context.Context, topic string) (cluster.TopicAssignment, error) {
	found, err := s.TopicAssignments(ctx, []string{topic}, false)
	return found[topic], err
}

// CheckTopicSize refuses a topic whose znode would be too large for the ensemble. Apache's broker
// sends the write again until the request times out.
func (s Store) CheckTopicSize(topic *cluster.NewTopic) error {
	err := s.Registry.CheckTopicSize(topic)
	if errors.Is(err, registry.ErrTooLarge) {
		return refusal.New(kerr.PolicyViolation, "Topic '%s' with %d partitions is %s. Ask for fewer partitions, or spread them over several topics.",
			topic.Name, len(topic.Assignment.Partitions), err)
	}
	return err
}

// CreateTopics creates topics. For a moment after the deletion of a topic with the same name,
// clients no longer see it, but its deletion mark still exists. CreateTopics waits for the end
// of that moment.
func (s Store) CreateTopics(ctx context.Context, topics []cluster.NewTopic) []error {
	errs := s.Registry.CreateTopics(ctx, topics)
	waiting, cancel := s.Runner.WithTimeout(ctx, time.Second)
	defer cancel()
	retry := background.Retry{First: 5 * time.Millisecond, Last: 100 * time.Millisecond}
	for {
		var again []cluster.NewTopic
		var at []int
		for i, err := range errs {
			if errors.Is(err, registry.ErrBeingDeleted) {
				again, at = append(again, topics[i]), append(at, i)
			}
		}
		if len(again) == 0 || !background.Sleep(waiting, s.Runner, retry.Next()) {
			break
		}
		for i, err := range s.Registry.CreateTopics(ctx, again) {
			errs[at[i]] = err
		}
	}
	for i, err := range errs {
		switch {
		case errors.Is(err, registry.ErrBeingDeleted):
			errs[i] = refusal.New(kerr.TopicAlreadyExists, "Topic '%s' is marked for deletion.", topics[i].Name)
		case errors.Is(err, registry.ErrNodeExists):
			errs[i] = refusal.New(kerr.TopicAlreadyExists, "Topic '%s' already exists.", topics[i].Name)
		}
	}
	return errs
}
