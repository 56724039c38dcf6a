package streaming

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/guarantees"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/registry"
	"understudy/sim/engine"
)

// Brokers have their default settings, except for four long times. Those are shorter, in the same order.
const (
	scriptedReplicaWait = time.Second
	scriptedSession     = 6 * time.Second
	scriptedDrain       = 7 * time.Second // of a controlled shutdown
	scriptedLagTime     = 8 * time.Second
)

const (
	aMoment = 20 * time.Millisecond
	aWhile  = 1500 * time.Millisecond
	// scriptedCatchUp is the time in which a broker that is back connects, and copies what it lacks.
	scriptedCatchUp = 3 * time.Second
	// stopMax is the time that a process has for its stop.
	stopMax = scriptedDrain + 10*time.Second
)

// defaultsTopic has Kafka's default min.insync.replicas, and the producers of hastyTopic.
const defaultsTopic = "d"

func (c *config) minISROf(topic string) int {
	if c.scripted && topic == defaultsTopic {
		return 1
	}
	return c.minISR
}

// player plays one sequence.
type player struct {
	*world
	sequence sequence
	history  []guarantees.Fault // the faults that have begun
	repaired []bool             // of those; the broker may not run yet
	cures    map[int]func()     // of the ailments among those
	loads    []*load
}

func play(r *engine.Run, s sequence) {
	destroys := func(f fault) bool { return f.Kind == guarantees.PowerLoss || f.Kind == guarantees.DiskLoss }
	p := &player{sequence: s, cures: map[int]func(){}, world: newCluster(r, "sim", config{
		scripted: true, losesRecords: slices.ContainsFunc(s.faults, destroys),
		brokers: s.brokers, factor: 3, minISR: 2, dirs: 1, presence: true, segmentBytes: 1 << 20, flushBytes: 1 << 20,
		silenceTimeout: 300 * time.Millisecond, sessionTimeout: scriptedSession, lagTime: scriptedLagTime,
	}, nil)}
	p.Calm = true
	p.Trace("sequence", "%v", s)
	p.setUp()
	struck := map[int]int{} // the places in the history
	for i, e := range s.events {
		if e.ends {
			p.repair(struck[e.fault])
		} else {
			struck[e.fault] = len(p.history)
			p.strike(s.faults[e.fault])
		}
		if i < len(s.events)-1 {
			p.wait(e, s.events[i+1])
		}
	}
	p.finish()
}

func (p *player) setUp() {
	for id := range p.config.brokers {
		b := newBroker(p.world, cluster.BrokerID(id+1))
		b.clockOffset, b.clockRate = 0, 1
		p.brokers = append(p.brokers, b)
	}
	p.openAdmin()
	p.After(0, p.ensemble.tick)
	for _, b := range slices.Concat(p.brokers[3:], p.brokers[:3]) {
		b.start()
		p.await(time.Second, b.listening)
	}
	p.Advance(p.Now()+100*time.Millisecond, nil)
	for i, name := range []string{topic, hastyTopic, defaultsTopic} {
		created := registry.NewTopic{Name: name, Assignment: registry.TopicAssignment{
			ID:         cluster.TopicID{1, 2, 3, byte(i)},
			Partitions: map[int32]registry.Assignment{0: {Replicas: []cluster.BrokerID{1, 2, 3}}, 1: {Replicas: []cluster.BrokerID{2, 1, 3}}},
		}}
		created.Config = map[string]string{"min.insync.replicas": strconv.Itoa(p.config.minISROf(name))}
		if err := p.ensemble.as(p.admin).CreateTopics(context.Background(), []registry.NewTopic{created})[0]; err != nil {
			panic(err)
		}
	}
	p.await(time.Second, p.whole)
	p.wire()
	for _, part := range p.check.parts {
		p.loads = append(p.loads, newLoad(p, part))
	}
	p.run(aWhile, true) // some records are fsynced, and on saturated links the leaders are ahead
}

// await lets time pass without producers.
func (p *player) await(limit time.Duration, done func() bool) {
	for end := p.Now() + limit; p.Now() < end && !done(); {
		p.Advance(p.Now()+aMoment, nil)
	}
}

