package controller

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// A new process of a broker may lack records that the last one had: the machine has lost power, or the
// disk was replaced or restored. And after a restore of the ensemble, the ISR is that of the backup. If
// another in-sync replica has kept running, that one leads. Otherwise Kafka's ZooKeeper mode elects the
// in-sync replica that returns first, however short its log is, and the others truncate to match it.
//
// This controller does not try to detect such accidents. An ISR member that has restarted is suspect until
// a leader has been elected. If only suspects could lead, the controller asks every replica where its log
// ends, and elects the furthest log, in a leader epoch well above all answers. That log has every
// committed record that any of the asked logs has, so its replica need not be in the ISR. The new ISR is
// the replicas whose logs end in the same place, and the members that lack only uncommitted records. The others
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
// # What the ISR knows
//
// A note is missing while its leader is, and a log that retention has emptied has no last record. So each
// answer also says how far the replica knows its log to be committed. A log that lacks what an ISR member
// knows to be committed comes last, whatever its epoch (logEnd.contradicts).
//
// # Missing replicas, and lost records
//
//   - Only an unclean election takes place before a member has answered: a replica in the ISR, or one that has stayed
//     eligible (outside_isr.go). A member whose process has kept running ends the wait for absent replicas.
//     One that may have lost power before the others failed does not count while they are missing (outlasted.go).
//   - The controller waits for missing replicas for Settings.ReplicaWait. Most restarts lose nothing, and
//     the missing replica may never return. The wait begins again with each replica that returns. If all members are back,
//     and two of them are whole, it waits for no other replica. A single one may have an older copy of its disk.
//   - It waits longer (longWait) for a replica that is registered and has not answered: a broker
//     answers only after it has opened its partitions. It also waits longer if the ISR seems outdated,
//     because a log outside it goes further (see seemsCurrent) or a broker knows later epochs than the ensemble. And it
//     waits longer while fewer than min.insync.replicas have answered: they could not take acks=all anyway.
//     The unfinished copies of a move do not count.
//   - If every ISR member that has answered knows that its log lacks committed records (commitlog's
//     LostTail; the answer is OFFSET_NOT_AVAILABLE), the election is reported as a possible loss. Kafka would
//     elect, too. An operator decides only if all those members have lost their folders: the disks may return.
//   - With Settings.WaitForAll, no election leaves out a replica that may have the only copy of a record.
//   - After a restore, the furthest log may be on a broker that is no replica (movedAway). Then the partition
//     waits for a reassignment to that broker, or for an operator's election. If an ISR member has no log, as
//     after a move, such brokers get Settings.ReplicaWait to register.
//
// While the whole ISR is away, the other replicas are asked too, so that an unclean election takes the
// furthest log among them.
//
// The idea is from KIP-966. apache.go has the rule for Apache's brokers, which can only say how long their logs are.

// inquiries asks where logs end if only suspects could lead a partition, and elects the furthest
// log.
type inquiries struct {
	shared
	states        *stateWriter
	elections     *elections
	reassignments *reassignments
	wait          time.Duration // Settings.ReplicaWait
	waitForAll    bool
}

// inquiry has the controller's knowledge about the logs of a partition without a leader.
type inquiry struct {
	since    time.Time          // when the inquiry began, or when the last replica returned
	returned []cluster.BrokerID // the replicas that have been asked
	ends     map[cluster.BrokerID]logEnd
	// begins has the replicas' notes: where an epoch began that the replica led. A note stays true,
	// but each incarnation is asked, because an earlier one may not have made it yet.
	begins map[cluster.BrokerID]epochBegin
	asked  map[cluster.BrokerID]cluster.BrokerEpoch // since the last tick, so that no broker is asked twice in a row
	logged bool                                     // logStuck has logged why there is no leader
	// complete is set if, according to the last assessment, the furthest log has all committed records.
	complete bool
	// certain is set if a member has kept running, or has all that the last leader has named as committed.
	certain bool
}

