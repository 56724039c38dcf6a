package controller

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// intent is what an election is for, besides a leader that works.
type intent uint8

const (
	usual     intent = iota // the leader stays unless another replica is better
	unclean                 // the same, and a replica outside the ISR may follow a leader that is gone
	forced                  // an operator's unclean election: any running replica may replace a leader that is not live
	preferred               // the first assigned replica leads, if it is no worse than the leader
	relieved                // a member that is well replaces a sick leader
	moved                   // a reassignment ends: only its target remains
	withdrawn               // the reassignment that has added the leader is cancelled or replaced; only for drains
)

// isRequested reports whether an operator or a plan has asked for the election. Otherwise a failure is the reason.
func (why intent) isRequested() bool { return why != usual && why != unclean }

// place returns the state that a partition should have, and whether that has to be written. Apart from it, only a leader
// (alter.go) and an inquiry choose an ISR. Kafka's rules are in Election.scala.
func (m *model) place(p *partition, why intent) (next cluster.PartitionState, write bool) {
	if ordered, due := m.withoutOutlasted(p); due && !why.isRequested() {
		return ordered, true
	}
	next, write = m.choose(p, why)
	leavesMembersBehind := why == forced || why == moved
	if write && !leavesMembersBehind {
		write = m.keepISR(p, &next)
	}
	if !why.isRequested() && m.isBehind(p) {
		next.LeaderEpoch = p.state.LeaderEpoch + 1
		write = true // stateWriter raises it further
	}
	return next, write
}

// choose is place for a controller that may shrink the ISR at once. The ISR keeps the order in which its members joined.
func (m *model) choose(p *partition, why intent) (next cluster.PartitionState, differs bool) {
	able := m.electable(p)
	replicas := p.assignment.Replicas
	switch why {
	case forced:
		able = m.online(p.tp)
	case preferred:
		able = m.mayRelieve(p)
		replicas = replicas[:min(1, len(replicas))]
	case relieved:
		able = m.mayRelieve(p)
	case moved:
		replicas = p.assignment.Target()
	}
	leader := m.best(p, filter(replicas, able))
	if leader == cluster.NoBroker {
		return m.withoutMember(p, why, filter(replicas, able))
	}
	next = ledBy(p.state, leader)
	next.ISR = filter(p.state.ISR, func(id cluster.BrokerID) bool {
		switch why {
		case preferred, relieved:
			return true
		case moved:
			return slices.Contains(replicas, id)
		}
		missedRecords := m.bounced(p, id) && !m.bounced(p, leader) // the leader has continued while it was away
		if missedRecords || !p.has(id) {
			return false
		}
		return able(id) && m.canFollow(p, id, leader)
	})
	newLeadership := leader != p.state.Leader || m.bounced(p, leader) // after a new registration, it needs a new epoch
	return next, why.isRequested() || newLeadership || len(next.ISR) < len(p.state.ISR)
}

// best returns the candidate in the ISR that should lead, or NoBroker. Members that have kept their registration come
// first, then those with better links, then the leader, and then those that are linked with it and do not lag: they
// have the records that it has acknowledged with acks=1. Among equals, the first that is not sick leads.
func (m *model) best(p *partition, candidates []cluster.BrokerID) cluster.BrokerID {
	members := filter(candidates, func(id cluster.BrokerID) bool { return slices.Contains(p.state.ISR, id) })
	if len(members) == 0 {
		return cluster.NoBroker
	}
	replaces := func(id cluster.BrokerID) bool { return id != p.state.Leader || m.bounced(p, id) }
	cutOff := func(id cluster.BrokerID) bool { return m.health.Links.Cut(id, p.state.Leader) }
	lags := func(id cluster.BrokerID) bool { return slices.Contains(p.state.AheadOf, id) }
	return slices.MinFunc(members, func(a, b cluster.BrokerID) int {
		return cmp.Or(falseFirst(m.bounced(p, a), m.bounced(p, b)), cmp.Compare(m.handicap(p, a), m.handicap(p, b)),
			falseFirst(replaces(a), replaces(b)), falseFirst(cutOff(a), cutOff(b)), falseFirst(lags(a), lags(b)), falseFirst(m.sick(a), m.sick(b)))
	})
}

// withoutMember is choose if no member of the ISR can be elected. The ISR then stays as it is: nothing more is committed, so
// a member that is gone has as much as the others, or more. (Kafka removes them one at a time, and keeps the last.)
func (m *model) withoutMember(p *partition, why intent, others []cluster.BrokerID) (next cluster.PartitionState, differs bool) {
	mayServe := m.mayHaveLeader(p)
	established := filter(others, p.established)
	mayElectUncleanly := why == unclean && len(established) > 0 && !m.kafkaWouldWait(p)
	switch {
	case why == forced && len(others) > 0:
		return ledUncleanlyBy(p.state, others[0]), true
	case why.isRequested():
		return p.state, false
	case m.needsInquiry(p): // the partition has no leader until that is over
	case mayServe && !m.restarted(p, m.brokers[p.state.Leader]): // it is refusing, silent or stopping, and may be alive
		return p.state, false
	case !mayServe && mayElectUncleanly:
		return ledUncleanlyBy(p.state, established[0]), true
	}
	return ledBy(p.state, cluster.NoBroker), p.state.Leader >= 0
}

// established reports whether a replica is more than the unfinished copy of a move. The setting for unclean elections
// needs such a replica. Otherwise a restart that loses nothing without the move would lose all that is not copied yet.
func (p *partition) established(id cluster.BrokerID) bool {
	return !slices.Contains(p.assignment.Adding, id) || slices.Contains(p.state.ISR, id)
}

// ledBy returns the state of the next leader epoch.
func ledBy(state cluster.PartitionState, leader cluster.BrokerID) cluster.PartitionState {
	state.Leader = leader
	state.LeaderEpoch++
	return state
}

// ledUncleanlyBy makes a replica the whole ISR. It recovers first (KIP-704).
func ledUncleanlyBy(state cluster.PartitionState, leader cluster.BrokerID) cluster.PartitionState {
	state.ISR = []cluster.BrokerID{leader}
	state.Recovery = cluster.Recovering
	return ledBy(state, leader)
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

func filter(list []cluster.BrokerID, keep func(cluster.BrokerID) bool) []cluster.BrokerID {
	out := make([]cluster.BrokerID, 0, len(list))
	for _, id := range list {
		if keep(id) {
			out = append(out, id)
		}
	}
	return out
}
