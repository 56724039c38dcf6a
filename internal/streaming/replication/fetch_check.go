package replication

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/partition"
)

// view is the state of one partition, as a check has found it.
//
// Invariant without err: logStart <= the fetch offset, unless diverging or nearReader is set; and
// lastStableOffset <= highWatermark.
type view struct {
	host             *hosted
	err              error
	awaited          bool // a LeaderAndIsr that resolves err is probably on its way
	highWatermark    cluster.Offset
	lastStableOffset cluster.Offset
	logStart         cluster.Offset
	limit            cluster.Offset // the fetch may read records below it
	remote           bool           // the records are in tiered storage
	withheld         bool           // not now, because the follower is throttled
	diverging        *DivergingEpoch
	leader           LeaderHint
	nearReader       *cluster.BrokerID // the replica from which the consumer should read; nil: none
}

// checkOnArrival checks every part, and records a follower's progress. No later check does that: the offsets are those
// at the time when the request arrives.
func (op *fetchOp) checkOnArrival(effects *effects) []view {
	parts := op.request.Parts
	views := op.single.view[:]
	if len(parts) != 1 {
		views = make([]view, len(parts))
	}
	for i := range parts {
		op.checkPart(&parts[i], &views[i], effects)
	}
	return views
}

// check takes new views of the parts. It allocates them, because two goroutines may wake one op.
func (op *fetchOp) check(parts []FetchPart) []view {
	views := make([]view, len(parts))
	for i := range parts {
		op.checkPart(&parts[i], &views[i], nil)
	}
	return views
}

// checkWithDisk completes the checks that have ended with commitlog.ErrWouldWait. It reads without the partition's lock.
func (op *fetchOp) checkWithDisk(parts []FetchPart, views []view, onArrival bool) {
	for i := range views {
		v := &views[i]
		for errors.Is(v.err, commitlog.ErrWouldWait) {
			v.err = op.readEpochs(&parts[i], v)
			switch {
			case v.err != nil:
			case onArrival:
				effects := takeEffects()
				op.checkPart(&parts[i], v, effects)
				effects.run()
			default:
				op.checkPart(&parts[i], v, nil)
			}
		}
	}
}

// readEpochs reads what checkEpochsLocked needs of the disk.
func (op *fetchOp) readEpochs(part *FetchPart, v *view) error {
	reader := op.reader(v, withDisk)
	if op.hasLaterEpoch(v.host, part) {
		epoch, _ := reader.ReadEpoch(part.FetchOffset - 1) // without such a batch, the logs do not agree
		part.epochBefore = &epoch
	}
	lastEpoch, _ := op.request.Takeover.translate(v.host.log, part.LastFetchedEpoch)
	return reader.ConfirmEndOfEpoch(lastEpoch)
}

