package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/refusal"
)

// Topics lists all topics, sorted. watch sets the child watch on /brokers/topics.
func (r *Registry) Topics(ctx context.Context, watch bool) ([]string, error) {
	result := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: PathTopics, Watch: watch}})[0]
	if result.Err != nil {
		return nil, fmt.Errorf("list %s: %w", PathTopics, result.Err)
	}
	return result.Children, nil
}

// TopicsAmong returns those of some valid names that topics have.
func (r *Registry) TopicsAmong(ctx context.Context, names []string) (existing []string, err error) {
	ops := make([]Op, len(names))
	for i, name := range names {
		ops[i] = Op{Kind: OpExists, Path: TopicPath(name)}
	}
	for i, result := range r.readInParts(ctx, ops) {
		if result.Err == nil {
			existing = append(existing, names[i])
		} else if !errors.Is(result.Err, ErrNoNode) {
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
	}
	return existing, nil
}

// TopicAssignments reads topics in one batch. watch sets a data watch on each. It leaves out topics
// that do not exist, and those that are unreadable, which it logs.
func (r *Registry) TopicAssignments(ctx context.Context, topics []string, watch bool) (map[string]TopicAssignment, error) {
	ops := make([]Op, len(topics))
	for i, topic := range topics {
		ops[i] = Op{Kind: OpGet, Path: TopicPath(topic), Watch: watch}
	}
	out := make(map[string]TopicAssignment, len(topics))
	for i, result := range r.Execute(ctx, nil, ops) {
		if errors.Is(result.Err, ErrNoNode) {
			continue
		}
		if result.Err != nil {
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
		assignment, err := DecodeTopic(topics[i], result.Data)
		if err != nil {
			r.logger.Error("ignoring an unreadable topic", "topic", topics[i], "error", err)
			continue
		}
		out[topics[i]] = assignment
	}
	return out, nil
}

// CreateTopics creates topics, each with its configuration in one transaction, and all in one
// batch. It returns an error for each topic: ErrNodeExists if the topic exists, and ErrBeingDeleted
// while an earlier topic of this name is marked for deletion. The controller's watch finds the new
// topics. As in Kafka, a configuration is written even if it is empty, and without a change
// notification.
//
// A topic must not be created while the mark exists. The controller deletes a topic's znodes first
// and the mark last, and may repeat the deletion, so it would also delete the new topic. (Kafka's
// does.) So the transaction checks that the mark is missing.
func (r *Registry) CreateTopics(ctx context.Context, topics []NewTopic) []error {
	errs := make([]error, len(topics))
	ops := make([]zkclient.Op, len(topics))
	for i := range topics {
		ops[i] = creation(&topics[i], false)
	}
	for i, result := range r.doAll(ctx, ops) {
		// If an earlier topic of this name has left a configuration, it is replaced.
		const mark, config = 0, 2
		existed := func(op int) bool {
			return errors.Is(result.Err, ErrNodeExists) && len(result.Results) > op && errors.Is(result.Results[op].Err, ErrNodeExists)
		}
		if existed(config) {
			result = r.do(ctx, creation(&topics[i], true))
		}
		marked := existed(mark)
		repeated := errors.Is(result.Err, ErrNodeExists) || errors.Is(result.Err, ErrControllerMoved)
		if repeated && r.isOurs(ctx, &topics[i]) {
			result.Err, marked = nil, false // the topic was written, but the response was lost
		}
		if marked {
			result.Err = ErrBeingDeleted
		}
		if result.Err != nil {
			errs[i] = fmt.Errorf("create topic %s: %w", topics[i].Name, result.Err)
		}
	}
	return errs
}

func creation(t *NewTopic, configExists bool) zkclient.Op {
	path, config := TopicConfigPath(t.Name), EncodeConfig(t.Config)
	write := zkclient.Create(path, config, zkclient.Persistent)
	if configExists {
		write = zkclient.SetData(path, config, AnyVersion)
	}
	topic := zkclient.Create(TopicPath(t.Name), EncodeTopic(&t.Assignment), zkclient.Persistent)
	return zkclient.Multi(append(checkMissing(DeleteTopicPath(t.Name)), write, topic)...)
}

// CheckTopicSize returns ErrTooLarge if the topic's znodes are too large for the ensemble.
func (r *Registry) CheckTopicSize(topic *NewTopic) error {
	creation := creation(topic, false)
	return r.checkSize(&creation)
}

// isOurs reports whether the existing topic is the one that this call has created. It compares the
// random topic ids.
func (r *Registry) isOurs(ctx context.Context, topic *NewTopic) bool {
	found, err := r.TopicAssignments(ctx, []string{topic.Name}, false)
	return err == nil && !topic.Assignment.ID.IsZero() && found[topic.Name].ID == topic.Assignment.ID
}

// AlterTopicAssignment changes the assignment of a topic, or returns UNKNOWN_TOPIC_OR_PARTITION. edit runs again if
// another writer was faster. The controller finds new partitions by its watch.
func (r *Registry) AlterTopicAssignment(ctx context.Context, topic string, edit func(*TopicAssignment) error) error {
	return r.apply(ctx, &change{path: TopicPath(topic), generation: topicGeneration, edit: func(read *OpResult) (content, error) {
		if read.Err != nil {
			return content{}, noTopic(topic)
		}
		assignment, err := DecodeTopic(topic, read.Data)
		if err == nil {
			err = edit(&assignment)
		}
		return content{data: EncodeTopic(&assignment)}, err
	}})
}

func noTopic(topic string) error {
	return refusal.New(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", topic)
}

// topicGeneration is the generation of topics and of their configurations; see change.
const topicGeneration = PathConfigTopics

// NextTopicGeneration returns the write with which the controller makes the changes of deleted topics fail. It comes
// after their znodes are gone, and before their names are free.
func NextTopicGeneration() Op { return Op{Kind: OpSet, Path: topicGeneration, Version: AnyVersion} }

// MarkTopicsDeleted asks the controller to delete topics. It is no error if a topic is marked already, or gone. A mark
// that is late or repeated does not reach a later topic of the same name.
func (r *Registry) MarkTopicsDeleted(ctx context.Context, topics []string) []error {
	errs := make([]error, len(topics))
	created := make([]jute.Zxid, len(topics)) // of the topics that are meant; 0 before the first read
	var waiting []int
	for i := range topics {
		waiting = append(waiting, i)
	}
	for len(waiting) > 0 {
		reads := []zkclient.Op{zkclient.Exists(topicGeneration, false)}
		for _, i := range waiting {
			reads = append(reads, zkclient.Exists(TopicPath(topics[i]), false))
		}
		found := r.doAll(ctx, reads)
		var marks []zkclient.Op
		var marking []int
		for n, i := range waiting {
			topic := &found[1+n]
			created[i] = cmp.Or(created[i], topic.Stat.Czxid)
			switch err := cmp.Or(found[0].Err, topic.Err); {
			case errors.Is(topic.Err, ErrNoNode):
			case err != nil:
				errs[i] = fmt.Errorf("read topic %s: %w", topics[i], err)
			case topic.Stat.Czxid == created[i]:
				generation := zkclient.Check(topicGeneration, found[0].Stat.Version)
				marks = append(marks, zkclient.Multi(generation, zkclient.Create(DeleteTopicPath(topics[i]), nil, zkclient.Persistent)))
				marking = append(marking, i)
			}
		}
		waiting = nil
		for n, result := range r.doAll(ctx, marks) {
			if i := marking[n]; errors.Is(result.Err, ErrBadVersion) {
				waiting = append(waiting, i)
			} else if result.Err != nil && !errors.Is(result.Err, ErrNodeExists) {
				errs[i] = fmt.Errorf("mark topic %s for deletion: %w", topics[i], result.Err)
			}
		}
	}
	return errs
}

// TopicsMarkedDeleted lists the topics that are marked for deletion.
func (r *Registry) TopicsMarkedDeleted(ctx context.Context) ([]string, error) {
	result := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: PathDeleteTopics}})[0]
	if result.Err != nil {
		return nil, fmt.Errorf("list %s: %w", PathDeleteTopics, result.Err)
	}
	return result.Children, nil
}
