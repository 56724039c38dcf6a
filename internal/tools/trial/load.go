package trial

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// numberHeader carries a record's number in the ledger, 8 bytes big-endian.
const numberHeader = "trial-number"

// retryEvery is the retry interval of the trial's clients. The targets are stated for this
// interval.
const retryEvery = 10 * time.Millisecond

// LoadConfig describes the load.
type LoadConfig struct {
	Topic      string
	Partitions int32
	// Replicas and MinInsync apply if the topic is missing, so that the load creates it.
	Replicas  int16
	MinInsync int
	// Every is the pause between rounds; a round sends one record to each partition.
	Every time.Duration
	// Next returns the values to send. One goroutine calls it. io.EOF ends the production. If Next
	// is nil, the load generates small numbered lines forever.
	Next func() ([]byte, error)
	// Group is the consumer group; "" means "trial".
	Group string
	// RequestTimeout is how long the clients wait for an answer, in addition to the time that the request
	// itself allows; 0 means 2 s.
	RequestTimeout time.Duration
	// BatchBytes bounds the producer's batches; 0 leaves the client's default.
	BatchBytes int32
	// Acknowledged is called for each acknowledgement, with the time at which its record was sent. It may be nil.
	Acknowledged func(sent time.Time)
	// Logger receives the errors of the clients; nil drops them.
	Logger *slog.Logger
	// ProducerLogger receives the log of the producer's client; nil drops it.
	ProducerLogger kgo.Logger
}

// Load is a running producer and consumer.
type Load struct {
	config       LoadConfig
	bootstrap    []string
	ledger       *Ledger
	producer     *kgo.Client
	consumer     *kgo.Client
	admin        *kadm.Client
	gaps         []Gap // by partition
	stopProducer context.CancelFunc
	stopConsumer context.CancelFunc
	abandon      context.CancelFunc // ends the requests of the consumer, which would try to leave its group
	producing    sync.WaitGroup
	consuming    sync.WaitGroup
	failed       atomic.Pointer[error]
	finished     chan struct{} // closed when Next returned io.EOF
}

// StartLoad creates the topic if it is missing and starts producing to and consuming from it.
func (c *Cluster) StartLoad(ctx context.Context, config LoadConfig) error {
	if config.Group == "" {
		config.Group = "trial"
	}
	if config.Next == nil {
		config.Next = generated()
	}
	if config.RequestTimeout == 0 {
		config.RequestTimeout = 2 * time.Second
	}
	l := &Load{config: config, bootstrap: c.Bootstrap(), ledger: NewLedger(), gaps: make([]Gap, config.Partitions), finished: make(chan struct{})}
	if err := l.connect(); err != nil {
		return err
	}
	if err := l.createTopic(ctx); err != nil {
		l.closeClients()
		return err
	}
	l.consumer.AddConsumeTopics(config.Topic)
	producing, stopProducer := context.WithCancel(context.WithoutCancel(ctx))
	consuming, stopConsumer := context.WithCancel(context.WithoutCancel(ctx))
	l.stopProducer, l.stopConsumer = stopProducer, stopConsumer
	l.producing.Go(func() { l.produce(producing) })
	l.consuming.Go(func() { l.consume(consuming) })
	c.Load = l
	return nil
}

func generated() func() ([]byte, error) {
	n := 0
	return func() ([]byte, error) {
		n++
		return fmt.Appendf(nil, "the show goes on, verse %d", n), nil
	}
}

func (l *Load) connect() error {
	common := []kgo.Opt{
		kgo.SeedBrokers(l.bootstrap...),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryEvery }),
		kgo.MetadataMinAge(retryEvery),
		kgo.RequestRetries(math.MaxInt32),
		kgo.AlwaysRetryEOF(), // a broker may end before its first answer on a connection
		kgo.RetryTimeout(10 * time.Minute),
		kgo.DialTimeout(time.Second),
		kgo.RequestTimeoutOverhead(l.config.RequestTimeout),
	}
	var err error
	producing := slices.Clip(common)
	if l.config.ProducerLogger != nil {
		producing = append(producing, kgo.WithLogger(l.config.ProducerLogger))
	}
	if l.config.BatchBytes > 0 {
		producing = append(producing, kgo.ProducerBatchMaxBytes(l.config.BatchBytes))
	}
	l.producer, err = kgo.NewClient(append(producing,
		kgo.ClientID("trial-producer"),
		kgo.RequiredAcks(kgo.AllISRAcks()),
		kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RecordRetries(math.MaxInt32),
		kgo.ProduceRequestTimeout(l.config.RequestTimeout*5/2),
		kgo.UnknownTopicRetries(-1),
		kgo.MaxBufferedRecords(1<<20),
	)...)
	if err != nil {
		return err
	}
	var wanted context.Context
	wanted, l.abandon = context.WithCancel(context.Background())
	l.consumer, err = kgo.NewClient(append(slices.Clip(common),
		kgo.WithContext(wanted),
		kgo.ClientID("trial-consumer"),
		kgo.ConsumerGroup(l.config.Group),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(500*time.Millisecond),
		kgo.AutoCommitInterval(time.Second),
	)...)
	if err != nil {
		l.producer.Close()
		return err
	}
	l.admin = kadm.NewClient(l.producer)
	return nil
}

