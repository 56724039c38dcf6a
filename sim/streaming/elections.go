package streaming

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// replicaWait is controller.Settings.ReplicaWait.
const replicaWait = 3 * time.Second

// The states in which a run ends early, because nothing that follows could be judged.
const (
	endNoCopy = "the faults have destroyed every copy of a committed record"
	endAway   = "every complete replica was away for longer than the controller waits"
	endDamage = "a damaged log leads, and no other replica has records"
)

// earlyEnds has their limits, in runs of a thousand.
var earlyEnds = map[string]int{endNoCopy: 10, endAway: 5, endDamage: 3}

// hasRegisteredBy reports whether a controller that knew the registrations up to one could know a process of
// the broker. After a restore, the processes from before it do not count.
func (b *broker) hasRegisteredBy(known cluster.BrokerEpoch) bool {
	return b.epoch > 0 && b.epoch <= known || b.formerEpoch > 0 && b.formerEpoch <= known
}

// lostDataSince reports whether a state counts on the broker's last process, which has lost data. The leader
// may still go by that one's fetches.
func (b *broker) lostDataSince(state *cluster.PartitionState) bool {
	return !b.w.config.durable && b.powerLost > 0 && b.powerLost == b.formerEpoch && (b.epoch < 0 || b.epoch > state.AsOf)
}

// checkISR checks that the members of a new state's ISR have all committed records.
func (c *checker) checkISR(p *partitionTruth, before, state *cluster.PartitionState) {
	elected := state.Leader >= 0 && (before == nil || before.Leader != state.Leader)
	for _, id := range state.ISR {
		b := c.w.brokers[id-1]
		// It was taken in while it had everything, and has lost its power since. That is as if it had
		// lost it a moment later, in the ISR.
		lostSince := b.powerLost >= c.believed[id]
		if lostSince && (!p.holds(id) || b.lostDataSince(state)) {
			b.lostData = b.lostData || !c.w.config.durable
		}
		if b.healed && state.Predates(b.epoch) && !p.holds(id) {
			b.lostData = true // the same, but damage has cost it the end of its log
		}
		// Without a leader, the ISR of a half cancelled reassignment stays until the next election.
		if !slices.Contains(p.replicas, id) && (state.Leader >= 0 || before == nil || !slices.Contains(before.ISR, id)) {
			c.w.Fail("state-node", "%v: %d of the ISR %v is not assigned %v", p, id, state.ISR, p.replicas)
		}
		leads := elected && id == state.Leader && !lostSince
		wasLeaderless := before != nil && before.Leader < 0
		if leads && wasLeaderless && b.corrupted && len(p.ledger) == 0 && c.onlyDamagedRecords(p, b) {
			c.w.Stop(endDamage)
		}
		if !p.holds(id) && !b.corrupted && (leads || !b.lostData) {
			c.stopIfUnavoidable(p, before, state)
			c.w.Fail("committed-lost", "%v: broker %d comes into the ISR %v (leader %d, epoch %d) and does not have all of %d committed records",
				p, id, state.ISR, state.Leader, state.LeaderEpoch, len(p.ledger))
		}
	}
}

// eligibleWithoutRestart returns the replicas outside the ISR that the controller would elect without a wait.
func (p *partitionTruth) eligibleWithoutRestart(w *world) []cluster.BrokerID {
	list := p.state().Eligible
	return slices.DeleteFunc(slices.Clone(list.Replicas), func(id cluster.BrokerID) bool {
		b := w.brokers[id-1]
		return !b.registered || b.epoch > list.AsOf || b.offline(p.tp) || !slices.Contains(p.replicas, id)
	})
}

// onlyDamagedRecords reports whether a broker has records of a partition that cannot be read, and the others
// have none. They cannot tell whether they never had any or have lost them, so the damaged log leads.
func (c *checker) onlyDamagedRecords(p *partitionTruth, b *broker) bool {
	if b.logs == nil {
		return false
	}
	log := p.logOf(b)
	return log != nil && len(p.mirror(b.id).entries) < int(log.EndOffset()) &&
		!slices.ContainsFunc(p.replicas, func(id cluster.BrokerID) bool { return id != b.id && len(p.mirror(id).entries) > 0 })
}

