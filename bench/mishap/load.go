package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// sendEvery is the time between two records of a client to a partition. Cold JVMs fall behind a faster pace.
const sendEvery = 40 * time.Millisecond

// load is a running client. In each round it sends a record to each partition, with the number of the round.
type load struct {
	topic   string
	ledgers []*trial.Ledger // by partition
	gaps    []trial.Gap     // by partition
	// Until warm is set, a round waits for the one before. A cold JVM would need long to work off a queue.
	warm atomic.Bool

	mu      sync.Mutex
	rounds  []round
	refused []int // by partition
	closed  bool  // the ledgers take no more answers, because they are being compared with the logs
}

type round struct {
	sent       time.Time
	unanswered int
}

func newLoad(topic string, partitions int) *load {
	l := &load{topic: topic, gaps: make([]trial.Gap, partitions), refused: make([]int, partitions)}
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

func (l *load) produce(ctx context.Context, send sender, held *atomic.Bool) {
	for tick := time.Tick(sendEvery); ctx.Err() == nil; <-tick {
		if !held.Load() && (l.warm.Load() || !l.waitsSince(time.Now())) {
			l.sendRound(time.Now(), send)
		}
	}
}

func (l *load) sendRound(now time.Time, send sender) {
	l.mu.Lock()
	number := len(l.rounds)
	l.rounds = append(l.rounds, round{now, len(l.ledgers)})
	l.mu.Unlock()
	for partition, ledger := range l.ledgers {
		value := valueOf(partition, number)
		ledger.Send([]byte(value))
		send(int32(partition), value)
	}
}

func (l *load) answered(value string, acknowledged bool) {
	partition, number := parseValue(value)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rounds[number].unanswered--
	if !acknowledged {
		l.refused[partition]++
		return
	}
	l.gaps[partition].Success(l.rounds[number].sent)
	if !l.closed {
		l.ledgers[partition].Acknowledge(number, int32(partition), trial.UnknownOffset)
	}
}

// waitsSince reports whether a record from before an instant has no answer.
func (l *load) waitsSince(instant time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.rounds, func(r round) bool { return r.unanswered > 0 && r.sent.Before(instant) })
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

// readBack reads each partition into its ledger, up to a record that is sent after this call. The client still
// writes, so such a record comes, also with acks=0.
func (l *load) readBack(ctx context.Context, brokers fleet.Nodes) error {
	ctx, cancel := context.WithTimeout(ctx, returnBound)
	defer cancel()
	l.mu.Lock()
	end := len(l.rounds)
	l.closed = true
	l.mu.Unlock()
	consumer, err := kgo.NewClient(kgo.SeedBrokers(brokers.Addrs()...), kgo.ConsumeTopics(l.topic), kgo.MetadataMinAge(lookEvery))
	if err != nil {
		return err
	}
	defer consumer.Close()
	for complete := make([]bool, len(l.ledgers)); slices.Contains(complete, false); {
		if ctx.Err() != nil {
			return fmt.Errorf("%s-%d cannot be read to its end", l.topic, slices.Index(complete, false))
		}
		for _, record := range consumer.PollFetches(ctx).Records() {
			_, number := parseValue(string(record.Value))
			l.ledgers[record.Partition].Read(number, record.Value, record.Partition, record.Offset)
			complete[record.Partition] = complete[record.Partition] || number >= end
		}
	}
	return nil
}

// tally sums up the ledger of a partition. aside has the bytes that brokers kept when they truncated.
func (l *load) tally(partition int, aside []byte, leaderless []span) tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	account := l.ledgers[partition].Account()
	t := tally{
		Acknowledged: account.Acknowledged, Refused: l.refused[partition],
		Lost: account.Lost, Doubled: account.Doubled, Reordered: account.Reordered, Corrupted: account.Corrupted,
	}
	for _, number := range l.ledgers[partition].Unread() {
		value, sent := valueOf(partition, number), l.rounds[number].sent
		log.Printf("%s has lost %s, sent at %s", l.topic, value, sent.Format("15:04:05.000"))
		if bytes.Contains(aside, []byte(value)) {
			t.KeptAside++
		}
		if slices.ContainsFunc(leaderless, func(s span) bool { return s.contains(sent) }) {
			t.Leaderless++
		}
	}
	return t
}
