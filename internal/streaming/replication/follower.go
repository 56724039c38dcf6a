package replication

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/partition"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// newFetchers returns the fetchers of this broker's followers.
func (m *Manager) newFetchers() *fetcher.Set {
	c := &m.config
	options := func(number int) wire.ClientOptions {
		id := fmt.Sprintf("broker-%d-fetcher-%d", c.Self, number)
		return wire.ClientOptions{ClientID: id, ReuseBuffer: true, PoisonBuffer: c.poisonBuffers}
	}
	return fetcher.New(fetcher.Config{
		Source: fetcher.Source{Network: c.Peers, Options: options, ReplicaID: c.Self, BrokerEpoch: c.Epoch},
		Runner: m.background, Logger: m.logger, OnDenied: c.OnDenied, PerLeader: c.NumFetchers, Prompt: true,
		MinBytes: c.FetchMinBytes, PartitionMaxBytes: c.FetchMaxBytes, TotalMaxBytes: c.FetchResponseMaxBytes,
		MaxWait: c.FetchMaxWait, Timeout: c.SocketTimeout, Backoff: c.FetchBackoff, CheckEvery: c.StallCheckEvery,
	})
}

// Stalled is fetcher.Set.Stalled for this broker's followers.
func (m *Manager) Stalled(leader cluster.BrokerID) bool { return m.fetchers.Stalled(leader) }

// Copied returns the bytes that this broker has fetched from leaders.
func (m *Manager) Copied() int64 { return m.fetchers.Received() }

// SetNumFetchers changes Config.NumFetchers, and moves partitions to their new fetchers.
func (m *Manager) SetNumFetchers(perLeader int) {
	if !m.fetchers.SetPerLeader(perLeader) {
		return
	}
	for _, h := range m.partitions.all() {
		writing := h.beginWrite()
		h.role.Lock() // no response is being appended
		m.fetchers.Reassign(&h.fetching, func(sink fetcher.Sink) fetcher.Sink {
			old := sink.(*follower)
			old.moved = true
			return &follower{hosted: h, leader: old.leader, epoch: old.epoch}
		})
		h.role.Unlock()
		writing.Add(-1)
	}
}

// follower is a replica while it follows one leader in one epoch.
type follower struct {
	*hosted
	leader     cluster.BrokerID
	epoch      cluster.LeaderEpoch
	moved      bool        // to another fetcher; guarded by the role lock
	skipping   atomic.Bool // the task of skipRemote runs
	skipFailed bool        // its last one has failed; guarded by skipping
}

var _ fetcher.Replica = (*follower)(nil)

// errUnfollowed means that the replica's role or epoch has changed since the fetch.
var errUnfollowed = errors.New("the partition is no longer followed in this epoch")

// errBroken ends the fetching of a partition until its leader epoch grows.
var errBroken = errors.New("the partition cannot be fetched in this leader epoch")

func (f *follower) Log() *commitlog.Log     { return f.log }
func (f *follower) Durable() bool           { return f.durable.Load() }
func (f *follower) Sync() error             { return f.watchSync(f.log.SyncTo) }
func (f *follower) Throttle() time.Duration { return f.m.throttles.pause(f.hosted) }

// Ends reports whether only the next LeaderAndIsr can resolve an error.
func (f *follower) Ends(err error) bool {
	return errors.Is(err, errUnfollowed) || errors.Is(err, errBroken) || errors.Is(err, kerr.FencedLeaderEpoch) ||
		(errors.Is(err, kerr.KafkaStorageError) && f.log.Failed() != nil)
}

// Position returns the log's end. Usually the log has no later epoch than the leader's. If ZooKeeper's data went
// back in time, and Apache's controller counts from a lower number again, it can have some. The leader does not
// know them, so it compares the logs by the ones below.
func (f *follower) Position() fetcher.Position {
	return fetcher.Position{Offset: f.log.EndOffset(), LastEpoch: f.log.LatestEpochUpTo(f.epoch), LogStart: f.log.StartOffset()}
}

