package controller

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// Apache's broker learns only from the controller that it was replaced. If other brokers cannot reach it and clients
// can, it would acknowledge records with acks=1 that are lost, and give old offsets to its groups. So a silent one leads
// until its session ends. It may also have lost power, and the end of its log. So no ISR shrinks to it before it
// has answered (shrink.go), and after its restart the member with the longest log leads (longestMembers).

// keepsLeading reports whether a replica leads, is only unresponsive, and must not be replaced for that.
func (m *model) keepsLeading(p *partition, id cluster.BrokerID) bool {
	b := m.brokers[id]
	return id == p.state.Leader && b != nil && b.unresponsive != nil && (b.unresponsive.KeepsLeaders || p.staysAhead()) &&
		!b.shuttingDown && !b.suspected && !m.logFailed(id, p.tp) && !m.bounced(p, id)
}

// mayMissElection reports whether the leader is Apache's, and a witness does not hear it.
func (m *model) mayMissElection(p *partition) bool {
	leader := p.state.Leader
	return m.keepsLeading(p, leader) || (m.isApaches(leader) &&
		slices.ContainsFunc(m.health.Links, func(link journal.Silence) bool { return link.Broker == leader }))
}

func (m *model) isApaches(id cluster.BrokerID) bool { return m.registered(id) && !m.brokers[id].Ours }

// unknownLength is the end of a log whose broker has not answered, or may not describe the topic to the controller.
const unknownLength = cluster.Offset(math.MaxInt64)

// takeLength stores the answer of Apache's broker, which cannot tell the epoch of its last record. After other errors it
// is asked again.
func (q *inquiry) takeLength(event logEndsAnswered, answer *kmsg.ListOffsetsResponseTopicPartition) (taken bool) {
	end := logEnd{broker: event.epoch, epoch: cluster.NoLeaderEpoch, offset: cluster.Offset(answer.Offset)}
	if answer.ErrorCode == kerr.TopicAuthorizationFailed.Code {
		end.offset = unknownLength
	} else if answer.ErrorCode != 0 {
		return false
	}
	q.ends[event.id] = end
	return true
}

// longestMembers returns the members of the ISR with the longest log, if one is Apache's. That one comes first, and
// leads. Otherwise it returns none, and the furthest log of understudy's replicas leads.
//
// Offsets are enough here. Each member had all committed records, and an accident only shortens a log. So if any of
// them still has those records, the longest ones have.
func (q *inquiries) longestMembers(p *partition) []cluster.BrokerID {
	length := func(id cluster.BrokerID) cluster.Offset {
		switch known := p.inquiry.knows(q.brokers[id]); {
		case known && p.wholeMember(id):
			return p.inquiry.ends[id].offset
		case !known && q.isApaches(id):
			return unknownLength
		}
		return -1
	}
	members := filter(p.assignment.Replicas, func(id cluster.BrokerID) bool {
		return slices.Contains(p.state.ISR, id) && q.online(p.tp)(id)
	})
	slices.SortStableFunc(members, func(a, b cluster.BrokerID) int {
		return cmp.Or(cmp.Compare(length(b), length(a)), falseFirst(q.brokers[a].Ours, q.brokers[b].Ours))
	})
	if len(members) == 0 || !q.isApaches(members[0]) {
		return nil
	}
	if length(members[0]) == unknownLength {
		return members[:1]
	}
	return filter(members, func(id cluster.BrokerID) bool { return length(id) == length(members[0]) })
}

// awaitsMember reports whether the election of Apache's broker waits for a member of the ISR: longer for one that is
// registered, because it may run.
func (q *inquiries) awaitsMember(p *partition) bool {
	waited := q.now.Sub(p.inquiry.since)
	return slices.ContainsFunc(p.state.ISR, func(id cluster.BrokerID) bool {
		if q.certainlyGone(p, id) || !p.has(id) {
			return waited < q.wait
		}
		return waited < longWait*q.wait && (!q.live(id) || !p.inquiry.knows(q.brokers[id]))
	})
}

// alterPartitionRefusals is the first version of AlterPartition whose senders expect a member to be refused (KIP-841).
const alterPartitionRefusals = 2

// answerOldLeader replaces the errors that Apache's leaders do not know before 3.3. Their change would stay pending,
// and acks=all would wait for the refused member, until the next leader epoch (Partition.handleAlterIsrResponse). But
// they adopt the ISR of any successful answer, and repeat a request that has failed as a whole.
func answerOldLeader(response *kmsg.AlterPartitionResponse, answer *kmsg.AlterPartitionResponseTopicPartition, o outcome) {
	switch answer.ErrorCode {
	case kerr.OperationNotAttempted.Code:
		answer.ErrorCode = 0
		answerState(answer, &o.p.state)
	case kerr.NotController.Code, kerr.UnknownServerError.Code:
		response.ErrorCode = answer.ErrorCode
	}
}
