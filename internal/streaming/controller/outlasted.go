package controller

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// A member of the ISR that has gone silent without a verdict may have lost its power. If another member has outlasted it
// (health.Order), that one has flushed every committed record, and Kafka would wait for it. So:
//
//   - When the survivors fail, too, the outlasted members leave the ISR and become eligible. That stores the order for
//     later controllers: a broker that returns often takes the role, and has not seen it.
//   - If such a replica has restarted, it is no member for an inquiry until the survivors have answered.
//
// Nothing is stored while a survivor answers. If the controller loses its power with that one, as when the batteries of
// all brokers run out, the partition continues without a machine that does not boot.

// withoutOutlasted returns the state that stores the order of failures, and whether that is due.
func (m *model) withoutOutlasted(p *partition) (next cluster.PartitionState, due bool) {
	if len(m.health.Order) == 0 {
		return p.state, false
	}
	outlasted := func(id cluster.BrokerID) bool { return m.health.Order.Outlasted(id, &p.state) }
	answers := func(id cluster.BrokerID) bool {
		return m.online(p.tp)(id) && !m.logUnknown(p, id) && m.health.RecentLinks.Hears(m.self, id)
	}
	next = ledBy(p.state, cluster.NoBroker)
	next.ISR = slices.DeleteFunc(slices.Clone(p.state.ISR), outlasted)
	if len(next.ISR) == len(p.state.ISR) || !slices.ContainsFunc(next.ISR, p.has) || slices.ContainsFunc(next.ISR, answers) {
		return p.state, false
	}
	if !next.Eligible.Any() { // otherwise nothing has been committed since the list began, and its offset holds
		next.Eligible = cluster.Eligible{Replicas: filter(p.state.ISR, outlasted), AsOf: p.state.AsOf, MinEnd: cluster.Outlasted, Silent: true}
	}
	if slices.Contains(next.ISR, p.state.Leader) && m.leaderOnline(p) { // it may run, and have records with acks=1
		next.Leader = p.state.Leader
		return next, m.continuesISR(p, &next)
	}
	return next, true
}
