package controller

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// The same holds for brokers whose logs and ensemble are not of the same time, because one of them was
// restored from a backup: the ISR that the ensemble knows says little about the logs. Such a broker
// registers as after an unclean stop.
//
// A broker that stopped uncleanly may have lost the ends of its logs: the records that were not
// synced when its machine lost power. If another in-sync replica stayed alive, that one leads, and
// the returned broker copies the missing records. But the last in-sync replica may stop uncleanly,
// or all of them may stop at the same time. Then Kafka's ZooKeeper mode elects the in-sync replica
// that returns first, however short its log is. The others truncate their logs to match it. So
// records are lost although other disks still have them.
//
// Here, an ISR member that returns from an unclean stop is suspect until a leader has been elected.
// If only suspects could lead, the controller asks every replica where its log ends, and elects the
// furthest log. That log has every committed record that any of the asked logs has, so its replica
// need not be in the ISR. The new ISR is the replicas whose logs end in the same place. The others
// rejoin it by copying.
//
// # The furthest log
//
// Raft elects the log with the largest epoch in its last record, and among equals the longest one.
// That is nearly enough here: in one leader epoch all logs are prefixes of the leader's, and a
// leader was elected with everything that was committed before. But a leader also commits records
// that earlier leaders left in its log. In raft it commits them only together with an entry of its
// own, for which Kafka's logs have no room. Suppose that a leader commits such records, and dies
// before it appends one of its own. A leader of an epoch in between may have been cut off with
// records that no other log has. The last record of that log has the newer epoch, but the log lacks
// the committed records.
//
// So before a leader commits such records, it notes after which record its epoch began
// (commitlog.EpochBegin). A log that has this record, and after it only records of the same epoch,
// has everything that the leader began with. It counts as a log of that leader's epoch
// (inquiry.effectiveEpoch), whichever replica made the note. Logs are ordered by this epoch first.
// Then comes the epoch of the last record, because a log with records of that leader has more than
// what the leader began with. The end offset comes last.
//
// # Why it holds
//
// Let e be the leader epoch in which something was last committed. A log with everything that was
// committed has records of epoch e; or else the committed records are all from earlier leaders, and
// the leader of e has noted where its epoch began. So the effective epoch of some log is at least
// e. A log with a later effective epoch has what the leader of that epoch began with, and so
// everything. Among the logs with the effective epoch e, those with records of e have what its
// leader began with, and the longer they are, the more of its records. If there are none, then
// everything committed is what the leader began with, and all these logs have it.
//
// # How long to wait for missing replicas
//
//   - As long as a suspect ISR member may have all committed records, the controller waits only for
//     the other ISR members, and not longer than Settings.UncleanStopPatience. Most unclean stops
//     are killed processes, which lose nothing, and the missing member may never return. The wait
//     begins again with each member that returns.
//   - It waits longer (longPatience) for a member that is registered and has not answered. A broker
//     answers only after it has read the topic's configuration and opened its partitions.
//   - If every ISR member that has returned knows that its log lacks committed records (commitlog's
//     LostTail; the answer is OFFSET_NOT_AVAILABLE), or if a log outside the ISR goes further, the
//     controller waits for all assigned replicas, without a limit. An operator can accept the loss
//     with an unclean election (unclean.leader.election.enable, or kafka-leader-election).
//
// The idea is from KIP-966. Its eligible leader replicas have no place in Kafka's znodes. Apache's
// brokers do not report how they stopped. They are elected as in Kafka, and are not asked.

// inquiries asks where logs end if only suspects could lead a partition, and elects the furthest
// log.
type inquiries struct {
	shared
	states        *stateWriter
	elections     *elections
	reassignments *reassignments
	patience      time.Duration // Settings.UncleanStopPatience
}

