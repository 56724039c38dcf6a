package broker

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/producerid"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/statemachine/host"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/wire"
)

// regexRefresh is how often a group searches again for the topics that its members may know of, in case
// their permissions have changed (Kafka's group.consumer.regex.refresh.interval.ms).
const regexRefresh = 10 * time.Minute

// startCoordinators starts the coordinators of groups and transactions. It runs before the first
// request, so that they see every role change of the internal topics. uuid is group.Config.UUID.
func (b *Broker) startCoordinators(log host.Log, uuid func() [16]byte) {
	b.sizes = map[string]*topicSize{}
	for _, topic := range []string{group.Topic, txn.Topic} {
		size := newTopicSize(b.node, topic, b.registry.TopicAssignments)
		b.sizes[topic] = size
		b.runner.Do(func() { size.readOnce(b.running) }) // so that the number is known when the topic is announced
	}
	runner := b.outside.NewRunner() // ends with the group coordinator
	b.groups = group.New(group.Config{
		Log:        log,
		Partitions: b.sizes[group.Topic].partitions,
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
		Logger:          b.logger,
		Runner:          runner,
		UUID:            uuid,
	})
	check := &offsetsCheck{b.logs, b.sizes[group.Topic].partitions, runner, b.logger, &b.kafka4, map[int32]*checkedReplica{}}
	runner.Loop(check.run)
	b.replicas.OnRoleChange(group.Topic, b.groups.OnRoleChange)
	b.startTransactions(log)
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
		Parts: []replication.AppendPart{{TP: tp, Records: batch, Guard: commitlog.Guard(guard)}}, Acks: acks, Timeout: timeout, Origin: commitlog.Coordinator,
	}, func(results []replication.AppendResult) { done(results[0].Err) })
}

func (l internalTopicLog) Read(tp cluster.TopicPartition, from cluster.Offset, maxBytes int, buffer []byte) ([]byte, cluster.Offset, cluster.Offset, error) {
	records, next, end, err := l.replicas.ReadLocal(tp, from, maxBytes, buffer)
	var damage *commitlog.DamageError
	if errors.As(err, &damage) {
		err = &host.LostError{Next: damage.Damage.Next, Repairable: l.replicas.Repairable(tp), Err: err}
	}
	return records, next, end, err
}

func (l internalTopicLog) MayLead(tp cluster.TopicPartition) bool { return l.replicas.MayLead(tp) }

// allocateProducerIDs asks the controller for a block of producer ids.
func (b *Broker) allocateProducerIDs(ctx context.Context) (producerid.Block, error) {
	ctx, cancel := context.WithTimeout(ctx, b.config.ControllerSocketTimeout)
	defer cancel()
	request := kmsg.NewPtrAllocateProducerIDsRequest()
	request.BrokerID, request.BrokerEpoch = int32(b.id), int64(b.Epoch())
	answer, err := b.peers.AskController(ctx, request)
	if err != nil {
		return producerid.Block{}, err
	}
	response := answer.(*kmsg.AllocateProducerIDsResponse)
	return producerid.Block{Start: response.ProducerIDStart, Count: response.ProducerIDLen}, kerr.ErrorForCode(response.ErrorCode)
}

// complaint limits how often a line is logged that clients can cause repeatedly.
type complaint struct{ last atomic.Int64 } // in Unix seconds

const complaintSeconds = 30

func (c *complaint) allow() bool {
	last, now := c.last.Load(), time.Now().Unix()
	return now-last >= complaintSeconds && c.last.CompareAndSwap(last, now)
}

// clientHost returns a member's address as Java prints it, because tools expect that.
func clientHost(request *wire.Request) string {
	if request.Address == nil {
		return "/unknown"
	}
	return "/" + request.Host
}
