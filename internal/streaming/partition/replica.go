// Package partition has the rules of one replica: its role and epochs, a leader's knowledge of its
// followers, the ISR with its pending change, the high watermark, and the appends that wait for it.
// Events are method calls: a new role, an append, a follower's fetch, the controller's answer.
// Their effects are results: the high watermark moved, an ISR change is to be sent, appends are
// released. The package has no log, clock, lock or goroutine. Time is an argument, and the caller
// (package replication) makes one call at a time for each Replica.
//
// End offsets are exclusive. A leader's high watermark never moves back while it leads. A Replica
// asserts this and its other invariants (invariants.go). The source is Kafka 3.9
// (kafka/cluster/Partition.scala and Replica.scala); comments name the differences.
package partition

import (
	"math"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// Instant is a reading of the caller's monotonic clock in nanoseconds.
type Instant int64

// Add returns a later instant.
func (i Instant) Add(d time.Duration) Instant { return i + Instant(d) }

// never is the time of an event that has not happened.
const never Instant = math.MinInt64

// Role is this broker's role for the partition.
type Role uint8

const (
	Unassigned Role = iota // hosted, but no LeaderAndIsr has given it a role yet
	Follower
	Leader
)

// String returns the role's name for log lines.
func (r Role) String() string { return [...]string{"unassigned", "follower", "leader"}[r] }

// Settings are shared by all replicas of a broker.
type Settings struct {
	Self       cluster.BrokerID
	LagTimeMax time.Duration // replica.lag.time.max.ms
}

// Environment is the state outside the replica that the rules need at an event.
type Environment struct {
	Now    Instant
	MinISR int // min.insync.replicas of the topic
	// Alive reports whether a broker is in the metadata cache. Others may not join the ISR.
	Alive func(cluster.BrokerID) bool
	// Silent reports whether a follower has stopped fetching; nil if none has.
	Silent func(cluster.BrokerID) bool
	// Untold reports whether the controller cannot reach a follower; nil if it reaches all.
	Untold func(cluster.BrokerID) bool
	// Sick reports whether a follower's broker is much slower than the others; nil if none is.
	Sick func(cluster.BrokerID) bool
}

func (env *Environment) isSick(id cluster.BrokerID) bool { return env.Sick != nil && env.Sick(id) }

// mayJoin reports whether the controller would add a follower to the ISR. It adds a sick one only where that is needed.
func (r *Replica) mayJoin(follower *remote, env *Environment) bool {
	unwanted := env.isSick(follower.id) && len(r.isr.committed) >= max(2, env.MinISR)
	return env.Alive(follower.id) && !unwanted
}

// silent reports whether no fetch of this partition is to be expected. A follower that cannot learn of the current
// epoch still fetches other partitions.
func (r *Replica) silent(follower *remote, env *Environment) bool {
	return (env.Silent != nil && env.Silent(follower.id)) ||
		(follower.fetchedIn < r.leaderEpoch && env.Untold != nil && env.Untold(follower.id))
}

// Assignment is the state of a partition in a LeaderAndIsr.
type Assignment struct {
	cluster.PartitionState
	Replicas []cluster.BrokerID // preferred first
	Adding   []cluster.BrokerID
}

// Replica is the state of this broker's replica. The zero value is not ready; use New.
type Replica struct {
	settings *Settings
	broken   Broken

	role           Role
	leader         cluster.BrokerID
	leaderEpoch    cluster.LeaderEpoch // NoLeaderEpoch before the first role; never decreases
	partitionEpoch cluster.PartitionEpoch
	replicas       []cluster.BrokerID
	adding         []cluster.BrokerID
	recovery       cluster.LeaderRecoveryState

	highWatermark cluster.Offset
	// proven limits the records that a follower shows before a leader has confirmed its high
	// watermark; see Readable.
	proven cluster.Offset

	// The fields below are used by leaders only.

	ledSince         cluster.LeaderEpoch // first epoch of the current uninterrupted leadership
	ledFrom          cluster.Offset      // log end when it began
	epochBeginSaved  bool                // the epoch begin note is on disk, or not needed
	epochStartOffset cluster.Offset      // log end when leaderEpoch began
	logEnd           cluster.Offset
	durable          bool           // the high watermark does not pass synced
	synced           cluster.Offset // how far this broker has fsynced its log, if durable
	isr              isrState
	eligible         eligibleState
	remotes          []remote // the other assigned replicas, in assignment order
	waiting          ackQueue
	lead             lead
}

// remote is a leader's knowledge of one follower.
type remote struct {
	id       cluster.BrokerID
	epoch    cluster.BrokerEpoch // the highest seen; earlier incarnations are refused
	logEnd   cluster.Offset      // NoOffset until its first fetch in this leadership
	logStart cluster.Offset

	// ineligible: the controller has refused to add it to the ISR, for example because it is
	// shutting down. The high watermark does not wait for it to join. Cleared when it has joined.
	ineligible bool
	refusedAt  Instant // the last time, if ineligible

	// caughtUpBefore is lastCaughtUp of earlier epochs, in this incarnation of the follower. See InSyncForKafka.
	caughtUpBefore Instant

	lastCaughtUp     Instant
	lastFetch        Instant
	lastFetchLeadEnd cluster.Offset      // the leader's log end at its last fetch
	fetchedIn        cluster.LeaderEpoch // the leader's epoch at its last fetch
}

// New returns a replica without a role, with the checkpointed high watermark. Up to proven, the log
// is known to hold the records for which that high watermark was saved.
func New(settings *Settings, highWatermark, proven cluster.Offset, broken Broken) *Replica {
	return &Replica{
		settings:       settings,
		broken:         broken,
		leader:         cluster.NoBroker,
		leaderEpoch:    cluster.NoLeaderEpoch,
		partitionEpoch: -1,
		highWatermark:  highWatermark,
		proven:         proven,
	}
}

func (r *Replica) Role() Role                             { return r.role }
func (r *Replica) IsLeader() bool                         { return r.role == Leader }
func (r *Replica) Leader() cluster.BrokerID               { return r.leader }
func (r *Replica) LeaderEpoch() cluster.LeaderEpoch       { return r.leaderEpoch }
func (r *Replica) PartitionEpoch() cluster.PartitionEpoch { return r.partitionEpoch }
func (r *Replica) HighWatermark() cluster.Offset          { return r.highWatermark }
func (r *Replica) EpochStartOffset() cluster.Offset       { return r.epochStartOffset }
func (r *Replica) Replicas() []cluster.BrokerID           { return r.replicas }
func (r *Replica) Adding() []cluster.BrokerID             { return r.adding }
func (r *Replica) ISR() []cluster.BrokerID                { return r.isr.committed }
func (r *Replica) MaximalISR() []cluster.BrokerID         { return r.isr.maximal() }
func (r *Replica) ChangePending() bool                    { return r.isr.pending != noChange }
func (r *Replica) IsAssigned(id cluster.BrokerID) bool    { return slices.Contains(r.replicas, id) }

// Readable returns the end of the records that consumers may read. A power loss can undo a
// truncation. Then the log has old batches again, but the saved high watermark is that of the
// batches that had replaced them. So a follower first shows only records that were certainly on
// disk. It shows the others when a leader has compared the logs by answering a fetch. (Kafka's
// followers show all records immediately.)
func (r *Replica) Readable() cluster.Offset {
	if r.role == Leader {
		return r.highWatermark
	}
	return min(r.highWatermark, r.proven)
}

// FollowerEnd returns a follower's log end as far as the leader knows it, otherwise NoOffset.
func (r *Replica) FollowerEnd(id cluster.BrokerID) cluster.Offset {
	if follower := r.remote(id); follower != nil {
		return follower.logEnd
	}
	return cluster.NoOffset
}

// MakeLeader makes this replica the leader, with its current log end. It does not accept a
// partition epoch that is older than the known one. moved reports whether the high watermark moved.
// The caller has checked the leader epoch (Decide), and writes the new epoch into the log's epoch
// cache.
func (r *Replica) MakeLeader(assignment *Assignment, logStart, logEnd cluster.Offset, env *Environment) (accepted, moved bool) {
	if assignment.PartitionEpoch < r.partitionEpoch {
		return false, false
	}
	// If this broker has missed an epoch, another broker may have led in it, and the followers may
	// have truncated their logs: then the knowledge about them is obsolete. (Kafka keeps it.)
	wasLeader := r.role == Leader && assignment.LeaderEpoch <= r.leaderEpoch+1
	newEpoch := assignment.LeaderEpoch > r.leaderEpoch
	predecessor := r.leader
	r.adopt(assignment)
	r.assertLeaderIn(assignment.ISR)
	r.isr.commit(assignment.ISR)
	// As in Kafka, every leader counts as recovered. Its next AlterPartition tells the controller.
	r.recovery = cluster.Recovered
	r.logEnd = logEnd
	if !wasLeader {
		r.ledSince, r.ledFrom, r.eligible = assignment.LeaderEpoch, logEnd, eligibleState{}
		r.lead.end = logEnd
		r.clampHighWatermark(logStart, logEnd)
		r.epochBeginSaved = r.highWatermark == logEnd || len(r.replicas) == 1
	}
	if newEpoch || !wasLeader {
		r.epochStartOffset = logEnd
	}
	r.eligible.adopt(assignment.Eligible, env.Now)
	r.resetRemotes(wasLeader, env.Now)
	if follower := r.remote(predecessor); follower != nil {
		follower.caughtUpBefore = env.Now
	}
	r.role = Leader
	r.proven = math.MaxInt64
	return true, r.advanceHighWatermark(env)
}

// ContinueAt is for a leader that has served nothing yet, and whose log now continues after records in tiered storage.
// Those are committed.
func (r *Replica) ContinueAt(localStart, logEnd cluster.Offset, env *Environment) {
	r.ledFrom, r.epochStartOffset, r.logEnd = localStart, localStart, logEnd
	r.clampHighWatermark(localStart, logEnd)
	r.resetRemotes(false, env.Now)
	r.advanceHighWatermark(env)
}

// MakeFollower makes this replica follow the assignment's leader. It does not accept an older
// partition epoch. The next TakeReleased releases the waiting appends.
func (r *Replica) MakeFollower(assignment *Assignment) (accepted bool) {
	if assignment.PartitionEpoch < r.partitionEpoch {
		return false
	}
	r.adopt(assignment)
	r.isr.commit(nil)
	r.remotes, r.lead = nil, lead{}
	r.role = Follower
	r.waiting.followedIn = assignment.LeaderEpoch
	return true
}

func (r *Replica) adopt(assignment *Assignment) {
	r.assertEpochs(&assignment.PartitionState)
	r.leader = assignment.Leader
	r.leaderEpoch = assignment.LeaderEpoch
	r.partitionEpoch = assignment.PartitionEpoch
	r.replicas = slices.Clone(assignment.Replicas)
	r.adding = slices.Clone(assignment.Adding)
}

// resetRemotes begins an epoch. Members of the ISR count as caught up now, so they have the full
// lag time to fetch. If this broker also led the previous epoch, it keeps its knowledge about the
// followers.
func (r *Replica) resetRemotes(wasLeader bool, now Instant) {
	old := r.remotes
	r.remotes = make([]remote, 0, len(r.replicas))
	for _, id := range r.replicas {
		if id == r.settings.Self {
			continue
		}
		fresh := remote{
			id: id, epoch: cluster.UnknownBrokerEpoch, logEnd: cluster.NoOffset, logStart: cluster.NoOffset,
			caughtUpBefore: never, lastCaughtUp: never, lastFetch: never, lastFetchLeadEnd: cluster.NoOffset, fetchedIn: cluster.NoLeaderEpoch,
		}
		if i := slices.IndexFunc(old, func(o remote) bool { return o.id == id }); i >= 0 && wasLeader {
			fresh.epoch = old[i].epoch
			fresh.logEnd = old[i].logEnd
			fresh.logStart = old[i].logStart
			fresh.fetchedIn = old[i].fetchedIn
			fresh.caughtUpBefore = max(old[i].caughtUpBefore, old[i].lastCaughtUp)
			fresh.lastFetchLeadEnd = r.logEnd
			if slices.Contains(r.isr.committed, id) {
				fresh.lastFetch = now
			}
		}
		if slices.Contains(r.isr.committed, id) {
			fresh.lastCaughtUp = now
		}
		r.remotes = append(r.remotes, fresh)
	}
}

func (r *Replica) remote(id cluster.BrokerID) *remote {
	for i := range r.remotes {
		if r.remotes[i].id == id {
			return &r.remotes[i]
		}
	}
	return nil
}

// Appended sets a leader's new log end. It reports whether the high watermark moved.
func (r *Replica) Appended(logEnd cluster.Offset, env *Environment) (moved bool) {
	r.logEnd = max(r.logEnd, logEnd)
	return r.advanceHighWatermark(env)
}

// SetDurable sets whether the high watermark waits for this broker's fsyncs, and how far its log is
// fsynced. Followers of a durable partition fsync before they fetch, so their fetch offsets need no
// such rule.
func (r *Replica) SetDurable(durable bool, synced cluster.Offset) {
	r.durable, r.synced = durable, synced
}

// Synced sets how far the log is fsynced. It reports whether the high watermark moved.
func (r *Replica) Synced(synced cluster.Offset, env *Environment) (moved bool) {
	r.synced = synced
	return r.advanceHighWatermark(env)
}

// Reconsider computes the high watermark again, after a change of the topic's min.insync.replicas, or
// if a follower may have fallen behind. It reports whether the high watermark moved.
func (r *Replica) Reconsider(env *Environment) (moved bool) { return r.advanceHighWatermark(env) }

// FollowerHighWatermark adopts the leader's high watermark from a fetch response, limited to the
// range of the follower's log. It may move back. The result reports a change.
func (r *Replica) FollowerHighWatermark(leaderHighWatermark, logStart, logEnd cluster.Offset) (moved bool) {
	before := r.Readable()
	r.highWatermark, r.proven = leaderHighWatermark, math.MaxInt64
	r.clampHighWatermark(logStart, logEnd)
	return r.highWatermark != before
}

// Truncated limits the high watermark to the log's new range, after a truncation.
func (r *Replica) Truncated(logStart, logEnd cluster.Offset) {
	r.synced = min(r.synced, logEnd)
	r.clampHighWatermark(logStart, logEnd)
}

func (r *Replica) clampHighWatermark(logStart, logEnd cluster.Offset) {
	r.setHighWatermark(max(min(r.highWatermark, logEnd), logStart))
}

// setHighWatermark is the only writer of a leader's high watermark.
func (r *Replica) setHighWatermark(offset cluster.Offset) {
	if r.role == Leader {
		assertOrder(r, "leader's high watermark <= its next one", r.highWatermark, offset)
	}
	r.highWatermark = offset
}

// advanceHighWatermark is the only place where a leader commits records: up to the smallest log
// end of the leader, the maximal ISR, and the followers about to join it. The high watermark does
// not move while the committed ISR is smaller than the effective min ISR, whatever the appends'
// acks.
func (r *Replica) advanceHighWatermark(env *Environment) bool {
	if r.role != Leader || len(r.isr.committed) < r.effectiveMinISR(env.MinISR) {
		return false
	}
	if r.eligible.Any() {
		return false
	}
	candidate := r.logEnd
	if r.durable {
		candidate = min(candidate, r.synced)
	}
	maximal := r.isr.maximal()
	for i := range r.remotes {
		follower := &r.remotes[i]
		if follower.logEnd >= candidate {
			continue
		}
		joining := func() bool {
			awaited := !follower.ineligible && !env.isSick(follower.id) && !r.silent(follower, env)
			return awaited && r.caughtUp(follower, env.Now) && r.mayJoin(follower, env)
		}
		if slices.Contains(maximal, follower.id) || joining() {
			candidate = follower.logEnd
		}
	}
	if candidate <= r.highWatermark || (!r.epochBeginSaved && candidate <= r.ledFrom) {
		return false
	}
	r.assertCommittable(candidate)
	r.setHighWatermark(candidate)
	return true
}

// PendingEpochBegin returns the first epoch of the current leadership, and the log end at that
// time, if both have to be on disk before the high watermark moves up to that log end.
//
// Below it are records that earlier leaders left uncommitted. When this leader commits them, its
// log does not show it: the last record is still of an earlier epoch. If this broker is killed
// then, the log of a leader in between would look newer, because it has records of a newer epoch
// that no other replica has. Records of this leadership's own epochs need no note, nor do records
// that were committed before.
func (r *Replica) PendingEpochBegin() (epoch cluster.LeaderEpoch, from cluster.Offset, pending bool) {
	return r.ledSince, r.ledFrom, r.role == Leader && !r.epochBeginSaved
}

// EpochBeginSaved is called when the begin of the leadership that began with epoch is on disk. It
// reports whether the high watermark moved.
func (r *Replica) EpochBeginSaved(epoch cluster.LeaderEpoch, env *Environment) (moved bool) {
	if r.role != Leader || r.ledSince != epoch {
		return false // another leadership has begun
	}
	r.epochBeginSaved = true
	return r.advanceHighWatermark(env)
}

// effectiveMinISR is at most the number of replicas.
func (r *Replica) effectiveMinISR(minISR int) int { return min(minISR, max(len(r.replicas), 1)) }

// EnoughReplicas reports whether an append with acks=all may begin.
func (r *Replica) EnoughReplicas(minISR int) bool {
	return len(r.isr.committed) >= r.effectiveMinISR(minISR)
}

// caughtUp reports whether a follower is level with the leader, or was so within the lag time.
func (r *Replica) caughtUp(follower *remote, now Instant) bool {
	return follower.logEnd == r.logEnd ||
		(follower.lastCaughtUp != never && now-follower.lastCaughtUp <= Instant(r.settings.LagTimeMax))
}

// InSyncForKafka reports whether a follower is in the ISR, or has left it sooner than the lag time requires.
func (r *Replica) InSyncForKafka(id cluster.BrokerID, now Instant) bool {
	follower := r.remote(id)
	return slices.Contains(r.isr.committed, id) ||
		(follower != nil && max(follower.caughtUpBefore, follower.lastCaughtUp) >= now.Add(-r.settings.LagTimeMax))
}

// FollowerFetch is one fetch of a follower. Its offset is the end of the follower's log.
type FollowerFetch struct {
	Replica  cluster.BrokerID
	Epoch    cluster.BrokerEpoch // UnknownBrokerEpoch from followers that do not send it
	Offset   cluster.Offset
	LogStart cluster.Offset
}

// RefusesIncarnation reports whether a fetch comes from an earlier incarnation of the follower than
// the latest one known. Kafka's ZooKeeper-mode leader stores the epoch but does not check it: a
// paused broker that wakes up next to its successor could then hold up the ISR's progress.
func (r *Replica) RefusesIncarnation(id cluster.BrokerID, epoch cluster.BrokerEpoch) bool {
	follower := r.remote(id)
	return follower != nil && epoch != cluster.UnknownBrokerEpoch && epoch < follower.epoch
}

// FollowerFetched records a follower's progress. The caller has checked that the fetch is valid and
// the logs do not diverge. It reports whether the high watermark moved, and returns an ISR change
// to send, or nil.
func (r *Replica) FollowerFetched(fetch *FollowerFetch, env *Environment) (moved bool, change *Change) {
	follower := r.remote(fetch.Replica)
	if r.role != Leader || follower == nil {
		return false, nil
	}
	if fetch.Offset >= r.logEnd {
		follower.lastCaughtUp = env.Now
	} else if follower.lastFetchLeadEnd != cluster.NoOffset && fetch.Offset >= follower.lastFetchLeadEnd {
		follower.lastCaughtUp = max(follower.lastCaughtUp, follower.lastFetch)
	}
	before := follower.logEnd
	follower.logEnd = fetch.Offset
	follower.logStart = fetch.LogStart
	follower.lastFetch, follower.fetchedIn = env.Now, r.leaderEpoch
	follower.lastFetchLeadEnd = max(r.logEnd, follower.lastFetchLeadEnd)
	if follower.epoch != cluster.UnknownBrokerEpoch && fetch.Epoch > follower.epoch {
		follower.caughtUpBefore = never
	}
	follower.epoch = max(follower.epoch, fetch.Epoch)
	if fetch.Epoch == cluster.UnknownBrokerEpoch { // an older Kafka has taken its place; the controller would refuse the old epoch
		follower.epoch = fetch.Epoch
	}

	if change = r.maybeExpand(follower, env); change == nil {
		change = r.ReviewEligible(env)
	}
	// A proposed member counts in the maximal ISR; it has reached the high watermark, so the high
	// watermark does not move back. While the high watermark is below the log end, the follower
	// that held it back may have died since then, and no other event would show that.
	if before != follower.logEnd || change != nil || r.highWatermark < r.logEnd {
		moved = r.advanceHighWatermark(env)
	}
	return moved, change
}

// CaughtUpInSync reports whether further fetches of a follower at the same offset bring the leader
// no news: both logs and the high watermark end at the same offset, the follower is in the ISR, and
// no ISR change is pending.
func (r *Replica) CaughtUpInSync(id cluster.BrokerID) bool {
	follower := r.remote(id)
	return r.role == Leader && follower != nil && follower.logEnd == r.logEnd && r.highWatermark == r.logEnd &&
		r.isr.pending == noChange && slices.Contains(r.isr.committed, id)
}

// ConfirmCaughtUp records that a follower has fetched at the leader's log end until an instant, for
// a caller that did not report each of those fetches. Call it before the next append: the lag time
// counts from that instant.
func (r *Replica) ConfirmCaughtUp(id cluster.BrokerID, until Instant) {
	follower := r.remote(id)
	if r.role != Leader || follower == nil || follower.logEnd != r.logEnd {
		return
	}
	follower.lastCaughtUp = max(follower.lastCaughtUp, until)
	follower.lastFetch = max(follower.lastFetch, until)
}

// CheckEpoch compares the leader epoch of a request with the current one.
func (r *Replica) CheckEpoch(requested cluster.LeaderEpoch) error {
	return checkEpoch(requested, r.leaderEpoch)
}