// run lets the producers work. To be cheap, they are at full speed only just before a fault.
func (p *player) run(d time.Duration, beforeFault bool) {
	end := p.Now() + d
	for p.Now() < end {
		for _, l := range p.loads {
			l.send()
		}
		next := min(p.Now()+p.pace(), end)
		if hurry := end - 4*aMoment; beforeFault && next > hurry {
			next = min(next, max(hurry, p.Now()+aMoment))
		}
		p.Advance(next, nil)
	}
}

// pace returns the time between two records of a producer. It grows with the time since the last event.
func (p *player) pace() time.Duration {
	quiet, slowest := p.Now(), 500*time.Millisecond
	for _, f := range p.history {
		quiet = min(quiet, (p.Now() - f.From).Abs(), (p.Now() - f.To).Abs())
	}
	if len(p.network.saturated) > 0 || p.lasts(isSickness) {
		slowest = crawlDelay / 2 // a follower that lags never has all
	}
	return min(max(quiet/2, aMoment), slowest)
}

// wait lets the gap between two events pass.
func (p *player) wait(after, next event) {
	switch after.then {
	case moment:
		p.run(aMoment, !next.ends)
	case while:
		p.run(aWhile, !next.ends)
	case finding:
		for end := p.Now() + guarantees.SickMachine; p.Now() < end && !slices.ContainsFunc(p.brokers, p.isNamedAndSick); {
			p.run(100*time.Millisecond, false)
		}
		p.run(p.Between(0, health.Recheck+4*aMoment), !next.ends)
	case cure:
		p.run(guarantees.SickMachine+2*aWhile, !next.ends)
	default:
		end := p.Now() + scriptedSession
		if p.lasts(func(f guarantees.Fault) bool { return f.Kind == guarantees.Cut }) {
			end = p.Now() + scriptedLagTime*3/2
		}
		// A partition that takes no writes gets all the time that it may take.
		for p.Now() < end || slices.ContainsFunc(p.loads, (*load).due) {
			if p.run(500*time.Millisecond, false); after.ends && p.flows() {
				return
			}
		}
		p.run(aWhile, !next.ends)
	}
}

func isSickness(f guarantees.Fault) bool { return f.Kind.Sickens() }

func (p *player) isNamedAndSick(b *broker) bool { return len(b.illnesses) > 0 && p.isNamed(b) }

// flows reports whether all partitions take writes.
func (p *player) flows() bool {
	return !slices.ContainsFunc(p.loads, func(l *load) bool { return !l.flows() })
}

// lasts reports whether such a fault has begun, and is not repaired.
func (p *player) lasts(match func(guarantees.Fault) bool) bool {
	for i, f := range p.history {
		if !p.repaired[i] && match(f) {
			return true
		}
	}
	return false
}

func (p *player) strike(struck fault) {
	f := struck.Fault
	p.Trace("FAULT", "%s %d %d", f.Kind, f.Broker, f.Other)
	f.Span = guarantees.Span{From: p.Now(), To: guarantees.Forever}
	p.history, p.repaired = append(p.history, f), append(p.repaired, false)
	b := p.brokers[f.Broker-1]
	switch f.Kind {
	case guarantees.Stop:
		b.stopAsServer()
	case guarantees.Kill:
		b.kill(false)
	case guarantees.DiskLoss:
		b.loseDisk()
	case guarantees.PowerLoss:
		synced := b.disk.Crash(nil)
		b.kill(true)
		b.disk = synced
	case guarantees.Freeze:
		b.pause(time.Hour)
	case guarantees.Slow, guarantees.Sick:
		p.cures[len(p.history)-1] = b.sicken(struck.ailment, p.processOf(node(f.Other)))
	}
	p.wire()
}

