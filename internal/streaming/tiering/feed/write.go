package feed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/catalog"
)

// Record stores events of one partition, and returns when View shows them. After an error they may be stored or not.
//
// It repeats updates that have failed. It sends a new segment only once: Apache's broker stops reading the topic if a late
// repetition follows the update that has finished the copy.
func (f *Feed) Record(ctx context.Context, events ...catalog.Event) error {
	if len(events) == 0 {
		return nil
	}
	ctx, cancel := f.Runner.WithTimeout(ctx, requestTimeout)
	defer cancel()
	builder, nowMs, p := record.NewBuilder(record.DefaultOptions()), f.Runner.Now().UnixMilli(), events[0].Segment.Partition
	for _, event := range events {
		if event.Segment.Time = nowMs; event.Segment.Broker != catalog.ByRestore {
			event.Segment.Broker = int32(f.Self)
		}
		builder.Append(nowMs, nil, event.Encode())
	}
	batch, err := builder.Build()
	if err != nil {
		return err
	}
	adds := slices.ContainsFunc(events, func(e catalog.Event) bool { return e.Kind == catalog.Added })
	for retry := (background.Retry{First: firstRetry, Last: time.Second}); ; {
		base, err := f.produce(ctx, p, batch)
		if err == nil {
			return f.await(ctx, p, func(s *shard) bool { return s.next > base })
		}
		if adds || !background.Sleep(ctx, f.Runner, retry.Next()) {
			return fmt.Errorf("write to %s: %w", Topic, err)
		}
	}
}

func (f *Feed) produce(ctx context.Context, p catalog.Partition, batch record.Batch) (cluster.Offset, error) {
	f.mu.RLock()
	tp := cluster.TopicPartition{Topic: Topic, Partition: int32(slices.Index(f.shards, f.shardLocked(p)))}
	f.mu.RUnlock()
	state, found := f.Metadata.Image().Partition(tp)
	if !found || state.Leader < 0 {
		return 0, kerr.LeaderNotAvailable
	}
	connection, err := f.writer(ctx, state.Leader)
	if err != nil {
		return 0, err
	}
	base, err := peers.Partition{Ask: connection.Do, TP: tp}.Produce(ctx, slices.Clone(batch), requestTimeout/2)
	if err != nil && !errors.As(err, new(*kerr.Error)) {
		f.mu.Lock()
		maps.DeleteFunc(f.writers, func(_ cluster.BrokerID, other peers.Connection) bool { return other == connection })
		f.mu.Unlock()
		connection.Close()
	}
	return base, err
}

// writer returns the connection for writes to a broker. On the shared one, their fsyncs would delay transactions.
func (f *Feed) writer(ctx context.Context, id cluster.BrokerID) (peers.Connection, error) {
	f.mu.RLock()
	old := f.writers[id]
	f.mu.RUnlock()
	if old != nil && old.Err() == nil {
		return old, nil
	}
	fresh, err := peers.DialBroker(ctx, f.Peers, id, f.clientID())
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if other := f.writers[id]; other != nil && other != old {
		fresh.Close()
		return other, nil
	}
	f.writers[id] = fresh
	return fresh, nil
}

// Close ends the connections, after the runner has stopped.
func (f *Feed) Close() {
	f.saveSnapshots()
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(f.writers)) {
		f.writers[id].Close()
	}
}
