package controller

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

var powerSeeds = flag.Int("power.seeds", 400, "how many seeds TestOnePowerFailureLosesNothing runs for each kind of cluster")

// One of at least two in-sync replicas loses power, and the end of its log. Before and after that, brokers die, stop,
// freeze and return, and the controller learns of it late and in any order. No broker stays away for longer than the
// controller waits. Then every leader has all committed records, whichever brokers are Apache's.
func TestOnePowerFailureLosesNothing(t *testing.T) {
	longtest.Slow(t)
	for _, kinds := range []string{"uu", "ua", "au", "aa", "uuu", "uua", "aua", "aaa", "uu/2", "uuu/2"} {
		t.Run(kinds, func(t *testing.T) {
			var shortest *site
			for seed := range *powerSeeds {
				s := newSite(t, kinds)
				s.run(rand.New(rand.NewPCG(uint64(seed), 1)))
				if s.failure != "" && (shortest == nil || len(s.story) < len(shortest.story)) {
					shortest = s
				}
			}
			if shortest != nil {
				t.Errorf("%s, after:\n%s", shortest.failure, strings.Join(shortest.story, "\n"))
			}
		})
	}
}

// site has the machines of the replicas of "t"-0, and a spare broker that can be the controller.
type site struct {
	*world
	machines   []*machine
	controller *machine // nil: the spare broker
	deposed    bool     // the controller has failed, and has no successor yet
	committed  cluster.Offset
	struck     bool // the power has failed
	story      []string
	failure    string
}

const spareBroker = 9

type machine struct {
	id      cluster.BrokerID
	ours    bool
	process processState
	first   cluster.BrokerEpoch // the first registration of its process
	end     cluster.Offset
	leads   cluster.LeaderEpoch // as far as its process knows

	knowsOfLoss bool // its log ends before the high watermark that it had saved
}

type processState uint8

const (
	running processState = iota
	frozen
	dead
	powerless
)

// kinds has a letter for each replica, understudy's or Apache's, and may end with min.insync.replicas.
func newSite(t *testing.T, kinds string) *site {
	kinds, minISR, _ := strings.Cut(kinds, "/")
	s := &site{world: newWorld(t), committed: 100}
	s.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{minISRKey: minISR}))
	var replicas []cluster.BrokerID
	for i, kind := range kinds {
		m := &machine{id: cluster.BrokerID(i + 1), ours: kind == 'u', end: s.committed}
		s.machines, replicas = append(s.machines, m), append(replicas, m.id)
		s.boot(m)
	}
	s.returned(spareBroker)
	s.addTopic("t", replicas)
	s.electedCore(spareBroker)
	s.answerAll()
	return s
}

// happening is something that can happen to a machine. It does nothing, and returns false, if that is impossible now.
type happening struct {
	name string
	try  func(*site, *machine) bool
}

var happenings = []happening{
	{"loses power", (*site).losePower},
	{"loses power, and will know it", func(s *site, m *machine) bool {
		struck := m.ours && s.losePower(m)
		m.knowsOfLoss = m.knowsOfLoss || struck
		return struck
	}},
	{"is killed", func(s *site, m *machine) bool { return s.halt(m, dead) }},
	{"freezes", func(s *site, m *machine) bool { return s.halt(m, frozen) }},
	{"stops", (*site).stop},
	{"refuses a connection", (*site).refuse},
	{"is reported", (*site).report},
	{"is no longer reported", (*site).retract},
	{"loses its session", (*site).expire},
	{"returns", (*site).resume},
	{"answers", (*site).answerRequests},
	{"takes writes", (*site).write},
	{"becomes the controller", (*site).takeOver},
}

func (s *site) run(random *rand.Rand) {
	for len(s.story) < 20 && s.failure == "" {
		h, m := happenings[random.IntN(len(happenings))], s.machines[random.IntN(len(s.machines))]
		if h.try(s, m) {
			s.tell(fmt.Sprint(m.id, " ", h.name))
		}
	}
	if s.failure != "" {
		return
	}
	s.newVerdict = nil
	s.notify(judged(journal.Verdict{}))
	for _, i := range random.Perm(len(s.machines)) {
		if m := s.machines[i]; m.process != frozen {
			s.expire(m)
		}
		s.resume(s.machines[i])
		s.takeOver(s.machines[i])
		s.answerAll()
		s.tell(fmt.Sprint(i+1, " is repaired"))
	}
	if state := s.state("t", 0); s.failure == "" && (state.Leader < 0 || s.machines[state.Leader-1].leads != state.LeaderEpoch) {
		s.failure = "no broker leads"
	}
}

func (s *site) tell(event string) {
	state := s.state("t", 0)
	s.story = append(s.story, fmt.Sprintf("%s: leader %d, ISR %v", event, state.Leader, state.ISR))
}

func (s *site) notify(event Event) {
	if !s.deposed {
		s.step(event)
	}
}

func (s *site) halt(m *machine, state processState) bool {
	if m.process != running {
		return false
	}
	m.process, s.deposed = state, s.deposed || s.controller == m
	return true
}

func (s *site) losePower(m *machine) bool {
	if isr := s.state("t", 0).ISR; s.struck || len(isr) < 2 || !slices.Contains(isr, m.id) || !s.halt(m, powerless) {
		return false
	}
	s.struck, m.end = true, m.end-15
	return true
}

