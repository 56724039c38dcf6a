package inquiry

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// Loss is what an election may cost of the committed records.
type Loss uint8

const (
	NoLoss Loss = iota // every member has answered, or one that is certain to have all
	// PossibleLoss: a member is missing. If the others have lost power, they lack its last second, and cannot know that.
	PossibleLoss
	LikelyLoss // the elected log is short, or no whole member shows that it is not
)

// reportLoss sets the fields of a decision that describe the election of its leader.
func (a *assessment) reportLoss(d *Decision) {
	leader := a.ranking[0]
	d.Unanswered = a.unanswered()
	switch {
	case a.likelyLacksRecords(d.Rule):
		d.Loss = LikelyLoss
	case len(d.Unanswered) > 0:
		d.Loss = PossibleLoss
	}
	if leader.Log == nil { // Apache's broker has not answered
		return
	}
	d.EffectiveEpoch = a.effectiveEpoch(leader.Log)
	d.Undeleted = leader.undeleted
	if a.Restored || a.BelowStandbyFloor { // the ISR may be outdated, so its clean stop proves nothing
		return
	}
	d.Preserved = a.preservesISR()
	d.Uncommitted = a.uncommitted()
}

// unanswered returns the replicas in the ISR that have not answered, or have lost the ends of their logs. After a restore,
// every replica may have been in the ISR.
func (a *assessment) unanswered() []cluster.BrokerID {
	committed := a.State.Eligible.MinEnd // as the last leader has named it
	reachesCommitted := a.situation != apacheLeads && committed > 0 && a.ranking[0].end() >= committed
	if a.situation == oneKeptRunning || (reachesCommitted && !a.Restored) {
		return nil
	}
	return idsOf(those(a.assigned, func(r *replica) bool {
		if r.inISR {
			return r.mayLackEnd()
		}
		return r.Log == nil && a.Restored
	}))
}

func (a *assessment) likelyLacksRecords(rule *Rule) bool {
	return !a.isVouchedFor(rule) || a.ranking[0].isShort() || a.allMembersLostRecords()
}

// isVouchedFor reports whether a member that is back shows that the furthest log has all committed records.
// min.insync.replicas does not show that: the other copies may not have been fsynced, or a cancelled move has deleted them.
func (a *assessment) isVouchedFor(rule *Rule) bool {
	switch rule {
	case ApacheLongest, KeptRunning, LongWaitOver, EnoughBack, TooFewBack, AllBack:
		return slices.ContainsFunc(a.ranking, (*replica).isWholeMember)
	case CopySurvives:
		return a.isrKeptItsEnd() || !slices.ContainsFunc(a.assigned, (*replica).mayLackEnd)
	}
	return false
}

// allMembersLostRecords reports whether the leader knows more to be committed than any member has. An older copy of a disk
// looks whole, but what the members committed without the leader is then gone. After a restore, the ISR is just outdated.
func (a *assessment) allMembersLostRecords() bool {
	leader := a.ranking[0]
	if a.Restored || leader.Apache {
		return false
	}
	return !slices.ContainsFunc(a.all, func(r *replica) bool { return r.member && r.Log != nil && r.Log.End >= leader.Log.Tail.Committed })
}

// preservesISR reports whether every replica in the ISR has stopped in order, and the leader has all its records.
func (a *assessment) preservesISR() bool {
	return !slices.ContainsFunc(a.all, func(r *replica) bool { return r.inISR && (!a.provesComplete(r) || r.isShort()) })
}

// provesComplete reports whether a replica has stopped in order, and the leader continues its log. If it was in the ISR, the
// leader then has every committed record.
func (a *assessment) provesComplete(r *replica) bool {
	return r.Log != nil && r.Log.CleanStop && continues(a.ranking[0].Log, r.Log)
}

// continues reports whether a log has all of another one, and beyond that no record that it knows to be committed.
func continues(log, other *Log) bool {
	if other.End < log.Tail.Committed || other.End > log.End {
		return false
	}
	sameLastRecord := other.LastEpoch != cluster.NoLeaderEpoch && log.Tail.EpochAt(other.End-1) == other.LastEpoch
	return other.End == 0 || sameLastRecord
}

// uncommitted returns the replicas that may truncate their logs without a report of a possible loss.
//
// A leader that hands over with records in flight keeps a rest that its successor lacks. If it stops, it truncates that
// rest only after its start. After a restart of all brokers, the leader epoch then follows a gap, as after a loss.
func (a *assessment) uncommitted() []cluster.BrokerID {
	doubtful := func(r *replica) bool { return r.Apache || !r.Answered || r.isShort() }
	proves := func(r *replica) bool { return r.inISR && a.provesComplete(r) }
	if slices.ContainsFunc(a.assigned, doubtful) || !slices.ContainsFunc(a.assigned, proves) {
		return nil
	}
	epoch := a.State.LeaderEpoch
	return idsOf(those(a.assigned, func(r *replica) bool {
		// The election before an earlier gap may have lost the records from before that gap.
		sinceLastGap := r.Log.LastEpoch <= epoch && !epoch.FollowsGap(r.Log.LastEpoch)
		return sinceLastGap && !a.equal(r, a.ranking[0])
	}))
}