// Take appends or truncates.
func (f *follower) Take(part fetcher.Fetched) (fetcher.Position, error) {
	switch {
	case part.ErrorCode == kerr.OffsetMovedToTieredStorage.Code:
		return f.skipRemote(part.From)
	case part.ErrorCode != 0:
		return part.From, kerr.ErrorForCode(part.ErrorCode)
	case part.DivergingEpoch.Epoch >= 0:
		return f.truncateDiverging(part)
	}
	next, err := f.appendFetched(part)
	if start := cluster.Offset(part.LogStartOffset); errors.Is(err, errBroken) && start == next.Offset && f.log.StartOffset() < start {
		// The log does not end where the leader's batch begins. All of it differs from what the leader has
		// deleted, or may differ: see truncateDiverging.
		return f.truncate(start, true)
	}
	return next, err
}

// OutOfRange finds the offset to continue from when the leader does not have the one fetched.
func (f *follower) OutOfRange(ctx context.Context, from fetcher.Position, leader peers.Partition) (fetcher.Position, error) {
	latest, _, err := leader.Offset(ctx, peers.Latest)
	if err != nil {
		return from, err
	}
	if latest < f.log.EndOffset() {
		return f.truncate(latest, false)
	}
	earliest, history, err := leader.Offset(ctx, peers.Earliest)
	if err != nil || earliest <= f.log.EndOffset() {
		return f.Position(), err
	}
	next, err := f.truncate(earliest, true)
	if err == nil {
		f.log.AdoptHistory(history)
	}
	return next, err
}

// stillFollowedLocked checks that a response is not too late. The caller holds the role lock,
// shared or exclusively.
func (f *follower) stillFollowedLocked() error {
	if err := f.usableLocked(); err != nil {
		return err
	}
	if f.replica.Role() != partition.Follower || f.replica.LeaderEpoch() != f.epoch || f.moved {
		return errUnfollowed
	}
	return nil
}

// appendFetched appends the records of a response, and adopts the leader's high watermark and log
// start. It returns the position of the next fetch.
func (f *follower) appendFetched(part fetcher.Fetched) (fetcher.Position, error) {
	m, next := f.m, part.From
	effects := takeEffects()
	defer effects.run() // after the locks below
	f.role.RLock()
	defer f.role.RUnlock()
	f.mu.Lock()
	err := f.stillFollowedLocked()
	f.mu.Unlock()
	if err != nil {
		return next, err
	}
	var full error
	if len(part.RecordBatches) > 0 {
		f.log.CopiesUpTo(cluster.Offset(part.HighWatermark))
		if end := f.log.EndOffset(); end != next.Offset {
			// The log has changed since the request. The next fetch begins at the log's end, and
			// the leader checks it for divergence like any other.
			m.logger.Warn("fetched records dropped: they do not start at the end of the log",
				"topic", f.tp.Topic, "partition", f.tp.Partition, "fetchOffset", next.Offset, "logEnd", end)
			return f.Position(), nil
		}
		writing := f.beginWrite()
		info, err := f.log.AppendFollower(part.RecordBatches)
		writing.Add(-1)
		switch {
		case errors.Is(err, logdir.ErrFull): // the high watermark and the log start still count: they let retention make room
			full = err
		case errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.KafkaStorageError):
			return next, err
		case err != nil:
			return next, fmt.Errorf("%w: %w", errBroken, err)
		}
		m.throttles.fetched(f.hosted, len(part.RecordBatches))
		if full == nil && info.Last >= info.First {
			next.Offset, next.LastEpoch = info.Last+1, info.LastLeaderEpoch
			if next.LastEpoch > f.epoch {
				next.LastEpoch = f.log.LatestEpochUpTo(f.epoch)
			}
		}
	}
	if next.Offset == 0 && part.HighWatermark == 0 {
		f.log.LeaderIsEmpty()
	}
	if m.tier != nil && part.LogStartOffset >= 0 && f.log.Config().Tiered {
		next.LogStart = f.compareStarts(cluster.Offset(part.LogStartOffset))
	}
	if leaderStart := cluster.Offset(part.LogStartOffset); leaderStart > next.LogStart && leaderStart <= next.Offset {
		if err := f.log.AdvanceStart(leaderStart); err != nil {
			m.logger.Warn("cannot advance the log start offset", "topic", f.tp.Topic, "partition", f.tp.Partition, "logStart", leaderStart, "err", err)
		} else {
			next.LogStart = leaderStart
		}
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.comparedIn = f.epoch
	f.noteLevelLocked(int64(next.Offset) >= part.HighWatermark, m.now())
	if f.replica.FollowerHighWatermark(cluster.Offset(part.HighWatermark), next.LogStart, next.Offset) {
		f.highWatermarkMovedLocked(effects)
	}
	f.waiters.wakeFollowers(next.Offset, effects) // here their caller is FutureLog
	return next, full
}

