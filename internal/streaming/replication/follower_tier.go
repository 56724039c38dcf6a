package replication

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/peers"
)

// A leader sends its followers no records that are only in tiered storage. A follower that asks for them continues after a
// remote segment instead, with that segment's epochs and producers. A task does this, so that the store delays no other
// partition. Until it ends, the fetcher repeats the refused fetch now and then.

var errNoTier = errors.New("the topic has remote.storage.enable=true, but this broker lacks remote.log.storage.system.enable")

// skipRemote handles OFFSET_MOVED_TO_TIERED_STORAGE.
func (f *follower) skipRemote(from fetcher.Position) (fetcher.Position, error) {
	if !f.skipping.CompareAndSwap(false, true) {
		return from, kerr.OffsetMovedToTieredStorage
	}
	if next := f.Position(); next.Offset != from.Offset { // a task has succeeded
		f.skipping.Store(false)
		return next, nil
	}
	f.m.background.Go(func(ctx context.Context) {
		defer f.skipping.Store(false)
		ctx, cancel := f.m.background.WithTimeout(ctx, f.m.config.SocketTimeout)
		defer cancel()
		err := f.startAfterRemote(ctx)
		if err != nil && !errors.Is(err, errUnfollowed) && !errors.Is(err, context.Canceled) && !f.skipFailed {
			f.m.logger.Warn("cannot continue after the records in tiered storage; trying again",
				"leader", f.leader, "topic", f.tp.Topic, "partition", f.tp.Partition, "err", err)
		}
		f.skipFailed = err != nil
	})
	return from, kerr.OffsetMovedToTieredStorage
}

func (f *follower) startAfterRemote(ctx context.Context) error {
	if f.m.tier == nil {
		return errNoTier
	}
	leader := peers.Partition{Ask: peers.Shared(f.m.config.Peers, f.leader), TP: f.tp, Epoch: f.epoch, Replica: f.m.config.Self}
	logStart, history, err := leader.Offset(ctx, peers.Earliest)
	if err != nil {
		return err
	}
	localStart, _, err := leader.Offset(ctx, peers.EarliestLocal)
	if err != nil {
		return err
	}
	beginning, err := f.m.tier.Beginning(ctx, f.log, localStart, func(epoch cluster.LeaderEpoch) (cluster.Offset, error) {
		found, end, err := leader.EndOfEpoch(ctx, epoch, false)
		if found != epoch {
			end = cluster.NoOffset
		}
		return end, err
	})
	if err != nil {
		return err
	}
	return f.changeLog(func(cluster.Offset) error {
		if f.log.EndOffset() >= localStart { // the leader's start has moved, and the fetcher has followed it
			return nil
		}
		f.m.logger.Info("continuing after the records in tiered storage", "topic", f.tp.Topic, "partition", f.tp.Partition,
			"leader", f.leader, "logStart", logStart, "from", f.log.EndOffset(), "to", beginning.Next())
		defer f.log.AdoptHistory(history)
		return f.log.StartAfterRemote(logStart, beginning)
	})
}
