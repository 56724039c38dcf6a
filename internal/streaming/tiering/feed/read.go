package feed

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

const (
	fetchWait      = 500 * time.Millisecond
	requestTimeout = 10 * time.Second
	fetchBytes     = 1 << 20 // of each partition
	// debugReplica reads as a consumer does. Our brokers then accept the rights of a broker in place of those on the topic.
	debugReplica = -2
)

func retries() background.Retry {
	return background.Retry{First: 20 * time.Millisecond, Last: time.Second}
}

// followLeaders keeps one loop for each broker that leads a part of the topic.
func (f *Feed) followLeaders(ctx context.Context) {
	for {
		image := f.Metadata.Image()
		if topic := image.Topic(Topic); topic != nil && image.Complete() {
			f.adopt(topic, int(f.Size(ctx)))
		}
		if !f.Runner.Wait(ctx, time.Time{}, image.Superseded()) {
			return
		}
	}
}

func (f *Feed) adopt(topic *metadata.Topic, size int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if topic.ID != f.topicID {
		f.topicID, f.shards = topic.ID, nil
	}
	for len(f.shards) < size {
		f.shards = append(f.shards, newShard(0))
	}
	for _, p := range topic.Partitions {
		if p != nil && p.Leader >= 0 && !f.reading[p.Leader] {
			f.reading[p.Leader] = true
			f.Runner.Go(func(ctx context.Context) { f.readFrom(ctx, p.Leader) })
		}
	}
}

// readFrom fetches from a broker for as long as it leads a part of the topic.
func (f *Feed) readFrom(ctx context.Context, leader cluster.BrokerID) {
	var connection peers.Connection
	hangUp := func() {
		if connection != nil {
			connection.Close()
			connection = nil
		}
	}
	defer hangUp()
	for retry := retries(); ctx.Err() == nil; {
		parts, shards := f.nextFetch(leader)
		if len(parts) == 0 {
			return
		}
		asking, cancel := f.Runner.WithTimeout(ctx, requestTimeout)
		var err error
		if connection == nil {
			connection, err = f.dial(asking, leader)
		}
		all := false
		if err == nil {
			all, err = f.fetch(asking, connection, parts, shards)
		}
		if cancel(); err != nil {
			hangUp()
		}
		if all {
			retry.Succeeded()
		} else {
			background.Sleep(ctx, f.Runner, retry.Next())
		}
	}
}

func (f *Feed) dial(ctx context.Context, id cluster.BrokerID) (peers.Connection, error) {
	endpoint, err := f.Peers.Endpoint(id)
	if err != nil {
		return nil, err
	}
	connection, err := f.Peers.Dial(ctx, endpoint, wire.ClientOptions{ClientID: fmt.Sprintf("broker-%d-tiering", f.Self), Broker: new(int32(id))})
	if err != nil {
		return nil, err
	}
	return connection, nil
}

// nextFetch returns the parts that a broker leads, and all shards. Without any part, the caller's loop has to end.
func (f *Feed) nextFetch(leader cluster.BrokerID) (parts []kmsg.FetchRequestTopicPartition, shards []*shard) {
	f.mu.Lock()
	defer f.mu.Unlock()
	image := f.Metadata.Image()
	for i, s := range f.shards {
		if p, found := image.Partition(cluster.TopicPartition{Topic: Topic, Partition: int32(i)}); found && p.Leader == leader {
			part := kmsg.NewFetchRequestTopicPartition()
			part.Partition, part.CurrentLeaderEpoch, part.PartitionMaxBytes = int32(i), int32(p.LeaderEpoch), fetchBytes
			part.FetchOffset, part.LastFetchedEpoch = int64(s.next), int32(s.lastEpoch)
			parts = append(parts, part)
		}
	}
	f.reading[leader] = len(parts) > 0
	return parts, slices.Clone(f.shards)
}

// fetch makes one request, and reports whether all parts have succeeded. The error is the connection's.
func (f *Feed) fetch(ctx context.Context, connection peers.Connection, parts []kmsg.FetchRequestTopicPartition, shards []*shard) (bool, error) {
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.ReplicaID, request.SessionEpoch = 12, debugReplica, -1
	request.MaxWaitMillis, request.MinBytes, request.MaxBytes = int32(fetchWait.Milliseconds()), 1, 16*fetchBytes
	request.Topics = []kmsg.FetchRequestTopic{{Topic: Topic, Partitions: parts}}
	sent := f.Runner.Now()
	answer, err := connection.Do(ctx, request)
	if err != nil {
		return false, err
	}
	succeeded := 0
	for _, topic := range answer.(*kmsg.FetchResponse).Topics {
		for _, got := range topic.Partitions {
			at := slices.IndexFunc(parts, func(part kmsg.FetchRequestTopicPartition) bool { return part.Partition == got.Partition })
			switch {
			case at < 0:
			case got.ErrorCode == kerr.OffsetOutOfRange.Code || got.DivergingEpoch.EndOffset >= 0:
				err = cmp.Or(err, f.reload(ctx, connection, shards[got.Partition], &parts[at]))
			case f.take(shards[got.Partition], cluster.Offset(parts[at].FetchOffset), &got, sent):
				succeeded++
			}
		}
	}
	return succeeded == len(parts), err
}

// take applies the answer to a fetch from an offset, unless the loop of another leader has come first.
func (f *Feed) take(s *shard, from cluster.Offset, got *kmsg.FetchResponseTopicPartition, sent time.Time) (ok bool) {
	f.mu.Lock()
	loading, highWatermark := s.currentAt.IsZero(), cluster.Offset(got.HighWatermark)
	if s.failure = kerr.ErrorForCode(got.ErrorCode); s.failure == nil && s.next == from {
		if s.failure = s.apply(got.RecordBatches, highWatermark); s.next >= highWatermark {
			s.currentAt = sent
		}
		close(f.changed)
		f.changed = make(chan struct{})
	}
	ok, loaded := s.failure == nil, loading && !s.currentAt.IsZero()
	f.mu.Unlock()
	if loaded {
		f.OnLoaded()
	}
	return ok
}

// reload resets a shard, because its partition has lost records. Otherwise this broker would delete local segments whose
// copies no later process can find.
func (f *Feed) reload(ctx context.Context, connection peers.Connection, s *shard, part *kmsg.FetchRequestTopicPartition) error {
	const earliest = -2
	answer, err := connection.Do(ctx, &kmsg.ListOffsetsRequest{Version: 4, ReplicaID: debugReplica, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic:      Topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: part.Partition, CurrentLeaderEpoch: part.CurrentLeaderEpoch, Timestamp: earliest}},
	}}})
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, topic := range answer.(*kmsg.ListOffsetsResponse).Topics {
		if len(topic.Partitions) != 1 || topic.Partitions[0].ErrorCode != 0 || s.next != cluster.Offset(part.FetchOffset) {
			continue
		}
		if s.next > 0 {
			f.Logger.Error("the list of remote segments has lost records; reading it again", "topic", Topic, "partition", part.Partition)
		}
		*s = *newShard(cluster.Offset(topic.Partitions[0].Offset))
	}
	return nil
}
