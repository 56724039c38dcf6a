package broker

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/group"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/topics"
	"understudy/internal/streaming/txn"
)

const (
	// autoCreateWait bounds how long a request waits for the leaders of a missing topic. After that
	// the response is the one that Kafka sends immediately.
	autoCreateWait = 900 * time.Millisecond
	// autoCreateMax bounds the requests that wait for topics. Further ones are answered
	// immediately.
	autoCreateMax = 256
)

// autoCreator creates topics on demand: those that a Metadata request names, and internal ones.
// Concurrent requests for one topic cause one creation.
type autoCreator struct {
	*node
	admin *topicAdmin
	mu    struct {
		sync.Mutex
		waiting  int
		inFlight map[string]*creation
	}
}

// creation is a topic that is being written. err is set before done is closed.
type creation struct {
	done chan struct{}
	err  error
}

func newAutoCreator(admin *topicAdmin) *autoCreator {
	a := &autoCreator{node: admin.node, admin: admin}
	a.mu.inFlight = map[string]*creation{}
	return a
}

// create creates topics with the broker's defaults, and internal topics with theirs. It calls
// answer once, on another goroutine, when this broker knows the leaders or has waited long enough.
// errs has the topics that cannot be created.
func (a *autoCreator) create(topics []string, answer func(errs map[string]error)) {
	if a.config.stepped {
		answer(nil)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.waiting >= autoCreateMax {
		go answer(nil)
		return
	}
	a.mu.waiting++
	go func() {
		errs := a.createAndWait(topics)
		a.mu.Lock()
		a.mu.waiting--
		a.mu.Unlock()
		answer(errs)
	}()
}

func (a *autoCreator) createAndWait(topics []string) map[string]error {
	ctx, cancel := context.WithTimeout(context.Background(), autoCreateWait)
	defer cancel()
	errs := map[string]error{}
	for _, topic := range topics {
		switch err := a.createOne(ctx, topic); {
		case err == nil:
		case errors.Is(err, context.DeadlineExceeded):
			errs[topic] = kerr.LeaderNotAvailable
		default:
			errs[topic] = err
		}
	}
	_, _ = a.metadata.WaitFor(ctx, func(image *metadata.Image) bool {
		for _, topic := range topics {
			if errs[topic] == nil && !allLed(image, topic) {
				return false
			}
		}
		return true
	})
	image := a.metadata.Image()
	for _, topic := range topics {
		if size := a.sizes[topic]; size != nil {
			size.await(ctx)
		}
		if errs[topic] == nil && image.Topic(topic) == nil {
			errs[topic] = kerr.LeaderNotAvailable // written, but the controller has not elected leaders yet
		}
	}
	return errs
}

// createOne writes a topic, or waits for the request that is writing it.
func (a *autoCreator) createOne(ctx context.Context, topic string) error {
	a.mu.Lock()
	running := a.mu.inFlight[topic]
	first := running == nil
	if first {
		running = &creation{done: make(chan struct{})}
		a.mu.inFlight[topic] = running
	}
	a.mu.Unlock()
	if first {
		running.err = a.write(ctx, topic)
		a.mu.Lock()
		delete(a.mu.inFlight, topic)
		a.mu.Unlock()
		close(running.done)
	}
	select {
	case <-running.done:
		return running.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// write adds the topic to the registry. It succeeds if the topic exists.
func (a *autoCreator) write(ctx context.Context, topic string) error {
	partitions, factor, config := a.config.NumPartitions, a.config.DefaultReplicationFactor, map[string]string(nil)
	switch topic {
	case group.Topic:
		partitions, factor, config = a.config.OffsetsTopicPartitions, a.config.OffsetsTopicReplicationFactor, offsetsTopicConfig(&a.config)
	case txn.Topic:
		settings := &a.config.Transactions
		partitions, factor, config = settings.TopicPartitions, settings.TopicReplicationFactor, transactionTopicConfig(&a.config)
	}
	if existing, err := a.admin.existingTopics(ctx); err != nil {
		return err
	} else if len(topics.Colliding(topic, existing.all)) > 0 {
		return kerr.InvalidTopicException
	}
	placed, err := a.admin.place(partitions, factor)
	if err != nil {
		return err
	}
	assignment := registry.TopicAssignment{ID: a.admin.newID(topic), Partitions: placed}
	err = a.admin.registry.CreateTopics(ctx, []registry.NewTopic{{Name: topic, Assignment: assignment, Config: config}})[0]
	if errors.Is(err, registry.ErrNodeExists) {
		return nil
	}
	if err == nil {
		a.logger.Info("topic created automatically", "topic", topic, "partitions", partitions, "replicationFactor", factor)
	}
	return err
}

// offsetsTopicConfig is what Kafka gives __consumer_offsets (GroupCoordinator.offsetsTopicConfigs).
func offsetsTopicConfig(config *Config) map[string]string {
	return map[string]string{
		"cleanup.policy":   "compact",
		"segment.bytes":    strconv.Itoa(int(config.OffsetsTopicSegmentBytes)),
		"compression.type": "producer",
	}
}

// transactionTopicConfig is what Kafka gives __transaction_state
// (TransactionStateManager.transactionTopicConfigs).
func transactionTopicConfig(config *Config) map[string]string {
	return map[string]string{
		"cleanup.policy":                 "compact",
		"compression.type":               "uncompressed",
		"min.insync.replicas":            strconv.Itoa(config.Transactions.TopicMinISR),
		"segment.bytes":                  strconv.Itoa(config.Transactions.TopicSegmentBytes),
		"unclean.leader.election.enable": "false",
	}
}

// allLed reports whether every partition of a topic is known and has a live leader.
func allLed(image *metadata.Image, name string) bool {
	topic := image.Topic(name)
	return topic != nil && len(topic.Partitions) > 0 && !slices.ContainsFunc(topic.Partitions, func(p *metadata.Partition) bool {
		return p == nil || !image.Alive(p.Leader)
	})
}
