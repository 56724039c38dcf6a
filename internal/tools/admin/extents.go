package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// Listed is the answer of a partition's leader to the question for an offset.
type Listed struct {
	Offset int64 // -1: no record is that late, or Err is set
	Err    error
}

// OffsetsAt asks the leaders of partitions for the offset at a time, or at a place that ListOffsets has a negative
// time for. Each partition has its own result; kadm would fail as a whole if one has no leader.
func OffsetsAt(ctx context.Context, client *Client, partitions []cluster.TopicPartition, at int64) map[cluster.TopicPartition]Listed {
	return offsetsAt(ctx, client, partitions, at, client.isolation()) // the end that this client can read
}

// HighWatermarksOf returns the ends of partitions with their open transactions, also if the client reads no such records.
func HighWatermarksOf(ctx context.Context, client *Client, partitions []cluster.TopicPartition) map[cluster.TopicPartition]Listed {
	return offsetsAt(ctx, client, partitions, HighWatermarks.timestamp, HighWatermarks.isolation)
}

// isolation returns the isolation level of a client, as requests have it.
func (c *Client) isolation() int8 {
	level, _ := c.Requests.OptValue(kgo.FetchIsolationLevel).(int8)
	return level
}

func offsetsAt(ctx context.Context, client *Client, partitions []cluster.TopicPartition, at int64, isolation int8) map[cluster.TopicPartition]Listed {
	listed := map[cluster.TopicPartition]Listed{}
	byTopic := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for _, p := range partitions {
		if _, repeated := listed[p]; !repeated {
			asked := kmsg.NewListOffsetsRequestTopicPartition()
			asked.Partition, asked.Timestamp = p.Partition, at
			byTopic[p.Topic] = append(byTopic[p.Topic], asked)
			listed[p] = Listed{-1, Refused(kerr.LeaderNotAvailable, "")} // until its leader answers
		}
	}
	if len(listed) == 0 {
		return listed
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = isolation
	for topic, asked := range byTopic {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: asked})
	}
	for _, shard := range client.Requests.RequestSharded(ctx, request) {
		if shard.Err != nil {
			for _, topic := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
				for _, p := range topic.Partitions {
					listed[cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = Listed{-1, Refused(shard.Err, "")}
				}
			}
			continue
		}
		for _, topic := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range topic.Partitions {
				listed[cluster.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = Listed{p.Offset, RefusedCode(p.ErrorCode, nil)}
			}
		}
	}
	return listed
}

// Extent is the offsets that the log of a partition has: from First up to End, without it.
type Extent struct {
	First, End int64 // -1 if Err is set
	Err        error // names the partition
}

// ReadExtents asks the leaders of partitions where their logs begin and end.
func ReadExtents(ctx context.Context, client *Client, partitions []cluster.TopicPartition) map[cluster.TopicPartition]Extent {
	const earliest, latest = -2, -1
	firsts := OffsetsAt(ctx, client, partitions, earliest)
	var answering []cluster.TopicPartition // the others would take as long again
	for p, first := range firsts {
		if first.Err == nil {
			answering = append(answering, p)
		}
	}
	ends := OffsetsAt(ctx, client, answering, latest)
	extents := map[cluster.TopicPartition]Extent{}
	for p, first := range firsts {
		extents[p] = Extent{first.Offset, ends[p].Offset, nil}
		if err := cmp.Or(first.Err, ends[p].Err); err != nil {
			extents[p] = Extent{-1, -1, aboutPartition(p, err)}
		}
	}
	return extents
}

func aboutPartition(p cluster.TopicPartition, err error) error {
	if errors.Is(err, kerr.LeaderNotAvailable) { // its own text speaks of an election, and there may be none
		return Refused(err, fmt.Sprintf("partition %s has no leader", p))
	}
	return fmt.Errorf("partition %s: %w", p, err)
}

// Nearest returns the offset in the log, or its end, that is nearest to an offset.
func (e Extent) Nearest(offset int64) int64 { return min(max(offset, e.First), e.End) }
