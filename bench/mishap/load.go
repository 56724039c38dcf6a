package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	// sendEvery is the time between two records of a client to a partition. Cold JVMs fall behind a faster pace.
	sendEvery = 40 * time.Millisecond
	// In a burst, a partition gets 5 MB/s.
	burstLength  = 3 * time.Second
	burstPadding = 200_000
)

// load is a running client. In each round it sends a record to each partition, with the number of the round.
type load struct {
	topic     string
	compacted bool
	ledgers   []*trial.Ledger // by partition
	gaps      []trial.Gap     // by partition
	readings  *readings       // nil without a group
	// Until warm is set, a round waits for the one before. A cold JVM would need long to work off a queue.
	warm atomic.Bool

	producer struct { // locked during a round, and before mu
		sync.Mutex
		send       sender
		end        func()
		burstUntil []time.Time // by partition
	}

	mu     sync.Mutex
	rounds []round
	closed bool // the ledgers take no more answers, because they are being compared with the logs
	judged int  // how many rounds were sent before that
}

type round struct {
	sent  time.Time
	fates []fate // by partition
}

// fate is what has become of a record. Without an answer in time, it is neither acknowledged nor refused.
type fate struct {
	answered              time.Time
	acknowledged, refused bool
	stored                int  // how many copies were read back
	exposed               bool // its aborted twin was read back
}

func newLoad(topic string, partitions int) *load {
	l := &load{topic: topic, gaps: make([]trial.Gap, partitions)}
	l.producer.burstUntil, l.producer.end = make([]time.Time, partitions), func() {}
	for range partitions {
		l.ledgers = append(l.ledgers, trial.NewLedger())
	}
	return l
}

// valueFormat has a partition and a round, in a text that can be found in a segment's bytes.
const valueFormat = "<%d:%d>"

func valueOf(partition, number int) string { return fmt.Sprintf(valueFormat, partition, number) }

// parseValue returns -1 for a value that no load has sent.
func parseValue(value string) (partition, number int) {
	if _, err := fmt.Sscanf(value, valueFormat, &partition, &number); err != nil {
		return -1, -1
	}
	return partition, number
}

// overwritten reports whether later records have the key of a round, so that compaction may remove it.
func (l *load) overwritten(number int) bool { return l.compacted && number%4 == 3 }

// connect starts a producer. It ends the one before, whose open records get no answer.
func (l *load) connect(ctx context.Context, c *client, t target) (err error) {
	l.producer.Lock()
	defer l.producer.Unlock()
	l.abandon()
	l.producer.end()
	ctx, l.producer.end = context.WithCancel(ctx)
	l.producer.send, err = c.open(ctx, t)
	return err
}

func (l *load) abandon() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.rounds {
		for i := range r.fates {
			if r.fates[i].answered.IsZero() {
				r.fates[i].answered = time.Now()
			}
		}
	}
}

func (l *load) burst(partition int) {
	l.producer.Lock()
	defer l.producer.Unlock()
	l.producer.burstUntil[partition] = time.Now().Add(burstLength)
}

func (l *load) produce(ctx context.Context, held *atomic.Bool) {
	for tick := time.Tick(sendEvery); ctx.Err() == nil; <-tick {
		if !held.Load() && (l.warm.Load() || !l.waitsSince(time.Now())) {
			l.sendRound(time.Now())
		}
	}
}

func (l *load) sendRound(now time.Time) {
	l.producer.Lock()
	defer l.producer.Unlock()
	l.mu.Lock()
	number := len(l.rounds)
	l.rounds = append(l.rounds, round{now, make([]fate, len(l.ledgers))})
	l.mu.Unlock()
	for partition, ledger := range l.ledgers {
		r := record{partition: int32(partition), key: fmt.Sprint(number), value: valueOf(partition, number)}
		if l.overwritten(number) {
			r.key = "shared"
		}
		if now.Before(l.producer.burstUntil[partition]) {
			r.padding = burstPadding
		}
		ledger.Send([]byte(r.value))
		l.producer.send(r)
	}
}

func (l *load) sent(number int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rounds[number].sent
}

func (l *load) answered(value string, acknowledged bool) {
	l.answeredAt(time.Now(), value, acknowledged)
}

func (l *load) answeredAt(now time.Time, value string, acknowledged bool) {
	partition, number := parseValue(value)
	l.mu.Lock()
	defer l.mu.Unlock()
	f := &l.rounds[number].fates[partition]
	if !f.answered.IsZero() { // it was abandoned
		return
	}
	f.answered, f.acknowledged, f.refused = now, acknowledged && !l.closed, !acknowledged
	if acknowledged {
		l.gaps[partition].Success(l.rounds[number].sent)
	}
	if f.acknowledged {
		l.ledgers[partition].Acknowledge(number, int32(partition), trial.UnknownOffset)
	}
}

// waitsSince reports whether a record from before an instant has no answer.
func (l *load) waitsSince(instant time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.rounds, func(r round) bool {
		return r.sent.Before(instant) && slices.ContainsFunc(r.fates, func(f fate) bool { return f.answered.IsZero() })
	})
}

// Behind returns nil if all records from before an instant are answered, and each partition has taken a later one.
func (l *load) Behind(instant time.Time) error {
	for partition := range l.gaps {
		if !l.gaps[partition].Since(instant) {
			return fmt.Errorf("%s cannot write to partition %d", l.topic, partition)
		}
	}
	if l.waitsSince(instant) {
		return fmt.Errorf("%s waits for an answer", l.topic)
	}
	return nil
}

// close ends the rounds that are judged.
func (l *load) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed, l.judged = true, len(l.rounds)
}

// readBack reads the committed records of each partition, up to one that is sent after this call. The client still
// writes, so such a record comes, also with acks=0.
func (l *load) readBack(ctx context.Context, brokers fleet.Nodes) error {
	ctx, cancel := context.WithTimeout(ctx, returnBound)
	defer cancel()
	l.close()
	consumer, err := kgo.NewClient(kgo.SeedBrokers(brokers.Addrs()...), kgo.ConsumeTopics(l.topic), kgo.MetadataMinAge(lookEvery),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(lookEvery))
	if err != nil {
		return err
	}
	defer consumer.Close()
	for complete := make([]bool, len(l.ledgers)); slices.Contains(complete, false); {
		if ctx.Err() != nil {
			return fmt.Errorf("%s-%d cannot be read to its end", l.topic, slices.Index(complete, false))
		}
		for _, r := range consumer.PollFetches(ctx).Records() {
			if l.read(int(r.Partition), r.Offset, string(r.Value)) >= l.judged {
				complete[r.Partition] = true
			}
		}
	}
	return nil
}

// read notes a record that was read back, and returns its round.
func (l *load) read(partition int, offset int64, value string) int {
	value, aborted := strings.CutPrefix(value, abortedPrefix)
	_, number := parseValue(value)
	l.mu.Lock()
	defer l.mu.Unlock()
	known := number >= 0 && number < len(l.rounds)
	if known && aborted {
		l.rounds[number].fates[partition].exposed = true
		return -1
	} else if known {
		l.rounds[number].fates[partition].stored++
	}
	l.ledgers[partition].Read(number, []byte(value), int32(partition), offset)
	return number
}
