package streaming

import (
	"context"
	"fmt"
	"slices"
	"time"

	"understudy/internal/checks/guarantees"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/sim/engine"
)

// Sickness gives one machine an ailment, and checks the row of docs/guarantees.md for that. All times are the defaults.
var Sickness = engine.World{
	Name: "sickness",
	Draw: func(uint64, float64) []engine.Action { return []engine.Action{} },
	Live: func(r *engine.Run) {
		a, rest := ailments[r.Seed%uint64(len(ailments))], r.Seed/uint64(len(ailments))
		newWard(r, []int{3, 3, 4, 6}[rest/3%4]).treat(a, rest%3)
	},
}

// FalseAlarms has clusters that are slow for other reasons, each for a minute. No broker may be called sick.
var FalseAlarms = engine.World{
	Name: "false-alarms",
	Draw: func(uint64, float64) []engine.Action { return []engine.Action{} },
	Live: func(r *engine.Run) {
		c := hardships[r.Seed%uint64(len(hardships))]
		newWard(r, []int{3, 4, 6}[r.Seed/uint64(len(hardships))%3]).endure(c)
	},
}

// ward is a cluster with a steady producer for each partition. Broker 1 is its first controller.
type ward struct {
	*world
	producers []*steadyProducer
	patient   *broker // the only one that may be called sick; may be nil
	story     string
}

func newWard(r *engine.Run, brokers int) *ward {
	w := &ward{world: newCluster(r, "sim", config{
		scripted: true, brokers: brokers, factor: 3, minISR: 2, dirs: 1, presence: true, segmentBytes: 1 << 20, flushBytes: 1 << 20,
		silenceTimeout: 300 * time.Millisecond, sessionTimeout: 18 * time.Second, lagTime: 30 * time.Second,
	}, nil)}
	w.Calm = true
	for id := range brokers {
		w.brokers = append(w.brokers, newBroker(w.world, cluster.BrokerID(id+1)))
	}
	w.openAdmin()
	w.After(0, w.ensemble.tick)
	for _, b := range w.brokers {
		b.start()
		w.Advance(w.Now()+w.Between(100*time.Millisecond, 200*time.Millisecond), nil)
	}
	created := registry.NewTopic{Name: topic, Assignment: registry.TopicAssignment{ID: cluster.TopicID{1}, Partitions: map[int32]registry.Assignment{}}}
	for p := range 2 * brokers {
		created.Assignment.Partitions[int32(p)] = registry.Assignment{Replicas: w.replicasFor(p)}
	}
	if err := w.ensemble.as(w.admin).CreateTopics(context.Background(), []registry.NewTopic{created})[0]; err != nil {
		panic(err)
	}
	w.Advance(w.Now()+500*time.Millisecond, nil)
	for _, part := range w.check.parts {
		w.producers = append(w.producers, newSteadyProducer(w.world, part))
	}
	w.watch(w.Between(2*time.Second, 3*time.Second), nil)
	return w
}

// watch lets time pass, until done, which may be nil, reports true. It returns whether that has happened.
func (w *ward) watch(limit time.Duration, done func() bool) bool {
	for end := w.Now() + limit; w.Now() < end; {
		w.Advance(min(w.Now()+steadyEvery, end), nil)
		for _, b := range w.brokers {
			if b != w.patient && w.isCalledSick(b) {
				w.Fail("false-alarm", "%s: broker %d of %d is called sick", w.story, b.id, len(w.brokers))
			}
		}
		if done != nil && done() {
			return true
		}
	}
	return false
}

// isCalledSick reports whether any broker says so.
func (w *world) isCalledSick(b *broker) bool {
	return slices.ContainsFunc(w.brokers, func(other *broker) bool { return other.listening() && other.serving.Sick().Of(b.epoch) != nil })
}

// isNamed reports whether the controller takes a broker for sick or unresponsive, as doctor then does.
func (w *world) isNamed(b *broker) bool {
	judge := w.check.controller.broker
	return w.isCalledSick(b) || (judge.listening() && judge.serving.Verdict().Of(b.epoch) != nil)
}

// The roles of the sick machine.
const (
	plainBroker = iota
	withController
	withEnsemble
)

func (w *ward) treat(a *ailment, role uint64) {
	defer w.count()
	w.patient = w.brokers[1]
	switch role {
	case withController:
		w.patient = w.brokers[0]
	case withEnsemble:
		w.network.ensembleHost = w.patient
	}
	w.story = fmt.Sprintf("%s at broker %d%s", a.name, w.patient.id, []string{plainBroker: "", withController: ", the controller", withEnsemble: ", with the ensemble"}[role])
	cure := w.patient.sicken(a, nil)
	if role == withEnsemble && a.kind() == guarantees.Sick { // real members would elect another leader; this one cannot move
		w.watch(3*guarantees.SickMachine, nil)
	} else {
		w.judgeTimes(a)
	}
	cure()
	w.finish()
}

