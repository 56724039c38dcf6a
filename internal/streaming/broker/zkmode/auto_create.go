package zkmode

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/topics"
)

const (
	// autoCreateWait bounds how long a request waits for the leaders of a missing topic. After that
	// the response is the one that Kafka sends immediately.
	autoCreateWait = 900 * time.Millisecond
	// internalWait replaces it for the topics of coordinators, which have many partitions. Not every client
	// asks again for a coordinator that is not available.
	internalWait = 4 * time.Second
	// autoCreateMax bounds the requests that wait for topics. Further ones are answered
	// immediately.
	autoCreateMax = 256
)

// AutoCreator creates topics on demand: those that a Metadata request names, and internal ones.
// Concurrent requests for one topic cause one creation.
type AutoCreator struct {
	*Broker
	sizes        TopicSizes
	logs         *OrphanedLogs
	unresponsive func() []cluster.BrokerID
	improve      topics.Improver
	refused      sync.Map // the names of topics with forgotten logs
	mu           struct {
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

// NewAutoCreator returns an AutoCreator.
func NewAutoCreator(b *Broker, sizes TopicSizes, logs *OrphanedLogs, unresponsive func() []cluster.BrokerID, improve topics.Improver) *AutoCreator {
	a := &AutoCreator{Broker: b, sizes: sizes, logs: logs, unresponsive: unresponsive, improve: improve}
	a.mu.inFlight = map[string]*creation{}
	return a
}

// Create creates topics with the broker's defaults, and internal topics with theirs. It calls
// answer once, on another goroutine, when this broker knows the leaders or has waited long enough.
// errs has the topics that cannot be created.
func (a *AutoCreator) Create(topics []string, created func(topic string), answer func(errs map[string]error)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.waiting >= autoCreateMax {
		a.Runner.Do(func() { answer(nil) })
		return
	}
	a.mu.waiting++
	a.Runner.Do(func() {
		errs := a.createAndWait(topics, created)
		a.mu.Lock()
		a.mu.waiting--
		a.mu.Unlock()
		answer(errs)
	})
}

func (a *AutoCreator) createAndWait(topics []string, created func(string)) map[string]error {
	wait := autoCreateWait
	if len(topics) == 1 && cluster.RulesOf(topics[0]).Coordinated() {
		wait = internalWait
	}
	ctx, cancel := a.Runner.WithTimeout(context.Background(), wait)
	defer cancel()
	errs, store := map[string]error{}, Store{a.Registry.Synced()}
	for _, topic := range topics {
		switch err := a.createOne(ctx, store, topic, created); {
		case err == nil:
		case errors.Is(err, context.DeadlineExceeded):
			errs[topic] = kerr.LeaderNotAvailable
		default:
			errs[topic] = err
		}
	}
	a.Metadata.Await(ctx, a.Runner, func(image *metadata.Image) bool {
		for _, topic := range topics {
			if errs[topic] == nil && !image.AllLed(topic) {
				return false
			}
		}
		return true
	})
	image := a.Metadata.Image()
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
func (a *AutoCreator) createOne(ctx context.Context, store Store, topic string, created func(string)) error {
	a.mu.Lock()
	running := a.mu.inFlight[topic]
	first := running == nil
	if first {
		running = &creation{done: make(chan struct{})}
		a.mu.inFlight[topic] = running
	}
	a.mu.Unlock()
	if first {
		running.err = a.write(ctx, store, topic, created)
		a.mu.Lock()
		delete(a.mu.inFlight, topic)
		a.mu.Unlock()
		close(running.done)
	}
	if !first && !a.Runner.Wait(ctx, time.Time{}, running.done) {
		return ctx.Err()
	}
	return running.err
}

// write adds the topic to the registry. It succeeds if the topic exists.
func (a *AutoCreator) write(ctx context.Context, store Store, topic string, created func(string)) error {
	partitions, factor, config := shapeOf(topic, a.Config)
	if existing, _, err := store.TopicNamesLike(ctx, []string{topic}, a.Metadata.Image().TopicCount(), a.Config.DiskIgnoresCase); err != nil {
		return err
	} else if len(topics.Colliding(topic, existing)) > 0 {
		return kerr.InvalidTopicException
	} else if err := topics.CheckCase(topic, existing, a.Config.DiskIgnoresCase); err != nil {
		a.Logger.Warn("a topic was not created on demand", "topic", topic, "error", err) // Metadata has no room for the cause
		return kerr.InvalidTopicException
	}
	cordoned, err := store.Cordoned(ctx)
	if err != nil {
		return err
	}
	placed, err := topics.AtRandom(a.Metadata.Image().Brokers(), cordoned, a.unresponsive(), partitions, factor, a.improve)
	if err != nil {
		return err
	}
	id, err := a.logs.find(ctx, topic, partitions)
	switch {
	case err != nil:
		return kerr.LeaderNotAvailable
	case id.IsZero():
		if id, err = a.logs.unusedID(ctx); err != nil {
			return err
		}
	default: // other brokers would lack the records, and the default retention might delete them
		if _, warned := a.refused.LoadOrStore(topic, true); !warned {
			a.Logger.Warn("topic not created automatically: brokers have records of it", "topic", topic,
				"remedy", "create it with its former brokers and settings")
		}
		return kerr.LeaderNotAvailable
	}
	assignment := cluster.TopicAssignment{ID: id, Partitions: placed}
	err = a.Registry.CreateTopics(ctx, []cluster.NewTopic{{Name: topic, Assignment: assignment, Config: config}})[0]
	if errors.Is(err, registry.ErrNodeExists) {
		return nil
	}
	if err == nil {
		a.Logger.Info("topic created automatically", "topic", topic, "partitions", partitions, "replicationFactor", factor)
		if created != nil {
			created(topic)
		}
	}
	return err
}

// shapeOf completes the rules for a new topic with the broker's keys.
func shapeOf(topic string, keys *config.Broker) (partitions int32, factor int16, settings map[string]string) {
	settings = maps.Clone(cluster.RulesOf(topic).Settings)
	switch topic {
	case cluster.OffsetsTopic:
		settings["segment.bytes"] = strconv.Itoa(int(keys.OffsetsTopicSegmentBytes))
		return keys.OffsetsTopicPartitions, keys.OffsetsTopicReplicationFactor, settings
	case cluster.TransactionsTopic:
		settings["segment.bytes"] = strconv.Itoa(keys.Transactions.TopicSegmentBytes)
		settings["min.insync.replicas"] = strconv.Itoa(keys.Transactions.TopicMinISR)
		return keys.Transactions.TopicPartitions, keys.Transactions.TopicReplicationFactor, settings
	case cluster.RemoteMetadataTopic:
		settings["retention.ms"] = strconv.FormatInt(keys.Tiering.MetadataRetention, 10)
		settings["min.insync.replicas"] = strconv.Itoa((keys.Tiering.MetadataReplicas + 1) / 2)
		return int32(keys.Tiering.MetadataPartitions), int16(keys.Tiering.MetadataReplicas), settings
	}
	return keys.NumPartitions, keys.DefaultReplicationFactor, settings
}
