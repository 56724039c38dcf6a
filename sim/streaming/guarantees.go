package streaming

import (
	"fmt"
	"math/bits"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/sim/engine"
)

// Guarantees checks the times of docs/guarantees.md. Its clusters have up to nine brokers, the default limits of
// witnesses, Apache's long sessions, and a network that works. Mishaps follow each other, and some last.
var Guarantees = engine.World{
	Name: "guarantees",
	Draw: func(uint64, float64) []engine.Action { return []engine.Action{} },
	Live: func(r *engine.Run) { newSite(r, []int{3, 3, 4, 5, 5, 6, 7, 9}[r.Seed%8]).live() },
}

// The longest pauses of writes.
const (
	silenceBound = time.Second
	diskBound    = 2 * time.Second
	linkBound    = 10 * time.Second
	returnBound  = 5 * time.Second // of a replica that a partition needs
)

// site is a cluster in three zones.
type site struct {
	*world
	zones   [3][]*broker
	lasting []*mishap
	hasty   []*hastyProducer
}

// mishap is a failure of some brokers at the same moment.
type mishap struct {
	kind    string
	victims []*broker
	cuts    [][2]node
}

func newSite(r *engine.Run, brokers int) *site {
	s := &site{world: newWorld(r)}
	s.config = config{
		brokers: brokers, partitions: brokers, factor: 3, minISR: 2, dirs: 1, presence: true, segmentBytes: 1 << 20, flushBytes: 1 << 20,
		silenceTimeout: 300 * time.Millisecond, sessionTimeout: 18 * time.Second, lagTime: 30 * time.Second,
	}
	if s.OneIn(4) {
		s.config.factor, s.config.minISR = 2, 1
	}
	s.Calm = true
	s.begin()
	declared := s.OneIn(2)
	for i, at := range s.Rand.Perm(brokers) {
		if s.zones[i%3] = append(s.zones[i%3], s.brokers[at]); declared {
			s.brokers[at].rack = fmt.Sprint("zone", i%3)
		}
	}
	s.createTopic(hastyTopic, 2)
	s.hasty = []*hastyProducer{newHastyProducer(s, 0), newHastyProducer(s, 1)}
	return s
}

func (s *site) live() {
	defer s.count()
	s.write(2 * time.Second)
	if len(s.brokers) <= 5 && s.OneIn(3) {
		s.breakLinks()
		return
	}
	s.interrupt()
	for range 3 {
		s.strike()
		if s.write(s.Between(0, 2*time.Second)); len(s.lasting) > 0 && !s.OneIn(3) {
			s.repair(s.Rand.IntN(len(s.lasting)))
		}
	}
	for len(s.lasting) > 0 {
		s.repair(0)
	}
	s.desert(s.check.live[s.hasty[0].tp])
	for _, producer := range s.hasty {
		producer.checkLosses()
	}
	if s.OneIn(2) {
		s.outrun(s.hasty[0])
	}
}

// write lets time pass in which the first producer of each partition works.
func (s *site) write(d time.Duration) {
	for end := s.Now() + d; s.Now() < end; s.Advance(min(s.Now()+300*time.Millisecond, end), nil) {
		for p := range s.config.partitions {
			s.clients[p*clientsEach].offer(1, s.Rand)
		}
	}
}

func (s *site) healthy(id cluster.BrokerID) bool {
	return !slices.ContainsFunc(s.lasting, func(m *mishap) bool { return slices.Contains(m.victims, s.brokers[id-1]) })
}

// interrupt ends a broker's process, or takes the ensemble away for a while.
func (s *site) interrupt() {
	b := s.brokers[s.Rand.IntN(len(s.brokers))]
	promised := s.promised(func(id cluster.BrokerID) bool { return id != b.id })
	kind := []string{"a kill", "a stop", "the ensemble's failure"}[s.Rand.IntN(3)]
	switch kind {
	case "a kill":
		b.kill(false)
	case "a stop":
		b.stop(3)
	default:
		s.ensemble.restart(2 * time.Second)
	}
	s.expect(promised, s.stalledAfter(silenceBound), kind)
	s.write(returnBound)
}

// strike lets a broker or a zone fail, if a majority is left.
func (s *site) strike() {
	failed := func(b *broker) bool { return !s.healthy(b.id) }
	victims := slices.DeleteFunc(slices.Clone(s.zones[s.Rand.IntN(3)]), failed)
	left := len(slices.DeleteFunc(slices.Clone(s.brokers), failed))
	if s.OneIn(3) || 2*(left-len(victims)) <= len(s.brokers) {
		victims = victims[:min(1, len(victims))]
	}
	if len(victims) == 0 || 2*(left-len(victims)) <= len(s.brokers) {
		return
	}
	m, bound := &mishap{kind: []string{"frozen", "plug", "peers", "uplink", "disk"}[s.Rand.IntN(5)], victims: victims}, silenceBound
	s.lasting = append(s.lasting, m)
	promised := s.promised(s.healthy)
	for _, b := range victims {
		s.Trace("mishap", "broker %d: %s", b.id, m.kind)
		switch m.kind {
		case "frozen":
			b.hang(time.Hour)
		case "plug":
			b.pause(time.Hour)
		case "disk":
			b.blockWrites(time.Hour)
			bound = diskBound
		default:
			for other := range node(len(s.brokers) + 1) {
				if other == ensembleNode && m.kind == "uplink" || other != ensembleNode && !slices.Contains(victims, s.processOf(other)) {
					m.cuts = append(m.cuts, [2]node{node(b.id), other}, [2]node{other, node(b.id)})
				}
			}
		}
	}
	s.cut(m.cuts, time.Hour)
	s.Counts["mishaps"]++
	s.expect(promised, s.stalledAfter(bound), m.kind)
}

