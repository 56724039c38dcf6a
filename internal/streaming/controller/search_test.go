package controller

import (
	"cmp"
	"flag"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/inquiry"
)

var searchDepth = flag.Int("search.depth", 5, "the longest story of TestEveryShortStory")

// TestEveryShortStory runs the real Core through every order of power_test.go's events up to a length, breadth first.
// States that differ only in the values of epochs and offsets count as one.
func TestEveryShortStory(t *testing.T) {
	longtest.Slow(t)
	for _, kinds := range []string{"uu", "ua", "uuu", "uu/2"} {
		t.Run(kinds, func(t *testing.T) { search(t, kinds) })
	}
}

func search(t *testing.T, kinds string) {
	root, seed := newSite(t, kinds), maphash.MakeSeed()
	seen := map[uint64]bool{}
	level, steps := [][]byte{nil}, 0
	for depth := 1; depth <= *searchDepth && len(level) > 0; depth++ {
		var next [][]byte
		for _, path := range level {
			from := root.clone()
			for _, move := range path {
				from.play(move)
			}
			s := from.clone()
			for move := range byte(len(happenings) * len(root.machines)) {
				if !s.play(move) {
					continue
				}
				steps++
				longer := append(slices.Clone(path), move)
				if key := maphash.String(seed, s.key()); !seen[key] || s.failure != "" {
					seen[key], next = true, append(next, longer)
					if fault := s.fault(); fault != "" {
						t.Fatalf("%s, after:\n%s", fault, root.clone().retell(longer))
					}
				}
				s = from.clone()
			}
		}
		level = next
		t.Logf("depth %d: %d states, %d steps", depth, len(seen), steps)
	}
}

func (s *site) play(move byte) bool {
	return happenings[int(move)/len(s.machines)].try(s, s.machines[int(move)%len(s.machines)])
}

func (s *site) retell(path []byte) string {
	for _, move := range path {
		s.play(move)
		s.tell(fmt.Sprint(int(move)%len(s.machines)+1, " ", happenings[int(move)/len(s.machines)].name))
	}
	return strings.Join(s.story, "\n")
}

// fault returns the property that a state breaks, or "". It uses the site up.
func (s *site) fault() string {
	if s.failure != "" || s.deposed {
		return s.failure
	}
	p := s.core.topics["t"].partitions[0]
	if next, write := s.core.place(p, usual); write && next.Leader >= 0 && next.Leader != p.state.Leader {
		return "an election is due, and the controller does not hold it"
	}
	// The machines that are down stay so. Kafka then elects any member of the ISR that runs.
	for _, m := range s.machines {
		if !s.expire(m) {
			s.retract(m)
		}
	}
	s.answerAll()
	s.now = s.now.Add(longWait * defaultReplicaWait)
	s.step(inquiryTicked{})
	s.answerAll()
	runs := func(id cluster.BrokerID) bool { return id >= 0 && s.machines[id-1].process == running }
	list := p.state.Eligible
	proves := func(id cluster.BrokerID) bool {
		return list.MinEnd != cluster.NoOffset && s.machines[id-1].end >= list.MinEnd
	}
	members := slices.Concat(p.state.ISR, filter(list.Replicas, proves))
	if slices.ContainsFunc(members, runs) && !runs(p.state.Leader) {
		return "a member runs, and the partition waits without a limit"
	}
	return ""
}

func (s *site) clone() *site {
	c, w := *s, *s.world
	c.world, c.machines = &w, nil
	for _, m := range s.machines {
		if c.machines = append(c.machines, new(*m)); m == s.controller {
			c.controller = c.machines[len(c.machines)-1]
		}
	}
	w.nodes, w.history, w.logs = maps.Clone(w.nodes), maps.Clone(w.history), nil
	w.sends = slices.DeleteFunc(slices.Clone(w.sends), func(send Send) bool { return send.To == spareBroker })
	for path, node := range w.nodes {
		w.nodes[path] = new(*node)
	}
	for path, leaders := range w.history {
		w.history[path] = maps.Clone(leaders)
	}
	w.core = w.newCore(s.core.self)
	w.core.health, w.core.ours = s.core.health, maps.Clone(s.core.ours)
	for id, b := range s.core.brokers {
		w.core.brokers[id] = new(*b)
	}
	old := s.core.topics["t"]
	topic := w.core.addTopic("t", old.assignmentDocument())
	topic.minISR = old.minISR
	p := topic.partitions[0]
	*p = *old.partitions[0]
	if p.topic = topic; p.inquiry != nil {
		q := *p.inquiry
		q.answers, q.asked, q.returned = maps.Clone(q.answers), maps.Clone(q.asked), slices.Clone(q.returned)
		p.inquiry = &q
	}
	w.core.note(p)
	return &c
}

func (s *site) key() string {
	p := s.core.topics["t"].partitions[0]
	key := fmt.Append(nil, s.deposed, s.struck, s.core.self, p.state.Leader, p.state.ISR, p.state.Eligible.Replicas, p.state.Eligible.MinEnd)
	epochs, ends := []int64{-1, 0, int64(p.state.AsOf), int64(p.state.Eligible.AsOf), int64(s.epochOf(spareBroker))}, []int64{int64(s.committed)}
	for _, m := range s.machines {
		epoch := s.epochOf(m.id)
		epochs, ends = append(epochs, int64(epoch), int64(m.first)), append(ends, int64(m.end))
		key = fmt.Append(key, "|", m.process, m.knowsOfLoss, m.leads == p.state.LeaderEpoch, s.newVerdict.Of(epoch) != nil)
		if s.deposed { // the next controller knows nothing of this one
			continue
		}
		key = fmt.Append(key, s.core.ours[m.id])
		if b := s.core.brokers[m.id]; b != nil {
			key = fmt.Append(key, b.shuttingDown, b.refusing, b.answered)
		}
		if q := p.inquiry; q != nil {
			given := q.answers[m.id]
			key = fmt.Append(key, "?", given.logFrom == epoch, given.beganFrom == epoch, q.asked[m.id] == epoch)
			ends = append(ends, int64(cmp.Or(given.log, new(inquiry.Log)).End))
		}
		key = append(key, s.queued(m.id, p.state.LeaderEpoch)...)
	}
	return string(slices.Concat(key, ranks(epochs), ranks(ends)))
}

func (s *site) queued(id cluster.BrokerID, present cluster.LeaderEpoch) (kinds []byte) {
	for _, send := range s.sends {
		roles, _ := send.Request.(*kmsg.LeaderAndISRRequest)
		switch {
		case send.To != id:
		case send.Request.Key() == kmsg.ListOffsets.Int16():
			kinds = append(kinds, 'q')
		case roles == nil || roles.BrokerEpoch != int64(s.epochOf(id)):
		case roles.TopicStates[0].PartitionStates[0].LeaderEpoch == int32(present):
			kinds = append(kinds, 'n')
		default:
			kinds = append(kinds, 'o')
		}
	}
	return slices.Compact(kinds)
}

func ranks(values []int64) (out []byte) {
	sorted := slices.Compact(slices.Sorted(slices.Values(values)))
	for _, value := range values {
		out = append(out, byte(slices.Index(sorted, value)))
	}
	return out
}