// checkPart fills the view of one part. With effects, it records a follower's progress.
func (op *fetchOp) checkPart(part *FetchPart, v *view, effects *effects) {
	m := op.m
	v.highWatermark = cluster.NoOffset
	v.lastStableOffset = cluster.NoOffset
	v.logStart = cluster.NoOffset
	v.leader = LeaderHint{Leader: cluster.NoBroker, Epoch: cluster.NoLeaderEpoch}
	v.nearReader = nil
	v.host = m.partitions.get(part.TP)
	if v.host == nil {
		v.err = m.notHosted(part.TP)
		// A follower may learn of a new partition before its leader.
		v.awaited = op.isFollower()
		if errors.Is(v.err, errNotLeader) {
			v.leader = m.LeaderOf(part.TP)
		}
		return
	}
	h := v.host
	if !op.isFollower() && m.StandsAside(h.tp) {
		v.err = errNotLeader
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	v.err = op.admitLocked(part, v)
	if v.err != nil {
		if errors.Is(v.err, errNotLeader) || errors.Is(v.err, kerr.FencedLeaderEpoch) {
			v.leader = h.leaderHintLocked()
		}
		return
	}
	if effects != nil && v.diverging == nil && op.isFollower() && h.replica.IsLeader() {
		op.recordProgressLocked(h, part, effects)
	}
	op.setLimitsLocked(part, v)
}

// recordProgressLocked takes a follower's fetch offset as its acknowledgement.
func (op *fetchOp) recordProgressLocked(h *hosted, part *FetchPart, effects *effects) {
	env := h.environment()
	moved, change := h.replica.FollowerFetched(&partition.FollowerFetch{
		Replica: op.request.Replica, Epoch: op.request.ReplicaEpoch, Offset: part.FetchOffset, LogStart: part.LogStartOffset,
	}, &env)
	effects.submit(h, change)
	if moved {
		h.highWatermarkMovedLocked(effects)
	}
	h.progressDeletesLocked(effects)
}

// setLimitsLocked notes how far an admitted part may read.
func (op *fetchOp) setLimitsLocked(part *FetchPart, v *view) {
	h := v.host
	v.highWatermark = h.replica.Readable()
	v.lastStableOffset = v.highWatermark
	switch {
	case !op.request.Caller.ReadsCommitted():
		v.limit = h.log.EndOffset()
	case op.request.Isolation == ReadCommitted:
		v.lastStableOffset = min(h.log.LastStableOffset(), v.highWatermark)
		v.limit = v.lastStableOffset
	default:
		v.limit = v.highWatermark
	}
	v.remote = v.remote && v.limit > part.FetchOffset
	v.withheld = op.isFollower() && op.m.throttles.withheldLocked(h, op.request.Replica)
}

// admitLocked checks one part, in the same order as Kafka's Partition.fetchRecords. It never reads a file: see
// checkWithDisk.
func (op *fetchOp) admitLocked(part *FetchPart, v *view) error {
	h := v.host
	if err := h.usableLocked(); err != nil {
		return err
	}
	if !part.TopicID.IsZero() && !h.topicID.IsZero() && part.TopicID != h.topicID {
		return kerr.InconsistentTopicID
	}
	if err := h.replica.CheckEpoch(part.CurrentLeaderEpoch); err != nil {
		v.awaited = errors.Is(err, kerr.UnknownLeaderEpoch)
		return err
	}
	if err := op.checkRolesLocked(h, part); err != nil {
		return err
	}
	v.logStart = h.log.StartOffset()
	v.nearReader = op.nearReaderLocked(h, part.FetchOffset)
	if v.nearReader != nil {
		return nil // the nearer replica checks the rest
	}
	if err := op.checkEpochsLocked(part, v); err != nil || v.diverging != nil {
		return err
	}
	return op.checkOffsetLocked(part, v)
}

// checkRolesLocked decides whether this replica serves this caller.
func (op *fetchOp) checkRolesLocked(h *hosted, part *FetchPart) error {
	leads := h.replica.IsLeader()
	follower := op.isFollower()
	switch {
	case !leads && (op.request.LeaderOnly || follower || h.replica.Role() != partition.Follower):
		return errNotLeader
	case leads && !follower && op.m.right.lost(h):
		return errNotLeader
	case h.held.Load():
		return errNotLeader
	case op.leavesReaderBehindLocked(h):
		return errNotLeader
	case !follower:
		return nil
	case !h.replica.IsAssigned(op.request.Replica):
		if part.CurrentLeaderEpoch != cluster.NoLeaderEpoch {
			return kerr.UnknownLeaderEpoch
		}
		return errNotLeader
	case op.request.UnverifiedSender, h.replica.RefusesIncarnation(op.request.Replica, op.request.ReplicaEpoch):
		return kerr.StaleBrokerEpoch
	}
	return nil
}

// checkEpochsLocked sets v.diverging if the caller has records that this log lacks (KIP-320).
func (op *fetchOp) checkEpochsLocked(part *FetchPart, v *view) error {
	log := v.host.log
	// The epoch cache cannot know a follower's last epoch if that is later than the leader's: see follower.Position.
	// The logs agree all the same if the leader's own batch before the offset has that epoch.
	if op.hasLaterEpoch(v.host, part) {
		if part.epochBefore == nil {
			return commitlog.ErrWouldWait
		}
		if *part.epochBefore == part.LastFetchedEpoch {
			return nil
		}
	}
	lastEpoch, foreign := op.request.Takeover.translate(log, part.LastFetchedEpoch)
	if lastEpoch == cluster.NoLeaderEpoch {
		return nil
	}
	if err := op.reader(v, withoutDisk).ConfirmEndOfEpoch(lastEpoch); err != nil {
		return err
	}
	end := op.endOfEpoch(log, lastEpoch)
	if foreign { // only its end counts
		end.Epoch = lastEpoch
	}
	comparableFrom := v.logStart
	if op.isFollower() { // before it deletes its records below the start, it learns whether this log has had them
		comparableFrom = 0
	}
	diverging, err := partition.Divergence(lastEpoch, part.FetchOffset, comparableFrom, end)
	if err == nil && diverging {
		v.diverging = &DivergingEpoch{Epoch: end.Epoch, EndOffset: end.End}
	}
	return err
}

// endOfEpoch returns where the caller's last epoch ends in this log. For a follower, deleted records count, too.
func (op *fetchOp) endOfEpoch(log *commitlog.Log, lastEpoch cluster.LeaderEpoch) (end partition.EpochEnd) {
	if !op.isFollower() {
		end.Epoch, end.End = log.EndOffsetForEpoch(lastEpoch)
		return end
	}
	end.Epoch, end.End = log.EndOffsetInHistory(lastEpoch)
	if end.Epoch == cluster.NoLeaderEpoch { // the follower has a later epoch: it goes back to what both know
		end.Epoch, end.End = log.EndOffsetForEpoch(log.LatestEpoch())
	}
	return end
}

// checkOffsetLocked sets v.remote if the offset is only in tiered storage.
func (op *fetchOp) checkOffsetLocked(part *FetchPart, v *view) error {
	log := v.host.log
	switch {
	case part.FetchOffset < v.logStart, part.FetchOffset > log.EndOffset():
		return kerr.OffsetOutOfRange
	case op.m.tier == nil, part.FetchOffset >= log.LocalStartOffset():
		return nil
	case !op.request.Caller.ReadsCommitted():
		return kerr.OffsetMovedToTieredStorage
	}
	v.remote = true
	return nil
}

func (op *fetchOp) hasLaterEpoch(h *hosted, part *FetchPart) bool {
	return op.isFollower() && part.LastFetchedEpoch > h.log.LatestEpoch()
}
