package controller

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// A sick broker is live, but much slower than the others (health/sickness.go). The finding can be wrong, and Kafka would
// keep the broker. So nothing is forced:
//
//   - It hands over its leaders, each when its followers have caught up. No election prefers it.
//   - While it is only slow, it stays in the ISRs as any follower does. Once it has been silent or has lagged, too, it is
//     only in those that need it.
//   - As a leader, it cannot make its ISR too small for acks=all: the delays are its own.

const (
	// reliefRound is how long one attempt to drain lasts. The partitions that are ready then move. Attempts overlap,
	// because a link that loses packets lets most of them fail.
	reliefRound = drainAnswerMax
	// failureMemory is for how long before its sickness was found a broker's failure counts as a part of it.
	failureMemory = 15 * time.Second
)

// relief moves the leaders away from sick brokers.
type relief struct {
	shared
	elections *elections
}

func (m *model) sick(id cluster.BrokerID) bool {
	b := m.brokers[id]
	return b != nil && m.health.Sick.Of(b.Epoch) != nil
}

// mayRelieve returns a function that reports whether a planned election may choose a replica.
func (m *model) mayRelieve(p *partition) func(cluster.BrokerID) bool {
	noWorse := m.noWorseThanLeader(p)
	return func(id cluster.BrokerID) bool { return noWorse(id) && !m.sick(id) }
}

// suffices reports whether the members of an ISR that are well can take acks=all, and are more than one.
func (m *model) suffices(p *partition, isr []cluster.BrokerID) bool {
	isWell := func(id cluster.BrokerID) bool {
		hindered := m.sick(id) || m.full(p, id) || m.bounced(p, id)
		return m.online(p.tp)(id) && !hindered
	}
	return len(filter(isr, isWell)) >= max(2, cmp.Or(p.topic.minISR, m.minISR()))
}

// staysOut reports whether a sick follower is kept out of an ISR, because the others suffice.
func (m *model) staysOut(p *partition, id cluster.BrokerID) bool {
	if !m.sick(id) || id == p.state.Leader {
		return false
	}
	onlySlow := slices.Contains(p.state.ISR, id) && !m.brokers[id].keepsFailing
	return !onlySlow && m.suffices(p, without(p.state.ISR, id))
}

// expelsTheHealthy reports whether a sick leader asks for an ISR that lacks a well member, and is too small without it.
// One beyond a broken link can never catch up, and may leave as in Kafka.
func (m *model) expelsTheHealthy(p *partition, next []cluster.BrokerID) bool {
	expelled := func(id cluster.BrokerID) bool {
		couldLead := m.online(p.tp)(id) && !m.sick(id) && !m.health.Links.Cut(p.state.Leader, id)
		return couldLead && !slices.Contains(next, id)
	}
	tooSmall := len(next) < max(2, cmp.Or(p.topic.minISR, m.minISR()))
	return m.sick(p.state.Leader) && tooSmall && slices.ContainsFunc(p.state.ISR, expelled)
}

// noteLeavers is called when a leader has removed followers from its ISR.
func (m *model) noteLeavers(before, after []cluster.BrokerID, now time.Time) {
	for _, id := range before {
		if b := m.brokers[id]; b != nil && !slices.Contains(after, id) {
			b.failedAt = now
		}
	}
}

// watch makes sure that review is called while a broker is sick.
func (r *relief) watch() {
	if len(r.health.Sick) > 0 {
		r.effects.WakeAfter = health.Recheck
	}
}

// review takes the sick brokers that keep failing out of the ISRs, and begins a round for their leaders.
func (r *relief) review(then func()) {
	for _, b := range r.brokers {
		recently := r.now.Before(b.failedAt.Add(failureMemory))
		b.keepsFailing = r.sick(b.ID) && (b.keepsFailing || recently)
	}
	if len(r.health.Sick) == 0 {
		then()
		return
	}
	r.watch()
	parts := r.partitionsOn(filter(r.brokerIDs(), r.sick)...)
	hasSpare := func(p *partition) bool {
		return slices.ContainsFunc(p.state.ISR, func(id cluster.BrokerID) bool { return r.staysOut(p, id) })
	}
	r.elections.settle(filterPartitions(parts, hasSpare), "sick broker", func() {
		r.drain(filterPartitions(r.existing(parts), func(p *partition) bool { return r.sick(p.state.Leader) }))
		then()
	})
}

func (r *relief) drain(parts []*partition) {
	drain := &Drain{limit: reliefRound, leased: true}
	r.addLeaders(drain, parts, relieved)
	if len(drain.leaders) == 0 {
		return
	}
	drain.then = func() { r.elect(drain) }
	r.effects.Drains = append(r.effects.Drains, drain)
}

// elect moves the partitions that their leaders have confirmed as drained. The others keep their leases for the next round.
func (r *relief) elect(drain *Drain) {
	var ready []*partition
	for _, leader := range drain.leaders {
		ready = append(ready, filterPartitions(r.existing(leader.all), func(p *partition) bool { return leader.hasDrained(p, r.now) })...)
	}
	if len(ready) == 0 {
		return
	}
	r.log(slog.LevelWarn, "moving leaders away from a sick broker", "partitions", len(ready))
	decide := func(p *partition) (cluster.PartitionState, bool, error) {
		next, write := r.place(p, relieved)
		return next, write && r.sick(p.state.Leader), nil
	}
	r.elections.states.change(ready, decide, func(o outcome) { r.elections.adjusted(o, "sick broker") }, nothing)
}
