package controller

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// A link is broken if one responsive broker gets no answer from another. Most leaders need not move for that: they
// remove the follower beyond the link from their ISRs.

// handicap is how much broken links hinder a replica as the leader. A larger one is worse.
type handicap int

const (
	unhindered handicap = iota
	// partlyCut: it would coordinate transactions, and cannot end those with a leader beyond one of its links.
	partlyCut
	// widelyCut: several brokers do not hear it. Some of them may have to coordinate transactions with its partitions.
	widelyCut
	// deserted: most replicas of the partition do not hear it, which is never one alone.
	deserted
	// ungoverned: it could not learn of its election, or could not ask the controller to remove a follower.
	ungoverned
)

// handicap is linkHandicap, except for a leader that has to stay: see ahead.go and apache.go.
func (m *model) handicap(p *partition, id cluster.BrokerID) handicap {
	if m.health.Links.Len() == 0 {
		return unhindered
	}
	untoldApache := m.isApaches(id) && !m.health.Links.Hears(m.self, id)
	if id == p.state.Leader && (p.staysAhead() || untoldApache) {
		return unhindered
	}
	return m.linkHandicap(p, id)
}

// cutFromOnlyFollower reports whether just two members of the ISR could lead, and do not reach each other. The other one
// may then lack much of what the leader has acknowledged with acks=1, without a controller to tell. So the leader waits for a
// controller with better links.
func (m *model) cutFromOnlyFollower(p *partition) bool {
	electable := m.electable(p)
	able := filter(p.state.ISR, func(id cluster.BrokerID) bool {
		if id == p.state.Leader {
			return m.live(id)
		}
		return electable(id) && !m.bounced(p, id)
	})
	return len(able) == 2 && m.health.Links.Cut(able[0], able[1])
}

func (m *model) linkHandicap(p *partition, id cluster.BrokerID) handicap {
	links := m.health.Links
	leads := id == p.state.Leader
	replicas := 0 // that do not hear it
	for _, other := range p.assignment.Replicas {
		if !links.Hears(other, id) {
			replicas++
		}
	}
	cutFrom := func(other cluster.BrokerID) bool { return links.Cut(id, other) }
	cannotShrink := cutFrom(m.self) && slices.ContainsFunc(p.state.ISR, cutFrom) && m.reachesMost()
	switch {
	case !leads && !links.Hears(m.self, id), cannotShrink && !m.cutFromOnlyFollower(p):
		return ungoverned
	case 2*replicas > len(p.assignment.Replicas):
		return deserted
	case links.Reporters(id) > 1:
		return widelyCut
	case links.Count(id) > 0 && cluster.RulesOf(p.tp.Topic).ReachesAll:
		return partlyCut
	}
	return unhindered
}

// noWorseThanLeader is for elections that nothing forces, and that must not be taken back at once. A replica that the
// leader does not hear may have a closed port, and too few witnesses. One that does not hear the leader lacks records.
// A member that the controller cannot tell would not follow the new leader.
func (m *model) noWorseThanLeader(p *partition) func(cluster.BrokerID) bool {
	if !m.leaderOnline(p) {
		return m.electable(p)
	}
	untold := func(id cluster.BrokerID) bool { return !m.health.RecentLinks.Hears(m.self, id) }
	electable := m.electable(p)
	worst := m.handicap(p, p.state.Leader)
	stays := m.mayMissElection(p) || slices.ContainsFunc(p.state.ISR, untold)
	return func(id cluster.BrokerID) bool {
		wellLinked := m.handicap(p, id) <= worst && !m.health.RecentLinks.Cut(p.state.Leader, id)
		return !stays && electable(id) && wellLinked
	}
}

// reachesMost reports whether the controller is linked with a majority. Otherwise the fault may be its own.
func (m *model) reachesMost() bool { return 2*m.health.Links.CutFrom(m.self) < len(m.brokers) }

func (m *model) hasBetterLinkedMember(p *partition) bool {
	return m.handicap(p, p.state.Leader) > unhindered && m.best(p, filter(p.assignment.Replicas, m.electable(p))) != p.state.Leader
}

// canFollow reports whether a member stays in the ISR of a leader. After an election because of broken links, the new
// leader would first wait for the followers beyond them, and for those that the controller cannot tell.
func (m *model) canFollow(p *partition, id, leader cluster.BrokerID) bool {
	links := m.health.Links
	old := p.state.Leader
	if leader == old || leader == id || m.handicap(p, old) < widelyCut {
		return true
	}
	causedElection := id == old && !links.Hears(leader, old)
	return links.Hears(id, leader) && links.Hears(m.self, id) && !causedElection
}
