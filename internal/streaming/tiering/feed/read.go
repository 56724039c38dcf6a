package feed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

const (
	fetchWait      = 500 * time.Millisecond
	requestTimeout = 10 * time.Second
	fetchBytes     = 1 << 20 // of each partition
	firstRetry     = 20 * time.Millisecond
)

func newFetchers(c Config) *fetcher.Set {
	options := func(int) wire.ClientOptions { return wire.ClientOptions{ClientID: c.clientID()} }
	return fetcher.New(fetcher.Config{
		Source: fetcher.Source{Network: c.Peers, Options: options, ReplicaID: cluster.DebugReplica},
		Runner: c.Runner, Logger: c.Logger.With("for", Topic), PerLeader: 1,
		MinBytes: 1, PartitionMaxBytes: fetchBytes, TotalMaxBytes: 16 * fetchBytes,
		MaxWait: fetchWait, Timeout: requestTimeout, Backoff: firstRetry, CheckEvery: time.Second,
		Sessionless: true, // an answer without news shows that a shard is current
	})
}

func (c Config) clientID() string { return fmt.Sprintf("broker-%d-tiering", c.Self) }

// followLeaders has each partition of the topic fetched from its present leader.
func (f *Feed) followLeaders(ctx context.Context) {
	fetchers := newFetchers(f.Config)
	var orders []fetcher.Order // the last one, by partition
	var shards []*shard
	for {
		image := f.Metadata.Image()
		if topic := image.Topic(Topic); topic != nil && image.Complete() {
			shards = f.adopt(topic.ID, int(f.Size(ctx)))
		}
		for len(orders) < len(shards) {
			tp := cluster.TopicPartition{Topic: Topic, Partition: int32(len(orders))}
			orders = append(orders, fetcher.Order{Handle: new(fetcher.Handle), TP: tp})
		}
		var changed []fetcher.Order
		for i, last := range orders {
			p, found := image.Partition(last.TP)
			if !found || p.Leader < 0 || i >= len(shards) {
				fetchers.Stop(last.Handle)
				orders[i].Sink = nil
				continue
			}
			orders[i].Sink, orders[i].Leader, orders[i].Epoch = sink{f, shards[i], last.TP.Partition}, p.Leader, p.LeaderEpoch
			if orders[i] != last {
				changed = append(changed, orders[i])
			}
		}
		fetchers.Follow(changed...)
		if !f.Runner.Wait(ctx, time.Time{}, image.Superseded()) {
			return
		}
	}
}

// adopt returns the shards of a topic, which are new ones if it has been created again.
func (f *Feed) adopt(id cluster.TopicID, size int) []*shard {
	shards := f.shards // only this loop changes them
	if id != f.topicID {
		shards = nil
	}
	for len(shards) < size {
		shards = append(shards, decodeSnapshot(id, f.Cache.Load(len(shards))))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.topicID, f.shards = id, shards
	return shards
}

// sink is the fetcher.Sink of a shard. It ignores the answer to a fetch from another position than the shard's: the
// fetcher of another leader has come first.
type sink struct {
	feed *Feed
	*shard
	partition int32
}

func (s sink) Position() fetcher.Position {
	s.feed.mu.RLock()
	defer s.feed.mu.RUnlock()
	return fetcher.Position{Offset: s.next, LastEpoch: s.lastEpoch, LogStart: cluster.NoOffset}
}

func (s sink) Take(got fetcher.Fetched) (fetcher.Position, error) {
	if got.DivergingEpoch.EndOffset >= 0 {
		s.reload(got.From, 0)
		return s.Position(), nil
	}
	f := s.feed
	f.mu.Lock()
	loading, highWatermark := s.currentAt.IsZero(), cluster.Offset(got.HighWatermark)
	if s.failure = kerr.ErrorForCode(got.ErrorCode); s.failure == nil && s.next == got.From.Offset {
		if s.failure = s.apply(got.RecordBatches, highWatermark); s.next >= highWatermark {
			s.currentAt, s.earlier = got.Asked, nil
		}
		if stray, ok := errors.AsType[*strayError](s.failure); ok {
			if s.failure = stray.explain(s.partition); s.loggedTo != stray.next {
				s.loggedTo = stray.next
				f.Logger.Error("tiered storage stops at a record that it cannot read", "err", s.failure)
			}
		}
		f.fitLocked(s.shard)
		close(f.changed)
		f.changed = make(chan struct{})
	}
	err, loaded := s.failure, loading && !s.currentAt.IsZero()
	f.mu.Unlock()
	if loaded {
		f.OnLoaded()
	}
	return s.Position(), err
}

func (s sink) OutOfRange(ctx context.Context, from fetcher.Position, leader peers.Partition) (fetcher.Position, error) {
	start, _, err := leader.Offset(ctx, peers.Earliest)
	if err != nil {
		return from, err
	}
	if s.reload(from, start); s.Position() == from { // the leader lacks its first segment, and has yet to move its start
		return from, kerr.OffsetOutOfRange
	}
	return s.Position(), nil
}

// reload resets the shard, because its partition has lost records. Otherwise this broker would delete local segments whose
// copies no later process can find.
func (s sink) reload(from fetcher.Position, start cluster.Offset) {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	if s.next != from.Offset {
		return
	}
	if s.lastEpoch != cluster.NoLeaderEpoch {
		s.feed.Logger.Error("the list of remote segments has lost records; reading it again", "topic", Topic, "partition", s.partition)
		s.earlier = nil
	}
	s.restart(start, s.earlier)
}
