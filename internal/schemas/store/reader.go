package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	fetchBytesMax = 2 << 20 // a larger batch comes nevertheless
	// locationAge is how long the reader trusts a topic's name. A new topic of that name may have the same end.
	locationAge = time.Second

	earliest, latest = -2, -1 // the timestamps of ListOffsets
)

// reader is the state of the goroutine that reads the topic.
type reader struct {
	*Store
	link
	filling   *view     // the published view, or the one that will replace it
	locatedAt time.Time // zero: the leader is unknown
}

func (r *reader) catchUp(ctx context.Context) error {
	err := r.readToEnd(ctx)
	if again := (rereadError{}); errors.As(err, &again) {
		r.Logger.Log(ctx, again.level(), "the schema registry reads its topic again", "topic", r.Topic, "why", again.why)
		r.filling = newView(r.filling.catalog.Successor())
	}
	if err != nil {
		r.locatedAt = time.Time{}
		return err
	}
	r.doublings = 0
	r.view.Store(r.filling)
	return nil
}

func (r *reader) readToEnd(ctx context.Context) error {
	if r.filling == nil {
		r.filling = newView(r.Empty)
	}
	v := r.filling
	if !v.exists || time.Since(r.locatedAt) > locationAge {
		if err := r.relocate(ctx); err != nil || !v.exists {
			return err
		}
	}
	end, err := r.listOffset(ctx, latest)
	if err != nil {
		return err
	}
	if v.next < 0 {
		start, err := r.listOffset(ctx, earliest)
		if err != nil {
			return err
		}
		if start > 0 { // compaction never moves the start
			r.Logger.Warn("the first records of the schema registry's topic were deleted, so schemas may be lost", "topic", r.Topic, "start", start)
		}
		v.begin(start, end)
	}
	if end < v.next {
		return lost("it ends at offset %d, and the registry had read up to %d", end, v.next)
	}
	for v.next < end {
		if err := r.fetch(ctx); err != nil {
			return err
		}
	}
	return nil
}

// relocate finds the leader, and checks that it has what the view has read.
func (r *reader) relocate(ctx context.Context) error {
	v, broker := r.filling, int32(anyBroker)
	if v.exists && !r.locatedAt.IsZero() {
		broker = v.leader // it has answered lately, and another one may be frozen
	}
	found, err := r.locate(ctx, broker, r.Topic)
	switch {
	case err != nil:
		return err
	case v.exists && (!found.exists || found.topicID != v.topicID):
		return lost("it was deleted")
	case found.leaderEpoch < v.leaderEpoch && v.exists:
		return errors.New("a broker names a former leader")
	case found.leaderEpoch > v.leaderEpoch && v.lastEpoch >= 0:
		if err := r.checkTruncation(ctx, found); err != nil {
			return err
		}
	}
	v.Lock()
	defer v.Unlock()
	v.location, r.locatedAt = found, time.Now()
	return nil
}

// checkTruncation asks a new leader where the epoch of the last batch that was read ends (KIP-320).
func (r *reader) checkTruncation(ctx context.Context, at location) error {
	request := kmsg.NewPtrOffsetForLeaderEpochRequest()
	request.ReplicaID = -1
	request.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: r.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
		{CurrentLeaderEpoch: at.leaderEpoch, LeaderEpoch: r.filling.lastEpoch},
	}}}
	response, err := ask[*kmsg.OffsetForLeaderEpochResponse](ctx, &r.link, at.leader, request)
	if err != nil {
		return err
	}
	topic, _ := only(response.Topics) // without it, there is no partition
	partition, err := only(topic.Partitions)
	if err := cmp.Or(err, refusal(partition.ErrorCode, nil)); err != nil {
		return err
	}
	if partition.EndOffset < r.filling.next || partition.LeaderEpoch >= 0 && partition.LeaderEpoch < r.filling.lastEpoch {
		return lost("its new leader lacks records before offset %d", r.filling.next)
	}
	return nil
}

// listOffset returns the start or the high watermark. A new leader refuses until it knows the latter (KIP-207).
func (r *reader) listOffset(ctx context.Context, timestamp int64) (int64, error) {
	wanted := kmsg.NewListOffsetsRequestTopicPartition()
	wanted.CurrentLeaderEpoch, wanted.Timestamp = r.filling.leaderEpoch, timestamp
	request := kmsg.NewPtrListOffsetsRequest()
	request.ReplicaID = -1
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{wanted}}}
	response, err := ask[*kmsg.ListOffsetsResponse](ctx, &r.link, r.filling.leader, request)
	if err != nil {
		return 0, err
	}
	topic, _ := only(response.Topics) // without it, there is no partition
	partition, err := only(topic.Partitions)
	return partition.Offset, cmp.Or(err, refusal(partition.ErrorCode, nil))
}

func (r *reader) fetch(ctx context.Context) error {
	v := r.filling
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.CurrentLeaderEpoch, wanted.FetchOffset, wanted.PartitionMaxBytes = v.leaderEpoch, v.next, fetchBytesMax
	request := kmsg.NewPtrFetchRequest()
	request.ReplicaID, request.SessionEpoch, request.MaxBytes, request.MinBytes, request.MaxWaitMillis = -1, -1, fetchBytesMax, 1, 100
	request.Topics = []kmsg.FetchRequestTopic{{Topic: r.Topic, TopicID: v.topicID, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	response, err := ask[*kmsg.FetchResponse](ctx, &r.link, v.leader, request)
	if err != nil {
		return err
	}
	topic, _ := only(response.Topics) // without it, there is no partition
	partition, err := only(topic.Partitions)
	err = cmp.Or(refusal(response.ErrorCode, nil), err, refusal(partition.ErrorCode, nil))
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return lost("it has no offset %d", v.next)
	}
	if err != nil {
		return err
	}
	before := v.next
	if err := r.apply(&partition); err != nil || v.next > before {
		return err
	}
	return fmt.Errorf("the leader returns no records at offset %d", v.next)
}