// inquiry has the controller's knowledge about the logs of a partition without a leader.
type inquiry struct {
	since    time.Time          // when the inquiry began, or when returned last grew
	returned []cluster.BrokerID // the ISR members that have been asked
	ends     map[cluster.BrokerID]logEnd
	// begins has the replicas' notes: where an epoch began that the replica led. A note stays true,
	// but each incarnation is asked, because an earlier one may not have made it yet.
	begins map[cluster.BrokerID]epochBegin
	asked  map[cluster.BrokerID]cluster.BrokerEpoch // since the last tick, so that no broker is asked twice in a row
	// deleted are the replicas that a reassignment has dropped since the inquiry began. Their answers no longer
	// hold, and without a leader their logs stay empty if they are added again.
	deleted []cluster.BrokerID
	logged  bool // logStuck has logged why there is no leader
}

// logEnd is where a replica's log ends, according to one incarnation of its broker.
type logEnd struct {
	broker cluster.BrokerEpoch
	epoch  cluster.LeaderEpoch // of the last record
	offset cluster.Offset
	lost   bool // committed records are missing
	// damagedTo is the offset after the last damaged batches of the log. It is not positive if
	// there are none.
	damagedTo cluster.Offset
}

// epochBegin is where a leader epoch began, according to one incarnation of its leader: at the
// offset start, after a record of the epoch before. epoch is NoLeaderEpoch if the broker has no
// note.
type epochBegin struct {
	broker        cluster.BrokerEpoch
	epoch, before cluster.LeaderEpoch
	start         cluster.Offset
}

// within reports whether a log has everything that the epoch's leader began with.
func (b epochBegin) within(end logEnd) bool { return end.epoch == b.before && end.offset >= b.start }

// effectiveEpoch returns the newest leader epoch whose leader began with nothing that the log
// lacks. That is the epoch of its last record, or a later one in which no record was appended
// before the log ended.
func (q *inquiry) effectiveEpoch(end logEnd) cluster.LeaderEpoch {
	newest := end.epoch
	for _, begin := range q.begins {
		if begin.within(end) {
			newest = max(newest, begin.epoch)
		}
	}
	return newest
}

// preferred compares the logs of two replicas that have answered. The further log comes first.
// Among equals, a log that is known to lack committed records comes last.
func (q *inquiry) preferred(a, b cluster.BrokerID) int {
	one, other := q.ends[a], q.ends[b]
	further := cmp.Or(cmp.Compare(q.effectiveEpoch(other), q.effectiveEpoch(one)), cmp.Compare(other.epoch, one.epoch), cmp.Compare(other.offset, one.offset))
	switch {
	case further != 0:
		return further
	case one.lost == other.lost:
		return 0
	case one.lost:
		return 1
	}
	return -1
}

// ListOffsets with the replica id for debugging returns the end of the log, and not the high
// watermark. Any replica answers it.
const (
	listOffsetsVersion = 7
	debugReplica       = -2
	latestTimestamp    = -1
)

// ask asks for the ends of logs where only suspects could lead, unless it has asked already. It
// drops the inquiries of other partitions. The requests leave after the news that was queued
// before, so a broker that has just returned knows its partitions by then.
func (q *inquiries) ask() {
	questions := map[cluster.BrokerID][]*partition{}
	waiting := 0
	q.eachPartition(func(p *partition) {
		if !q.onlySuspects(p) {
			p.inquiry = nil
			return
		}
		waiting++
		if p.inquiry == nil {
			p.inquiry = &inquiry{
				since: q.now, ends: map[cluster.BrokerID]logEnd{}, begins: map[cluster.BrokerID]epochBegin{},
				asked: map[cluster.BrokerID]cluster.BrokerEpoch{},
			}
		}
		for _, id := range p.assignment.Replicas {
			if b := q.brokers[id]; q.canBeAsked(p, id) && !p.inquiry.knows(b) && p.inquiry.asked[id] != b.Epoch {
				p.inquiry.asked[id] = b.Epoch
				questions[id] = append(questions[id], p)
				if slices.Contains(p.state.ISR, id) && !slices.Contains(p.inquiry.returned, id) {
					p.inquiry.since, p.inquiry.returned = q.now, append(p.inquiry.returned, id)
				}
			}
		}
	})
	if waiting == 0 {
		return
	}
	q.flush()
	for _, id := range q.brokerIDs() {
		if len(questions[id]) > 0 {
			q.send(id, askLogs(questions[id], cluster.EpochBeginTimestamp))
			q.send(id, askLogs(questions[id], latestTimestamp))
		}
	}
	q.effects.WakeAfter = inquiryInterval
}

