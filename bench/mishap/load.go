package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// sendEvery is the time between two records of a client to a partition. Cold JVMs fall behind a faster pace.
const sendEvery = 40 * time.Millisecond

// load is a running client. Its records are numbered, and go to the partitions in turn.
type load struct {
	topic string
	gaps  []trial.Gap // by partition
	// Until warm is set, a round waits for the one before. A cold JVM would need long to work off a queue.
	warm atomic.Bool

	mu      sync.Mutex
	records []fate
}

type fate struct {
	sent                   time.Time
	answered, acknowledged bool
}

// valueOf returns a text that can be found in a segment's bytes.
func valueOf(number int) string { return fmt.Sprintf("<%08d>", number) }

func numberOf(value string) (int, error) { return strconv.Atoi(strings.Trim(value, "<>")) }

func (l *load) produce(ctx context.Context, send sender, held *atomic.Bool) {
	for tick := time.Tick(sendEvery); ctx.Err() == nil; <-tick {
		if held.Load() || !l.warm.Load() && slices.ContainsFunc(l.fates(), func(f fate) bool { return !f.answered }) {
			continue
		}
		for partition := range l.gaps {
			l.mu.Lock()
			number := len(l.records)
			l.records = append(l.records, fate{sent: time.Now()})
			l.mu.Unlock()
			send(int32(partition), valueOf(number))
		}
	}
}

func (l *load) answered(value string, acknowledged bool) {
	number, err := numberOf(value)
	if err != nil {
		panic(err) // a client returns the values that it was given
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	record := &l.records[number]
	record.answered, record.acknowledged = true, acknowledged
	if acknowledged {
		l.gaps[number%len(l.gaps)].Success(record.sent)
	}
}

func (l *load) fates() []fate {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.records)
}

// behind returns nil if all records from before an instant are answered, and each partition has taken a later one.
func (l *load) behind(instant time.Time) error {
	for partition := range l.gaps {
		if !l.gaps[partition].Since(instant) {
			return fmt.Errorf("%s cannot write to partition %d", l.topic, partition)
		}
	}
	if slices.ContainsFunc(l.fates(), func(f fate) bool { return !f.answered && f.sent.Before(instant) }) {
		return fmt.Errorf("%s waits for an answer", l.topic)
	}
	return nil
}

// readBack returns the numbers in each partition, before the first one that is at least end. The client still
// writes, so such a record comes, also with acks=0.
func (l *load) readBack(ctx context.Context, brokers fleet.Nodes, end int) ([][]int, error) {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(brokers.Addrs()...), kgo.ConsumeTopics(l.topic), kgo.MetadataMinAge(lookEvery))
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	stored, complete := make([][]int, len(l.gaps)), make([]bool, len(l.gaps))
	for slices.Contains(complete, false) {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s-%d cannot be read to its end", l.topic, slices.Index(complete, false))
		}
		for _, record := range consumer.PollFetches(ctx).Records() {
			number, err := numberOf(string(record.Value))
			if err != nil {
				return nil, fmt.Errorf("%s has a record that was never sent: %w", l.topic, err)
			}
			if p := record.Partition; number >= end {
				complete[p] = true
			} else {
				stored[p] = append(stored[p], number)
			}
		}
	}
	return stored, nil
}

// account compares what a client was told with the numbers in each partition. aside has the bytes that brokers
// kept when they truncated.
func account(records []fate, stored [][]int, aside []byte) []tally {
	tallies := make([]tally, len(stored))
	for partition, numbers := range stored {
		t, seen, highest := &tallies[partition], map[int]bool{}, -1
		for _, number := range numbers {
			if seen[number] {
				t.Doubled++
			} else if number < highest {
				t.Reordered++
			}
			seen[number], highest = true, max(highest, number)
		}
		for number := partition; number < len(records); number += len(stored) {
			if records[number].acknowledged {
				t.Acknowledged++
			} else if records[number].answered {
				t.Refused++
			}
			if records[number].acknowledged && !seen[number] {
				t.Lost++
				if bytes.Contains(aside, []byte(valueOf(number))) {
					t.KeptAside++
				}
			}
		}
	}
	return tallies
}
