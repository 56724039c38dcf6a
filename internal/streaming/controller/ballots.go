package controller

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/inquiry"
	"understudy/internal/streaming/journal"
)

// electionRecords collects the changes of leaders since the last Step, with their reasons, for the
// journal.
type electionRecords struct {
	*model
	elections []journal.Election
	shrinks   map[journal.Cause]int64 // partitions whose ISR has lost members
	drained   []*drainedLeader        // of the Drain that is the event of this Step
	newcomers bool                    // new partitions got their first leaders
}

// note records why a partition's leader and ISR change. Call it after next was written to the
// znode, while p still has the previous state.
func (e *electionRecords) note(p *partition, next *cluster.PartitionState, now time.Time) {
	e.noteShrink(p, next)
	if p.state.Leader == next.Leader {
		return
	}
	cause := journal.Leaderless
	if p.state.Leader >= 0 {
		cause = e.causeOf(p, p.state.Leader)
	}
	decision := journal.Decision{
		From: p.state.Leader, To: next.Leader, Cause: cause, Rule: e.ruleOf(p, next), Drained: e.handsOver(p, next, now),
		Replicas: make([]journal.Replica, len(p.assignment.Replicas)),
	}
	if elected := p.electedByInquiry(next); elected != nil {
		decision.Inquiry = elected.Rule.Name
		if decision.Rule == journal.Furthest && elected.Preserved {
			decision.Preserved = slices.Sorted(slices.Values(p.state.ISR))
		}
	}
	for i, id := range p.assignment.Replicas {
		decision.Replicas[i] = journal.Replica{Broker: id, Candidacy: e.candidacy(p, id)}
	}
	e.elections = append(e.elections, journal.Election{Partition: p.tp, Decision: decision})
}

// noteShrink counts a smaller ISR by what happened to the first member that left it. If a leader has
// asked for the change, the leader epoch stays the same; the leader counts these.
func (e *electionRecords) noteShrink(p *partition, next *cluster.PartitionState) {
	if p.state.LeaderEpoch == next.LeaderEpoch {
		return
	}
	for _, id := range p.state.ISR {
		if !slices.Contains(next.ISR, id) {
			if e.shrinks == nil {
				e.shrinks = map[journal.Cause]int64{}
			}
			e.shrinks[e.causeOf(p, id)]++
			return
		}
	}
}

// causeOf returns why a replica can no longer be the leader or in sync.
func (e *electionRecords) causeOf(p *partition, id cluster.BrokerID) journal.Cause {
	b := e.brokers[id]
	switch {
	case b == nil:
		return journal.Lost
	case e.bounced(p, id):
		return journal.Restarted
	case b.refusing:
		return journal.Died
	case b.shuttingDown:
		return journal.Stopped
	case b.unresponsive != nil:
		return b.unresponsive.Cause()
	case e.logFailed(id, p.tp):
		return journal.DiskFailed
	case e.logUnknown(p, id): // its log lacks records that another one has
		return journal.Restarted
	case e.spared(p, id) && e.full(p, id):
		return journal.DiskFull
	case !slices.Contains(p.assignment.Target(), id):
		return journal.Reassigned
	case e.handicap(p, id) > unhindered:
		return journal.BrokenLink
	case e.sick(id):
		return journal.Sick
	}
	return journal.Preferred
}

// electedByInquiry returns the decision that has led to a partition's next state, or nil.
func (p *partition) electedByInquiry(next *cluster.PartitionState) *inquiry.Decision {
	if p.inquiry == nil {
		return nil
	}
	decision := &p.inquiry.decision
	if decision.Rule == nil || !decision.Rule.Elects || decision.Leader != next.Leader {
		return nil
	}
	return decision
}

var ruleOfLoss = map[inquiry.Loss]journal.Rule{
	inquiry.NoLoss: journal.Furthest, inquiry.PossibleLoss: journal.Partial, inquiry.LikelyLoss: journal.Incomplete,
}

// ruleOf returns the rule by which the leader in next was chosen.
func (e *electionRecords) ruleOf(p *partition, next *cluster.PartitionState) journal.Rule {
	switch {
	case next.Leader < 0:
		return journal.NoRule
	case p.inquiry != nil && e.onlyUnknownLogs(p):
		if elected := p.electedByInquiry(next); elected != nil {
			return ruleOfLoss[elected.Loss]
		}
		return journal.Incomplete // an operator has elected a replica that had not answered
	case !slices.Contains(p.state.ISR, next.Leader):
		return journal.Unclean
	}
	return journal.InSync
}

// candidacy returns whether a replica could lead, and if not, why.
func (e *electionRecords) candidacy(p *partition, id cluster.BrokerID) journal.Candidacy {
	switch b := e.brokers[id]; {
	case b == nil || b.refusing:
		return journal.Gone
	case b.shuttingDown:
		return journal.Leaving
	case b.unresponsive != nil:
		return journal.Unresponsive
	case e.logFailed(id, p.tp):
		return journal.NoDisk
	case e.logUnknown(p, id), p.inquiry != nil && slices.Contains(p.state.Eligible.Replicas, id):
		return journal.LogUnknown
	case e.spared(p, id) && e.full(p, id):
		return journal.NoRoom
	case slices.Contains(p.state.ISR, id):
		return journal.Ready
	}
	return journal.Behind
}
