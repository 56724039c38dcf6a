package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/trial"
)

// group is a consumer group of two members, which reads the committed records of all topics while they are written.
// It has short timeouts, because it would otherwise wait for half a minute after each power cut.
type group struct {
	name string
	open func(ctx context.Context, a access, topics []string, deliver func(delivery)) error
}

const commitEvery = 5 * time.Second // the default of both libraries

type delivery struct {
	topicPartition
	offset int64
	value  string
}

var (
	franzGroup = &group{"a group of franz-go", openFranzGroup}
	javaGroup  = &group{"a group of Java", openJavaGroup}
)

func openFranzGroup(ctx context.Context, a access, topics []string, deliver func(delivery)) error {
	for range 2 {
		member, err := a.franz(kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.RequestTimeoutOverhead(3*time.Second), kgo.FetchMaxWait(500*time.Millisecond), kgo.MetadataMinAge(time.Second))
		if err != nil {
			return err
		}
		go func() {
			for ctx.Err() == nil {
				fetches := member.PollFetches(ctx)
				fetches.EachError(func(topic string, partition int32, err error) { log.Println("group:", topic, partition, err) })
				for _, r := range fetches.Records() {
					deliver(delivery{topicPartition{r.Topic, int(r.Partition)}, r.Offset, string(r.Value)})
				}
			}
		}()
	}
	return nil
}

func openJavaGroup(ctx context.Context, a access, topics []string, deliver func(delivery)) error {
	command := a.java("group", strings.Join(topics, ","), 0, "group.id=readers", "isolation.level=read_committed",
		"auto.offset.reset=earliest", "request.timeout.ms=3000", "socket.connection.setup.timeout.ms=1000")
	_, err := startProgram(ctx, command, func(line string) {
		var d delivery
		if _, err := fmt.Sscan(line, &d.topic, &d.partition, &d.offset, &d.value); err != nil {
			log.Println("group:", line, err) // the record counts as skipped
			return
		}
		deliver(d)
	})
	return err
}

// reading is what a group has read of a partition.
type reading struct {
	gap trial.Gap

	mu       sync.Mutex
	seen     map[delivery]bool
	repeated int
}

func (r *reading) note(d delivery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen[d] {
		r.repeated++
	}
	r.seen[d] = true
}

// begin forgets the repetitions that the group's first rebalances have caused.
func (r *reading) begin() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.repeated = 0
}

// values returns the records that were read, and how many were read again at the same offset.
func (r *reading) values() (values map[string]bool, repeated int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	values = map[string]bool{}
	for d := range r.seen {
		values[d.value] = true
	}
	return values, r.repeated
}

// readings are a group's progress in the partitions of a load.
type readings struct {
	load       *load
	partitions []reading
}

func newReadings(l *load) *readings {
	r := &readings{l, make([]reading, len(l.ledgers))}
	for i := range r.partitions {
		r.partitions[i].seen = map[delivery]bool{}
	}
	return r
}

func (r *readings) note(d delivery) {
	r.partitions[d.partition].note(d)
	if _, number := parseValue(d.value); number >= 0 {
		r.partitions[d.partition].gap.Success(r.load.sent(number))
	}
}

// Behind returns nil if the group has read a record from after an instant in each partition.
func (r *readings) Behind(instant time.Time) error {
	for i := range r.partitions {
		if !r.partitions[i].gap.Since(instant) {
			return fmt.Errorf("the group reads nothing new from %s-%d", r.load.topic, i)
		}
	}
	return nil
}