func (l *Load) createTopic(ctx context.Context) error {
	configs := map[string]*string{}
	if l.config.MinInsync > 0 {
		configs["min.insync.replicas"] = kadm.StringPtr(fmt.Sprint(l.config.MinInsync))
	}
	created, err := l.admin.CreateTopic(ctx, l.config.Partitions, l.config.Replicas, configs, l.config.Topic)
	if err == nil {
		err = created.Err
	}
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create topic %s: %w", l.config.Topic, err)
	}
	return nil
}

// produce sends a round of records at each tick until the values end or the load is stopped.
func (l *Load) produce(ctx context.Context) {
	ticker := time.NewTicker(max(l.config.Every, time.Microsecond))
	defer ticker.Stop()
	for {
		for partition := range l.config.Partitions {
			value, err := l.config.Next()
			if err != nil {
				if !errors.Is(err, io.EOF) {
					l.fail(fmt.Errorf("read the input: %w", err))
				}
				close(l.finished)
				return
			}
			l.send(ctx, partition, value)
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (l *Load) send(ctx context.Context, partition int32, value []byte) {
	number := l.ledger.Send(value)
	record := &kgo.Record{
		Topic: l.config.Topic, Partition: partition, Value: value,
		Headers: []kgo.RecordHeader{{Key: numberHeader, Value: binary.BigEndian.AppendUint64(nil, uint64(number))}},
	}
	// Produce, not TryProduce: when the buffer is full, the load must wait for the cluster.
	sent := time.Now()
	l.producer.Produce(context.WithoutCancel(ctx), record, func(record *kgo.Record, err error) {
		if err != nil {
			l.fail(fmt.Errorf("record %d to partition %d: %w", number, partition, err))
			return
		}
		l.gaps[partition].Success(sent)
		if l.config.Acknowledged != nil {
			l.config.Acknowledged(sent)
		}
		l.ledger.Acknowledge(number, record.Partition, record.Offset)
	})
}

func (l *Load) consume(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := l.consumer.PollFetches(ctx)
		fetches.EachError(func(topic string, partition int32, err error) {
			if ctx.Err() == nil && l.config.Logger != nil {
				l.config.Logger.Warn("consumer", "topic", topic, "partition", partition, "error", err)
			}
		})
		fetches.EachRecord(func(record *kgo.Record) {
			l.ledger.Read(numberOf(record), record.Value, record.Partition, record.Offset)
		})
	}
}

func (l *Load) fail(err error) {
	if l.config.Logger != nil {
		l.config.Logger.Error("load failed", "error", err)
	}
	l.failed.CompareAndSwap(nil, &err)
}

// Err returns the first error of the load itself, if any: a record that the producer gave up, or
// input that could not be read.
func (l *Load) Err() error {
	if err := l.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// Partitions returns all partitions that the load writes to.
func (l *Load) Partitions() []int32 {
	all := make([]int32, l.config.Partitions)
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

// Ledger returns the ledger of the load.
func (l *Load) Ledger() *Ledger { return l.ledger }

// Admin returns a client for administrative requests.
func (l *Load) Admin() *kadm.Client { return l.admin }

// Finished is closed when the input has ended.
func (l *Load) Finished() <-chan struct{} { return l.finished }

// Finish stops producing and returns the account. Before, it waits until all sent records are
// acknowledged and all acknowledged records are read, or until the context ends. It closes the
// clients.
func (l *Load) Finish(ctx context.Context) (Account, error) {
	defer l.closeClients()
	l.stopProducer()
	l.producing.Wait()
	flushed := l.producer.Flush(ctx)
	for l.ledger.Outstanding() > 0 && ctx.Err() == nil {
		time.Sleep(retryEvery)
	}
	l.endConsumer()
	return l.ledger.Account(), errors.Join(l.Err(), flushed)
}

// Abandon ends the load without an account, and does not wait for the cluster.
func (l *Load) Abandon() {
	l.stopProducer()
	l.endConsumer()
	l.abandon()
	l.closeClients()
}

func (l *Load) endConsumer() {
	l.stopConsumer()
	l.consuming.Wait()
}

func (l *Load) closeClients() {
	l.producer.Close()
	l.consumer.CloseAllowingRebalance()
}
