package controller

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/inquiry"
)

// If no in-sync replica of a partition has kept running, the controller asks all replicas where their logs end
// (questions.go). This file gathers the facts, and writes what package inquiry decides from them.

// defaultReplicaWait is roughly the time between the starts of brokers that stopped together.
const defaultReplicaWait = 10 * time.Second

// inquiries elects the furthest log for the partitions that need it: see model.needsInquiry.
type inquiries struct {
	shared
	states        *stateWriter
	elections     *elections
	reassignments *reassignments
	wait          time.Duration // Settings.ReplicaWait
	waitForAll    bool
}

// openInquiry is what the controller knows about the logs of a partition without a leader.
type openInquiry struct {
	since    time.Time          // when the inquiry began, or when the last replica returned
	returned []cluster.BrokerID // the replicas that have been asked
	answers  map[cluster.BrokerID]answers
	asked    map[cluster.BrokerID]cluster.BrokerEpoch // since the last tick, so that no broker is asked twice in a row
	reported bool                                     // the log says why only an operator can end the wait
	decision inquiry.Decision                         // the last one
}

// facts describes a partition that has an inquiry.
func (q *inquiries) facts(p *partition) inquiry.Facts {
	facts := inquiry.Facts{
		State:             p.state,
		Waited:            q.now.Sub(p.inquiry.since),
		MembersAway:       q.needsUncleanInquiry(p),
		KafkaWouldWait:    q.kafkaWouldWait(p),
		Restored:          q.epochFloor() > 0,
		BelowStandbyFloor: p.state.LeaderEpoch.Behind(q.standbyFloor),
		Strays:            q.strays(p),
		ReplicaWait:       q.wait,
		WaitForAll:        q.waitForAll,
	}
	known := slices.Concat(p.state.ISR, slices.Collect(maps.Keys(p.inquiry.answers)))
	slices.Sort(known)
	former := p.unassigned(slices.Compact(known))
	for _, id := range slices.Concat(p.assignment.Replicas, former) {
		facts.Replicas = append(facts.Replicas, q.replicaFacts(p, id))
	}
	return facts
}

func (q *inquiries) replicaFacts(p *partition, id cluster.BrokerID) inquiry.Replica {
	replica := inquiry.Replica{
		ID:       id,
		Assigned: p.has(id),
		Adding:   slices.Contains(p.assignment.Adding, id),
		Asked:    slices.Contains(p.inquiry.returned, id),
		Log:      p.inquiry.answers[id].log,
		Began:    p.inquiry.answers[id].began,
	}
	b := q.brokers[id]
	if b == nil {
		return replica
	}
	replica.Apache = !b.Ours
	replica.NewDisk = b.LacksRecords
	replica.RegisteredFor = q.now.Sub(b.knownSince)
	replica.Answered = p.inquiry.knows(b)
	switch {
	case q.logFailed(id, p.tp):
		replica.Presence = inquiry.DiskFailed
	case !b.live():
		replica.Presence = inquiry.NotLive
	default:
		replica.Presence = inquiry.Live
	}
	return replica
}

// strays returns the logs of a partition that brokers have reported which are no replicas.
func (m *model) strays(p *partition) (strays []inquiry.Stray) {
	for _, b := range m.registrations().reporters {
		for _, log := range b.UnassignedLogs {
			if log.Partition == p.tp.Partition && log.Topic == p.topic.id && !p.has(b.ID) {
				strays = append(strays, inquiry.Stray{Broker: b.ID, LastEpoch: log.Epoch, End: log.End})
			}
		}
	}
	return strays
}

// onTick looks again at the partitions that wait.
func (q *inquiries) onTick() {
	parts := q.unusualPartitions(func(p *partition) bool { return p.inquiry != nil })
	for _, p := range parts {
		clear(p.inquiry.asked)
	}
	q.decide(parts, q.ask)
}

// decide elects the furthest logs of the partitions whose waits are over.
func (q *inquiries) decide(parts []*partition, done func()) {
	parts = filterPartitions(parts, q.isOpen)
	var decided, undecided []*partition
	for _, p := range parts {
		q.decideOne(p, nil)
		if p.inquiry.decision.Rule == inquiry.ReadTopic {
			undecided = append(undecided, p)
		} else {
			decided = append(decided, p)
		}
	}
	q.elections.readRules(topicsOf(undecided), func(settings map[*topic]inquiry.Topic) {
		for _, p := range undecided {
			q.decideOne(p, new(settings[p.topic]))
		}
		var ready []*partition
		for _, p := range slices.Concat(decided, undecided) {
			if p.inquiry.decision.Rule.Elects {
				ready = append(ready, p)
			} else {
				q.logWait(p)
			}
		}
		q.elect(ready, done)
	})
}

func (q *inquiries) isOpen(p *partition) bool { return p.inquiry != nil && q.needsInquiry(p) }

// decideOne takes nil if the topic's settings have not been read.
func (q *inquiries) decideOne(p *partition, settings *inquiry.Topic) {
	facts := q.facts(p)
	facts.Topic = settings
	p.inquiry.decision = inquiry.Decide(facts)
}