// truncateDiverging truncates the log where it diverges from the leader's, by leader epoch.
//
// A leader may not know where epochs began below its log start, and then names that offset. So a
// follower's records below it may differ from those that the leader has deleted. If only such records
// would remain, the follower deletes them all, because a crash can move a log start back. After a
// truncation to a lower offset, a later fetch is out of range, which has the same effect.
func (f *follower) truncateDiverging(part fetcher.Fetched) (fetcher.Position, error) {
	leader := partition.EpochEnd{Epoch: cluster.LeaderEpoch(part.DivergingEpoch.Epoch), End: cluster.Offset(part.DivergingEpoch.EndOffset)}
	if err := f.log.OwnReader().ConfirmEndOfEpoch(leader.Epoch); err != nil {
		return part.From, err
	}
	localEpoch, localEnd := f.log.EndOffsetForEpoch(leader.Epoch)
	local := partition.EpochEnd{Epoch: localEpoch, End: localEnd}
	// The next fetch checks whether the logs agree below: it carries the last epoch.
	to, _ := partition.TruncationOffset(leader, local, part.From.Offset, f.log.EndOffset())
	if leaderStart := cluster.Offset(part.LogStartOffset); leaderStart > 0 && to == leaderStart {
		return f.truncate(leaderStart, true)
	}
	return f.truncate(to, false)
}

// truncate truncates a follower's log to an offset. With fully, it deletes all records and
// starts the log at the offset.
func (f *follower) truncate(to cluster.Offset, fully bool) (fetcher.Position, error) {
	err := f.changeLog(func(highWatermark cluster.Offset) error {
		if err := f.log.BeforeTruncation(to, highWatermark, f.epoch); err != nil {
			return err
		}
		f.m.logger.Info("log truncated", "topic", f.tp.Topic, "partition", f.tp.Partition, "leaderEpoch", f.epoch,
			"from", f.log.EndOffset(), "to", to, "highWatermark", highWatermark, "fully", fully)
		if fully {
			return f.log.TruncateFullyAndStartAt(to)
		}
		return f.log.TruncateTo(to)
	})
	return f.Position(), err
}

// changeLog lets a function remove records, unless the role has changed since the fetch.
func (f *follower) changeLog(change func(highWatermark cluster.Offset) error) error {
	effects := takeEffects()
	defer effects.run() // after the locks below
	f.role.Lock()
	defer f.role.Unlock()
	f.mu.Lock()
	err := f.stillFollowedLocked()
	highWatermark := f.replica.HighWatermark()
	f.mu.Unlock()
	if err == nil {
		err = change(highWatermark)
	}
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.replica.Truncated(f.log.LocalStartOffset(), f.log.EndOffset())
	f.highWatermarkMovedLocked(effects)
	f.wakeAllLocked(effects)
	return nil
}