// incomplete reports whether the elected log lacks committed records, or may lack some. before is the state until the election.
//
// An older copy of a disk looks whole. But if the leader knows more to be committed than any member has, all members
// have lost records, and what they committed without the leader is gone. After a restore, the ISR is just outdated.
func (m *model) incomplete(p *partition, leader cluster.BrokerID, before *cluster.PartitionState) bool {
	elected := p.inquiry.ends[leader]
	kept := func(id cluster.BrokerID) bool {
		end, answered := p.inquiry.ends[id]
		return answered && end.offset >= elected.tail.Committed
	}
	allMembersLost := m.epochFloor() == 0 && !m.isApaches(leader) && !slices.ContainsFunc(p.inquiry.members(before), kept)
	return !p.inquiry.complete || elected.lost || allMembersLost
}

// logEnd is where a replica's log ends, according to one incarnation of its broker.
type logEnd struct {
	broker    cluster.BrokerEpoch
	process   cluster.BrokerEpoch // the first registration of that incarnation's process
	epoch     cluster.LeaderEpoch // of the last record
	offset    cluster.Offset
	lost      bool // committed records are missing
	ownFolder bool // see cluster.OwnFolderTag
	cleanStop bool // see cluster.CleanStopTag
	// damagedTo is the offset after the last damaged batches of the log. It is not positive if
	// there are none.
	damagedTo cluster.Offset
	tail      cluster.LogTail
	start     cluster.Offset
	behind    bool // an ISR member contradicts it; set by assess
	undeleted bool // it has records that the ISR has deleted; set by assess
}

// lostFolder reports whether the replica has come back without its log, as with another disk.
func (e logEnd) lostFolder() bool { return e.lost && e.offset <= 0 && !e.ownFolder }

// contradicts reports whether another log lacks a record that this one, of an ISR member, knows to be committed.
// After an unclean election the records of two logs can both have been committed. Then the later epoch counts,
// or the ISR.
func (e logEnd) contradicts(other logEnd, otherInSync bool) bool {
	short, epoch := other.offset < e.tail.Committed, e.tail.CommittedEpoch()
	switch {
	case epoch == cluster.NoLeaderEpoch: // all committed records have been deleted
		return short
	case otherInSync || other.tail.CommittedEpoch() > epoch:
		return false
	}
	there := other.tail.EpochAt(e.tail.Committed - 1)
	return short || (other.tail.Committed <= e.tail.Committed && there != cluster.NoLeaderEpoch && there != epoch)
}

// passedOver reports whether this log has led a later epoch than another one has, and began it without the rest of that log.
// A leader that stops with records in flight leaves such a rest.
func (e logEnd) passedOver(other logEnd) bool {
	return other.tail.Committed <= e.offset && e.offset < other.offset &&
		slices.ContainsFunc(e.tail.Epochs, func(led cluster.EpochStart) bool { return led.Epoch > other.epoch && led.Start <= e.offset })
}

// vouchesFor reports whether a replica is a member, and its log is the furthest one, or that without an uncommitted rest.
func (p *partition) vouchesFor(id, furthest cluster.BrokerID) bool {
	q := p.inquiry
	end, further := q.ends[id], q.ends[furthest]
	if q.equal(id, furthest) {
		return p.member(id)
	}
	return p.wholeMember(id) && !end.behind && end.epoch == further.epoch && end.passedOver(further) &&
		q.effectiveEpoch(end) == q.effectiveEpoch(further)
}

// seemsCurrent reports whether a replica is a member, and the furthest log knows of no commit that it lacks. That is
// no proof, so it only decides how long to wait. The proof of passedOver rarely outlasts a restart, which drops an epoch
// without records.
func (p *partition) seemsCurrent(id, furthest cluster.BrokerID) bool {
	end, further := p.inquiry.ends[id], p.inquiry.ends[furthest]
	return p.vouchesFor(id, furthest) || (p.wholeMember(id) && !end.behind && end.epoch == further.epoch &&
		further.tail.Committed > 0 && further.tail.Committed <= end.offset)
}

