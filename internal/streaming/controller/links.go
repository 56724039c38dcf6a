package controller

import (
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// A link is broken if one responsive broker gets no answer from another. Most leaders need not move for that: they
// remove the follower beyond the link from their ISRs.

// linksBroken has the reports of all broken links.
type linksBroken struct{ links *[]journal.Silence }

func (linksBroken) event() {}

// SetBrokenLinks moves the leaders that cannot work with these links. It does not block.
func (c *Controller) SetBrokenLinks(links []journal.Silence) {
	c.inbox.push(item{event: linksBroken{&links}})
}

// hears reports whether a broker gets answers from another, as far as the controller knows.
func (m *model) hears(witness, other cluster.BrokerID) bool {
	return !slices.ContainsFunc(m.links, func(link journal.Silence) bool { return link.Witness == witness && link.Broker == other })
}

// handicap is how much broken links hinder a replica as the leader. A larger one is worse.
type handicap int

const (
	unhindered handicap = iota
	// partlyCut: it would coordinate transactions, and cannot end those with a leader beyond one of its links.
	partlyCut
	// unheard: several brokers do not hear it. Some of them may have to coordinate transactions with its partitions.
	unheard
	// deserted: most replicas of the partition do not hear it, which is never one alone.
	deserted
)

func (m *model) handicap(p *partition, id cluster.BrokerID) handicap {
	reports, replicas, atAnEnd := 0, 0, false
	for _, link := range m.links {
		atAnEnd = atAnEnd || link.Witness == id || link.Broker == id
		if link.Broker == id {
			if reports++; p.has(link.Witness) {
				replicas++
			}
		}
	}
	switch {
	case 2*replicas > len(p.assignment.Replicas):
		return deserted
	case reports > 1:
		return unheard
	case atAnEnd && p.tp.Topic == cluster.TransactionsTopic:
		return partlyCut
	}
	return unhindered
}

// eligibleUpTo is eligible without the replicas that have a worse handicap.
func (m *model) eligibleUpTo(p *partition, worst handicap) func(cluster.BrokerID) bool {
	eligible := m.eligible(p)
	return func(id cluster.BrokerID) bool { return eligible(id) && m.handicap(p, id) <= worst }
}

// noWorseThanLeader is for elections that nothing forces, and that onLinksBroken would take back. A replica that the
// leader does not hear may have a closed port, and too few witnesses.
func (m *model) noWorseThanLeader(p *partition) func(cluster.BrokerID) bool {
	if !m.leaderOnline(p) {
		return m.eligible(p)
	}
	noWorse, stays := m.eligibleUpTo(p, m.handicap(p, p.state.Leader)), m.mayMissElection(p)
	return func(id cluster.BrokerID) bool { return !stays && noWorse(id) && m.hears(p.state.Leader, id) }
}

// onLinksBroken replaces the leaders that have a handicap.
func (e *elections) onLinksBroken(links []journal.Silence) {
	e.links = links
	var ends []cluster.BrokerID
	for _, link := range links {
		ends = append(ends, link.Witness, link.Broker)
	}
	ends = slices.Compact(slices.Sorted(slices.Values(ends)))
	parts := filterPartitions(e.partitionsOn(ends...), func(p *partition) bool {
		_, possible := e.electConnected(p)
		return possible
	})
	if len(parts) > 0 {
		e.log(slog.LevelWarn, "moving leaders away from broken links", "brokers", ends, "partitions", len(parts))
		e.electWith(parts, "broken link", kerr.EligibleLeadersNotAvailable, e.electConnected, assigned, func(outcome) {}, nothing)
	}
}

// electConnected finds the in-sync replica with the least handicap, if that is less than the leader's.
func (e *elections) electConnected(p *partition) (next cluster.PartitionState, ok bool) {
	old := p.state.Leader
	if !p.known || p.topic.deletion != nil || old < 0 {
		return p.state, false
	}
	present := e.handicap(p, old)
	if present >= unheard && !e.hears(e.self, old) { // it would not learn of its successor, and still acknowledge acks=1
		return p.state, false
	}
	for worst := unhindered; worst < present && !ok; worst++ {
		next, ok = electReassign(p.assignment.Replicas, &p.state, e.eligibleUpTo(p, worst))
	}
	if ok && present >= unheard { // the new leader would first wait for the followers beyond its broken links
		next.ISR = filter(next.ISR, func(id cluster.BrokerID) bool {
			return e.hears(id, next.Leader) && (id != old || e.hears(next.Leader, old))
		})
	}
	return next, ok
}