// defaultUncleanStopPatience is roughly the time between the starts of brokers that stopped
// together.
const defaultUncleanStopPatience = 10 * time.Second

// longPatience is how many times as long the controller waits for a registered ISR member. It also waits
// that long if the ensemble has forgotten which replicas were in sync: any of them may have the furthest log.
const longPatience = 6

// inquiryInterval is how often the controller looks again at partitions that wait for replicas.
// Their patience may have ended, and brokers may have an answer by now.
const inquiryInterval = 500 * time.Millisecond

func (q *inquiry) knows(b *broker) bool {
	end, ended := q.ends[b.ID]
	begin, begun := q.begins[b.ID]
	return ended && begun && end.broker == b.Epoch && begin.broker == b.Epoch
}

// askLogs returns the request for one of the two questions: latestTimestamp or
// cluster.EpochBeginTimestamp. They need two requests, because ListOffsets refuses a partition that
// is named twice.
func askLogs(parts []*partition, question int64) *kmsg.ListOffsetsRequest {
	request := kmsg.NewPtrListOffsetsRequest()
	request.Version = listOffsetsVersion
	request.ReplicaID = debugReplica
	var current *kmsg.ListOffsetsRequestTopic
	for _, p := range parts {
		if current == nil || current.Topic != p.tp.Topic {
			topic := kmsg.NewListOffsetsRequestTopic()
			topic.Topic = p.tp.Topic
			request.Topics = append(request.Topics, topic)
			current = &request.Topics[len(request.Topics)-1]
		}
		asked := kmsg.NewListOffsetsRequestTopicPartition()
		asked.Partition, asked.Timestamp = p.tp.Partition, question
		current.Partitions = append(current.Partitions, asked)
	}
	return request
}

func asksEpochBegins(request *kmsg.ListOffsetsRequest) bool {
	return len(request.Topics) > 0 && len(request.Topics[0].Partitions) > 0 && request.Topics[0].Partitions[0].Timestamp == cluster.EpochBeginTimestamp
}

// onEpochBegins stores a broker's notes of the epochs that it has led. A broker of an earlier
// version does not know the question, and has no notes. A note of an epoch that the partition has
// not reached yet is ignored.
func (q *inquiries) onEpochBegins(event epochBeginsAnswered) {
	q.takeAnswers(event.id, event.epoch, event.response, func(p *partition, answer *kmsg.ListOffsetsResponseTopicPartition) (taken bool) {
		if answer.ErrorCode != 0 && answer.ErrorCode != kerr.UnsupportedVersion.Code {
			return false
		}
		begin := epochBegin{event.epoch, cluster.LeaderEpoch(answer.LeaderEpoch), cluster.LeaderEpoch(answer.Timestamp), cluster.Offset(answer.Offset)}
		if answer.ErrorCode != 0 || begin.epoch > p.state.LeaderEpoch {
			begin.epoch = cluster.NoLeaderEpoch
		}
		p.inquiry.begins[event.id] = begin
		return true
	})
}

// onLogEnds stores where a broker's logs end. OFFSET_NOT_AVAILABLE means that committed records are
// missing. After other errors the broker is asked again: it does not host the replica yet, or its
// disk has failed.
func (q *inquiries) onLogEnds(event logEndsAnswered) {
	q.takeAnswers(event.id, event.epoch, event.response, func(p *partition, answer *kmsg.ListOffsetsResponseTopicPartition) (taken bool) {
		lost := answer.ErrorCode == kerr.OffsetNotAvailable.Code
		if answer.ErrorCode != 0 && !lost {
			return false
		}
		p.inquiry.ends[event.id] = logEnd{event.epoch, cluster.LeaderEpoch(answer.LeaderEpoch), cluster.Offset(answer.Offset), lost, cluster.Offset(answer.Timestamp)}
		return true
	})
}

