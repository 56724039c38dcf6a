package controller

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// A registration does not show that a broker is alive. It may have lost power, and the end of its log. If the ISR shrank
// to such a broker, the partition would wait for it, and then forget what the other members had. So the controller
// removes members only if one that stays vouches for the smaller ISR. Otherwise it holds the ISR, tells the leader its
// role, and shrinks the ISR when a member answers.
//
// Among understudy's brokers, one answer to this controller is enough: an inquiry also asks the replicas outside the ISR.
// It cannot compare their logs with Apache's. So an ISR with Apache's broker needs a new answer each time.
//
// So does an ISR that becomes too small to commit sooner than in Kafka. The members that leave it stay eligible, and
// their list needs the committed offset from the leader's answer. If the leader has failed with them, they stay in the ISR.

// vouches reports whether a member of the ISR is known to have been alive recently enough.
func (m *model) vouches(p *partition, id cluster.BrokerID) bool {
	if id != m.self && slices.ContainsFunc(p.state.ISR, func(member cluster.BrokerID) bool { return !m.ours[member] }) {
		return false
	}
	b := m.brokers[id]
	self := m.brokers[m.self]
	if b == nil {
		return false
	}
	if b.answered {
		return true
	}
	// An ensemble that returns from an outage has the registrations of dead machines for a whole session timeout.
	// They are older than that of a member that has restarted, or than the controller's.
	if slices.ContainsFunc(p.state.ISR, func(member cluster.BrokerID) bool { return m.bounced(p, member) }) {
		return m.bounced(p, id)
	}
	return self == nil || b.Epoch >= self.Epoch
}

// keepISR gives the next state the present ISR, unless a member vouches for its own. It reports whether that leaves
// anything to write.
func (m *model) keepISR(p *partition, next *cluster.PartitionState) (write bool) {
	if len(next.ISR) == len(p.state.ISR) || !slices.Contains(p.state.ISR, next.Leader) {
		return true
	}
	vouched := slices.ContainsFunc(next.ISR, func(id cluster.BrokerID) bool { return m.vouches(p, id) && !m.mayHaveFailedFirst(p, next, id) })
	if vouched && !m.beginsListEarly(p, next) {
		return true
	}
	next.ISR = p.state.ISR
	return next.Leader != p.state.Leader
}

// mayHaveFailedFirst reports whether a member that would stay may have gone silent before one that leaves the ISR sooner
// than in Kafka. Kafka would then keep the other one. A new controller has no word of that if it was cut off itself.
func (m *model) mayHaveFailedFirst(p *partition, next *cluster.PartitionState, id cluster.BrokerID) bool {
	reported := m.health.RecentLinks.Reporters(id) > 0
	unknown := len(next.ISR) == 1 && !m.brokers[id].answered
	leavesEarly := func(member cluster.BrokerID) bool {
		return !slices.Contains(next.ISR, member) && m.leavesEarly(p, member)
	}
	mayBeSilent := id != m.self && (reported || unknown)
	return mayBeSilent && slices.ContainsFunc(p.state.ISR, leavesEarly)
}

// beginsListEarly reports whether the next state has a new list of eligible replicas, with one that Kafka would keep in the ISR.
func (m *model) beginsListEarly(p *partition, next *cluster.PartitionState) bool {
	early := func(id cluster.BrokerID) bool { return m.leavesEarly(p, id) || !m.kafkaDrops(p, id) }
	return !p.state.Eligible.Any() && slices.ContainsFunc(m.stillEligible(p, next).Replicas, early)
}

// withoutHold returns the state that a partition with a leader would have if its ISR were not held.
func (e *elections) withoutHold(p *partition) (next cluster.PartitionState, held bool) {
	if !p.exists() || !e.hasMemberToDrop(p) || !e.leaderOnline(p) {
		return p.state, false
	}
	return e.choose(p, usual)
}

// askIfHeld sends an unchanged state to a leader whose answer lets the ISR shrink.
func (e *elections) askIfHeld(p *partition) {
	if next, held := e.withoutHold(p); held {
		e.tellLeader([]cluster.BrokerID{next.Leader}, p, false)
	}
}

// release shrinks the held ISRs in which a broker stays that has just shown that it is alive. committed has
// the offsets that it has named as a leader; it is nil for one that stops, and cannot be asked again.
func (m *membership) release(id cluster.BrokerID, parts []*partition, committed map[*partition]cluster.Offset, done func()) {
	decide := func(p *partition) (cluster.PartitionState, bool, error) {
		next, held := m.elections.withoutHold(p)
		write := held && slices.Contains(next.ISR, id)
		if write && committed != nil && m.beginsListEarly(p, &next) {
			next.Eligible = m.stillEligible(p, &next)
			next.Eligible.MinEnd, write = committed[p]
		}
		return next, write, nil
	}
	parts = filterPartitions(parts, func(p *partition) bool {
		_, write, _ := decide(p)
		return write
	})
	m.states.change(parts, decide, func(o outcome) { m.elections.adjusted(o, "broker answered") }, func() {
		m.reassignments.complete(parts, done) // one may have waited for a full replica to leave
	})
}