func (q *inquiries) elect(parts []*partition, done func()) {
	next := func(p *partition) (cluster.PartitionState, bool, error) {
		if !q.isOpen(p) {
			return p.state, false, nil
		}
		if p.inquiry.decision.Next.PartitionEpoch != p.state.PartitionEpoch { // the write has met a newer state
			q.decideOne(p, nil) // if that needs the settings, the next tick reads them
		}
		return p.inquiry.decision.Next, p.inquiry.decision.Rule.Elects, nil
	}
	q.states.change(parts, next, func(o outcome) {
		if o.written {
			q.logElection(o)
			o.p.cleared = o.p.clearance()
			o.p.inquiry = nil
		}
		q.elections.adjusted(o, "furthest log")
	}, func() {
		// A reassignment may have waited for members of the new ISR. Replicas that join the ISR
		// later would complete it, but there may be none.
		q.reassignments.complete(parts, done)
	})
}

// insist returns the state for an operator's unclean election, whatever the partition waits for. ok is false if no replica
// has answered.
func (q *inquiries) insist(p *partition) (next cluster.PartitionState, ok bool) {
	p.inquiry.decision = inquiry.Insist(q.facts(p))
	return p.inquiry.decision.Next, p.inquiry.decision.Leader != cluster.NoBroker
}

// logWait logs once why a partition waits for an operator.
func (q *inquiries) logWait(p *partition) {
	decision := &p.inquiry.decision
	if p.inquiry.reported {
		return
	}
	switch {
	case decision.Rule == inquiry.MovedAway && !inquiry.ExpectsAnswer(q.facts(p)):
		q.log(slog.LevelError, "no leader: the partition has moved since the backup of ZooKeeper; repeat the reassignment",
			"topic", p.tp.Topic, "partition", p.tp.Partition, "replicas", p.assignment.Replicas, "movedTo", decision.MovedTo)
	case decision.Rule == inquiry.WaitForAll:
		q.log(slog.LevelWarn, "no leader: understudy.election.wait.for.all is set; start the absent in-sync replicas",
			"topic", p.tp.Topic, "partition", p.tp.Partition, "absent", filter(p.state.ISR, p.inquiry.lacksAnswer))
	case decision.Rule == inquiry.RecordsMissing:
		q.log(slog.LevelError, "no leader: committed records are missing from every in-sync replica that is back; "+
			"return its disk, start the absent brokers, reassign it to brokers that have its folder, or accept the loss "+
			"with unclean.leader.election.enable or kafka-leader-election --election-type unclean",
			"topic", p.tp.Topic, "partition", p.tp.Partition, "replicas", p.assignment.Replicas, "isr", p.state.ISR,
			"absent", filter(p.assignment.Replicas, func(id cluster.BrokerID) bool { return !q.online(p.tp)(id) }))
	default:
		return
	}
	p.inquiry.reported = true
}

func (q *inquiries) logElection(o outcome) {
	p := o.p
	decision := &p.inquiry.decision
	level := slog.LevelInfo
	message := "elected the furthest log"
	switch {
	case decision.Loss == inquiry.LikelyLoss:
		level = slog.LevelError
		message = "elected the furthest log, though committed records may be missing from it"
	case decision.Loss == inquiry.PossibleLoss:
		level = slog.LevelWarn
		message = "elected the furthest log without an in-sync replica; after a power failure, committed records may be lost"
	case slices.Contains(o.before.ISR, p.state.Leader): // as after every restart of a cluster
		level = slog.LevelDebug
	}
	log := p.inquiry.answers[p.state.Leader].log
	if log == nil { // Apache's broker has not answered
		log = new(inquiry.Log)
	}
	q.log(level, message, "topic", p.tp.Topic, "partition", p.tp.Partition, "leader", p.state.Leader, "rule", decision.Rule.Name,
		"effectiveEpoch", decision.EffectiveEpoch, "lastEpoch", log.LastEpoch, "logEnd", log.End, "isrBefore", o.before.ISR,
		"asked", len(p.inquiry.answers), "without", decision.Unanswered)
	if decision.Undeleted { // to pass over the furthest log could lose committed records
		q.log(slog.LevelWarn, "the furthest log has records that other replicas had deleted; repeat kafka-delete-records if you had used it",
			"topic", p.tp.Topic, "partition", p.tp.Partition, "leader", p.state.Leader, "logStart", log.Start)
	}
}

// clearance names the broker processes that get cluster.UncommittedTag in one leader epoch: see
// inquiry.Decision.Uncommitted. It is not stored, so a replica that misses it reports a possible loss.
type clearance struct {
	epoch   cluster.LeaderEpoch
	brokers []cluster.BrokerEpoch
}

func (p *partition) clearance() clearance {
	cleared := clearance{epoch: p.state.LeaderEpoch}
	for _, id := range p.inquiry.decision.Uncommitted {
		cleared.brokers = append(cleared.brokers, p.inquiry.answers[id].logFrom)
	}
	return cleared
}

func (p *partition) isCleared(b *broker) bool {
	return p.cleared.epoch == p.state.LeaderEpoch && slices.Contains(p.cleared.brokers, b.Epoch)
}
