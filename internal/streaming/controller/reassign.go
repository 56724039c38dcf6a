package controller

import (
	"bytes"
	"errors"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
)

// reassignments moves partitions to other brokers (KIP-455).
//
// During a reassignment, the topic's znode lists the union of the old and the new replicas, and
// which of them are being added or removed. The leader learns of the union in a new leader epoch.
// When all target replicas are in sync (mayEnd has the exception), one of them becomes the leader if
// none is. They fsync their logs (flush.go), and the removed replicas leave the ISR and are deleted.
// Then the znode lists only the target.
type reassignments struct {
	shared
	states *stateWriter
	ask    func() // inquiries.ask, for the added replicas of a partition without a leader
	// zkMoves is the unfinished rest of /admin/reassign_partitions; nil if the znode does not
	// exist.
	zkMoves map[cluster.TopicPartition][]cluster.BrokerID
	// zkWritten is what this controller has last written to that znode.
	zkWritten []byte
	// draining has the moves that end when their leaders have drained, and their replicas have flushed.
	draining map[*partition]bool
}

// reassigned returns the assignment during a move from the current one to target.
//
// A partition without a leader keeps the replicas that an earlier move was adding, until this move ends. An election
// asks only assigned replicas, and any of them may have the furthest log: brokers that die together leave the ISR
// one by one. Such a replica is listed as both added and removed, so it is in neither the origin nor the target.
// A move to another target also keeps them if no other replica is in sync.
func (p *partition) reassigned(target []cluster.BrokerID) registry.Assignment {
	origin := p.assignment.Origin()
	next := registry.Assignment{Replicas: slices.Clone(target)}
	kept := origin
	remains := func(id cluster.BrokerID) bool { return slices.Contains(origin, id) || slices.Contains(target, id) }
	dropsWholeISR := !slices.Equal(target, origin) && !slices.ContainsFunc(p.state.ISR, remains)
	if p.known && (p.state.Leader < 0 || dropsWholeISR) {
		kept = p.assignment.Replicas
	}
	for _, id := range kept {
		if !slices.Contains(target, id) {
			next.Replicas = append(next.Replicas, id)
			next.Removing = append(next.Removing, id)
		}
	}
	for _, id := range next.Replicas {
		if !slices.Contains(origin, id) {
			next.Adding = append(next.Adding, id)
		}
	}
	return next
}

type move struct {
	p      *partition
	target []cluster.BrokerID
	before registry.Assignment
	refuse func(error) // reports a refusal to the client; may be nil
}

// dropsLeader reports whether a move cancels or replaces the one that has added the partition's leader.
func (m move) dropsLeader() bool {
	return m.p.known && m.p.state.Leader >= 0 && !slices.Contains(m.p.reassigned(m.target).Replicas, m.p.state.Leader)
}

// drainAndStart is start for moves that can drop an in-sync replica. It may call done in a later step. replies says that
// done answers a request.
func (r *reassignments) drainAndStart(moves []move, replies bool, done func()) {
	dropping := func() (parts []*partition) {
		for _, m := range moves {
			if m.dropsLeader() && r.recheck(m) == nil {
				parts = append(parts, m.p)
			}
		}
		return parts
	}
	proof := proofForStart(moves)
	r.afterDrain(dropping, withdrawn, &Drain{limit: drainMax, replies: replies, proof: proof, then: func() {
		r.start(slices.DeleteFunc(moves, func(m move) bool {
			err := r.recheck(m)
			if unflushed := r.unflushed(m.p, proof); err == nil && len(unflushed) > 0 {
				err = refusal.New(kerr.RequestTimedOut, "The brokers %v have not confirmed that %v is on their disks. Try again.", unflushed, m.p.tp)
			}
			if err != nil {
				r.refuse(m, err)
			}
			return err != nil
		}), done)
	}})
}

