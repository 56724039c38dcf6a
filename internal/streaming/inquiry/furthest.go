package inquiry

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// byFurthestLog orders candidates. Equal logs stay in the order of the assignment.
func (a *assessment) byFurthestLog(candidates []*replica) []*replica {
	deleted := deletedBelow(candidates)
	for _, r := range candidates {
		r.undeleted = r.Log.Start < deleted
		r.contradicted = a.isContradicted(r, candidates, deleted)
	}
	slices.SortStableFunc(candidates, a.compare)
	return withoutUnrepairable(candidates)
}

// compare puts the better of two logs first.
func (a *assessment) compare(x, y *replica) int {
	return cmp.Or(
		falseFirst(x.contradicted, y.contradicted),
		cmp.Compare(a.effectiveEpoch(y.Log), a.effectiveEpoch(x.Log)),
		cmp.Compare(y.Log.LastEpoch, x.Log.LastEpoch),
		cmp.Compare(y.Log.End, x.Log.End),
		falseFirst(x.Log.Short, y.Log.Short),
		falseFirst(x.undeleted, y.undeleted),
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// effectiveEpoch returns the newest leader epoch whose leader began with nothing that the log lacks. That is the epoch of
// its last record, or a later one in which no record was appended before the log ended.
func (a *assessment) effectiveEpoch(log *Log) cluster.LeaderEpoch {
	newest := log.LastEpoch
	for _, r := range a.all {
		if log.LastEpoch == r.Began.Before && log.End >= r.Began.Start {
			newest = max(newest, r.Began.Epoch)
		}
	}
	return newest
}

// deletedBelow returns an offset that no acknowledged DeleteRecords has exceeded. Every replica in the ISR has saved
// those, while retention moves each replica's start at its own time. Without a whole one of them, any candidate counts.
func deletedBelow(candidates []*replica) cluster.Offset {
	var inSync []cluster.Offset
	var highest cluster.Offset
	for _, r := range candidates {
		highest = max(highest, r.Log.Start)
		if r.inISR && !r.isShort() {
			inSync = append(inSync, r.Log.Start)
		}
	}
	if len(inSync) == 0 {
		return highest
	}
	return slices.Min(inSync)
}

// isContradicted reports whether a candidate must come last, although its log may seem to go furthest.
func (a *assessment) isContradicted(r *replica, candidates []*replica, deleted cluster.Offset) bool {
	contradicts := func(other *replica) bool { return other.member && lacksCommitted(r, other.Log) }
	if slices.ContainsFunc(candidates, contradicts) {
		return true
	}
	// The members have deleted all records, so their logs have no last epoch. This log has only those records, and would
	// seem to go further. But a later epoch than the state's shows that the ISR is outdated.
	onlyDeleted := r.undeleted && r.Log.End == deleted && r.Log.LastEpoch <= a.State.LeaderEpoch
	return onlyDeleted && slices.ContainsFunc(candidates, (*replica).isWholeMember)
}

// lacksCommitted reports whether a candidate lacks a record that a member's log knows to be committed. After an unclean
// election, the records of two logs can both have been committed. Then the later epoch counts, or membership.
func lacksCommitted(r *replica, member *Log) bool {
	committed := member.Tail.Committed
	epoch := member.Tail.CommittedEpoch()
	tooShort := r.Log.End < committed
	switch {
	case epoch == cluster.NoLeaderEpoch: // all committed records have been deleted
		return tooShort
	case r.member, r.Log.Tail.CommittedEpoch() > epoch:
		return false
	}
	epochThere := r.Log.Tail.EpochAt(committed - 1)
	differs := epochThere != cluster.NoLeaderEpoch && epochThere != epoch
	return tooShort || (differs && r.Log.Tail.Committed <= committed)
}

// withoutUnrepairable leaves out a damaged log if no other one goes beyond the damage, and a whole member remains. The
// damaged batches have no copy, so no client or follower could ever read past them. The remaining member has what was
// committed, unless it lost the end of its log at the same time.
func withoutUnrepairable(candidates []*replica) []*replica {
	repairable := func(r *replica) bool {
		hasCopy := func(other *replica) bool { return other != r && other.Log.End >= r.Log.DamagedTo }
		return r.Log.DamagedTo <= 0 || slices.ContainsFunc(candidates, hasCopy)
	}
	if left := those(candidates, repairable); slices.ContainsFunc(left, (*replica).isWholeMember) {
		return left
	}
	return candidates
}

// longestWithApache returns the live replicas in the ISR with the longest log, if one of them is Apache's. That one comes
// first. Otherwise it returns none.
//
// Apache's broker cannot tell the epoch of its last record. Offsets are enough within the ISR: each replica there had all
// committed records, and an accident only shortens a log. So if any still has those records, the longest ones have.
func (a *assessment) longestWithApache() []*replica {
	length := func(r *replica) cluster.Offset {
		switch {
		case r.Answered && !r.isShort():
			return r.Log.End
		case !r.Answered && r.Apache:
			return UnknownEnd
		}
		return -1
	}
	live := those(a.assigned, func(r *replica) bool { return r.inISR && r.Presence == Live })
	slices.SortStableFunc(live, func(x, y *replica) int {
		return cmp.Or(cmp.Compare(length(y), length(x)), falseFirst(!x.Apache, !y.Apache))
	})
	if len(live) == 0 || !live[0].Apache {
		return nil
	}
	longest := length(live[0])
	if longest == UnknownEnd {
		return live[:1]
	}
	return those(live, func(r *replica) bool { return length(r) == longest })
}

// nextState returns the state in which the first of the ranking leads. The equal logs are in sync with it, and the members
// that lack only uncommitted records. The other replicas rejoin the ISR by copying.
func (a *assessment) nextState() cluster.PartitionState {
	leader := a.ranking[0]
	next := a.State
	next.Leader = leader.ID
	if a.MembersAway { // it recovers first (KIP-704)
		next.ISR = []cluster.BrokerID{leader.ID}
		next.Recovery = cluster.Recovering
		next.LeaderEpoch++
		return next
	}
	next.ISR = idsOf(those(a.ranking, func(r *replica) bool {
		return a.situation == apacheLeads || a.equal(r, leader) || a.lacksOnlyUncommitted(r, leader)
	}))
	next.Recovery = cluster.Recovered
	for _, r := range a.all {
		if r.Log != nil && r.Log.LastEpoch.Plausible() {
			next.LeaderEpoch = max(next.LeaderEpoch, r.Log.LastEpoch)
		}
	}
	next.LeaderEpoch++
	return next
}

// equal reports whether two replicas have the same records. The epoch of a log that has never had a record says only
// whether its process has led.
func (a *assessment) equal(x, y *replica) bool {
	bothEmpty := x.Log.End == 0 && y.Log.End == 0
	equallyTrusted := x.Log.Short == y.Log.Short && x.contradicted == y.contradicted
	return a.compare(x, y) == 0 || (bothEmpty && equallyTrusted)
}

// lacksOnlyUncommitted reports whether a member has led a later epoch than the furthest log has, and began that epoch
// without the rest of the furthest log. A leader that stops with records in flight leaves such a rest.
func (a *assessment) lacksOnlyUncommitted(r, furthest *replica) bool {
	own := r.Log
	further := furthest.Log
	if !isShorterCopy(r, furthest) || a.effectiveEpoch(own) != a.effectiveEpoch(further) {
		return false
	}
	ledWithoutRest := func(led cluster.EpochStart) bool { return led.Epoch > further.LastEpoch && led.Start <= own.End }
	return own.End < further.End && slices.ContainsFunc(own.Tail.Epochs, ledWithoutRest)
}

// isShorterCopy reports whether a whole member's log ends in the same epoch as the furthest, and has all that the furthest
// knows to be committed.
func isShorterCopy(r, furthest *replica) bool {
	trusted := r.isWholeMember() && !r.contradicted
	return trusted && r.Log.LastEpoch == furthest.Log.LastEpoch && furthest.Log.Tail.Committed <= r.Log.End
}
