package streaming

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// crawlDelay is how long records take to a follower on a saturated link. It then gets fewer than a hasty producer sends.
const crawlDelay = 300 * time.Millisecond

// crawls reports whether a response to a follower has records, and a saturated link.
func (c *connection) crawls(response kmsg.Response) bool {
	fetched, ok := response.(*kmsg.FetchResponse)
	return ok && c.n.saturated[[2]node{c.server, c.client}] && slices.ContainsFunc(fetched.Topics, func(t kmsg.FetchResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) > 0 })
	})
}

// outrun saturates the links from a hasty producer's leader to its followers. Then the leader freezes, hands over, or is killed.
func (s *site) outrun(h *hastyProducer) {
	p := s.check.live[h.tp]
	s.Advance(s.Now()+returnBound, nil)
	s.awaitPreferredLeader(p)
	leader := s.brokers[p.state().Leader-1]
	followers := slices.DeleteFunc(slices.Clone(p.replicas), func(id cluster.BrokerID) bool { return id == leader.id })
	kind, slow := []string{"a freeze", "a stop", "a move", "a preferred election", "a kill"}[s.Rand.IntN(5)], followers
	if kind == "a kill" {
		slow = followers[:len(followers)-1] // those that an election would prefer
	}
	s.network.saturated = map[[2]node]bool{}
	for _, id := range slow {
		s.network.saturated[[2]node{node(leader.id), node(id)}] = true
	}
	s.Trace("mishap", "broker %d outruns %v before %s", leader.id, slow, kind)
	s.Counts["bursts with acks=1"]++
	h.acked, h.refused = nil, nil
	s.Advance(s.Now()+4*time.Second, nil)
	if waits := s.Now() - h.acked[len(h.acked)-1].sentAt; len(h.refused) > 0 || waits > hastyLossMax {
		s.Fail("acks-1-paced", "%v: a saturated link costs %d refusals, and an answer takes %v", p, len(h.refused), waits)
	}
	lossMax := 0
	switch kind {
	case "a freeze":
		leader.pause(2 * time.Second)
	case "a stop":
		leader.stop(40)
	case "a move":
		s.assign(p, followers)
	case "a preferred election":
		s.assign(p, append(followers, leader.id))
	default:
		leader.kill(false)
		lossMax = int(hastyLossMax / hastyEvery)
	}
	s.Advance(s.Now()+10*time.Second, func() bool { return p.state().Leader != leader.id })
	if stays := p.state().Leader == leader.id; stays != (kind == "a freeze") {
		s.Fail("acks-1-lost", "%v: after %s of broker %d, which was ahead, the state is %+v", p, kind, leader.id, p.state())
	}
	clear(s.network.saturated)
	s.Advance(s.Now()+returnBound, nil)
	acked := h.acked
	s.Advance(s.Now()+time.Second, nil)
	stored := map[string]bool{}
	for _, entry := range p.ledger {
		stored[entry.value] = true
	}
	isStored := func(r hastyRecord) bool { return stored[r.sentAt.String()] }
	if lost := len(slices.DeleteFunc(slices.Clone(acked), isStored)); lost > lossMax {
		s.Fail("acks-1-lost", "%v: %s of broker %d, which outran %v, has lost %d records", p, kind, leader.id, slow, lost)
	}
	if at := slices.IndexFunc(h.refused, isStored); at >= 0 && kind != "a freeze" && kind != "a kill" {
		s.Fail("duplicate", "%v: %s has stored the refused record of %v, which its producer would repeat", p, kind, h.refused[at].sentAt)
	}
	if state := p.state(); len(state.AheadOf) > 0 && len(state.ISR) == len(p.replicas) {
		s.Fail("writes-pause", "%v: the leader still counts as ahead after %s: %+v", p, kind, state)
	}
}

// awaitPreferredLeader keeps the election of a repaired broker out of what follows. It comes late if that was sick.
func (s *site) awaitPreferredLeader(p *partitionTruth) {
	leads := func() bool { return p.state().Leader == p.replicas[0] }
	if leads() {
		return
	}
	if s.Advance(s.Now()+2*time.Minute, leads); !leads() {
		s.Fail("writes-pause", "%v: the preferred replica does not lead again: %+v", p, p.state())
	}
	s.Advance(s.Now()+returnBound, nil) // the producer finds it
}

func (s *site) assign(p *partitionTruth, replicas []cluster.BrokerID) {
	request := &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: p.tp.Topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: p.tp.Partition, Replicas: cluster.Int32s(replicas)}},
	}}}
	for _, b := range s.brokers {
		if b.up && b.serving.Controller.Active() {
			b.step(func() {
				b.serving.Controller.AlterPartitionReassignments(request, func(*kmsg.AlterPartitionAssignmentsResponse) {})
			})
		}
	}
}
