package understudy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/broker"
)

// Topic describes a topic for CreateTopic. Only Name is required; the brokers' settings give the rest.
type Topic struct {
	Name       string
	Partitions int
	Replicas   int
	// Properties have Kafka's keys for topics, such as cleanup.policy.
	Properties map[string]string
}

// CreateTopic creates a topic, and returns when all running brokers know its leaders.
//
// __consumer_offsets and __transaction_state take their shape from the brokers' settings. A client's first use creates
// them, too, but only while there are enough brokers for their replicas.
func (c *Cluster) CreateTopic(ctx context.Context, topic Topic) error {
	if err := c.createTopic(ctx, topic); err != nil {
		return fmt.Errorf("understudy: topic %q: %w", topic.Name, err)
	}
	return nil
}

func (c *Cluster) createTopic(ctx context.Context, topic Topic) error {
	if topic.Partitions < 0 || topic.Partitions > math.MaxInt32 || topic.Replicas < 0 || topic.Replicas > math.MaxInt16 {
		return fmt.Errorf("it cannot have %d partitions with %d replicas", topic.Partitions, topic.Replicas)
	}
	running := c.running()
	if len(running) == 0 {
		return errors.New("no broker runs")
	}
	if err := c.needEnsemble(); err != nil {
		return err
	}
	asked := kmsg.CreateTopicsRequestTopic{
		Topic: topic.Name, NumPartitions: int32(cmp.Or(topic.Partitions, -1)), ReplicationFactor: int16(cmp.Or(topic.Replicas, -1)),
	}
	for name, value := range topic.Properties {
		asked.Configs = append(asked.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	ctx, cancel := context.WithTimeout(ctx, provokeTimeout)
	defer cancel()
	if err := running[0].CreateTopic(ctx, asked); err != nil {
		return err
	}
	for _, one := range running {
		if err := one.AwaitTopic(ctx, topic.Name); err != nil {
			return fmt.Errorf("broker %d has not learned of its leaders: %w", one.ID(), err)
		}
	}
	if slices.ContainsFunc(running, func(one *broker.Broker) bool { return !one.AwaitUsable(ctx) }) {
		return ctx.Err() // without an error, the broker has logged what clients may have to wait for
	}
	return nil
}