// repair ends a mishap for all its victims, or for one.
func (s *site) repair(at int) {
	m := s.lasting[at]
	back := m.victims
	if len(m.cuts) == 0 && s.OneIn(3) {
		back = back[:1]
	}
	if m.victims = m.victims[len(back):]; len(m.victims) == 0 {
		s.lasting = slices.Delete(s.lasting, at, at+1)
	}
	clear(s.network.cut)
	for _, other := range s.lasting {
		s.cut(other.cuts, time.Hour)
	}
	for _, b := range back {
		s.Trace("mishap", "broker %d is repaired", b.id)
		b.resume()
		b.endWrite()
	}
	promised := s.promised(s.healthy)
	s.expect(promised, s.stalledAfter(returnBound), "the end of "+m.kind)
}

// breakLinks cuts any links but those within a majority. Writes must continue in some majority that is still linked.
func (s *site) breakLinks() {
	brokers := node(len(s.brokers))
	kept := s.Rand.Perm(len(s.brokers))[:brokers/2+1]
	var cuts [][2]node
	for a := range brokers {
		for b := range a {
			if (!slices.Contains(kept, int(a)) || !slices.Contains(kept, int(b))) && s.OneIn(2) {
				cuts = append(cuts, [2]node{a + 1, b + 1}, [2]node{b + 1, a + 1})
			}
		}
	}
	var choices [][]*partitionTruth
	for set := range uint(1) << brokers {
		inside := func(id cluster.BrokerID) bool { return set>>(id-1)&1 == 1 }
		splits := func(cut [2]node) bool { return inside(cluster.BrokerID(cut[0])) && inside(cluster.BrokerID(cut[1])) }
		if 2*bits.OnesCount(set) > len(s.brokers) && !slices.ContainsFunc(cuts, splits) {
			choices = append(choices, s.linkedAmong(inside))
		}
	}
	s.cut(cuts, time.Hour)
	s.Counts["mishaps"]++
	s.expectOneOf(choices, fmt.Sprint("the cuts ", cuts))
}

// linkedAmong returns the partitions that must take writes if the links among some brokers work.
func (s *site) linkedAmong(inside func(cluster.BrokerID) bool) []*partitionTruth {
	return slices.DeleteFunc(s.promised(inside), func(p *partitionTruth) bool { return inSync(p, inside) < 2 })
}

// expectOneOf requires that the partitions of one majority take writes, after links have broken.
func (s *site) expectOneOf(choices [][]*partitionTruth, after string) {
	stalled := s.stalledAfter(linkBound)
	at := slices.IndexFunc(choices, func(promised []*partitionTruth) bool { return !slices.ContainsFunc(promised, stalled) })
	s.expect(choices[max(at, 0)], stalled, after)
}

// desert cuts a leader off from its followers, and from no other broker.
func (s *site) desert(p *partitionTruth) {
	const lasts = 4 * time.Second
	for _, id := range p.replicas {
		if leader := p.state().Leader; id != leader {
			s.cut([][2]node{{node(leader), node(id)}, {node(id), node(leader)}}, lasts)
		}
	}
	s.write(lasts + returnBound/2)
}

// promised returns the partitions with enough in-sync replicas among some brokers.
func (s *site) promised(among func(cluster.BrokerID) bool) []*partitionTruth {
	return slices.DeleteFunc(slices.Clone(s.check.parts), func(p *partitionTruth) bool {
		return p.tp.Topic != topic || inSync(p, among) < s.config.minISR
	})
}

func inSync(p *partitionTruth, among func(cluster.BrokerID) bool) int {
	return len(p.state().ISR) - len(slices.DeleteFunc(slices.Clone(p.state().ISR), among))
}

// stalledAfter lets time pass, at whose end the second producer of each partition writes to its leader. That one has no
// timeouts to wait for. The result reports whether a partition has not acknowledged that write.
func (s *site) stalledAfter(d time.Duration) func(*partitionTruth) bool {
	const attempt = 100 * time.Millisecond
	s.write(d - attempt)
	probe := func(p *partitionTruth) *client { return s.clients[int(p.tp.Partition)*clientsEach+1] }
	before := map[*partitionTruth]int{}
	for _, p := range s.check.parts {
		if p.tp.Topic == topic {
			c := probe(p)
			before[p], c.probing = c.acked, true
			c.aim()
			if len(c.window) == 0 {
				clear(c.links.to)
			}
			c.offer(1, s.Rand)
		}
	}
	s.Advance(s.Now()+attempt, nil)
	for _, c := range s.clients {
		c.probing = false
	}
	return func(p *partitionTruth) bool { return probe(p).acked == before[p] }
}

func (s *site) expect(promised []*partitionTruth, stalled func(*partitionTruth) bool, after string) {
	if at := slices.IndexFunc(promised, stalled); at >= 0 {
		p := promised[at]
		s.Fail("writes-pause", "after %s among %d brokers, %v on %v takes no writes in time: %+v", after, len(s.brokers), p, p.replicas, p.state())
	}
}
