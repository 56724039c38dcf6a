package controller

import (
	"cmp"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// A failed broker stops leading and leaves the ISRs within a second. Kafka waits for the end of its session. So that this
// costs neither records nor a leader:
//
//   - If the ISR has become too small to commit, the replicas that have left it stay eligible (cluster.Eligible). Only an
//     inquiry elects them, and only if their logs reach the committed offset.
//   - If they are only silent, producers wait for them, and are not refused.
//   - No unclean election passes it over.
//
// This controller's min.insync.replicas only decides whether there is a list. The leader commits nothing while there is
// one, so a setting that is outdated or differs between brokers loses no record (partition/eligible.go).

// stillEligible returns the list for the next state of a partition. next has the present list, or the leader's version.
func (m *model) stillEligible(p *partition, next *cluster.PartitionState) cluster.Eligible {
	minISR := cmp.Or(p.topic.minISR, m.minISR())
	// The leader of outlasted replicas has probably failed. If not, it ends their list itself.
	commits := len(next.ISR) >= min(minISR, len(p.assignment.Replicas)) && next.Eligible.MinEnd != cluster.Outlasted
	if next.Leader >= 0 && (commits || !m.continuesISR(p, next)) {
		return cluster.Eligible{}
	}
	outside := func(id cluster.BrokerID) bool { // a move that adds a replica again has deleted its log before
		return p.has(id) && !slices.Contains(next.ISR, id) && !slices.Contains(p.assignment.Adding, id)
	}
	list := next.Eligible
	leaving := filter(p.state.ISR, outside)
	if !list.Any() {
		list.AsOf = p.state.AsOf
		list.MinEnd = cluster.NoOffset
		list.Silent = true
	}
	leftBefore := func(id cluster.BrokerID) bool { return outside(id) && !slices.Contains(leaving, id) }
	list.Replicas = append(filter(list.Replicas, leftBefore), leaving...)
	if !list.Any() {
		return cluster.Eligible{}
	}
	lagged := next.LeaderEpoch == p.state.LeaderEpoch // the leader has asked for the change
	moreThanSilent := func(id cluster.BrokerID) bool { return lagged || m.kafkaDrops(p, id) || m.brokers[id].refusing }
	list.Silent = list.Silent && !slices.ContainsFunc(leaving, moreThanSilent)
	return list
}

// continuesISR reports whether the next leader has been in sync all the time, and will respect a list. Apache's
// controller would not tell it of one.
func (m *model) continuesISR(p *partition, next *cluster.PartitionState) bool {
	if m.registrations().mixed {
		return false
	}
	leader := m.brokers[next.Leader]
	respectsList := leader != nil && !leader.IgnoresEligible
	return respectsList && slices.Contains(p.state.ISR, next.Leader) && !m.logUnknown(p, next.Leader)
}

// kafkaDrops reports whether Kafka's controller would remove a replica from the ISR, too.
func (m *model) kafkaDrops(p *partition, id cluster.BrokerID) bool {
	return m.certainlyGone(p, id) || m.brokers[id].shuttingDown
}

// hasEligibleOnline reports whether an eligible replica outside the ISR can be asked.
func (m *model) hasEligibleOnline(p *partition) bool {
	list := p.state.Eligible
	return list.MinEnd != cluster.NoOffset && slices.ContainsFunc(list.Replicas, func(id cluster.BrokerID) bool { return m.canBeAsked(p, id) })
}

// leavesEarly reports whether a replica has failed, and Kafka would still take it for alive.
func (m *model) leavesEarly(p *partition, id cluster.BrokerID) bool {
	_, lingers := m.lingering[id]
	mayLinger := m.partial && !m.registered(id) // lingerAbsent has not seen all partitions yet
	keepsSession := !m.kafkaDrops(p, id) && !m.live(id)
	return lingers || mayLinger || keepsSession
}

// kafkaWouldWait reports whether Kafka would still take a replica for alive and in sync that cannot lead here. Then it
// would hold no unclean election.
func (m *model) kafkaWouldWait(p *partition) bool {
	early := func(id cluster.BrokerID) bool { return m.leavesEarly(p, id) }
	return slices.ContainsFunc(p.state.ISR, early) || slices.ContainsFunc(p.state.Eligible.Replicas, early)
}

// linger notes a failed broker whose registration has ended before its session would have. The next process of a broker
// ends it, a moment before it registers with all its records.
//
// After a shutdown Kafka does not wait. But it would have a clean choice if another broker has only just been silent.
func (m *membership) linger(b *broker) {
	recent := func(id cluster.BrokerID) bool {
		other := m.brokers[id]
		return !other.shuttingDown && m.now.Before(other.lostAt.Add(m.sessionTimeout))
	}
	failed := !b.live() && (!b.shuttingDown || slices.ContainsFunc(m.brokerIDs(), recent))
	if failed {
		m.lingerFrom(b.ID, b.lostAt)
	}
}

// lingerAbsent is linger for a new controller, which cannot know when and why the whole ISR of a partition has gone.
func (m *membership) lingerAbsent(parts []*partition) {
	for _, p := range parts {
		if !slices.ContainsFunc(p.state.ISR, m.registered) {
			for _, id := range p.state.ISR {
				m.lingerFrom(id, m.now)
			}
		}
	}
}

func (m *membership) lingerFrom(id cluster.BrokerID, lostAt time.Time) {
	if until := lostAt.Add(m.sessionTimeout); m.now.Before(until) {
		m.lingering[id] = until
		m.effects.WakeAfter = health.Recheck
	}
}

// onTick holds the unclean elections that have waited for such brokers.
func (m *membership) onTick(then func()) {
	var over []cluster.BrokerID
	for id, until := range m.lingering {
		if m.now.Before(until) {
			m.effects.WakeAfter = health.Recheck
			continue
		}
		delete(m.lingering, id)
		over = append(over, id)
	}
	if len(over) == 0 {
		then()
		return
	}
	leaderless := filterPartitions(m.partitionsOn(over...), func(p *partition) bool { return p.state.Leader < 0 })
	m.elections.settle(leaderless, "broker lost", then)
}
