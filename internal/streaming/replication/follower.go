package replication

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/partition"
)

// positionOf returns where the next fetch begins, from a leader in an epoch. Usually the log has no
// later epoch. If ZooKeeper's data went back in time, and Apache's controller counts from a lower
// number again, it can have some. The leader does not know them, so it compares the logs by the ones
// below.
func positionOf(log *commitlog.Log, leaderEpoch cluster.LeaderEpoch) position {
	return position{offset: log.EndOffset(), lastEpoch: log.LatestEpochUpTo(leaderEpoch), logStart: log.StartOffset()}
}

// agreesDespiteEpochCache reports whether a leader's log agrees with a follower's although the epoch cache does not
// know the follower's last epoch: it is later than the leader's. See positionOf. The leader's own batch
// before the offset then has the same epoch.
func (op *fetchOp) agreesDespiteEpochCache(h *hosted, part *FetchPart) (agrees, wouldWait bool) {
	if !op.isFollower() || part.LastFetchedEpoch <= h.log.LatestEpoch() {
		return false, false
	}
	epoch, err := commitlog.Reader{Log: h.log, MayWait: op.inTask.Load()}.ReadEpoch(part.FetchOffset - 1)
	return err == nil && epoch == part.LastFetchedEpoch, errors.Is(err, commitlog.ErrWouldWait)
}

// stillFollowedLocked checks that a response is not too late. The caller holds the role lock,
// shared or exclusively.
func (h *hosted) stillFollowedLocked(state *fetchState) error {
	if err := h.usableLocked(); err != nil {
		return err
	}
	if h.replica.Role() != partition.Follower || h.replica.LeaderEpoch() != state.epoch || state.moved.Load() {
		return errUnfollowed
	}
	return nil
}

// appendFetched appends the records of a response, and adopts the leader's high watermark and log
// start. It returns the position of the next fetch.
func (h *hosted) appendFetched(state *fetchState, part *kmsg.FetchResponseTopicPartition) (position, error) {
	m, next := h.m, state.next
	effects := takeEffects()
	defer effects.run() // after the locks below
	h.role.RLock()
	defer h.role.RUnlock()
	h.mu.Lock()
	err := h.stillFollowedLocked(state)
	h.mu.Unlock()
	if err != nil {
		return next, err
	}
	var full error
	if len(part.RecordBatches) > 0 {
		h.log.CopiesUpTo(cluster.Offset(part.HighWatermark))
		if end := h.log.EndOffset(); end != next.offset {
			// The log has changed since the request. The next fetch begins at the log's end, and
			// the leader checks it for divergence like any other.
			m.logger.Warn("fetched records dropped: they do not start at the end of the log",
				"topic", h.tp.Topic, "partition", h.tp.Partition, "fetchOffset", next.offset, "logEnd", end)
			return positionOf(h.log, state.epoch), nil
		}
		writing := h.beginWrite()
		info, err := h.log.AppendFollower(part.RecordBatches)
		writing.Add(-1)
		switch {
		case errors.Is(err, logdir.ErrFull): // the high watermark and the log start still count: they let retention make room
			full = err
		case errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.KafkaStorageError):
			return next, err
		case err != nil:
			return next, fmt.Errorf("%w: %w", errBroken, err)
		}
		m.throttles.fetched(h, len(part.RecordBatches))
		if full == nil && info.Last >= info.First {
			next.offset, next.lastEpoch = info.Last+1, info.LastLeaderEpoch
			if next.lastEpoch > state.epoch {
				next.lastEpoch = h.log.LatestEpochUpTo(state.epoch)
			}
		}
	}
	if next.offset == 0 && part.HighWatermark == 0 {
		h.log.LeaderIsEmpty()
	}
	if leaderStart := cluster.Offset(part.LogStartOffset); leaderStart > next.logStart && leaderStart <= next.offset {
		if err := h.log.AdvanceStart(leaderStart); err != nil {
			m.logger.Warn("cannot advance the log start offset", "topic", h.tp.Topic, "partition", h.tp.Partition, "logStart", leaderStart, "err", err)
		} else {
			next.logStart = leaderStart
		}
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.comparedIn = state.epoch
	if h.replica.FollowerHighWatermark(cluster.Offset(part.HighWatermark), next.logStart, next.offset) {
		h.highWatermarkMovedLocked(effects)
	}
	h.waiters.wakeFollowers(next.offset, effects) // here these are debugging consumers
	return next, full
}

// truncateDiverging truncates the log where it diverges from the leader's, by leader epoch.
//
// A leader may not know where epochs began below its log start, and then names that offset. So a
// follower's records below it may differ from those that the leader has deleted. If only such records
// would remain, the follower deletes them all, because a crash can move a log start back. After a
// truncation to a lower offset, a later fetch is out of range, which has the same effect.
func (h *hosted) truncateDiverging(state *fetchState, part *kmsg.FetchResponseTopicPartition) (position, error) {
	leader := partition.EpochEnd{Epoch: cluster.LeaderEpoch(part.DivergingEpoch.Epoch), End: cluster.Offset(part.DivergingEpoch.EndOffset)}
	localEpoch, localEnd := h.log.EndOffsetForEpoch(leader.Epoch)
	local := partition.EpochEnd{Epoch: localEpoch, End: localEnd}
	// The next fetch checks whether the logs agree below: it carries the last epoch.
	to, _ := partition.TruncationOffset(leader, local, state.next.offset, h.log.EndOffset())
	if leaderStart := cluster.Offset(part.LogStartOffset); leaderStart > 0 && to == leaderStart {
		return h.truncateFollower(state, leaderStart, true)
	}
	return h.truncateFollower(state, to, false)
}

// truncateFollower truncates a follower's log to an offset. With fully, it deletes all records and
// starts the log at the offset.
func (h *hosted) truncateFollower(state *fetchState, to cluster.Offset, fully bool) (position, error) {
	err := h.changeFollower(state, func(highWatermark cluster.Offset) error {
		if err := h.log.BeforeTruncation(to, highWatermark, state.epoch); err != nil {
			return err
		}
		h.m.logger.Info("log truncated", "topic", h.tp.Topic, "partition", h.tp.Partition, "leaderEpoch", state.epoch,
			"from", h.log.EndOffset(), "to", to, "highWatermark", highWatermark, "fully", fully)
		if fully {
			return h.log.TruncateFullyAndStartAt(to)
		}
		return h.log.TruncateTo(to)
	})
	return positionOf(h.log, state.epoch), err
}

// changeFollower lets a function remove records, unless the role has changed since the fetch.
func (h *hosted) changeFollower(state *fetchState, change func(highWatermark cluster.Offset) error) error {
	effects := takeEffects()
	defer effects.run() // after the locks below
	h.role.Lock()
	defer h.role.Unlock()
	h.mu.Lock()
	err := h.stillFollowedLocked(state)
	highWatermark := h.replica.HighWatermark()
	h.mu.Unlock()
	if err == nil {
		err = change(highWatermark)
	}
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.replica.Truncated(h.log.LocalStartOffset(), h.log.EndOffset())
	h.highWatermarkMovedLocked(effects)
	h.wakeAllLocked(effects)
	return nil
}
