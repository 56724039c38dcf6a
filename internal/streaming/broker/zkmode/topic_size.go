package zkmode

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/txn"
)

// topicSize knows the number of partitions of an internal topic. Groups and transactional ids are
// divided among the partitions by it, so with a wrong number a coordinator would store them where
// nobody finds them again. Only the topic's znode has the number. The metadata may have some of the
// partitions, while a controller announces them. But it shows when the znode must be read again.
//
// CreatePartitions refuses these topics. If other programs add partitions, the number stays as it was until
// the broker restarts, as in Apache's brokers: all coordinators of a cluster must use the same.
type topicSize struct {
	*Broker
	topic string
	read  readTopics

	known atomic.Pointer[sizedTopic] // as last read; nil if there was no such topic
	grown atomic.Bool                // it has more partitions than known, and the log says so

	mu      sync.Mutex
	reading chan struct{} // nil unless a read is in progress
}

func newTopicSize(b *Broker, topic string, read readTopics) *topicSize {
	return &topicSize{Broker: b, topic: topic, read: read}
}

// readTopics is Registry.TopicAssignments.
type readTopics func(ctx context.Context, topics []string, watch bool) (map[string]cluster.TopicAssignment, error)

type sizedTopic struct {
	id         cluster.TopicID
	partitions int32
}

const (
	sizeRetryFirst = 5 * time.Millisecond
	sizeRetryMax   = time.Second
)

// partitions returns the number: 0 if there is no such topic, -1 while it is unknown. It does not
// wait, but it starts to read an unknown number.
func (s *topicSize) partitions() int32 {
	count, outdated := s.current()
	if outdated {
		s.startReading()
	}
	return count
}

// startReading starts a read unless one is in progress. The channel is closed when it ends.
func (s *topicSize) startReading() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reading == nil {
		s.reading = make(chan struct{})
		s.Runner.Do(func() {
			s.readUntilCurrent(s.Running)
			s.mu.Lock()
			defer s.mu.Unlock()
			close(s.reading)
			s.reading = nil
		})
	}
	return s.reading
}

// await returns when the number is known, there is no such topic, or ctx ends.
func (s *topicSize) await(ctx context.Context) {
	for s.outdated() && s.Running.Err() == nil {
		if !s.Runner.Wait(ctx, time.Time{}, s.startReading()) {
			return
		}
	}
}

func (s *topicSize) outdated() bool {
	_, outdated := s.current()
	return outdated
}

// current returns the number if it is that of the topic in the metadata. outdated reports that it
// has to be read.
func (s *topicSize) current() (count int32, outdated bool) {
	image := s.Metadata.Image()
	announced, known := image.Topic(s.topic), s.known.Load()
	switch {
	case announced == nil && image.Deleted(cluster.TopicPartition{Topic: s.topic}):
		return 0, false
	case announced == nil:
		return -1, false
	case known == nil, !announced.ID.IsZero() && announced.ID != known.id:
		return -1, true
	case len(announced.Partitions) > int(known.partitions) && announced.ID.IsZero(): // it may be another topic
		return -1, true
	case len(announced.Partitions) > int(known.partitions) && !s.grown.Swap(true):
		s.Logger.Error("partitions were added to an internal topic; after a restart, coordinators will not find what they have stored: "+
			"save the offsets of all groups now", "topic", s.topic, "used", known.partitions)
	}
	return known.partitions, false
}

// readUntilCurrent repeats a read that failed, or that came from a ZooKeeper server which lags.
func (s *topicSize) readUntilCurrent(ctx context.Context) {
	retry := background.Retry{First: sizeRetryFirst, Last: sizeRetryMax}
	for pause := time.Duration(0); ; pause = retry.Next() {
		if !s.outdated() || !background.Sleep(ctx, s.Runner, pause) {
			return
		}
		s.readOnce(ctx)
	}
}

func (s *topicSize) readOnce(ctx context.Context) {
	ctx, cancel := s.Runner.WithTimeout(ctx, readTimeout)
	defer cancel()
	found, err := s.read(ctx, []string{s.topic}, false)
	if err != nil {
		if ctx.Err() == nil {
			s.Logger.Warn("cannot read the number of partitions; trying again", "topic", s.topic, "error", err)
		}
		return
	}
	if assignment, exists := found[s.topic]; exists {
		s.known.Store(&sizedTopic{assignment.ID, int32(len(assignment.Partitions))})
	}
}

var coordinatorTopics = []string{group.Topic, txn.Topic}

// TopicSizes has the sizes of the coordinators' topics, by name.
type TopicSizes map[string]*topicSize

// NewTopicSizes begins to read the sizes, so that they are known when the topics are announced.
func NewTopicSizes(b *Broker) TopicSizes {
	sizes := TopicSizes{}
	for _, topic := range coordinatorTopics {
		size := newTopicSize(b, topic, b.Registry.TopicAssignments)
		sizes[topic] = size
		b.Runner.Do(func() { size.readOnce(b.Running) })
	}
	return sizes
}

// Of returns the function that has the number of partitions of a topic; see topicSize.partitions.
func (sizes TopicSizes) Of(topic string) func() int32 { return sizes[topic].partitions }

// Refresh begins to read the sizes of topics that were just announced. When a client first needs
// them, the ensemble may be down.
func (sizes TopicSizes) Refresh() {
	for _, topic := range coordinatorTopics {
		sizes[topic].partitions()
	}
}

// sizesMaxWait bounds how long a request waits for a coordinator's topic that was just announced.
const sizesMaxWait = time.Second

// Known reports whether Await has nothing to wait for.
func (sizes TopicSizes) Known() bool {
	for _, topic := range coordinatorTopics {
		if sizes[topic].outdated() {
			return false
		}
	}
	return true
}

// Await waits until the numbers of partitions of the coordinators' topics are known. Otherwise the
// first request for a group would fail if it came right after the topic's creation.
func (sizes TopicSizes) Await() {
	for _, topic := range coordinatorTopics {
		size := sizes[topic]
		ctx, cancel := size.Runner.WithTimeout(size.Running, sizesMaxWait)
		size.await(ctx)
		cancel()
	}
}

// AwaitSizeOf returns a function that waits for the number of partitions of another topic; see topicSize.partitions.
func AwaitSizeOf(b *Broker, topic string) func(context.Context) int32 {
	size := newTopicSize(b, topic, b.Registry.TopicAssignments)
	return func(ctx context.Context) int32 {
		size.await(ctx)
		return size.partitions()
	}
}