// recheck returns why a move is no longer possible after a drain.
func (r *reassignments) recheck(m move) error {
	if len(r.existing([]*partition{m.p})) == 0 {
		return refusal.New(kerr.UnknownTopicOrPartition, "%v does not exist.", m.p.tp)
	}
	return checkTarget(m.p, m.target)
}

func (r *reassignments) refuse(m move, err error) {
	delete(r.zkMoves, m.p.tp)
	if m.refuse != nil {
		m.refuse(err)
	}
}

// start begins reassignments. It writes the topics' znodes, tells the replicas, and deletes the
// replicas that an overridden reassignment was adding. A reassignment whose target is in sync
// already completes immediately.
func (r *reassignments) start(moves []move, done func()) {
	topics := map[*topic]bool{}
	for i := range moves {
		m := &moves[i]
		m.before = m.p.assignment
		r.assign(m.p, m.p.reassigned(m.target))
		topics[m.p.topic] = true
	}
	r.writeTopics(topics, func(failed map[*topic]error) {
		moves = r.undoTooLarge(moves, failed)
		parts := make([]*partition, len(moves))
		dropped := map[*partition][]cluster.BrokerID{}
		var waiting []*partition
		for i, m := range moves {
			r.log(slog.LevelInfo, "reassignment started", "topic", m.p.tp.Topic, "partition", m.p.tp.Partition,
				"from", m.before.Replicas, "to", m.target)
			if m.p.known && m.p.state.Leader < 0 { // no new state may follow that would tell of the new order
				r.tellAllBrokers(m.p)
			}
			parts[i] = m.p
			dropped[m.p] = m.p.unassigned(m.before.Replicas)
			if len(dropped[m.p]) > 0 || !inSync(m.p) || !m.p.assignment.Reassigning() {
				waiting = append(waiting, m.p)
			}
		}
		r.announceWithout(waiting, dropped, func() {
			if slices.ContainsFunc(parts, func(p *partition) bool { return p.state.Leader < 0 }) {
				r.ask()
			}
			r.complete(parts, func() { r.dropFinished(parts, done) })
		})
	})
}

// dropFinished takes the moves out of the znode that had nothing to add or remove, and so ended with their start.
func (r *reassignments) dropFinished(parts []*partition, done func()) {
	planned := len(r.zkMoves)
	for _, p := range parts {
		if !p.assignment.Reassigning() {
			delete(r.zkMoves, p.tp)
		}
	}
	if len(r.zkMoves) == planned {
		done()
		return
	}
	r.executeIgnoring(r.zkMoveWrites(), done)
}

func (p *partition) unassigned(replicas []cluster.BrokerID) []cluster.BrokerID {
	return filter(replicas, func(id cluster.BrokerID) bool { return !p.has(id) })
}

// undoTooLarge reverts and refuses the moves of topics whose znodes were too large for the
// ensemble. During a reassignment they list both old and new replicas.
func (r *reassignments) undoTooLarge(moves []move, failed map[*topic]error) []move {
	return slices.DeleteFunc(moves, func(m move) bool {
		err := failed[m.p.topic]
		if !errors.Is(err, registry.ErrTooLarge) {
			return false
		}
		r.assign(m.p, m.before)
		r.refuse(m, refusal.New(kerr.PolicyViolation, "The reassignment of topic '%s' is %s. Move fewer of its partitions at once.", m.p.tp.Topic, err))
		return true
	})
}

func inSync(p *partition) bool {
	for _, id := range p.assignment.Target() {
		if !slices.Contains(p.state.ISR, id) {
			return false
		}
	}
	return p.known
}

// mayEnd reports whether a partition has a reassignment that need not wait any longer.
func (r *reassignments) mayEnd(p *partition) bool {
	if !p.assignment.Reassigning() || p.topic.deletion != nil || r.partial {
		return false
	}
	return inSync(p) || r.onlyFullReplicasLag(p)
}