func (s *site) stop(m *machine) bool {
	if m.process != running {
		return false
	}
	s.notify(controlledShutdown{&kmsg.ControlledShutdownRequest{BrokerID: int32(m.id), BrokerEpoch: int64(s.epochOf(m.id))}})
	return s.halt(m, dead) && s.expire(m)
}

func (s *site) refuse(m *machine) bool {
	if m.process != dead || s.epochOf(m.id) < 0 {
		return false
	}
	s.notify(brokerRefused{m.id, s.epochOf(m.id)})
	return true
}

func (s *site) report(m *machine) bool {
	epoch := s.epochOf(m.id)
	if m.process == running || epoch < 0 || s.newVerdict.Of(epoch) != nil {
		return false
	}
	s.newVerdict = append(slices.Clone(s.newVerdict), journal.UnresponsiveBroker{Broker: m.id, Epoch: epoch, KeepsLeaders: !m.ours})
	s.notify(judged(s.newVerdict))
	return true
}

// retract also happens to a broker that is still silent, when a witness fails.
func (s *site) retract(m *machine) bool {
	if s.newVerdict.Of(s.epochOf(m.id)) == nil {
		return false
	}
	s.newVerdict = slices.DeleteFunc(slices.Clone(s.newVerdict), func(b journal.UnresponsiveBroker) bool { return b.Broker == m.id })
	s.notify(judged(s.newVerdict))
	return true
}

func (s *site) expire(m *machine) bool {
	if m.process == running || s.epochOf(m.id) < 0 {
		return false
	}
	s.unregister(m.id)
	s.notify(brokersChanged{})
	return true
}

func (s *site) resume(m *machine) bool {
	switch {
	case m.process == running:
		return false
	case m.process != frozen:
		s.boot(m)
	case s.epochOf(m.id) < 0:
		s.enrol(m)
	}
	m.process = running
	s.notify(brokersChanged{})
	return true
}

func (s *site) boot(m *machine) {
	s.unregister(m.id)
	m.first, m.leads = 0, cluster.NoLeaderEpoch
	s.enrol(m)
	m.first = s.epochOf(m.id)
}

func (s *site) enrol(m *machine) {
	if m.ours {
		s.registerOurs(cluster.Broker{ID: m.id, FirstEpoch: m.first})
	} else {
		s.register(m.id)
	}
}

// takeOver gives the role to the machine, or to the spare broker if the machine is Apache's.
func (s *site) takeOver(m *machine) bool {
	if m.process != running {
		return false
	}
	s.sends, s.deposed, s.controller = nil, false, nil
	if m.ours {
		s.controller = m
		s.electedCore(m.id)
	} else {
		s.electedCore(spareBroker)
	}
	return true
}

func (s *site) answerAll() {
	for slices.ContainsFunc(s.machines, s.answerRequests) { // until none has a request
		continue
	}
}

// answerRequests answers what the controller has sent to the machine.
func (s *site) answerRequests(m *machine) bool {
	if m.process != running || s.deposed {
		return false
	}
	sends := s.takeSends(func(send Send) bool { return send.To == m.id })
	for _, send := range sends {
		switch request := send.Request.(type) {
		case *kmsg.LeaderAndISRRequest:
			if request.BrokerEpoch == int64(s.epochOf(m.id)) {
				s.takeRole(m, &request.TopicStates[0].PartitionStates[0])
				s.step(leaderAndISRAnswered{m.id, s.epochOf(m.id), acceptRolesAt(request, s.committed)})
			}
		case *kmsg.ListOffsetsRequest:
			s.step(answerEvent(m.id, s.epochOf(m.id), request, logAnswer(m.id, request, logEnd{offset: m.end, lost: m.knowsOfLoss}, nil)))
		}
	}
	return len(sends) > 0
}

func (s *site) takeRole(m *machine, state *kmsg.LeaderAndISRRequestTopicPartition) {
	if m.leads = cluster.NoLeaderEpoch; state.Leader == int32(m.id) {
		m.leads = cluster.LeaderEpoch(state.LeaderEpoch)
	}
	if m.leads == s.state("t", 0).LeaderEpoch && m.end < s.committed {
		s.failure = fmt.Sprintf("broker %d leads with %d of %d committed records", m.id, m.end, s.committed)
	}
}

// write commits records if the machine leads, and its whole ISR runs. The other replicas that run join the ISR.
func (s *site) write(leader *machine) bool {
	state := s.state("t", 0)
	halted := func(id cluster.BrokerID) bool { return s.machines[id-1].process != running }
	if leader.leads != state.LeaderEpoch || s.deposed || slices.ContainsFunc(state.ISR, halted) {
		return false
	}
	if !state.Eligible.Any() {
		s.committed += 10
	}
	var isr []cluster.BrokerID
	for _, m := range s.machines {
		if m.process == running {
			m.end, m.knowsOfLoss, isr = s.committed, false, append(isr, m.id)
		}
	}
	if len(isr) > len(state.ISR) {
		s.step(alterRequestFor(s.world, s.core.partition(cluster.TopicPartition{Topic: "t"}), isr))
	}
	return true
}