// takeAnswers passes a broker's answers to take, for partitions that still wait. Then it tries to
// elect leaders for those where take accepted an answer.
func (q *inquiries) takeAnswers(id cluster.BrokerID, epoch cluster.BrokerEpoch, response *kmsg.ListOffsetsResponse,
	take func(*partition, *kmsg.ListOffsetsResponseTopicPartition) (taken bool),
) {
	if b := q.brokers[id]; b == nil || b.Epoch != epoch {
		return
	}
	var parts []*partition
	for _, t := range response.Topics {
		for i := range t.Partitions {
			p := q.partition(cluster.TopicPartition{Topic: t.Topic, Partition: t.Partitions[i].Partition})
			if p != nil && p.inquiry != nil && take(p, &t.Partitions[i]) {
				parts = append(parts, p)
			}
		}
	}
	q.electFurthest(parts, q.ask)
}

// onTick looks again at the partitions that wait.
func (q *inquiries) onTick() {
	var parts []*partition
	q.eachPartition(func(p *partition) {
		if p.inquiry != nil {
			clear(p.inquiry.asked)
			parts = append(parts, p)
		}
	})
	q.electFurthest(parts, q.ask)
}

// verdict is the result of assess.
type verdict uint8

const (
	waitOn    verdict = iota // wait for answers or replicas
	ifUnclean                // elect it if the topic allows unclean election
	elect
)

// assess decides whether the partition's furthest log can be elected. candidates are the replicas
// that have answered, the furthest log first. Equal logs are in the order of the assignment.
func (q *inquiries) assess(p *partition) (candidates []cluster.BrokerID, v verdict) {
	var whole, absent, absentISR, silent, silentISR bool
	for _, id := range p.assignment.Replicas {
		member := slices.Contains(p.state.ISR, id)
		switch b := q.brokers[id]; {
		case b == nil || !q.online(p.tp)(id):
			absent = true
			absentISR = absentISR || member
		case b.Stop == cluster.StopUntold: // Apache's broker, outside the ISR: it is not asked
		case slices.Contains(p.inquiry.deleted, id):
		case !p.inquiry.knows(b): // no answer yet, or none possible: the broker does not host the replica
			absent, silent = true, true
			absentISR, silentISR = absentISR || member, silentISR || member
		default:
			candidates = append(candidates, id)
			whole = whole || member && !p.inquiry.ends[id].lost
		}
	}
	slices.SortStableFunc(candidates, func(a, b cluster.BrokerID) int {
		return p.inquiry.preferred(a, b)
	})
	candidates = p.withoutUnrepairable(candidates)
	if whole { // a log outside the ISR that goes further shows that the logs in the ISR lack records
		whole = slices.ContainsFunc(candidates, func(id cluster.BrokerID) bool {
			return slices.Contains(p.state.ISR, id) && p.inquiry.preferred(id, candidates[0]) == 0
		})
	}
	patience := q.patience
	if silentISR || q.isUnproven(p) {
		patience *= longPatience
	}
	patient := q.now.Sub(p.inquiry.since) < patience
	switch {
	case len(candidates) == 0, silent && patient:
		return nil, waitOn
	case !absent, whole && !absentISR, whole && !patient:
		return candidates, elect
	case !patient:
		return candidates, ifUnclean
	}
	return candidates, waitOn
}

// withoutUnrepairable leaves out damaged logs if no other log goes beyond the damage, and if an ISR
// member that lacks no records remains. There is no copy of the damaged batches. If such a log led,
// no client or follower could ever read past them. The remaining member has what was committed,
// unless it lost the end of its log at the same time.
func (p *partition) withoutUnrepairable(candidates []cluster.BrokerID) []cluster.BrokerID {
	repairable := func(id cluster.BrokerID) bool {
		damagedTo := p.inquiry.ends[id].damagedTo
		return damagedTo <= 0 || slices.ContainsFunc(candidates, func(other cluster.BrokerID) bool {
			return other != id && p.inquiry.ends[other].offset >= damagedTo
		})
	}
	whole := func(id cluster.BrokerID) bool { return slices.Contains(p.state.ISR, id) && !p.inquiry.ends[id].lost }
	if left := filter(candidates, repairable); slices.ContainsFunc(left, whole) {
		return left
	}
	return candidates
}