// onlyFullReplicasLag reports whether a move waits only for replicas that it keeps, whose disks are full, and risks
// nothing if it ends without them. They cannot catch up before other moves make room, and those may wait for this one.
//
// The ISR must stay as it is, and each deleted replica must have a replacement in it. So no committed record has
// fewer copies than before the move. The ISR must also be beyond doubt: if its members are away or have restarted, or
// an election has just left a single one, a removed replica may have records that they lack.
func (r *reassignments) onlyFullReplicasLag(p *partition) bool {
	at := &p.assignment
	isr := p.state.ISR
	online := r.online(p.tp)
	hasLeader := p.known && p.state.Leader >= 0
	if !hasLeader || len(isr) < 2 || len(at.Adding) < len(at.Removing) {
		return false
	}
	target := at.Target()
	mayLeave := func(id cluster.BrokerID) bool { return !slices.Contains(target, id) || !online(id) || r.bounced(p, id) }
	awaited := func(id cluster.BrokerID) bool {
		onlyLacksRoom := !slices.Contains(at.Adding, id) && online(id) && r.full(p, id)
		return !slices.Contains(isr, id) && !onlyLacksRoom
	}
	return !slices.ContainsFunc(isr, mayLeave) && !slices.ContainsFunc(target, awaited)
}

// announce raises the leader epochs, and notifies all replicas of the union. It marks added
// replicas as new, so that they may create an empty log. An added replica that is already in sync
// is not new: this controller continues a reassignment. If the broker lacks the log, the log may be
// in a failed directory.
func (r *reassignments) announce(parts []*partition, done func()) {
	bump := func(p *partition) (cluster.PartitionState, bool, error) { return r.keepAssigned(p), p.known, nil }
	r.states.change(parts, bump, func(o outcome) {
		if o.err == nil && o.written {
			r.tellLeader(o.p.assignment.Origin(), o.p, false)
			for _, id := range o.p.assignment.Adding {
				r.tellLeader([]cluster.BrokerID{id}, o.p, !slices.Contains(o.p.state.ISR, id))
			}
		}
	}, done)
}

// keepAssigned returns the state with the next leader epoch and without replicas that are no longer
// assigned: their reassignment was cancelled or overridden. checkTarget has ensured that an ISR
// member remains.
func (r *reassignments) keepAssigned(p *partition) cluster.PartitionState {
	next := p.state
	next.LeaderEpoch++
	if isr := filter(next.ISR, p.has); len(isr) > 0 {
		next.ISR = isr
	}
	if next.Leader >= 0 && !slices.Contains(next.ISR, next.Leader) {
		next.Leader = r.best(p, filter(p.assignment.Replicas, r.electable(p)))
	}
	return next
}

// errMoveWaits means that a partition's state has changed, so that its reassignment may not end after all.
var errMoveWaits = errors.New("the in-sync replicas have changed")

// complete ends the reassignments that may end. Those that remove a replica end in a later step.
func (r *reassignments) complete(parts []*partition, done func()) {
	proof := proofForEnd()
	flushed := func(p *partition) bool { return len(r.unflushed(p, proof)) == 0 }
	var now, later []*partition
	for _, p := range parts {
		switch {
		case !r.mayEnd(p):
		case !r.mustDrain(p, moved) && flushed(p):
			now = append(now, p)
		case !r.draining[p]:
			r.draining[p] = true
			later = append(later, p)
		}
	}
	if len(later) > 0 {
		proof.parts = later
		left := func() []*partition { return filterPartitions(r.existing(later), r.mayEnd) }
		r.afterDrain(left, moved, &Drain{limit: drainMax, proof: proof, then: func() {
			for _, p := range later {
				delete(r.draining, p)
			}
			waiting := slices.DeleteFunc(left(), flushed)
			r.end(filterPartitions(left(), flushed), func() { r.complete(waiting, nothing) })
		}})
	}
	r.end(now, done)
}