// stopIfUnavoidable ends the run if an election loses records that the controller could not save.
func (c *checker) stopIfUnavoidable(p *partitionTruth, before, state *cluster.PartitionState) {
	if before == nil || before.Leader >= 0 {
		return // the controller has not asked the replicas
	}
	lostData := func(id cluster.BrokerID) bool { return c.w.brokers[id-1].lostData }
	if !slices.ContainsFunc(p.replicas, p.holds) {
		if slices.ContainsFunc(p.replicas, lostData) {
			c.w.Stop(endNoCopy)
		}
		return
	}
	available := func(id cluster.BrokerID) bool {
		b := c.w.brokers[id-1]
		return p.holds(id) && b.registered && !b.offline(p.tp) && b.epoch <= state.AsOf && c.w.ensemble.sessions[b.session] != nil
	}
	waited := c.w.Now()-p.leaderlessSince >= replicaWait*100/105 // a clock can be that fast
	// Only the simulator can have made the ISR wrong: by a backup, or by taking records from its members.
	misled := p.fromBackup || !slices.ContainsFunc(before.ISR, func(id cluster.BrokerID) bool { return !lostData(id) })
	if waited && misled && !slices.ContainsFunc(p.replicas, available) {
		c.w.Stop(endAway)
	}
}

// survivesElsewhere reports whether all committed records would survive the loss of a broker's disk, in
// replicas that need not be in sync or running.
func (c *checker) survivesElsewhere(b *broker) bool {
	return !c.fragile() && !slices.ContainsFunc(c.parts, func(p *partitionTruth) bool {
		return !p.deleting && (p.state() == nil || p.moving || !slices.ContainsFunc(p.replicas, func(id cluster.BrokerID) bool {
			other := c.w.brokers[id-1]
			return other != b && p.holds(id) && other.keepsRecords()
		}))
	})
}

// keepsRecords reports whether no fault has taken records from the broker, or will with its next write.
func (b *broker) keepsRecords() bool {
	return !b.lostData && !b.failed && b.deadDir == "" && !b.diskFault.badSync
}

// acceptLosses is the operator, who looks every second. If the faults have taken records from all members of
// an ISR, the controller may refuse to elect. Then the operator starts all replicas, gives them time to answer,
// and asks for an unclean election. That must still find the furthest log.
func (w *world) acceptLosses(ready map[*partitionTruth]int) {
	w.After(time.Second, func() { w.acceptLosses(ready) })
	request := kmsg.NewPtrElectLeadersRequest()
	request.Version, request.ElectionType = 1, 1
	for _, p := range w.check.parts {
		away := func(id cluster.BrokerID) bool {
			b := w.brokers[id-1]
			return !b.registered || b.paused || b.offline(p.tp)
		}
		sound := func(id cluster.BrokerID) bool { return !w.brokers[id-1].doubts(p) }
		state := p.state()
		if p.deleting || state == nil || state.Leader >= 0 || slices.ContainsFunc(p.replicas, away) || slices.ContainsFunc(state.ISR, sound) {
			delete(ready, p)
		} else if ready[p]++; ready[p] > 4 {
			w.Trace("operator", "asks for an unclean election of %v", p)
			w.Counts["unclean elections"]++
			request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: p.tp.Topic, Partitions: []int32{p.tp.Partition}})
		}
	}
	w.askToElect(request)
}

func (w *world) askToElect(request *kmsg.ElectLeadersRequest) {
	for _, b := range w.brokers {
		if len(request.Topics) > 0 && b.controls() {
			b.step(func() { b.serving.Controller.ElectLeaders(request, func(*kmsg.ElectLeadersResponse) {}) })
		}
	}
}

// doubts reports whether a broker has a reason to doubt its log: it lacks committed records, or it is empty.
func (b *broker) doubts(p *partitionTruth) bool {
	return !p.holds(b.id) || len(p.mirror(b.id).entries) == 0
}