// electFurthest elects the furthest logs of the partitions where assess allows it.
func (q *inquiries) electFurthest(parts []*partition, done func()) {
	var ready, unclean []*partition
	for _, p := range parts {
		if p.inquiry == nil || !q.onlySuspects(p) {
			continue
		}
		switch _, v := q.assess(p); v {
		case elect:
			ready = append(ready, p)
		case ifUnclean:
			unclean = append(unclean, p)
		}
	}
	q.elections.readUnclean(topicsOf(unclean), func(allowed map[*topic]bool) {
		for _, p := range unclean {
			if allowed[p.topic] {
				ready = append(ready, p)
			} else {
				q.logStuck(p)
			}
		}
		decide := func(p *partition) (cluster.PartitionState, bool, error) {
			if p.inquiry == nil || !q.onlySuspects(p) {
				return p.state, false, nil // the state has changed since then
			}
			next, ok := q.furthest(p)
			return next, ok, nil
		}
		q.states.change(ready, decide, func(o outcome) {
			if o.written {
				q.logFurthest(o)
				o.p.inquiry = nil
			}
			q.elections.adjusted(o, "furthest log after unclean stops")
		}, func() {
			// A reassignment may have waited for members of the new ISR. Replicas that join the ISR
			// later would complete it, but there may be none.
			q.reassignments.complete(ready, done)
		})
	})
}

// furthest returns the state in which the furthest log leads, and the equal logs are in sync.
func (q *inquiries) furthest(p *partition) (next cluster.PartitionState, ok bool) {
	candidates, _ := q.assess(p)
	if len(candidates) == 0 {
		return p.state, false
	}
	next = p.state
	next.Leader = candidates[0]
	for _, end := range p.inquiry.ends { // all are higher only if the ensemble has forgotten them
		next.LeaderEpoch = max(next.LeaderEpoch, end.epoch)
	}
	next.LeaderEpoch++
	next.Recovery = cluster.Recovered
	next.ISR = filter(candidates, func(id cluster.BrokerID) bool { return p.inquiry.preferred(id, next.Leader) == 0 })
	return next, true
}

// logStuck logs once why a partition has no leader.
func (q *inquiries) logStuck(p *partition) {
	if p.inquiry.logged {
		return
	}
	p.inquiry.logged = true
	q.log(slog.LevelError, "no leader: committed records are missing from every in-sync replica that is back; "+
		"start the other replicas' brokers, or accept the loss with unclean.leader.election.enable or kafka-leader-election --election-type unclean",
		"topic", p.tp.Topic, "partition", p.tp.Partition, "replicas", p.assignment.Replicas, "isr", p.state.ISR,
		"absent", filter(p.assignment.Replicas, func(id cluster.BrokerID) bool { return !q.online(p.tp)(id) }))
}

func (q *inquiries) logFurthest(o outcome) {
	p := o.p
	end := p.inquiry.ends[p.state.Leader]
	level, message := slog.LevelInfo, "elected the furthest log after unclean stops"
	if end.lost {
		level, message = slog.LevelError, "elected the furthest log after unclean stops, though committed records are missing from it"
	}
	q.log(level, message, "topic", p.tp.Topic, "partition", p.tp.Partition, "leader", p.state.Leader,
		"effectiveEpoch", p.inquiry.effectiveEpoch(end), "lastEpoch", end.epoch, "logEnd", end.offset, "isrBefore", o.before.ISR, "asked", len(p.inquiry.ends))
}

// topicsOf returns the topics of partitions, each once, in the order of the partitions.
func topicsOf(parts []*partition) []*topic {
	seen := map[*topic]bool{}
	var topics []*topic
	for _, p := range parts {
		if !seen[p.topic] {
			seen[p.topic] = true
			topics = append(topics, p.topic)
		}
	}
	return topics
}