// end is complete without a drain.
func (r *reassignments) end(parts []*partition, done func()) {
	ready := filterPartitions(parts, r.mayEnd)
	finish := func(p *partition) (cluster.PartitionState, bool, error) {
		if !r.mayEnd(p) { // the state was read again after a conflict
			return p.state, false, errMoveWaits
		}
		next, ok := r.place(p, moved)
		if !ok {
			return p.state, false, noLeader(p, kerr.LeaderNotAvailable)
		}
		return next, true, nil
	}
	topics := map[*topic]bool{}
	r.states.change(ready, finish, func(o outcome) {
		if o.err != nil {
			r.log(slog.LevelWarn, "cannot complete a reassignment yet", "topic", o.p.tp.Topic, "partition", o.p.tp.Partition, "error", o.err)
			return
		}
		removing := o.p.assignment.Removing
		r.assign(o.p, registry.Assignment{Replicas: o.p.assignment.Target()})
		topics[o.p.topic] = true
		r.tellLeader(o.p.assignment.Replicas, o.p, false)
		for _, id := range removing {
			r.tellStop(id, o.p, true)
		}
		delete(r.zkMoves, o.p.tp)
		r.log(slog.LevelInfo, "reassignment completed", "topic", o.p.tp.Topic, "partition", o.p.tp.Partition, "replicas", o.p.assignment.Replicas)
	}, func() {
		if len(topics) == 0 {
			done()
			return
		}
		r.writeTopics(topics, func(map[*topic]error) { r.executeIgnoring(r.zkMoveWrites(), done) })
	})
}

// abandon ends the reassignments of the topics that are being deleted, and returns the writes for that. A deletion
// can wait long for a broker, so it must not hold up other moves. The assignments keep all replicas that it has to delete.
func (r *reassignments) abandon() []registry.Op {
	before := len(r.zkMoves)
	maps.DeleteFunc(r.zkMoves, func(tp cluster.TopicPartition, _ []cluster.BrokerID) bool {
		t := r.topics[tp.Topic]
		return t != nil && t.deletion != nil
	})
	if len(r.zkMoves) == before {
		return nil
	}
	return r.zkMoveWrites()
}

// zkMoveWrites returns the operations that bring /admin/reassign_partitions up to date.
func (r *reassignments) zkMoveWrites() []registry.Op {
	switch {
	case r.zkMoves == nil:
		return nil
	case len(r.zkMoves) == 0:
		r.zkMoves = nil
		return []registry.Op{{Kind: registry.OpDelete, Path: registry.PathReassignPartitions, Version: registry.AnyVersion}}
	}
	r.zkWritten = registry.EncodeReassignments(r.zkMoves)
	return []registry.Op{{Kind: registry.OpSet, Path: registry.PathReassignPartitions, Data: r.zkWritten, Version: registry.AnyVersion}}
}

// takeOver continues the reassignments of earlier controllers. It also finishes cancellations. If the controller that
// cancelled a reassignment could not write the partition's state, the ISR still has a broker that is not assigned.
func (r *reassignments) takeOver(done func()) {
	var waiting []*partition
	cancelled := map[*partition][]cluster.BrokerID{}
	r.eachPartition(func(p *partition) {
		removed := p.unassigned(p.state.ISR)
		unfinished := len(removed) > 0 || (p.assignment.Reassigning() && !inSync(p))
		if p.exists() && unfinished {
			waiting = append(waiting, p)
			cancelled[p] = removed
		}
	})
	ready := r.unusualPartitions(r.mayEnd)
	r.announceWithout(waiting, cancelled, func() { r.complete(ready, done) })
}

// resume ends the reassignments that have waited for brokers to start.
func (r *reassignments) resume(done func()) { r.complete(r.unusualPartitions(r.mayEnd), done) }

