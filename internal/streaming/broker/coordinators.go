package broker

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/producerid"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/statemachine/host"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/leaders"
	"understudy/internal/streaming/wire"
)

// regexRefresh is how often a group searches again for the topics that its members may know of, in case
// their permissions have changed (Kafka's group.consumer.regex.refresh.interval.ms).
const regexRefresh = 10 * time.Minute

// startCoordinators starts the coordinators of groups and transactions. It runs before the first
// request, so that they see every role change of the internal topics.
func (b *Broker) startCoordinators() {
	b.sizes = zkmode.NewTopicSizes(b.zk)
	runner := b.outside.NewRunner() // ends with the group coordinator
	b.groups = group.New(group.Config{
		Log:        b.topicLog,
		Partitions: b.sizes.Of(group.Topic),
		Settings: classic.Settings{
			MinSessionTimeout:     max(b.config.GroupMinSessionTimeout, 1),
			MaxSessionTimeout:     b.config.GroupMaxSessionTimeout,
			InitialRebalanceDelay: b.config.GroupInitialRebalanceDelay,
			MaxSize:               b.config.GroupMaxSize,
			MaxOffsetMetadata:     b.config.OffsetMetadataMaxBytes,
			OffsetsRetention:      b.config.OffsetsRetention,
		},
		Consumer: consumer.Settings{
			SessionTimeout:    b.config.ConsumerSessionTimeout,
			HeartbeatInterval: b.config.ConsumerHeartbeatInterval,
			MaxSize:           b.config.ConsumerMaxSize,
			Assignors:         b.config.ConsumerAssignors,
			RegexRefresh:      regexRefresh,
			Topics:            func() consumer.Topics { return groupTopics{b.metadata.Image()} },
		},
		CommitAcks:      b.config.OffsetsCommitRequiredAcks,
		CommitTimeout:   b.config.OffsetsCommitTimeout,
		Codec:           record.Codec(b.config.OffsetsTopicCompressionCodec),
		LoadBufferBytes: b.config.OffsetsLoadBufferBytes,
		ExpiryInterval:  b.config.OffsetsRetentionCheckInterval,
		MessageMaxBytes: b.config.MessageMaxBytes,
		SweepTime:       b.clock.Earliest,
		Promotion:       b.standby.Promotion,
		Logger:          b.logger,
		Runner:          runner,
		UUID:            b.outside.UUID,
	})
	b.kafka4.CheckOffsets(runner, b.logs, b.sizes.Of(group.Topic), b.logger)
	b.replicas.OnRoleChange(group.Topic, b.standby.WhileActive(b.groups.OnRoleChange))
	b.startTransactions()
}

// stopCoordinators stops them, and answers the requests that wait for them.
func (b *Broker) stopCoordinators() {
	if b.producerIDs != nil {
		b.producerIDs.Close()
	}
	if b.transactions != nil {
		b.transactions.Close()
		b.markers.Close()
	}
	if b.groups != nil {
		b.groups.Close()
	}
}

// internalTopicLog is the replicated log as the coordinators use it.
type internalTopicLog struct{ replicas *replication.Manager }

func (l internalTopicLog) Append(tp cluster.TopicPartition, batch []byte, guard uint64, acks int16, timeout time.Duration, done func(error)) {
	l.replicas.Append(replication.AppendRequest{
		Parts: []replication.AppendPart{{TP: tp, Records: batch, Guard: producers.Guard(guard)}}, Acks: acks, Timeout: timeout, Origin: commitlog.Coordinator,
	}, func(results []replication.AppendResult) { done(results[0].Err) })
}

func (l internalTopicLog) Read(tp cluster.TopicPartition, from cluster.Offset, maxBytes int, buffer []byte) ([]byte, cluster.Offset, cluster.Offset, error) {
	records, next, end, err := l.replicas.ReadLocal(tp, from, maxBytes, buffer)
	if damage, ok := errors.AsType[*commitlog.DamageError](err); ok {
		err = &host.LostError{Next: damage.Damage.Next, Repairable: l.replicas.Repairable(tp), Err: err}
	}
	return records, next, end, err
}

func (l internalTopicLog) MayLead(tp cluster.TopicPartition) bool { return l.replicas.MayLead(tp) }

