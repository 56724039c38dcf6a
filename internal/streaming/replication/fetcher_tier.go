package replication

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// A leader sends its followers no records that are only in tiered storage. A follower that asks for them continues after a
// remote segment instead, with that segment's epochs and producers. A task does this, so that the store delays no other
// partition. Until it ends, the fetcher repeats the refused fetch now and then.

var errNoTier = errors.New("the topic has remote.storage.enable=true, but this broker lacks remote.log.storage.system.enable")

// skipRemote handles OFFSET_MOVED_TO_TIERED_STORAGE.
func (f *fetcher) skipRemote(state *fetchState) (position, error) {
	h := state.host
	if !state.skipping.CompareAndSwap(false, true) {
		return position{}, kerr.OffsetMovedToTieredStorage
	}
	if next := positionOf(h.log, state.epoch); next.offset != state.next.offset { // a task has succeeded
		state.skipping.Store(false)
		return next, nil
	}
	f.m.background.Go(func(ctx context.Context) {
		defer state.skipping.Store(false)
		ctx, cancel := f.m.background.WithTimeout(ctx, f.m.config.SocketTimeout)
		defer cancel()
		err := f.startAfterRemote(ctx, state)
		if err != nil && !errors.Is(err, errUnfollowed) && !errors.Is(err, context.Canceled) && !state.skipFailed {
			f.logger.Warn("cannot continue after the records in tiered storage; trying again", "topic", h.tp.Topic, "partition", h.tp.Partition, "err", err)
		}
		state.skipFailed = err != nil
	})
	return position{}, kerr.OffsetMovedToTieredStorage
}

func (f *fetcher) startAfterRemote(ctx context.Context, state *fetchState) error {
	if f.m.tier == nil {
		return errNoTier
	}
	ask := func(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
		return f.m.config.Peers.Ask(ctx, f.key.leader, request)
	}
	logStart, history, err := f.listOffset(ctx, ask, state, timestampEarliest)
	if err != nil {
		return err
	}
	localStart, _, err := f.listOffset(ctx, ask, state, timestampEarliestLocal)
	if err != nil {
		return err
	}
	h := state.host
	beginning, err := f.m.tier.Beginning(ctx, h.log, localStart, func(epoch cluster.LeaderEpoch) (cluster.Offset, error) {
		return f.endOfEpoch(ctx, state, epoch)
	})
	if err != nil {
		return err
	}
	return h.changeFollower(state, func(cluster.Offset) error {
		if h.log.EndOffset() >= localStart { // the leader's start has moved, and the fetcher has followed it
			return nil
		}
		f.logger.Info("continuing after the records in tiered storage", "topic", h.tp.Topic, "partition", h.tp.Partition,
			"logStart", logStart, "from", h.log.EndOffset(), "to", beginning.Next())
		defer h.log.AdoptHistory(history)
		return h.log.StartAfterRemote(logStart, beginning)
	})
}

// endOfEpoch asks the leader where an epoch ends. It returns NoOffset if the leader's log lacks that epoch.
func (f *fetcher) endOfEpoch(ctx context.Context, state *fetchState, epoch cluster.LeaderEpoch) (cluster.Offset, error) {
	tp := state.host.tp
	answer, err := f.m.config.Peers.Ask(ctx, f.key.leader, &kmsg.OffsetForLeaderEpochRequest{
		Version: 4, ReplicaID: int32(f.m.config.Self),
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{
			{Partition: tp.Partition, CurrentLeaderEpoch: int32(state.epoch), LeaderEpoch: int32(epoch)},
		}}},
	})
	if err != nil {
		return cluster.NoOffset, err
	}
	for _, topic := range answer.(*kmsg.OffsetForLeaderEpochResponse).Topics {
		for _, found := range topic.Partitions {
			if found.ErrorCode != 0 || found.LeaderEpoch == int32(epoch) {
				return cluster.Offset(found.EndOffset), kerr.ErrorForCode(found.ErrorCode)
			}
		}
	}
	return cluster.NoOffset, nil
}