// deletedBelow returns an offset that no acknowledged DeleteRecords has exceeded. Every member of the ISR has saved
// those, while retention moves each replica's start at its own time. Without a whole member, any replica counts.
func (p *partition) deletedBelow(answered []cluster.BrokerID) cluster.Offset {
	var members []cluster.Offset
	var highest cluster.Offset
	for _, id := range answered {
		end := p.inquiry.ends[id]
		highest = max(highest, end.start)
		if p.wholeMember(id) && slices.Contains(p.state.ISR, id) {
			members = append(members, end.start)
		}
	}
	if len(members) == 0 {
		return highest
	}
	return slices.Min(members)
}

// wholeMember reports whether a replica that has answered is a member, and knows of no loss.
func (p *partition) wholeMember(id cluster.BrokerID) bool {
	return p.member(id) && !p.inquiry.ends[id].lost
}

// markBehind sets logEnd.behind and logEnd.undeleted for the replicas that have answered.
func (p *partition) markBehind(answered []cluster.BrokerID) {
	deleted := p.deletedBelow(answered)
	for _, id := range answered {
		end := p.inquiry.ends[id]
		end.undeleted = end.start < deleted
		end.behind = slices.ContainsFunc(answered, func(member cluster.BrokerID) bool {
			return p.member(member) && p.inquiry.ends[member].contradicts(end, p.member(id))
		})
		// A log whose records are all deleted has no last epoch, so this one would seem to go further.
		// A later epoch than the state's shows that the ISR is outdated.
		if end.undeleted && end.offset == deleted && end.epoch <= p.state.LeaderEpoch {
			end.behind = end.behind || slices.ContainsFunc(answered, p.wholeMember)
		}
		p.inquiry.ends[id] = end
	}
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
// Among equals, a log that is known to lack committed records comes last, and before it one that has missed a deletion.
func (q *inquiry) preferred(a, b cluster.BrokerID) int {
	one, other := q.ends[a], q.ends[b]
	further := cmp.Or(cmp.Compare(q.effectiveEpoch(other), q.effectiveEpoch(one)), cmp.Compare(other.epoch, one.epoch), cmp.Compare(other.offset, one.offset))
	return cmp.Or(falseFirst(one.behind, other.behind), further, falseFirst(one.lost, other.lost), falseFirst(one.undeleted, other.undeleted))
}

// equal reports whether two replicas that have answered have the same records. The epoch of a log that has never had
// one says only whether its process has led.
func (q *inquiry) equal(a, b cluster.BrokerID) bool {
	one, other := q.ends[a], q.ends[b]
	return q.preferred(a, b) == 0 || (one.offset == 0 && other.offset == 0 && one.lost == other.lost && one.behind == other.behind)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// ListOffsets with the replica id for debugging returns the end of the log, and not the high
// watermark. Any replica answers it.
const latestTimestamp = -1

// ask asks for the ends of logs where only suspects could lead, unless it has asked already. It
// drops the inquiries of other partitions. The requests leave after the news that was queued
// before, so a broker that has just returned knows its partitions by then.
func (q *inquiries) ask() {
	questions := map[cluster.BrokerID][]*partition{}
	waiting := 0
	q.eachPartition(func(p *partition) {
		if !q.needsInquiry(p) {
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
			if b := q.brokers[id]; q.isAsked(p, id) && !p.inquiry.knows(b) && p.inquiry.asked[id] != b.Epoch {
				p.inquiry.asked[id] = b.Epoch
				questions[id] = append(questions[id], p)
				if !slices.Contains(p.inquiry.returned, id) {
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
		if len(questions[id]) == 0 {
			continue
		}
		if q.brokers[id].Ours {
			q.send(id, askLogs(questions[id], cluster.EpochBeginTimestamp))
		}
		q.send(id, askLogs(questions[id], latestTimestamp))
	}
	q.effects.WakeAfter = health.Recheck // a wait may have ended by then, or a broker have an answer
}

// defaultReplicaWait is roughly the time between the starts of brokers that stopped together.
const defaultReplicaWait = 10 * time.Second

// longWait is a multiple of Settings.ReplicaWait.
const longWait = 6

// isAsked reports whether a replica runs, and is understudy's or in the ISR.
func (q *inquiries) isAsked(p *partition, id cluster.BrokerID) bool {
	return q.canBeAsked(p, id) || (q.online(p.tp)(id) && slices.Contains(p.state.ISR, id))
}

func (q *inquiry) lacksAnswer(id cluster.BrokerID) bool {
	_, answered := q.ends[id]
	return !answered
}

func (q *inquiry) knows(b *broker) bool {
	end, ended := q.ends[b.ID]
	begin, begun := q.begins[b.ID]
	return ended && end.broker == b.Epoch && (!b.Ours || (begun && begin.broker == b.Epoch))
}

// askLogs returns the request for one question: latestTimestamp, or a timestamp of package cluster. Each needs a request
// of its own, because ListOffsets refuses a partition that is named twice.
func askLogs(parts []*partition, question int64) *kmsg.ListOffsetsRequest {
	request := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: int32(cluster.DebugReplica)}
	for i, p := range parts {
		if i == 0 || parts[i-1].tp.Topic != p.tp.Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.tp.Topic})
		}
		current := &request.Topics[len(request.Topics)-1]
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
		if q.isApaches(event.id) {
			return p.inquiry.takeLength(event, answer)
		}
		lost := answer.ErrorCode == kerr.OffsetNotAvailable.Code
		if answer.ErrorCode != 0 && !lost {
			return false
		}
		end := logEnd{
			broker: event.epoch, epoch: cluster.LeaderEpoch(answer.LeaderEpoch), offset: cluster.Offset(answer.Offset),
			lost: lost, damagedTo: cluster.Offset(answer.Timestamp), tail: cluster.LogTailIn(&answer.UnknownTags),
			start: cluster.LogStartIn(&answer.UnknownTags), process: cmp.Or(q.brokers[event.id].FirstEpoch, event.epoch),
		}
		_, end.ownFolder = cluster.Tagged(&answer.UnknownTags, cluster.OwnFolderTag)
		_, end.cleanStop = cluster.Tagged(&answer.UnknownTags, cluster.CleanStopTag)
		// The registration of a dead machine may have been asked before. Then the replica has returned only now.
		if registered := q.brokers[event.id].knownSince; p.inquiry.lacksAnswer(event.id) && registered.After(p.inquiry.since) {
			p.inquiry.since = registered
		}
		p.inquiry.ends[event.id] = end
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
	waitOn     verdict = iota // wait for answers or replicas
	ifUnclean                 // elect the furthest log if the topic allows unclean election
	ifSurvives                // the same, or if enough replicas have kept their records
	ifEnough                  // elect it if min.insync.replicas have answered
	elect
)

// assess decides whether the partition's furthest log can be elected. candidates are the replicas
// that have answered, the furthest log first. Equal logs are in the order of the assignment.
func (q *inquiries) assess(p *partition) (candidates []cluster.BrokerID, v verdict) {
	if longest := q.longestMembers(p); len(longest) > 0 {
		if q.awaitsMember(p) {
			return longest, waitOn
		}
		return longest, elect
	}
	var whole, absent, silent, memberMayRun, emptied bool
	for _, id := range p.assignment.Replicas {
		member := slices.Contains(p.state.ISR, id)
		switch b := q.brokers[id]; {
		case b == nil || q.logFailed(id, p.tp):
			absent = true
		case !b.live(): // its process may still run, with every record
			absent, memberMayRun = true, memberMayRun || member
		case !b.Ours: // Apache's broker is outside the ISR, or has a shorter log
		case !p.inquiry.knows(b): // no answer yet, or none possible: the broker does not host the replica
			absent, silent = true, true
		default:
			candidates = append(candidates, id)
			whole = whole || p.wholeMember(id)
			emptied = emptied || (member && p.inquiry.ends[id].lostFolder())
		}
	}
	if len(candidates) == 0 {
		return nil, waitOn
	}
	p.markBehind(candidates)
	slices.SortStableFunc(candidates, p.inquiry.preferred)
	candidates = p.withoutUnrepairable(candidates)
	intact, committed := slices.ContainsFunc(candidates, func(id cluster.BrokerID) bool { return q.intact(p, id) }), p.state.Eligible.MinEnd
	p.inquiry.certain = intact || (committed > 0 && p.inquiry.ends[candidates[0]].offset >= committed && q.epochFloor() == 0)
	if intact {
		if candidates = filter(candidates, p.member); q.expectsAnswer(p) { // the last leader may have more, with acks=1
			return candidates, waitOn
		}
		return candidates, elect
	}
	isrCurrent := slices.ContainsFunc(candidates, func(id cluster.BrokerID) bool { return p.seemsCurrent(id, candidates[0]) })
	wait := q.wait
	switch {
	case silent || memberMayRun || !isrCurrent || q.epochFloor() > 0:
		wait *= longWait
	case len(filter(candidates, p.wholeMember)) > 1 && !slices.ContainsFunc(slices.Concat(p.state.ISR, p.state.Eligible.Replicas), p.inquiry.lacksAnswer):
		wait = 0
	default:
		wait -= q.waitedBefore(p, candidates)
	}
	switch rivals := q.needsUncleanInquiry(p); {
	case len(q.movedAway(p)) > 0, emptied && q.now.Sub(p.inquiry.since) < q.wait:
		return candidates, waitOn
	case rivals && silent && q.now.Sub(p.inquiry.since) < q.wait:
		return candidates, waitOn
	case rivals:
		return candidates, ifUnclean
	case absent && q.now.Sub(p.inquiry.since) < wait:
		return candidates, waitOn
	case absent && q.waitForAll && (!whole || slices.ContainsFunc(p.state.ISR, p.inquiry.lacksAnswer)):
		return candidates, ifUnclean
	case (whole || q.lostOnlyPower(p)) && absent && q.now.Sub(p.inquiry.since) < longWait*q.wait:
		return candidates, ifEnough
	case whole, absent && q.lostOnlyPower(p):
		return candidates, elect
	case absent:
		return candidates, ifUnclean
	}
	return candidates, ifSurvives
}

// waitedBefore returns for how long all candidates had been back when the inquiry began. After a power cut of the ensemble,
// it begins only when the session of the absent leader ends.
func (q *inquiries) waitedBefore(p *partition, candidates []cluster.BrokerID) time.Duration {
	waited := q.wait
	for _, id := range candidates {
		waited = min(waited, p.inquiry.since.Sub(q.brokers[id].knownSince))
	}
	return max(waited, 0)
}

// movedAway returns the brokers that are no replicas, and have reported a log that goes further than all answers.
// Only after a restore can such a log have committed records that no replica ever had. The report of any broker
// counts: the first one raises all leader epochs, and then the others cannot notice the restore.
func (q *inquiries) movedAway(p *partition) (to []cluster.BrokerID) {
	if q.epochFloor() == 0 {
		return nil
	}
	further := func(l cluster.UnassignedLog) bool {
		if !p.owns(l) {
			return false
		}
		for _, end := range p.inquiry.ends {
			byEpoch := end.epoch != cluster.NoLeaderEpoch && l.Epoch != cluster.NoLeaderEpoch && end.epoch != l.Epoch
			if (byEpoch && end.epoch > l.Epoch) || (!byEpoch && end.offset >= l.End) {
				return false
			}
		}
		return true
	}
	for id, b := range q.brokers {
		if !p.has(id) && slices.ContainsFunc(b.UnassignedLogs, further) {
			to = append(to, id)
		}
	}
	slices.Sort(to)
	return to
}

func (p *partition) owns(l cluster.UnassignedLog) bool {
	return l.Partition == p.tp.Partition && l.Topic == p.topic.id
}

// survives reports whether the furthest log should have all committed records, although no member of the ISR is
// whole and all replicas have answered. The high watermark only moves while the ISR has minISR members. So
// that many logs had each record, and it survives if fewer have lost their ends. Damaged batches are no
// lost end: they are repaired from the other logs. A setting that may be younger than the ISR proves nothing.
func (p *partition) survives(rules topicRules) bool {
	minISR := min(rules.minISR, len(p.assignment.Origin())) // fewer replicas than that commit, too
	if rules.changed > int64(p.state.AsOf) {
		minISR = 1
	}
	short := filter(p.assignment.Replicas, func(id cluster.BrokerID) bool {
		end, answered := p.inquiry.ends[id]
		return !answered || (end.lost && end.damagedTo <= 0)
	})
	kept := func(id cluster.BrokerID) bool { return p.has(id) && !slices.Contains(short, id) }
	return slices.ContainsFunc(p.state.ISR, kept) || len(short) < minISR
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
	if left := filter(candidates, repairable); slices.ContainsFunc(left, p.wholeMember) {
		return left
	}
	return candidates
}

// electFurthest elects the furthest logs of the partitions where assess allows it.
func (q *inquiries) electFurthest(parts []*partition, done func()) {
	var ready, doubtful []*partition
	verdicts := map[*partition]verdict{}
	for _, p := range parts {
		if p.inquiry == nil || !q.needsInquiry(p) {
			continue
		}
		candidates, v := q.assess(p)
		verdicts[p], p.inquiry.complete = v, v >= ifEnough && slices.ContainsFunc(candidates, p.wholeMember)
		if v == elect {
			ready = append(ready, p)
		} else if v != waitOn {
			doubtful = append(doubtful, p)
		} else {
			q.logMoved(p)
		}
	}
	q.elections.readRules(topicsOf(doubtful), func(rules map[*topic]topicRules) {
		for _, p := range doubtful {
			if q.mayElect(p, verdicts[p], rules[p.topic]) {
				ready = append(ready, p)
			}
		}
		decide := func(p *partition) (cluster.PartitionState, bool, error) {
			if p.inquiry == nil || !q.needsInquiry(p) {
				return p.state, false, nil // the state has changed since then
			}
			next, ok := q.furthest(p)
			return next, ok, nil
		}
		q.states.change(ready, decide, func(o outcome) {
			if o.written {
				q.logFurthest(o)
				o.p.cleared = q.clearReplicas(o.p, &o.before)
				o.p.inquiry = nil
			}
			q.elections.adjusted(o, "furthest log")
		}, func() {
			// A reassignment may have waited for members of the new ISR. Replicas that join the ISR
			// later would complete it, but there may be none.
			q.reassignments.complete(ready, done)
		})
	})
}

// mayElect decides a verdict that depends on the topic's settings.
func (q *inquiries) mayElect(p *partition, v verdict, rules topicRules) bool {
	if p.inquiry == nil {
		return false
	}
	candidates, _ := q.assess(p)
	if v == ifEnough {
		return len(filter(candidates, p.established)) >= min(rules.minISR, len(p.assignment.Replicas))
	}
	survives := v == ifSurvives && p.survives(rules)
	// min.insync.replicas proves nothing. The other copies may not have been flushed, or a cancelled move has deleted them.
	p.inquiry.complete = survives && p.survives(topicRules{minISR: 1})
	if survives || (rules.unclean && slices.ContainsFunc(candidates, p.established) && !q.kafkaWouldWait(p)) {
		return true
	}
	if v == ifSurvives {
		if p.mayBeTooNew() && !q.mayBeElsewhere(p) {
			return q.now.Sub(p.inquiry.since) >= q.wait
		}
		if !p.mayBeTooNew() && (len(p.state.ISR) == len(p.assignment.Replicas) || q.lostOnlyPower(p)) { // an operator has nothing to wait for
			return true
		}
	}
	if q.onlySuspects(p) {
		q.logStuck(p)
	}
	return false
}

// lostOnlyPower reports whether a power failure explains what the members lack. One of them still has its
// folder. Or several have answered and no replica has one, as in a partition's first seconds, and none has a new disk.
func (q *inquiries) lostOnlyPower(p *partition) bool {
	hasFolder := func(id cluster.BrokerID) bool { return !p.inquiry.lacksAnswer(id) && !p.inquiry.ends[id].lostFolder() }
	answered := len(p.state.ISR) - len(filter(p.state.ISR, p.inquiry.lacksAnswer))
	newDisk := func(id cluster.BrokerID) bool { return q.registered(id) && q.brokers[id].LacksRecords }
	tooNew := answered > 1 && !slices.ContainsFunc(p.assignment.Replicas, hasFolder) && !slices.ContainsFunc(p.state.ISR, newDisk)
	return slices.ContainsFunc(p.inquiry.members(&p.state), hasFolder) || (tooNew && !q.mayBeElsewhere(p))
}

// mayBeTooNew reports whether no replica had a log, as if the brokers were killed while the partition was created.
// The ISR may have shrunk even so: they need not have died in the same moment.
func (p *partition) mayBeTooNew() bool {
	return !slices.ContainsFunc(p.assignment.Replicas, func(id cluster.BrokerID) bool {
		return !p.inquiry.ends[id].lostFolder()
	})
}

// mayBeElsewhere reports whether a broker that is no replica may have a partition's records. They can have
// moved there since a backup.
func (q *inquiries) mayBeElsewhere(p *partition) bool {
	for id, b := range q.brokers {
		if b.EpochFloor > 0 || (!p.has(id) && (p.inquiry.ends[id].offset > 0 || slices.ContainsFunc(b.UnassignedLogs, p.owns))) {
			return true
		}
	}
	return false
}

// expectsAnswer reports whether a running replica has not answered, and has not had the time for it.
func (q *inquiries) expectsAnswer(p *partition) bool {
	return slices.ContainsFunc(p.assignment.Replicas, func(id cluster.BrokerID) bool {
		return q.isAsked(p, id) && !p.inquiry.knows(q.brokers[id]) &&
			(!slices.Contains(p.inquiry.returned, id) || q.now.Sub(p.inquiry.since) < q.wait)
	})
}

// furthest returns the state in which the furthest log leads. The equal logs are in sync, and the members that vouch for it.
// Next to Apache's leader, all candidates are equal.
func (q *inquiries) furthest(p *partition) (next cluster.PartitionState, ok bool) {
	candidates, _ := q.assess(p)
	if len(candidates) == 0 {
		return p.state, false
	}
	if q.needsUncleanInquiry(p) {
		return ledUncleanlyBy(p.state, candidates[0]), true
	}
	next = p.state
	next.Leader = candidates[0]
	next.LeaderEpoch = p.nextEpoch()
	next.Recovery = cluster.Recovered
	next.ISR = filter(candidates, func(id cluster.BrokerID) bool {
		return id == next.Leader || q.isApaches(next.Leader) || p.inquiry.equal(id, next.Leader) || p.vouchesFor(id, next.Leader)
	})
	return next, true
}

// nextEpoch returns a leader epoch above the state's and all answers. stateWriter adds a gap.
func (p *partition) nextEpoch() cluster.LeaderEpoch {
	epoch := p.state.LeaderEpoch
	for _, end := range p.inquiry.ends {
		if end.epoch.Plausible() {
			epoch = max(epoch, end.epoch)
		}
	}
	return epoch + 1
}

// logStuck logs once why a partition has no leader.
func (q *inquiries) logStuck(p *partition) {
	if p.inquiry.logged {
		return
	}
	p.inquiry.logged = true
	if slices.ContainsFunc(p.assignment.Replicas, func(id cluster.BrokerID) bool { return !p.inquiry.lacksAnswer(id) && p.wholeMember(id) }) {
		q.log(slog.LevelWarn, "no leader: understudy.election.wait.for.all is set; start the absent in-sync replicas",
			"topic", p.tp.Topic, "partition", p.tp.Partition, "absent", filter(p.state.ISR, p.inquiry.lacksAnswer))
		return
	}
	q.log(slog.LevelError, "no leader: committed records are missing from every in-sync replica that is back; "+
		"return its disk, start the absent brokers, reassign it to brokers that have its folder, or accept the loss "+
		"with unclean.leader.election.enable or kafka-leader-election --election-type unclean",
		"topic", p.tp.Topic, "partition", p.tp.Partition, "replicas", p.assignment.Replicas, "isr", p.state.ISR,
		"absent", filter(p.assignment.Replicas, func(id cluster.BrokerID) bool { return !q.online(p.tp)(id) }))
}

// logMoved logs once that a partition waits for a reassignment, if it does.
func (q *inquiries) logMoved(p *partition) {
	if p.inquiry.logged || q.expectsAnswer(p) || len(p.inquiry.ends) == 0 {
		return
	}
	if to := q.movedAway(p); len(to) > 0 {
		p.inquiry.logged = true
		q.log(slog.LevelError, "no leader: the partition has moved since the backup of ZooKeeper; repeat the reassignment",
			"topic", p.tp.Topic, "partition", p.tp.Partition, "replicas", p.assignment.Replicas, "movedTo", to)
	}
}

// unheard returns the members of an ISR that have not answered, or have lost the ends of their logs. If
// the others have lost unflushed records, which they cannot know, no answer shows that. After a restore, every
// replica may have been a member.
func (m *model) unheard(p *partition, isr []cluster.BrokerID) []cluster.BrokerID {
	if p.inquiry.certain {
		return nil
	}
	return filter(p.assignment.Replicas, func(id cluster.BrokerID) bool {
		end, answered := p.inquiry.ends[id]
		if slices.Contains(isr, id) {
			return !answered || (end.lost && end.damagedTo <= 0)
		}
		return !answered && m.epochFloor() > 0
	})
}

func (q *inquiries) logFurthest(o outcome) {
	p := o.p
	end := p.inquiry.ends[p.state.Leader]
	level, message := slog.LevelInfo, "elected the furthest log"
	if slices.Contains(o.before.ISR, p.state.Leader) { // as after every restart of a cluster
		level = slog.LevelDebug
	}
	unheard := q.unheard(p, o.before.ISR)
	if len(unheard) > 0 {
		level, message = slog.LevelWarn, "elected the furthest log without an in-sync replica; after a power failure, committed records may be lost"
	}
	if q.incomplete(p, p.state.Leader, &o.before) {
		level, message = slog.LevelError, "elected the furthest log, though committed records may be missing from it"
	}
	q.log(level, message, "topic", p.tp.Topic, "partition", p.tp.Partition, "leader", p.state.Leader,
		"effectiveEpoch", p.inquiry.effectiveEpoch(end), "lastEpoch", end.epoch, "logEnd", end.offset, "isrBefore", o.before.ISR,
		"asked", len(p.inquiry.ends), "without", unheard)
	if end.undeleted { // to pass over the furthest log could lose committed records
		q.log(slog.LevelWarn, "the furthest log has records that other replicas had deleted; repeat kafka-delete-records if you had used it",
			"topic", p.tp.Topic, "partition", p.tp.Partition, "leader", p.state.Leader, "logStart", end.start)
	}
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