func (l internalTopicLog) Paused() time.Duration { return l.replicas.Paused() }

// allocateProducerIDs asks the controller for a block of producer ids.
func (b *Broker) allocateProducerIDs(ctx context.Context) (producerid.Block, error) {
	ctx, cancel := context.WithTimeout(ctx, b.config.ControllerSocketTimeout)
	defer cancel()
	request := &kmsg.AllocateProducerIDsRequest{BrokerID: int32(b.id), BrokerEpoch: int64(b.Epoch())}
	answer, err := b.peers.AskController(ctx, request)
	if errors.Is(err, wire.ErrNotServed) { // the controller runs Kafka 2.8
		start, err := b.registry.TakeProducerIDs(ctx, b.id)
		return producerid.Block{Start: start, Count: registry.ProducerIDBlockSize}, err
	}
	if err != nil {
		return producerid.Block{}, err
	}
	response := answer.(*kmsg.AllocateProducerIDsResponse)
	return producerid.Block{Start: response.ProducerIDStart, Count: response.ProducerIDLen}, kerr.ErrorForCode(response.ErrorCode)
}

// producerIDWait bounds how long a producer waits for the controller's next block of ids. Kafka
// responds immediately with COORDINATOR_LOAD_IN_PROGRESS, and the client pauses and asks again.
const producerIDWait = time.Second

// awaitProducerID calls done with a producer id as soon as there is one.
func (b *Broker) awaitProducerID(done func(int64, error)) {
	if id, ok := b.producerIDs.TryNext(); ok {
		done(id, nil)
		return
	}
	go func() { // bounded by the connections' limit of requests in flight
		ctx, cancel := context.WithTimeout(context.Background(), producerIDWait)
		defer cancel()
		done(b.producerIDs.Next(ctx))
	}()
}

// groupTopics is the cluster's topics as groups of the consumer protocol see them.
type groupTopics struct{ image *metadata.Image }

func (t groupTopics) Version() uint64 { return t.image.TopicsVersion() + 1 }

func (t groupTopics) Topic(name string) (cluster.TopicID, int) {
	topic := t.image.Topic(name)
	if topic == nil {
		return cluster.TopicID{}, 0
	}
	return topic.ID, len(topic.Partitions)
}

func (t groupTopics) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for topic := range t.image.Topics() {
			if !yield(topic.Name) {
				return
			}
		}
	}
}

func (b *Broker) startTransactions() {
	self := &leaders.Broker{
		ID: b.id, Metadata: b.metadata, Network: b.outside.Network, RequestTimeout: b.config.RequestTimeout, Runner: b.runner, Logger: b.logger,
	}
	b.txnLeaders = &leaders.Markers{Broker: self, Replicas: b.replicas, Logs: b.logs, Groups: b.groups}
	b.markers = txn.NewMarkerWriter(b.txnLeaders, b.outside.NewRunner(), b.logger)
	b.transactions = txn.New(b.transactionConfig())
	b.replicas.OnRoleChange(txn.Topic, b.standby.WhileActive(b.transactions.OnRoleChange))
	b.verifier = &leaders.Verifier{Broker: self, Transactions: b.transactions, AwaitSize: b.sizes.Await}
}

func (b *Broker) newOrphans() *leaders.Orphans {
	return &leaders.Orphans{
		Markers: b.txnLeaders, Transactions: b.transactions, Partitions: b.sizes.Of(txn.Topic), States: b.registry.PresentStates,
	}
}

func (b *Broker) transactionConfig() txn.Config {
	settings := &b.config.Transactions
	return txn.Config{
		Log:                b.topicLog,
		Partitions:         b.sizes.Of(txn.Topic),
		MaxTimeout:         settings.MaxTimeout,
		Expiration:         settings.Expiration,
		ExpirationInterval: settings.ExpirationInterval,
		SweepTime:          b.clock.Earliest,
		LoadBufferBytes:    settings.LoadBufferBytes,
		WriteTimeout:       b.config.RequestTimeout,
		MessageMaxBytes:    b.config.MessageMaxBytes,
		Runner:             b.outside.NewRunner(),
		Markers:            b.markers,
		Logger:             b.logger,
	}
}
