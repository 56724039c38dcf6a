package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// unflushedMs is how much of the load a power cut finds in the page cache.
const unflushedMs = 1500

type generator struct {
	*schedule
	random *rand.Rand
	gone   []server // stopped before the mishap, permanently
}

// generate returns the schedule of a seed. It has one mishap, because Apache's long pause in one would hide
// ours in another.
func generate(seed uint64) *schedule {
	g := &generator{schedule: &schedule{name: fmt.Sprint(seed)}, random: rand.New(rand.NewPCG(seed, 0))}
	g.brokers, g.members = pick(g, 1, 2, 3, 3, 3, 3, 4, 5), pick(g, 1, 3)
	g.replicas = min(g.brokers, pick(g, 1, 2, 3, 3, 3))
	g.minInsync = min(g.replicas, pick(g, 1, 2))
	g.flushed, g.rights = g.oneIn(5), pick(g, noAuthorizer, superUser, clusterAction)
	if early := pick(g, numbered(broker, g.brokers)...); g.oneIn(5) && g.survives(early) {
		g.add(stop, 0, early)
		g.add(settle, 0)
		g.gone = []server{early}
	}
	pick(g, g.rollingRestart, g.overlap, g.glitches, g.glitches, g.glitches, g.outage, g.outage, g.outage, g.outage)()
	clients := []*client{franzDefaults, saramaDefaults, librdkafkaDefaults, librdkafkaAcks1}
	if g.count(powerOff) == 0 || g.flushed || !g.allReplicasDown() { // it ends if a broker has lost its records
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

func (g *generator) add(a action, waitMs int, servers ...server) {
	g.steps = append(g.steps, do(a, waitMs, servers...))
}

func (g *generator) running() []server { return without(g.servers(), g.gone...) }

func (g *generator) runningBrokers() []server { return without(numbered(broker, g.brokers), g.gone...) }

func (g *generator) machine() []server {
	id := pick(g, g.runningBrokers()...).id
	return slices.DeleteFunc(g.running(), func(s server) bool { return s.id != id })
}

func (g *generator) victims() []server {
	some := shuffled(g, g.running())
	return pick(g, some[:1], some[:2], g.machine(), g.machine(), g.runningBrokers(), numbered(member, g.members), g.running())
}

func (g *generator) rollingRestart() {
	for _, each := range shuffled(g, g.running()) {
		g.add(stop, pick(g, 0, 500), each)
		g.add(start, 0, each)
		g.add(settle, 0)
	}
}

func (g *generator) glitch(victims ...server) {
	g.add(pick(g, glitches...), pick(g, 300, 700, 1500, 2000, 3000, 5000), victims...)
	g.add(heal, 0, victims...)
}

func (g *generator) glitches() {
	for range pick(g, 1, 1, 2) {
		g.glitch(pick(g, g.victims(), g.machine())...)
		g.add(settle, 0)
	}
}

// overlap disturbs a server while another one restarts.
func (g *generator) overlap() {
	some := shuffled(g, g.running())
	g.add(pick(g, stop, kill), pick(g, 0, 500), some[0])
	g.glitch(some[1])
	g.add(start, 0, some[0])
	g.add(settle, 0)
}

// outage ends servers, and starts them in any order. One may be late, and a broker may not return.
func (g *generator) outage() {
	victims, how := pick(g, g.victims(), g.victims(), g.running()), pick(g, ends...)
	g.end(how, victims)
	victims = shuffled(g, victims)
	// After a stop, the absent broker could be the last one in sync, for which Kafka waits, too.
	if absent := victims[0]; how != stop && absent.isBroker() && g.oneIn(2) && g.survives(append(g.gone, absent)...) {
		g.add(separate, 0, absent) // silent, except to clients: their timeouts would hide the cluster's pause
		victims = victims[1:]
	}
	for i, each := range victims {
		switch len(victims) - i {
		case 1:
			g.add(start, 0, each)
		case 2:
			g.add(start, pick(g, 0, 1000, 3000, 8000), each)
		default:
			g.add(start, pick(g, 0, 0, 300, 1000), each)
		}
	}
	g.add(settle, 0)
}

func (g *generator) end(how action, victims []server) {
	switch {
	case how == powerOff:
		g.add(flush, unflushedMs, victims...)
		g.add(powerOff, pick(g, 1000, 2500), victims...)
		g.add(heal, 0, victims...)
	case how == stop && !g.oneIn(3): // one by one, brokers first
		members := slices.DeleteFunc(shuffled(g, victims), server.isBroker)
		for _, each := range append(without(shuffled(g, victims), members...), members...) {
			g.add(stop, pick(g, 0, 300), each)
		}
	default:
		g.add(how, pick(g, 0, 1000, 4000), victims...)
	}
}
