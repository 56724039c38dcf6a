package main

import (
	"math/rand/v2"
	"slices"
	"time"

	"understudy/bench/rig"
)

// generate returns the schedule of a seed: a mishap, and a few of the things that real clusters have. More of them
// would make each schedule slow. They have a random stream of their own, so a new one changes no seed's mishap.
func generate(seed uint64) *schedule {
	g := &generator{schedule: generateMishap(seed), random: rand.New(rand.NewPCG(seed, 1))}
	wishes := shuffled(g, []func(){
		g.addJava, g.addGroup, g.addTransactions, g.addBurst, g.addThrottles, g.lengthenGlitch, g.allowUnclean,
		func() { g.compacted = true }, func() { g.secured = true }, func() { g.limited = true },
	})
	for _, add := range wishes[:pick(g, 1, 2, 2, 3)] {
		add()
	}
	return g.schedule
}

func (g *generator) addJava() { g.clients = append(g.clients, pick(g, javaDefaults, javaAcks1)) }

// keepsCoordinators reports whether the internal topics, whose replicas the cluster places, stay writable.
func (g *generator) keepsCoordinators() bool { return len(g.absent()) <= 1 }

func (g *generator) addGroup() {
	if g.keepsCoordinators() {
		g.group = pick(g, franzGroup, javaGroup)
	}
}

func (g *generator) addTransactions() {
	if !g.keepsCoordinators() {
		return
	}
	g.clients = append(g.clients, pick(g, franzTransactions, javaTransactions))
	if i := slices.IndexFunc(g.steps, func(s rig.Step) bool { return strikesBroker(s, rig.PowerOff) }); i >= 0 {
		g.steps = slices.Insert(g.steps, i+1, rig.Step{Action: replaceApplications, Wait: g.steps[i].Wait})
		g.steps[i].Wait = 0
	}
}

// addBurst lets the mishap strike a broker during a burst, or right after it. Its followers may lag.
func (g *generator) addBurst() {
	if g.count(burst) > 0 {
		return
	}
	var begins int
	var gone []rig.Server
	if len(g.steps) > 2 && g.steps[0].Action == rig.Stop && g.steps[1].Action == rig.Settle {
		begins, gone = 2, g.steps[0].Servers
	}
	victims := brokersIn(g.steps[begins].Servers)
	if len(victims) == 0 {
		victims = without(numbered(rig.Broker, g.brokers), gone...)
	}
	victim := pick(g, victims...)
	g.steps = slices.Insert(g.steps, begins, do(burst, pick(g, 1000, 3500), victim))
	if g.replicas > 1 && g.oneIn(2) {
		g.steps = slices.Insert(g.steps, begins, do(narrow, 0, victim))
	}
}

func (g *generator) addThrottles() {
	g.throttled = true
	g.addBurst() // nothing else reaches them
}

func (g *generator) lengthenGlitch() {
	if i := slices.IndexFunc(g.steps, func(s rig.Step) bool { return slices.Contains(glitches, s.Action) && s.Wait > 0 }); i >= 0 {
		g.steps[i].Wait = pick(g, 8*time.Second, 11*time.Second, 15*time.Second)
	}
}

// allowUnclean spares librdkafka's idempotent producer, which ends if a broker has lost its records.
func (g *generator) allowUnclean() {
	g.unclean = g.count(ends...) == 0 || !slices.Contains(g.clients, librdkafkaIdempotent)
}
