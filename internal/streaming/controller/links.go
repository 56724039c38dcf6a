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

// deserted reports whether most replicas of a partition do not hear one of them. One replica is never enough for that.
func (m *model) deserted(p *partition, id cluster.BrokerID) bool {
	deaf := func(other cluster.BrokerID) bool { return !m.hears(other, id) }
	return len(m.links) > 0 && 2*len(filter(p.assignment.Replicas, deaf)) > len(p.assignment.Replicas)
}

// stranded reports whether broken links keep a replica from doing a leader's work. A coordinator of transactions needs
// all its links: it cannot end a transaction without the leaders of its partitions.
func (m *model) stranded(p *partition, id cluster.BrokerID) bool {
	endsThere := func(link journal.Silence) bool { return link.Witness == id || link.Broker == id }
	return m.deserted(p, id) || p.tp.Topic == cluster.TransactionsTopic && slices.ContainsFunc(m.links, endsThere)
}

// connected is eligible without the stranded replicas.
func (m *model) connected(p *partition) func(cluster.BrokerID) bool {
	eligible := m.eligible(p)
	return func(id cluster.BrokerID) bool { return eligible(id) && !m.stranded(p, id) }
}

// onLinksBroken replaces the stranded leaders.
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

// electConnected finds a successor for a stranded leader.
func (e *elections) electConnected(p *partition) (next cluster.PartitionState, ok bool) {
	old := p.state.Leader
	if !p.known || p.topic.deletion != nil || old < 0 || !e.stranded(p, old) {
		return p.state, false
	}
	next, ok = electReassign(p.assignment.Replicas, &p.state, e.connected(p))
	if !e.deserted(p, old) {
		return next, ok
	}
	if !e.hears(e.self, old) { // it would not learn of its successor, and continue to acknowledge records with acks=1
		return p.state, false
	}
	if eligible := e.eligible(p); !ok { // a coordinator that ends only some transactions is better than none
		next, ok = electReassign(p.assignment.Replicas, &p.state, func(id cluster.BrokerID) bool { return eligible(id) && !e.deserted(p, id) })
	}
	if ok {
		next.ISR = filter(next.ISR, func(id cluster.BrokerID) bool { return id != old && e.hears(id, next.Leader) })
	}
	return next, ok
}