// announceWithout is announce, and then deletes the replicas that cancellations have left, once they are out
// of the ISR. If the partition has had no leader, they only stop: they may have the only copies of its records.
func (r *reassignments) announceWithout(parts []*partition, cancelled map[*partition][]cluster.BrokerID, done func()) {
	led := map[*partition]bool{}
	for _, p := range parts {
		led[p] = p.state.Leader >= 0 || !p.known
	}
	r.announce(parts, func() {
		for _, p := range parts {
			for _, id := range cancelled[p] {
				if slices.Contains(p.state.ISR, id) {
					continue
				}
				r.tellStop(id, p, led[p])
				if !led[p] {
					r.log(slog.LevelWarn, "a dropped replica keeps its folder, because the partition has no leader",
						"topic", p.tp.Topic, "partition", p.tp.Partition, "broker", id)
				}
			}
		}
		done()
	})
}

// onPlanChanged follows every change of /admin/reassign_partitions: operators also replace a plan that is stuck.
func (r *reassignments) onPlanChanged() {
	r.executeIgnoring([]registry.Op{{Kind: registry.OpExists, Path: registry.PathReassignPartitions, Watch: true}}, func() { r.read(nothing) })
}

// read serves old tools, which write their reassignments to a znode. They take its deletion for success,
// so a move to a broker that is down stays there until the broker has returned and caught up.
func (r *reassignments) read(then func()) {
	r.execute([]registry.Op{{Kind: registry.OpGet, Path: registry.PathReassignPartitions}}, func(results []registry.OpResult) {
		if results[0].Err != nil {
			r.zkMoves = nil
			then()
			return
		}
		if r.zkMoves != nil && bytes.Equal(results[0].Data, r.zkWritten) {
			then()
			return
		}
		wanted, err := registry.DecodeReassignments(results[0].Data)
		if err != nil {
			r.log(slog.LevelWarn, "ignoring unreadable reassignments", "error", err)
		}
		r.zkMoves = map[cluster.TopicPartition][]cluster.BrokerID{}
		var moves []move
		for _, tp := range slices.SortedFunc(maps.Keys(wanted), cluster.TopicPartition.Compare) {
			p := r.partition(tp)
			if p == nil || p.topic.deletion != nil {
				continue
			}
			target := wanted[tp]
			if err := checkTarget(p, target); err != nil {
				r.log(slog.LevelWarn, "dropping an invalid reassignment", "topic", p.tp.Topic, "partition", p.tp.Partition, "error", err)
				continue
			}
			if slices.Equal(target, p.assignment.Target()) && !p.assignment.Reassigning() {
				continue
			}
			r.zkMoves[p.tp] = target
			moves = append(moves, move{p: p, target: target})
		}
		r.executeIgnoring(r.zkMoveWrites(), func() {
			drains := slices.ContainsFunc(moves, func(m move) bool { return m.dropsLeader() && r.mustDrain(m.p, withdrawn) })
			if !drains && len(r.flushRequests(proofForStart(moves))) == 0 {
				r.start(moves, then)
				return
			}
			r.drainAndStart(moves, false, func() { r.executeIgnoring(r.zkMoveWrites(), nothing) })
			then() // a new controller's work must not wait for a drain
		})
	})
}

func checkTarget(p *partition, target []cluster.BrokerID) error {
	seen := map[cluster.BrokerID]bool{}
	for _, id := range target {
		if id < 0 || seen[id] {
			return refusal.New(kerr.InvalidReplicaAssignment, "Replica list %v has a negative or repeated broker.", target)
		}
		seen[id] = true
	}
	if len(target) == 0 {
		return refusal.New(kerr.InvalidReplicaAssignment, "Empty replica list.")
	}
	// Kafka accepts this target, and deletes the last replica that has all committed records.
	next := p.reassigned(target)
	if p.known && !slices.ContainsFunc(p.state.ISR, func(id cluster.BrokerID) bool { return slices.Contains(next.Replicas, id) }) {
		return refusal.New(kerr.InvalidReplicaAssignment, "None of the in-sync replicas %v would remain.", p.state.ISR)
	}
	return nil
}

