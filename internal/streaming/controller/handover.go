package controller

import (
	"log/slog"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

// An election loses the records with acks=1 that the next leader lacks, and doubles the unanswered ones of producers without
// idempotence. So before a planned one, the leader drains (cluster.DrainTimestamp). The controller handles other events in
// that time. A leader that does not answer is replaced as in Kafka. If an election is no longer possible after its drain, the
// controller calls the drain off, so that producers do not wait for the end of the lease.
//
// An election that has been sent can take effect at any later time, so the controller renews the leases until it has the
// ensemble's answer. It sends none while the ensemble is down: producers would wait for the whole outage.

const (
	// drainMax is a guard: a follower that does not catch up leaves the ISR sooner.
	drainMax = time.Minute
	// DefaultStopDrainMax leaves a process time for the rest of its stop.
	DefaultStopDrainMax = 20 * time.Second
	// drainAnswerMax must not let the lease of another leader end.
	drainAnswerMax = cluster.DrainLease * 2 / 3
	// drainRenewal fits twice into the rest of a lease.
	drainRenewal = cluster.DrainLease / 10
)

// Drain asks the shell to drain leaders, and then to pass it to the core as an event.
type Drain struct {
	id      cluster.DrainID // the same for all its rounds; set by the shell
	leaders []*drainedLeader
	earlier []*drainedLeader // of the rounds before
	proof   *flushProof      // the same for all its rounds; see flush.go
	flushes []*flushRequest
	limit   time.Duration
	replies bool // the reply to the request of the Step comes with that event
	then    func()
	leased  bool // the leaders keep running, so their drains end by themselves

	// Set by the shell.
	outage  time.Duration // how long it has waited for the ensemble, which does not count for the limit
	handled chan struct{} // is closed after the event's step, with all its writes
}

func (*Drain) event() {}

// CallOff asks the shell to end a drain of some partitions that keep their leader.
type CallOff struct {
	drain  cluster.DrainID
	leader cluster.Broker
	parts  []*partition // the shell reads only their names
}

type drainedLeader struct {
	broker      cluster.Broker
	all, ahead  []*partition // the shell reads only their names
	client      peers.Connection
	lags, fails bool
	confirmed   confirmation // by its last answer
}

// mustDrain reports whether a partition has a leader that can drain, and that an election would replace. With usual, the
// leader is about to stop; with withdrawn, to lose its replica.
func (m *model) mustDrain(p *partition, why intent) bool {
	leader := p.state.Leader
	if !p.known || !m.online(p.tp)(leader) || !m.brokers[leader].Ours {
		return false
	}
	if why == usual || why == withdrawn {
		return slices.ContainsFunc(without(p.state.ISR, leader), m.electable(p))
	}
	next, write := m.place(p, why)
	return write && next.Leader != leader
}

// afterDrain calls drain.then when the leaders are ready for an election: in a later step, or immediately if
// no broker has to drain or to flush. Leaders and ISRs can change in that time. If another leader then has to drain, or
// another partition to be flushed, all drain again, within the same limit.
func (s shared) afterDrain(parts func() []*partition, why intent, drain *Drain) {
	drained := s.addLeaders(drain, parts(), why)
	drain.flushes = s.flushRequests(drain.proof)
	if len(drain.leaders)+len(drain.flushes) == 0 {
		drain.then()
		return
	}
	missed := func(p *partition) bool {
		leader, listed := drained[p]
		return s.mustDrain(p, why) && (!listed || leader != p.state.Leader)
	}
	deadline := s.now.Add(drain.limit)
	elect := drain.then
	drain.leased = why != usual && len(drain.leaders) > 0 // a leader that stops takes no records again
	moves := func(p *partition) bool { return s.mustDrain(p, why) && len(s.unflushed(p, drain.proof)) == 0 }
	drain.then = func() {
		drain.proof.add(drain.flushes)
		deadline := deadline.Add(drain.outage)
		again := slices.ContainsFunc(parts(), missed) || s.missesAFlush(drain)
		if s.now.Before(deadline) && again {
			earlier := slices.Concat(drain.earlier, drain.leaders)
			s.afterDrain(parts, why, &Drain{
				id: drain.id, earlier: earlier, proof: drain.proof, limit: deadline.Sub(s.now), replies: drain.replies, then: elect,
			})
			return
		}
		if !s.now.Before(deadline) {
			s.log(slog.LevelWarn, "followers have not caught up in time: the handover can lose records with acks=1", "partitions", len(drained))
		}
		if drain.leased {
			s.callOff(drain, filterPartitions(parts(), moves))
		}
		elect()
	}
	s.effects.Drains = append(s.effects.Drains, drain)
}

// addLeaders gives a drain the partitions that need it. It returns their leaders.
func (m *model) addLeaders(drain *Drain, parts []*partition, why intent) map[*partition]cluster.BrokerID {
	drained := map[*partition]cluster.BrokerID{}
	byID := map[cluster.BrokerID]*drainedLeader{}
	for _, p := range parts {
		if !m.mustDrain(p, why) {
			continue
		}
		drained[p] = p.state.Leader
		leader := byID[p.state.Leader]
		if leader == nil {
			leader = &drainedLeader{broker: m.brokers[p.state.Leader].Broker}
			byID[p.state.Leader] = leader
			drain.leaders = append(drain.leaders, leader)
		}
		leader.all = append(leader.all, p)
		if len(p.state.AheadOf) > 0 && why != relieved { // there, no partition waits for another
			leader.ahead = append(leader.ahead, p)
		}
	}
	return drained
}

// callOff ends a drain for the partitions whose leaders stay. It comes before the elections of the others: one whose
// write fails may still take effect.
func (s shared) callOff(drain *Drain, moving []*partition) {
	settled := map[*partition]bool{}
	for _, p := range moving {
		settled[p] = true
	}
	for _, leader := range slices.Concat(drain.leaders, drain.earlier) {
		off := CallOff{drain: drain.id, leader: leader.broker}
		for _, p := range leader.all {
			if !settled[p] && p.state.Leader == leader.broker.ID && s.online(p.tp)(p.state.Leader) {
				off.parts = append(off.parts, p)
				settled[p] = true
			}
		}
		if len(off.parts) > 0 {
			s.effects.CallOffs = append(s.effects.CallOffs, off)
		}
	}
}

// existing leaves out the partitions whose deletion has begun during a drain.
func (m *model) existing(parts []*partition) []*partition {
	return filterPartitions(parts, func(p *partition) bool { return m.partition(p.tp) == p && p.topic.deletion == nil })
}
