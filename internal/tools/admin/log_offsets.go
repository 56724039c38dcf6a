package admin

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// LogOffsets has one offset of each log, by topic and then by partition. -1 is an offset that is not known.
type LogOffsets map[string][]int64

// Of returns the offset of a partition, or -1.
func (o LogOffsets) Of(topic string, partition int32) int64 {
	if partition < 0 || int(partition) >= len(o[topic]) {
		return -1
	}
	return o[topic][partition]
}

// OffsetQuery selects an offset of a log, with the fields of ListOffsets.
type OffsetQuery struct {
	replica   int32
	isolation int8
	timestamp int64
}

// The offsets that consumers see.
var (
	FirstOffsets   = OffsetQuery{replica: -1, timestamp: -2}
	HighWatermarks = OffsetQuery{replica: -1, timestamp: -1}
	StableOffsets  = OffsetQuery{replica: -1, timestamp: -1, isolation: 1} // where the oldest open transaction begins
)

// OffsetsSince selects the first record from a time on. A log without one has the offset AfterAll.
func OffsetsSince(at time.Time) OffsetQuery {
	return OffsetQuery{replica: -1, timestamp: max(0, at.UnixMilli())}
}

// AfterAll is larger than the offset of any record.
const AfterAll = math.MaxInt64

// ReadOffsets asks each leader once for an offset of all its partitions of some topics. The offsets of leaders that
// do not answer stay unknown.
func ReadOffsets(ctx context.Context, client *Client, topics []Topic, query OffsetQuery) LogOffsets {
	return readOffsets(ctx, client, topics, query, func(string, *kmsg.ListOffsetsResponseTopicPartition) {})
}

// readOffsets also passes each answer to observe, one at a time.
func readOffsets(ctx context.Context, client *Client, topics []Topic, query OffsetQuery,
	observe func(topic string, answer *kmsg.ListOffsetsResponseTopicPartition),
) LogOffsets {
	ctx, cancel := context.WithTimeout(ctx, BrokerTimeout)
	defer cancel()
	offsets := make(LogOffsets, len(topics))
	for i := range topics {
		offsets[topics[i].Name] = slices.Repeat([]int64{-1}, len(topics[i].Partitions))
	}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for leader, request := range query.requests(topics) {
		asking.Go(func() {
			response, err := client.Requests.Broker(int(leader)).Request(ctx, request)
			if err != nil {
				return // other findings name brokers that do not answer
			}
			mu.Lock()
			defer mu.Unlock()
			for _, topic := range response.(*kmsg.ListOffsetsResponse).Topics {
				known := offsets[topic.Topic]
				for i := range topic.Partitions {
					p := &topic.Partitions[i]
					if p.ErrorCode != 0 || p.Partition < 0 || int(p.Partition) >= len(known) {
						continue
					}
					if known[p.Partition] = p.Offset; p.Offset < 0 && query.timestamp >= 0 {
						known[p.Partition] = AfterAll
					}
					observe(topic.Topic, p)
				}
			}
		})
	}
	asking.Wait()
	return offsets
}

// requests returns the request for each leader.
func (q OffsetQuery) requests(topics []Topic) map[int32]*kmsg.ListOffsetsRequest {
	requests := map[int32]*kmsg.ListOffsetsRequest{}
	for i := range topics {
		topic := &topics[i]
		for _, p := range topic.Partitions {
			if p.Leader < 0 {
				continue
			}
			request := requests[p.Leader]
			if request == nil {
				request = kmsg.NewPtrListOffsetsRequest()
				request.ReplicaID, request.IsolationLevel = q.replica, q.isolation
				requests[p.Leader] = request
			}
			if last := len(request.Topics) - 1; last < 0 || request.Topics[last].Topic != topic.Name {
				asked := kmsg.NewListOffsetsRequestTopic()
				asked.Topic = topic.Name
				request.Topics = append(request.Topics, asked)
			}
			asked := &request.Topics[len(request.Topics)-1]
			one := kmsg.NewListOffsetsRequestTopicPartition()
			one.Partition, one.Timestamp = p.Partition, q.timestamp
			asked.Partitions = append(asked.Partitions, one)
		}
	}
	return requests
}

// WithoutLeaders returns topics in which the partitions of some brokers have no leader. It changes no argument.
func WithoutLeaders(topics []Topic, brokers map[int32]error) []Topic {
	if len(brokers) == 0 {
		return topics
	}
	topics = slices.Clone(topics)
	for i := range topics {
		topics[i].Partitions = slices.Clone(topics[i].Partitions)
		for j, p := range topics[i].Partitions {
			if brokers[p.Leader] != nil {
				topics[i].Partitions[j].Leader = -1
			}
		}
	}
	return topics
}

// ReadRanges reads the first offsets and then the high watermarks of some topics.
func ReadRanges(ctx context.Context, client *Client, topics ...Topic) Ranges {
	return Ranges{First: ReadOffsets(ctx, client, topics, FirstOffsets), End: ReadOffsets(ctx, client, topics, HighWatermarks)}
}

// Ranges has the offsets that consumers can read: from First to before End.
type Ranges struct{ First, End LogOffsets }

// Count returns the number of offsets in a partition, or -1. A log has fewer records than offsets after
// compaction, and if transactions have left their markers in it.
func (r Ranges) Count(topic string, partition int32) int64 {
	first, end := r.First.Of(topic, partition), r.End.Of(topic, partition)
	if first < 0 || end < 0 {
		return -1
	}
	return max(0, end-first)
}

// Total returns the sum of the counts of a topic, and how many partitions are missing from it.
func (r Ranges) Total(topic string) (count int64, unknown int) {
	for partition := range r.End[topic] {
		if one := r.Count(topic, int32(partition)); one >= 0 {
			count += one
		} else {
			unknown++
		}
	}
	return count, unknown
}