// repair ends a fault. If its broker has to start, it returns when that one runs.
func (p *player) repair(fault int) {
	f := p.history[fault]
	b := p.brokers[f.Broker-1]
	for f.Kind == guarantees.Stop && b.stopping {
		p.run(100*time.Millisecond, false)
	}
	p.Trace("REPAIR", "%s %d %d", f.Kind, f.Broker, f.Other)
	p.repaired[fault] = true
	p.wire()
	if f.Kind == guarantees.Freeze {
		b.resume()
	}
	if f.Kind.Sickens() {
		p.cures[fault]()
	}
	keepsDown := func(e guarantees.Fault) bool {
		return e.Broker == f.Broker && (e.Kind.Ends() || e.Kind == guarantees.Isolation)
	}
	for limit := p.Now() + 2*scriptedSession; !b.listening() && !p.lasts(keepsDown); {
		if !b.up {
			b.start()
		}
		if p.await(p.pace(), b.listening); !b.listening() {
			p.run(time.Microsecond, false)
		}
		if p.Now() > limit {
			p.Fail("no-convergence", "%v: broker %d does not start", p.sequence, b.id)
			return
		}
	}
	p.history[fault].To = p.Now()
}

// wire gives the network the faults that last.
func (p *player) wire() {
	n := p.network
	clear(n.cut)
	n.saturated = map[[2]node]bool{}
	for b := 1; b <= len(p.brokers); b++ {
		for other := range len(p.brokers) + 1 { // 0 is the ensemble
			cut := p.lasts(func(f guarantees.Fault) bool {
				dark := f.Kind == guarantees.Isolation || f.Kind == guarantees.PowerLoss
				return f.Broker == b && other != b && (dark || (f.Kind == guarantees.Cut && f.Other == other))
			})
			if cut {
				n.cut[[2]node{node(b), node(other)}], n.cut[[2]node{node(other), node(b)}] = true, true
			}
			if p.sequence.saturated || p.lasts(func(f guarantees.Fault) bool { return f.Kind == guarantees.Lag && f.Broker == b }) {
				n.saturated[[2]node{node(other), node(b)}] = true
			}
		}
	}
	n.retransmit()
}

// whole reports whether all replicas are in sync, and know that all their records are committed.
func (p *player) whole() bool {
	return !slices.ContainsFunc(p.check.parts, func(part *partitionTruth) bool {
		state := part.state()
		return state == nil || state.Leader < 0 || len(state.ISR) < 3 || slices.ContainsFunc(p.brokers[:3], func(b *broker) bool {
			d, hosted := b.rep.Describe(part.tp)
			return !hosted || d.LeaderEpoch != state.LeaderEpoch || d.HighWatermark != d.LogEnd
		})
	})
}

// finish lets the cluster recover after the last repair, and judges the run.
func (p *player) finish() {
	for p.run(time.Second, false); slices.ContainsFunc(p.loads, (*load).due); {
		p.run(500*time.Millisecond, false)
	}
	for _, l := range p.loads {
		l.judgeWrites()
	}
	clear(p.network.saturated)
	p.await(2*scriptedReplicaWait, p.whole)
	p.electUncleanly()
	if p.await(outageBound, p.whole); !p.whole() {
		p.Fail("no-convergence", "%v: the replicas do not get in sync", p.sequence)
	}
	for _, l := range p.loads {
		l.judgeRecords()
	}
	p.Counts["seconds"] += int(p.Now().Seconds())
}

// electUncleanly is the operator. judgeWrites has failed the run if a partition should not need one.
func (p *player) electUncleanly() {
	request := &kmsg.ElectLeadersRequest{Version: 1, ElectionType: 1}
	for _, part := range p.check.parts {
		if part.state().Leader < 0 {
			p.Counts["unclean elections"]++
			request.Topics = append(request.Topics, kmsg.ElectLeadersRequestTopic{Topic: part.tp.Topic, Partitions: []int32{part.tp.Partition}})
		}
	}
	p.askToElect(request)
}

// stopAsServer is stop with the product's own controlled shutdown.
func (b *broker) stopAsServer() {
	w, incarnation := b.w, b.incarnation
	exit := func() {
		if b.incarnation == incarnation {
			b.exit()
		}
	}
	b.stopping = true
	w.After(stopMax, exit)
	b.step(func() {
		b.loops.Go(func() {
			b.serving.HandOver(context.Background())
			w.After(0, exit)
		})
	})
}
