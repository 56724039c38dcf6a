package controller

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// Apache's broker learns only from the controller that it was replaced. If other brokers cannot reach it and clients
// can, it would acknowledge records with acks=1 that are lost, and give old offsets to its groups. So a silent one leads
// until its session ends. It may also have lost power, and the end of its log. Two rules keep that from losing records:
//
//   - An ISR shrinks to Apache's brokers sooner than in Kafka only after one has answered (awaitsApache).
//   - When such a broker returns, a restarted member of understudy with a longer log leads (apacheLeader).

// keepsLeading reports whether a replica leads, is only unresponsive, and must not be replaced for that.
func (m *model) keepsLeading(p *partition, id cluster.BrokerID) bool {
	b := m.brokers[id]
	return id == p.state.Leader && b != nil && b.unresponsive != nil && b.unresponsive.KeepsLeaders &&
		!b.shuttingDown && !b.suspected && !m.logFailed(id, p.tp)
}

// mayMissElection reports whether the leader is Apache's, and a witness does not hear it.
func (m *model) mayMissElection(p *partition) bool {
	leader := p.state.Leader
	return m.keepsLeading(p, leader) || m.isApaches(leader) &&
		slices.ContainsFunc(m.links, func(link journal.Silence) bool { return link.Broker == leader })
}

func (m *model) isApaches(id cluster.BrokerID) bool { return m.registered(id) && !m.brokers[id].Ours }

// doubtApache follows the loss of a broker. The verdict cannot show that Apache's are alive: it needs two witnesses.
func (m *model) doubtApache() {
	for _, b := range m.brokers {
		b.answered = b.answered && b.Ours
	}
}

// leavesAsInKafka reports whether a broker is Apache's, and this controller knows no more of it than Apache's would.
func (m *model) leavesAsInKafka(id cluster.BrokerID) bool {
	b := m.brokers[id]
	return m.asInKafka[id] && (b == nil || !b.suspected && b.unresponsive == nil)
}

// awaitsApache reports whether a smaller ISR would have only Apache's brokers without a recent sign of life, and lose a
// member whose failure Kafka may notice later.
func (m *model) awaitsApache(p *partition, smaller []cluster.BrokerID) bool {
	leavesEarly := func(id cluster.BrokerID) bool { return !slices.Contains(smaller, id) && !m.leavesAsInKafka(id) }
	vouches := func(id cluster.BrokerID) bool { return !m.isApaches(id) || m.brokers[id].answered || m.bounced(p, id) }
	return p.state.Leader >= 0 && slices.ContainsFunc(p.state.ISR, leavesEarly) && !slices.ContainsFunc(smaller, vouches)
}

// holdsISR reports whether the smaller ISR of the next state has to wait. onSignOfLife ends the wait.
func (m *model) holdsISR(p *partition, next *cluster.PartitionState) bool {
	return slices.Contains(p.state.ISR, next.Leader) && m.awaitsApache(p, next.ISR)
}

// askHeldLeader sends an unchanged state to a leader whose answer lets the ISR shrink.
func (o *outbox) askHeldLeader(p *partition) {
	if !o.leaderOnline(p) {
		return
	}
	stays := func(id cluster.BrokerID) bool { return o.eligible(p)(id) && !o.bounced(p, id) }
	if o.awaitsApache(p, filter(p.state.ISR, stays)) {
		o.tellLeader([]cluster.BrokerID{p.state.Leader}, p, false)
	}
}

// hasRival reports whether Apache's restarted member must not simply lead, as it would in Kafka. The leader has kept
// running, or a restarted member of understudy may have a longer log.
func (m *model) hasRival(p *partition) bool {
	if leader := p.state.Leader; !m.certainlyGone(p, leader) && !m.brokers[leader].suspected && !m.bounced(p, leader) {
		return true
	}
	return slices.ContainsFunc(p.state.ISR, func(id cluster.BrokerID) bool { return m.canBeAsked(p, id) && m.suspect(p, id) })
}

// logLength is where the log of Apache's broker ends, according to one of its incarnations. It cannot tell the epoch of
// its last record.
type logLength struct {
	broker cluster.BrokerEpoch
	offset cluster.Offset // unknownLength: the brokers' user may not describe the topic
}

const unknownLength = cluster.Offset(math.MaxInt64)

// takeLength stores the answer of Apache's broker. After other errors it is asked again.
func (q *inquiry) takeLength(event logEndsAnswered, answer *kmsg.ListOffsetsResponseTopicPartition) (taken bool) {
	switch answer.ErrorCode {
	case 0:
		q.lengths[event.id] = logLength{event.epoch, cluster.Offset(answer.Offset)}
	case kerr.TopicAuthorizationFailed.Code:
		q.lengths[event.id] = logLength{event.epoch, unknownLength}
	default:
		return false
	}
	return true
}

// apacheLeader returns Apache's member of the ISR with the longest log. It returns NoBroker if there is none, or a whole
// member of understudy has a longer log. pending is set while answers are missing. Without one, Apache's broker leads,
// as in Kafka.
//
// Offsets are enough here. Each member had all committed records, and an accident only shortens a log. So if any of
// them still has those records, the longest one has.
func (q *inquiries) apacheLeader(p *partition) (leader cluster.BrokerID, pending bool) {
	leader = cluster.NoBroker
	theirs, ours := cluster.Offset(-1), cluster.Offset(-1)
	for _, id := range p.assignment.Replicas {
		if !slices.Contains(p.state.ISR, id) || !q.online(p.tp)(id) {
			continue
		}
		known, length := p.inquiry.knows(q.brokers[id]), unknownLength
		if pending = pending || !known; known {
			length = p.inquiry.lengths[id].offset
		}
		switch {
		case q.isApaches(id) && length > theirs:
			leader, theirs = id, length
		case !q.isApaches(id) && known && p.wholeMember(id):
			ours = max(ours, p.inquiry.ends[id].offset)
		}
	}
	if leader < 0 || ours > theirs {
		return cluster.NoBroker, false
	}
	return leader, pending && q.now.Sub(p.inquiry.since) < longWait*q.wait
}
