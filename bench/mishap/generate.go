package main

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"understudy/bench/rig"
)

// unflushedMs is how much of the load a power cut finds in the page cache.
const unflushedMs = 1500

type generator struct {
	*schedule
	random *rand.Rand
	gone   []rig.Server // stopped before the mishap, permanently
}

// generateMishap returns a plain cluster with one mishap, because Apache's long pause in one would hide ours in
// another.
func generateMishap(seed uint64) *schedule {
	g := &generator{schedule: &schedule{name: fmt.Sprint(seed)}, random: rand.New(rand.NewPCG(seed, 0))}
	g.brokers, g.members = pick(g, 1, 2, 3, 3, 3, 3, 4, 5), pick(g, 1, 3)
	g.replicas = min(g.brokers, pick(g, 1, 2, 3, 3, 3))
	g.minInsync = min(g.replicas, pick(g, 1, 2))
	g.flushed, g.rights = g.oneIn(5), pick(g, noAuthorizer, superUser, clusterAction)
	if early := pick(g, numbered(rig.Broker, g.brokers)...); g.oneIn(5) && g.survives(early) {
		g.add(rig.Stop, 0, early)
		g.add(rig.Settle, 0)
		g.gone = []rig.Server{early}
	}
	pick(g, g.rollingRestart, g.overlap, g.glitches, g.glitches, g.glitches, g.outage, g.outage, g.outage, g.outage)()
	clients := []*client{franzDefaults, saramaDefaults, librdkafkaDefaults, librdkafkaAcks1}
	if g.count(rig.PowerOff) == 0 || g.flushed || !g.allReplicasDown() { // it ends if a broker has lost its records
		clients = append(clients, librdkafkaIdempotent)
	}
	if g.count(ends...) == 0 { // when a broker ends, chance decides how much acks=0 loses
		clients = append(clients, librdkafkaAcks0)
	}
	g.clients = shuffled(g, clients)[:2]
	return g.schedule
}

func pick[T any](g *generator, choices ...T) T { return choices[g.random.IntN(len(choices))] }

func shuffled[T any](g *generator, items []T) []T {
	items = slices.Clone(items)
	g.random.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	return items
}

func (g *generator) oneIn(n int) bool { return g.random.IntN(n) == 0 }

func (g *generator) add(a rig.Action, waitMs int, servers ...rig.Server) {
	g.steps = append(g.steps, do(a, waitMs, servers...))
}

func (g *generator) running() []rig.Server { return without(g.servers(), g.gone...) }

func (g *generator) runningBrokers() []rig.Server {
	return without(numbered(rig.Broker, g.brokers), g.gone...)
}

func (g *generator) machine() []rig.Server {
	id := pick(g, g.runningBrokers()...).ID
	return slices.DeleteFunc(g.running(), func(s rig.Server) bool { return s.ID != id })
}

func (g *generator) victims() []rig.Server {
	some := shuffled(g, g.running())
	return pick(g, some[:1], some[:2], g.machine(), g.machine(), g.runningBrokers(),
		numbered(rig.Member, g.members), g.running())
}

func (g *generator) rollingRestart() {
	for _, each := range shuffled(g, g.running()) {
		g.add(rig.Stop, pick(g, 0, 500), each)
		g.add(rig.Start, 0, each)
		g.add(rig.Settle, 0)
	}
}

func (g *generator) glitch(victims ...rig.Server) {
	g.add(pick(g, glitches...), pick(g, 300, 700, 1500, 2000, 3000, 5000), victims...)
	g.add(rig.Heal, 0, victims...)
}

func (g *generator) glitches() {
	for range pick(g, 1, 1, 2) {
		g.glitch(pick(g, g.victims(), g.machine())...)
		g.add(rig.Settle, 0)
	}
}

// overlap disturbs a server while another one restarts.
func (g *generator) overlap() {
	some := shuffled(g, g.running())
	g.add(pick(g, rig.Stop, rig.Kill), pick(g, 0, 500), some[0])
	g.glitch(some[1])
	g.add(rig.Start, 0, some[0])
	g.add(rig.Settle, 0)
}

// outage ends servers, and starts them in any order. One may be late, and a broker may not return.
func (g *generator) outage() {
	victims, how := pick(g, g.victims(), g.victims(), g.running()), pick(g, ends...)
	g.end(how, victims)
	victims = shuffled(g, victims)
	// After a stop, the absent broker could be the last one in sync, for which Kafka waits, too.
	if absent := victims[0]; how != rig.Stop && absent.IsBroker() && g.oneIn(2) && g.survives(append(g.gone, absent)...) {
		g.add(rig.Separate, 0, absent) // silent, except to clients: their timeouts would hide the cluster's pause
		victims = victims[1:]
	}
	for i, each := range victims {
		switch len(victims) - i {
		case 1:
			g.add(rig.Start, 0, each)
		case 2:
			g.add(rig.Start, pick(g, 0, 1000, 3000, 8000), each)
		default:
			g.add(rig.Start, pick(g, 0, 0, 300, 1000), each)
		}
	}
	g.add(rig.Settle, 0)
}

func (g *generator) end(how rig.Action, victims []rig.Server) {
	switch {
	case how == rig.PowerOff:
		g.add(rig.Flush, unflushedMs, victims...)
		g.add(rig.PowerOff, pick(g, 1000, 2500), victims...)
		g.add(rig.Heal, 0, victims...)
	case how == rig.Stop && !g.oneIn(3): // one by one, brokers first
		members := slices.DeleteFunc(shuffled(g, victims), rig.Server.IsBroker)
		for _, each := range append(without(shuffled(g, victims), members...), members...) {
			g.add(rig.Stop, pick(g, 0, 300), each)
		}
	default:
		g.add(how, pick(g, 0, 1000, 4000), victims...)
	}
}
