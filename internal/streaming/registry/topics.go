package registry

import (
	"context"
	"errors"
	"fmt"

	"understudy/internal/coordination/zkclient"
)

// Topics lists all topics, sorted. watch sets the child watch on /brokers/topics.
func (r *Registry) Topics(ctx context.Context, watch bool) ([]string, error) {
	result := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: PathTopics, Watch: watch}})[0]
	if result.Err != nil {
		return nil, fmt.Errorf("list %s: %w", PathTopics, result.Err)
	}
	return result.Children, nil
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
// does.) So the transaction creates the mark and deletes it again, which fails if it exists.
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
		if errors.Is(result.Err, ErrNodeExists) && r.isOurs(ctx, &topics[i]) {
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
	mark := DeleteTopicPath(t.Name)
	return zkclient.Multi(zkclient.Create(mark, nil, zkclient.Persistent), zkclient.Delete(mark, AnyVersion),
		write, zkclient.Create(TopicPath(t.Name), EncodeTopic(&t.Assignment), zkclient.Persistent))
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

// SetTopicAssignment replaces a topic's assignment without a fence, as Kafka's CreatePartitions
// does.
func (r *Registry) SetTopicAssignment(ctx context.Context, topic string, assignment *TopicAssignment) error {
	err := r.do(ctx, zkclient.SetData(TopicPath(topic), EncodeTopic(assignment), AnyVersion)).Err
	if err != nil {
		return fmt.Errorf("write %s: %w", TopicPath(topic), err)
	}
	return nil
}

// MarkTopicsDeleted asks the controller to delete topics. It is no error if a topic is marked
// already.
func (r *Registry) MarkTopicsDeleted(ctx context.Context, topics []string) []error {
	ops := make([]Op, len(topics))
	for i, topic := range topics {
		ops[i] = Op{Kind: OpCreate, Path: DeleteTopicPath(topic)}
	}
	errs := make([]error, len(topics))
	for i, result := range r.Execute(ctx, nil, ops) {
		if result.Err != nil && !errors.Is(result.Err, ErrNodeExists) {
			errs[i] = fmt.Errorf("mark topic %s for deletion: %w", topics[i], result.Err)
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
