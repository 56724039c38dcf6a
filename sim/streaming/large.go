package streaming

import (
	"fmt"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/sim/engine"
)

const brokersPerScale = 25

// Large checks the same times as Guarantees, with 25 brokers for each unit of the scale. Each run has the controller's
// kill, a dead zone, a cut between two zones, and a rolling restart.
var Large = engine.World{
	Name: "large",
	Draw: func(uint64, float64) []engine.Action { return []engine.Action{} },
	Live: func(r *engine.Run) { newSite(r, int(brokersPerScale*r.Scale)).liveLarge() },
}

func (s *site) liveLarge() {
	defer s.count()
	s.renewStepLimit()
	s.write(2 * time.Second)
	for _, story := range []func(){s.killController, s.loseZone, s.cutZones, s.restartInTurn} {
		story()
		s.awaitFullISRs(time.Minute)
		s.Counts["mishaps"]++
	}
}

// renewStepLimit lets the limit of a small cluster's whole run count for each quarter of a second.
func (s *site) renewStepLimit() {
	s.Skip(0)
	s.After(250*time.Millisecond, s.renewStepLimit)
}

func (s *site) killController() {
	b := s.brokers[s.brokers[0].meta.Image().ControllerID()-1]
	promised := s.promised(func(id cluster.BrokerID) bool { return id != b.id })
	b.kill(false)
	s.expect(promised, s.stalledAfter(silenceBound), "the controller's kill")
}

func (s *site) loseZone() {
	m := &mishap{kind: "plug", victims: s.zones[s.Rand.IntN(3)]}
	s.lasting = append(s.lasting, m)
	promised := s.promised(s.healthy)
	for _, b := range m.victims {
		b.pause(time.Hour)
	}
	s.expect(promised, s.stalledAfter(silenceBound), "the loss of a zone")
	s.write(s.Between(0, 3*time.Second))
	for len(s.lasting) > 0 {
		s.repair(0)
	}
}

// cutZones leaves two majorities: each of the two zones, together with the third.
func (s *site) cutZones() {
	var cuts [][2]node
	for _, a := range s.zones[0] {
		for _, b := range s.zones[1] {
			cuts = append(cuts, [2]node{node(a.id), node(b.id)}, [2]node{node(b.id), node(a.id)})
		}
	}
	var choices [][]*partitionTruth
	for _, zone := range s.zones[:2] {
		choices = append(choices, s.linkedAmong(func(id cluster.BrokerID) bool { return !slices.Contains(zone, s.brokers[id-1]) }))
	}
	s.cut(cuts, time.Hour)
	s.expectOneOf(choices, "a cut between two zones")
	clear(s.network.cut)
}

// restartInTurn stops a few brokers at a time, as operators of large clusters do, once those before them are in sync again.
func (s *site) restartInTurn() {
	for turn := range min(brokersPerScale, len(s.brokers)) {
		stops := func(id cluster.BrokerID) bool { return int(id-1)%brokersPerScale == turn }
		promised := s.promised(func(id cluster.BrokerID) bool { return !stops(id) })
		incarnations := map[*broker]int{}
		for _, b := range s.brokers {
			if stops(b.id) {
				incarnations[b] = b.incarnation
				b.stop(3)
			}
		}
		s.expect(promised, s.stalledAfter(silenceBound), fmt.Sprint("turn ", turn, " of a rolling restart"))
		for _, b := range s.brokers {
			if stops(b.id) && b.incarnation == incarnations[b] {
				s.Fail("writes-pause", "broker %d does not stop within a second", b.id)
			}
		}
		s.awaitFullISRs(returnBound)
	}
}

func (s *site) awaitFullISRs(limit time.Duration) {
	lacking := func(p *partitionTruth) bool { return len(p.state().ISR) < len(p.replicas) }
	for end := s.Now() + limit; slices.ContainsFunc(s.check.parts, lacking); s.write(100 * time.Millisecond) {
		if s.Now() > end {
			p := s.check.parts[slices.IndexFunc(s.check.parts, lacking)]
			s.Fail("no-convergence", "among %d brokers, %v on %v stays at %+v", len(s.brokers), p, p.replicas, p.state())
			return
		}
	}
}
