package controller

import (
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// A leader that is ahead has acknowledged records with acks=1 that its whole ISR lacks. Kafka would sit out its silence
// for a session's timeout, and so does this controller. It keeps that time itself: a leader that has lost only its links
// or its disk keeps its session.

// reprieve is the time in which a hindered leader stays only because it is ahead. The zero value: there is no such leader.
type reprieve struct {
	leader cluster.BrokerID
	until  time.Time
	over   bool // until has passed
}

func (p *partition) isAhead() bool {
	return cluster.AheadOfAll(p.state.Leader, p.state.ISR, p.state.AheadOf)
}

// staysAhead reports whether neither a silence nor broken links move a partition.
func (p *partition) staysAhead() bool {
	over := p.reprieve.over && p.reprieve.leader == p.state.Leader
	return p.isAhead() && !over
}

// hindered reports whether a partition's leader cannot commit, by the witnesses' reports.
func (m *model) hindered(p *partition) bool {
	leader := m.brokers[p.state.Leader]
	return leader != nil && (leader.unresponsive != nil || m.linkHandicap(p, leader.ID) >= deserted)
}

// reviewReprieves begins the reprieves that are due, and forgets those that are no longer needed.
func (m *membership) reviewReprieves() {
	if len(m.health.Verdict)+m.health.Links.Len() > 0 { // a leader can get ahead at any time
		m.effects.WakeAfter = health.Recheck
	}
	for _, p := range m.unusualPartitions(func(p *partition) bool { return p.isAhead() || p.reprieve != reprieve{} }) {
		r := &p.reprieve
		switch {
		case !p.isAhead() || !m.hindered(p):
			*r = reprieve{}
		case r.until.IsZero() || r.leader != p.state.Leader:
			*r = reprieve{leader: p.state.Leader, until: m.now.Add(m.sessionTimeout)}
		}
	}
}

// sickLeave lengthens the reprieve of a leader that may only seem silent. Behind a narrow link, it needs that time to
// deliver its records.
func (m *membership) sickLeave(id cluster.BrokerID) time.Duration {
	if !m.sick(id) {
		return 0
	}
	if found := m.brokers[id].unresponsive; found != nil && found.Cause() == journal.DiskHung {
		return 0
	}
	return 2 * m.sessionTimeout
}

// endReprieves replaces the leaders whose time has run out.
func (m *membership) endReprieves(then func()) {
	m.reviewReprieves()
	over := m.unusualPartitions(func(p *partition) bool {
		r := &p.reprieve
		return !r.until.IsZero() && !r.over && !m.now.Before(r.until.Add(m.sickLeave(r.leader)))
	})
	for _, p := range over {
		p.reprieve.over = true
	}
	m.elections.settle(over, "leader that is ahead stays cut off", then)
}
