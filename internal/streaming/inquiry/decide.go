package inquiry

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// Decide returns the decision of the first rule that applies.
func Decide(facts Facts) Decision { return decide(facts, rules) }

// Insist returns the decision for an operator's unclean election, which ends every wait. Facts.Topic is not needed.
func Insist(facts Facts) Decision {
	facts.Topic = &Topic{MinISR: 1} // the settings only decide between a wait and an election
	decision := Decide(facts)
	decision.Rule = Requested
	return decision
}

func decide(facts Facts, rules []*Rule) Decision {
	a := assess(facts)
	decision := Decision{Rule: a.firstRule(rules), Leader: cluster.NoBroker}
	if decision.Rule == MovedAway {
		decision.MovedTo = a.movedTo()
	}
	if len(a.ranking) > 0 {
		decision.Leader = a.ranking[0].ID
		decision.Next = a.nextState()
		a.reportLoss(&decision)
	}
	return decision
}

func (a *assessment) firstRule(rules []*Rule) *Rule {
	for _, rule := range rules {
		switch {
		case rule.in&a.situation == 0:
		case rule.readsTopic && a.Topic == nil:
			return ReadTopic
		case rule.when == nil || rule.when(a):
			return rule
		}
	}
	return noRule
}

// ExpectsAnswer reports whether a running replica has not answered, and has not had the time for it.
func ExpectsAnswer(facts Facts) bool { return assess(facts).expectsAnswer() }

// assessment has the facts, and what follows from them for every rule.
type assessment struct {
	Facts
	all       []*replica // as Facts.Replicas
	assigned  []*replica
	ranking   []*replica // the candidates that may lead, the furthest log first
	situation situation
}

// replica is a Replica, and what the other facts say about it.
type replica struct {
	Replica
	inISR  bool
	member bool
	// These are set for candidates.
	contradicted bool // it lacks a record that a member knows to be committed
	undeleted    bool // it has records that the ISR has deleted
}

func assess(facts Facts) *assessment {
	a := &assessment{Facts: facts}
	for _, given := range facts.Replicas {
		r := &replica{Replica: given, inISR: slices.Contains(facts.State.ISR, given.ID)}
		a.all = append(a.all, r)
		if r.Assigned {
			a.assigned = append(a.assigned, r)
		}
	}
	for _, r := range a.all {
		r.member = a.isMember(r)
	}
	a.rank()
	return a
}

// rank sets the ranking and the situation.
func (a *assessment) rank() {
	a.ranking = a.longestWithApache()
	if len(a.ranking) > 0 {
		a.situation = apacheLeads
		return
	}
	a.ranking = a.byFurthestLog(those(a.assigned, (*replica).isCandidate))
	switch {
	case len(a.ranking) == 0:
		a.situation = noCandidate
	case slices.ContainsFunc(a.ranking, a.keptRunning):
		a.ranking = those(a.ranking, func(r *replica) bool { return r.member })
		a.situation = oneKeptRunning
	case a.MembersAway:
		a.situation = membersAway
	case !slices.ContainsFunc(a.assigned, (*replica).isMissing):
		a.situation = allBack
	case a.WaitForAll && (!a.hasWholeMember() || !a.wholeISRHasAnswered()):
		a.situation = waitsForAll
	default:
		a.situation = someMissing
	}
}

// isMember reports whether a replica should have every committed record.
func (a *assessment) isMember(r *replica) bool {
	list := a.State.Eligible
	switch {
	case r.inISR:
		return true
	case !slices.Contains(list.Replicas, r.ID), list.MinEnd == cluster.NoOffset:
		return false
	case list.MinEnd == cluster.Outlasted:
		// It went silent before the ISR failed. If it lost its power then, only the ISR has its last second.
		return r.Log != nil && (r.Log.Process <= list.AsOf || a.wholeISRHasAnswered())
	}
	return r.end() >= list.MinEnd
}

// keptRunning reports whether a candidate is a member whose process has run since it was in sync. It then has every
// committed record. After a restore, that process may have left the ISR since the backup.
func (a *assessment) keptRunning(r *replica) bool {
	inSyncAt := a.State.AsOf
	if !r.inISR {
		inSyncAt = a.State.Eligible.AsOf
	}
	sameProcess := inSyncAt > 0 && r.Log.Process <= inSyncAt
	return r.isWholeMember() && sameProcess && !a.Restored
}

func (a *assessment) wholeISRHasAnswered() bool {
	return !slices.ContainsFunc(a.all, func(r *replica) bool { return r.inISR && r.Log == nil })
}

func (a *assessment) hasWholeMember() bool {
	return slices.ContainsFunc(a.assigned, func(r *replica) bool { return r.isCandidate() && r.isWholeMember() })
}

func (r *replica) isCandidate() bool { return r.Presence == Live && !r.Apache && r.Answered }

// isMissing is false for Apache's brokers that run. They are no candidates, but their answers are not awaited either.
func (r *replica) isMissing() bool { return r.Presence != Live || r.owesAnswer() }

// owesAnswer reports whether a replica runs, and has not answered. A broker answers only after it has opened its logs.
func (r *replica) owesAnswer() bool { return r.Presence == Live && !r.Apache && !r.Answered }

func (r *replica) isWholeMember() bool { return r.member && !r.isShort() }
func (r *replica) isShort() bool       { return r.Log != nil && r.Log.Short }
func (r *replica) lostFolder() bool    { return r.Log != nil && r.Log.lostFolder() }
func (r *replica) hasFolder() bool     { return r.Log != nil && !r.Log.lostFolder() }

// mayLackEnd reports whether a replica has lost the end of its log, or has not said that it has not.
func (r *replica) mayLackEnd() bool { return r.Log == nil || r.Log.lostEnd() }

// isEstablished reports whether a replica is more than the unfinished copy of a move.
func (r *replica) isEstablished() bool { return !r.Adding || r.inISR }

// end is 0 without an answer.
func (r *replica) end() cluster.Offset {
	if r.Log == nil {
		return 0
	}
	return r.Log.End
}

func those(replicas []*replica, keep func(*replica) bool) (kept []*replica) {
	for _, r := range replicas {
		if keep(r) {
			kept = append(kept, r)
		}
	}
	return kept
}

func idsOf(replicas []*replica) (ids []cluster.BrokerID) {
	for _, r := range replicas {
		ids = append(ids, r.ID)
	}
	return ids
}