func (r *reassignments) onAlter(request *kmsg.AlterPartitionAssignmentsRequest) {
	response := request.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	planned := len(r.zkMoves)
	var moves []move
	for _, t := range request.Topics {
		answered := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic}
		for _, part := range t.Partitions {
			answer := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			answer.Partition = part.Partition
			m, err := r.parseMove(cluster.TopicPartition{Topic: t.Topic, Partition: part.Partition}, part.Replicas)
			if err != nil {
				answer.ErrorCode = refusal.Code(err)
				answer.ErrorMessage = refusal.Message(err)
			} else {
				delete(r.zkMoves, m.p.tp)
				at := len(response.Topics)
				number := len(answered.Partitions)
				m.refuse = func(err error) {
					refused := &response.Topics[at].Partitions[number]
					refused.ErrorCode = refusal.Code(err)
					refused.ErrorMessage = refusal.Message(err)
				}
				moves = append(moves, m)
			}
			answered.Partitions = append(answered.Partitions, answer)
		}
		response.Topics = append(response.Topics, answered)
	}
	// Overridden moves leave the znode first, or the next controller would start them again.
	var writes []registry.Op
	if len(r.zkMoves) < planned {
		writes = r.zkMoveWrites()
	}
	r.executeIgnoring(writes, func() { r.drainAndStart(moves, true, func() { r.reply(response) }) })
}

// parseMove checks a requested reassignment. A nil list of replicas cancels the one in progress.
func (r *reassignments) parseMove(tp cluster.TopicPartition, replicas []int32) (move, error) {
	p := r.partition(tp)
	if p == nil || p.topic.deletion != nil {
		return move{}, refusal.New(kerr.UnknownTopicOrPartition, "%v does not exist.", tp)
	}
	if replicas == nil {
		if !p.assignment.Reassigning() {
			return move{}, refusal.New(kerr.NoReassignmentInProgress, "%v is not being reassigned.", tp)
		}
		return move{p: p, target: p.assignment.Origin()}, checkTarget(p, p.assignment.Origin())
	}
	target := cluster.BrokerIDs(replicas)
	if err := checkTarget(p, target); err != nil {
		return move{}, err
	}
	// That leader would not learn of the new epoch, and so refuse the consumers that it still serves.
	if leader := r.brokers[p.state.Leader]; p.known && leader != nil && leader.unresponsive != nil {
		return move{}, refusal.New(kerr.InvalidReplicaAssignment,
			"%v cannot be copied now: its leader, broker %d, is unresponsive (%s).", tp, leader.ID, leader.unresponsive.Cause())
	}
	for _, id := range target {
		if !p.has(id) && !r.live(id) {
			return move{}, refusal.New(kerr.InvalidReplicaAssignment, "Replica assignment has brokers that are not alive (%d).", id)
		}
	}
	return move{p: p, target: target}, nil
}

func (r *reassignments) onList(request *kmsg.ListPartitionReassignmentsRequest) {
	response := request.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	wanted := func(p *partition) bool { return true }
	if request.Topics != nil {
		asked := map[cluster.TopicPartition]bool{}
		for _, t := range request.Topics {
			for _, number := range t.Partitions {
				asked[cluster.TopicPartition{Topic: t.Topic, Partition: number}] = true
			}
		}
		wanted = func(p *partition) bool { return asked[p.tp] }
	}
	listed := func(p *partition) bool { return p.assignment.Reassigning() && p.topic.deletion == nil && wanted(p) }
	for _, p := range r.unusualPartitions(listed) {
		last := len(response.Topics) - 1
		if last < 0 || response.Topics[last].Topic != p.tp.Topic {
			response.Topics = append(response.Topics, kmsg.ListPartitionReassignmentsResponseTopic{Topic: p.tp.Topic})
			last++
		}
		response.Topics[last].Partitions = append(response.Topics[last].Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{
			Partition: p.tp.Partition, Replicas: cluster.Int32s(p.assignment.Replicas),
			AddingReplicas: cluster.Int32s(p.assignment.Adding), RemovingReplicas: cluster.Int32s(p.assignment.Removing),
		})
	}
	r.reply(response)
}