// judgeTimes is called when an ailment begins.
func (w *ward) judgeTimes(a *ailment) {
	began := w.Now()
	if w.watch(guarantees.SickMachine, func() bool { return w.isNamed(w.patient) }) {
		w.Counts["ms until a broker is named"] += int((w.Now() - began).Milliseconds())
	}
	named := w.Now() - began
	w.watch(began+guarantees.SickMachine-w.Now(), nil)
	w.watch(2*guarantees.SickMachine, func() bool {
		w.judgeRoles(a)
		return false
	})
	var waits []time.Duration
	for _, p := range w.producers {
		waits = append(waits, p.waitsSince(began+guarantees.SickMachine)...)
	}
	slices.Sort(waits)
	p99 := waits[len(waits)*99/100]
	w.Trace("outcome", "%s among %d: named after %v, p99 %v, at most %v", w.story, len(w.brokers), named, p99, waits[len(waits)-1])
	if p99 > guarantees.SickWait {
		w.Fail("writes-pause", "%s among %d: 1 %% of the records wait for %v or more", w.story, len(w.brokers), p99)
	}
}

// judgeRoles is called while the sickness must be known.
func (w *ward) judgeRoles(a *ailment) {
	b := w.patient
	leads := slices.ContainsFunc(w.producers, func(p *steadyProducer) bool { return p.leader() == b.id })
	if !w.isNamed(b) || leads || w.check.controller.broker == b {
		w.Fail("sick-broker-stays", "%s among %d: named %v, leads %v, controller %d", w.story, len(w.brokers), w.isNamed(b), leads, w.check.controller.broker.id)
	}
	lacksIt := func(p *partitionTruth) bool { return len(p.state().ISR) < len(p.replicas) }
	if a.kind() == guarantees.Slow && slices.ContainsFunc(w.check.parts, lacksIt) {
		w.Fail("slow-follower-expelled", "%s among %d: it has left an ISR", w.story, len(w.brokers))
	}
}

// finish demands that the cluster becomes whole by itself, with each record once.
func (w *ward) finish() {
	for _, p := range w.producers {
		p.bytes = 0
	}
	whole := func() bool {
		lacks := func(p *steadyProducer) bool { return len(p.ackedAt) < len(p.madeAt) || len(p.part.state().ISR) < 3 }
		return !slices.ContainsFunc(w.producers, lacks) && !w.hasReports()
	}
	if !w.watch(time.Minute, whole) {
		w.Fail("no-convergence", "%s among %d: the cluster is not whole a minute after the end", w.story, len(w.brokers))
	}
	for _, p := range w.producers {
		p.judgeRecords()
	}
}

// hardship slows a cluster down, although no machine is worse than the others.
type hardship struct {
	name  string
	begin func(*ward)
}

// usualRate is that of all links where traffic is to fill some. A sick link is narrower: see health.busyRate.
const usualRate = 1 << 20

var hardships = []hardship{
	{"all links are full", func(w *ward) { w.sickenAll(linkOf(150_000)) }},
	{"all links lose packets", func(w *ward) { w.sickenAll(&ailment{out: impairment{loss: w.Rand.Float64() / 10}}) }},
	{"all processors are overloaded", func(w *ward) { w.sickenAll(&ailment{starved: true}) }},
	{"all processes exhaust their quotas", (*ward).throttle},
	{"all disks are overloaded", func(w *ward) { w.sickenAll(&ailment{slowDisk: true}) }},
	{"a hot partition", func(w *ward) {
		w.sickenAll(linkOf(usualRate))
		w.producers[w.Rand.IntN(len(w.producers))].bytes = usualRate / 25 // with its two followers, that fills the leader's link
	}},
	{"a refill", (*ward).refill},
	{"a zone is 30 ms away", func(w *ward) {
		for i := 2; i < len(w.brokers); i += 3 {
			w.brokers[i].distance = 30 * time.Millisecond
		}
	}},
}

func linkOf(rate int) *ailment {
	return &ailment{name: "a limited link", in: impairment{rate: rate}, out: impairment{rate: rate}}
}

func (w *ward) sickenAll(a *ailment) {
	for _, b := range w.brokers {
		b.sicken(a, nil)
	}
}

// throttle stops each process for the rest of most periods of a tenth of a second, as a container's quota does. Those
// pauses are about as long as a witness's tick, and keep their phase.
func (w *ward) throttle() {
	const period = 100 * time.Millisecond
	for _, b := range w.brokers {
		var again func()
		again = func() {
			if periods := []int{0, 0, 0, 1, 1, 1, 1, 1, 1, 2}[w.Rand.IntN(10)]; periods > 0 { // after an overrun, it has debts
				b.stall(time.Duration(periods)*period - 3*time.Millisecond)
			}
			w.After(period, again)
		}
		w.After(w.Between(0, period), again)
	}
}

// refill replaces the disk of a broker whose replicas take half a minute to copy.
func (w *ward) refill() {
	b := w.brokers[w.Rand.IntN(len(w.brokers))]
	for _, p := range w.producers {
		if slices.Contains(p.part.replicas, b.id) {
			p.bytes = usualRate / 3
		}
	}
	w.watch(time.Second, nil)
	for _, p := range w.producers {
		p.bytes = steadyBytes
	}
	w.watch(time.Second, nil)
	b.loseDisk()
	b.lostData = true
	w.sickenAll(linkOf(usualRate))
	w.After(time.Second, b.start)
}

func (w *ward) endure(h hardship) {
	defer w.count()
	w.story = h.name
	h.begin(w)
	w.watch(time.Minute, nil)
	w.Counts["seconds of hardship"] += 60
	for _, b := range w.brokers {
		b.illnesses = nil
	}
	w.finish()
}
