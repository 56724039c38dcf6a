package streaming

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	keys "understudy/internal/process/config"
	streaming "understudy/internal/streaming/broker"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/txn"
	"understudy/sim/engine"
)

// Aging lets a cluster grow old, by four weeks for each unit of the scale. It simulates some seconds of each week, and skips the
// rest. To a process, skipped time is a pause after which all its timers are due.
//
// Clients come once a week (aging_clients.go), and meet one fault. A month after the last ones, the cluster must be as small as
// a new one (aging_census.go). The lowest bits of the seed are the traits, so 16 seeds in a row have all combinations.
var Aging = engine.World{Name: "aging", Draw: drawYears, Live: func(r *engine.Run) { newLifetime(r).live() }}

// Traits of a seed.
const (
	withRestarts = 1 << iota // otherwise the first processes stay, with all that they have gathered
	withStandby              // and a drill in each week
	nearLimits               // see aging_counters.go
	withTiering              // in both clusters
)

const (
	day   = 24 * time.Hour
	week  = 7 * day
	month = 30 * day
	// keptFor is the retention of records, offsets and transactional ids. Those of the week before must still exist.
	keptFor = 10 * day
	// skipMax lets work that has several stages, with a wait before each, end within the month.
	skipMax = 3 * day
	// awake is the least time between two skips.
	awake = 400 * time.Millisecond
	// taskBound is for a week's clients, for a drill, and for the recovery from a fault.
	taskBound = time.Minute
)

// lifetime is a run of Aging. Clients use sites.source, and a drill exchanges the two clusters.
type lifetime struct {
	*sites
	clusters []*world
	last     *visit        // nil before the first
	latest   time.Duration // that a wrong clock has shown
}

// occasions happen one at a time. Each of the other kinds is a visit of clients during that fault.
var occasions = engine.Faults[*lifetime]{
	// All brokers are down for some days. With Flag they are killed.
	{Kind: "closed", Do: func(l *lifetime, a engine.Action) {
		l.endProcesses(a.Flag)
		l.skip(a.For)
	}},
	// The wall clock of broker Who is wrong by For, for an hour. With Flag, the ensemble runs on that machine.
	{Kind: "clock", Do: (*lifetime).missetClock},
	// The standby takes over, and its source follows it. With Flag that is a failover.
	{Kind: "drill", Do: (*lifetime).drill},
}

func drawYears(seed uint64, scale float64) (all []engine.Action) {
	rng := rand.New(rand.NewPCG(seed, 0xa9e))
	add := func(at time.Duration, kind string, lasts time.Duration, flag bool) {
		all = append(all, engine.Action{At: at, Kind: kind, Who: 1 + rng.IntN(3), For: lasts, Flag: flag, Seed: rng.Uint64()})
	}
	kinds := []string{actPause, actCut, actExpire, actMeddle, actMove}
	if seed&withRestarts != 0 {
		kinds = append(kinds, actKill, actKill, actStop, actStop)
	}
	for at := time.Duration(0); at < time.Duration(4*scale*float64(week)); at += week {
		add(at, kinds[rng.IntN(len(kinds))], engine.Between(rng, 0, 2*time.Second), false)
		if seed&withStandby != 0 {
			add(at, "drill", 0, rng.IntN(8) == 0)
		}
		if rng.IntN(4) == 0 {
			add(at+day, "clock", engine.Between(rng, -month, 2*month), rng.IntN(3) == 0)
		}
		if seed&withRestarts != 0 && rng.IntN(3) == 0 {
			add(at+day, "closed", engine.Between(rng, 0, 5*day), rng.IntN(2) == 0)
		}
	}
	return all
}

func useLongTimes(config *streaming.SteppedConfig) {
	config.OffsetsRetention, config.Transactions.Expiration, config.MaxFetchSessions = keptFor, keptFor, keys.DefaultBroker().MaxFetchSessions
	config.OffsetsRetentionCheckInterval, config.Transactions.ExpirationInterval = awake/2, awake/2
	config.ReadTime, config.Replication.FetchMaxWait = time.Millisecond, 300*time.Millisecond
}

func newLifetime(r *engine.Run) *lifetime {
	c := config{
		ages: true, losesRecords: true, presence: true, brokers: 4, factor: 3, minISR: 2, dirs: 1, segmentBytes: 4000, flushBytes: 3 << 20,
		silenceTimeout: 600 * time.Millisecond, sessionTimeout: 1500 * time.Millisecond, lagTime: 3 * time.Second,
	}
	if r.Seed&withTiering != 0 {
		c.tier = tierConfig{
			Config:  tierSettings(awake/2, 1<<20, 1),
			localMs: day.Milliseconds(), localBytes: -1, totalBytes: -1,
		}
	}
	s := &sites{Run: r, copyTruth: newCopyTruth()}
	l := &lifetime{sites: s}
	if r.Seed&withStandby != 0 {
		c.brokers = 3
		s.standby = newCluster(r, "west", c, s)
		s.standby.producerIDs, s.standby.uuids, s.standby.topics = 1<<20, 1<<20, 1<<15 // apart from the source's
		l.clusters = append(l.clusters, s.standby)
	}
	s.source = newCluster(r, "east", c, s)
	s.serving, l.clusters = s.source, append(l.clusters, s.source)
	s.loops = r.Coroutines(s.clock, func(at time.Time, do func()) {
		r.After(at.Sub(s.clock()), func() { do(); s.pump() })
	})
	return l
}

func (l *lifetime) live() {
	l.Calm = true // the network has no faults of its own
	l.build()
	young := l.census()
	for _, a := range l.Schedule {
		l.skipTo(a.At)
		l.Trace("OCCASION", "day %d: %v", l.Now()/day, a)
		if do := occasions.Find(a.Kind); do != nil {
			do(l, a)
		} else {
			l.After(l.Between(0, 300*time.Millisecond), func() { l.strike(a) })
			l.await("a visit of clients", l.visit)
			l.Advance(l.Now()+a.For, nil)
		}
		l.settle()
	}
	l.dropGuestTopic()
	l.settle()
	if l.standby != nil {
		l.await("the last deletion", l.catchUp)
	}
	l.skipTo(max(l.Now(), l.latest) + month - 2*day)
	l.Advance(l.Now()+10*time.Second, nil) // a standby learns log starts in several long polls, and each skip cuts those off
	l.skip(day)
	l.skip(day)
	l.checkSizes(young)
	l.Counts["days"] += int(l.Now() / day)
}

func (l *lifetime) build() {
	for _, w := range l.clusters {
		for id := range w.config.brokers {
			b := newBroker(w, cluster.BrokerID(id+1))
			b.clockOffset, b.clockRate = 0, 1
			w.brokers = append(w.brokers, b)
			l.After(0, b.start)
		}
		w.openAdmin()
		l.After(0, w.ensemble.tick)
		if w.config.tier.Enabled {
			w.createTopic(cluster.RemoteMetadataTopic, 1)
		}
	}
	l.source.createTopic(topic, 2)
	l.source.createTopic(group.Topic, 1)
	l.source.createTopic(txn.Topic, 1)
	l.settle()
	if l.Seed&nearLimits != 0 {
		l.windCounters()
	}
	if l.standby != nil {
		l.await("following", l.followAgain)
	}
	l.skip(time.Hour)
}

func (l *lifetime) strike(a engine.Action) {
	w := l.source
	if l.standby != nil && l.OneIn(3) {
		w = l.standby
	}
	if a.Kind != actMove || !w.check.parts[a.Who].deleting {
		w.perform(a)
	}
}

// await runs clients or the operator.
func (l *lifetime) await(what string, task func(context.Context)) {
	l.start(task)
	l.Advance(l.Now()+taskBound, func() bool { return l.stop == nil })
	if l.stop != nil {
		l.giveUpOn("%s does not end: %s", what, l.waitsFor)
	}
}

func (l *lifetime) giveUpOn(format string, args ...any) {
	l.Fail("no-convergence", "on day %d, %s", l.Now()/day, fmt.Sprintf(format, args...))
	l.Stop("the cluster hangs")
}

// settle lets the brokers do the work that is due, and waits until all replicas are in sync.
func (l *lifetime) settle() {
	l.Advance(l.Now()+awake, nil)
	for _, w := range l.clusters {
		for limit := l.Now() + taskBound; w.unrest() != ""; l.Advance(l.Now()+100*time.Millisecond, nil) {
			if l.Now() > limit {
				l.giveUpOn("in %s, %s", w.id, w.unrest())
			}
		}
	}
}

// unrest returns what a cluster still has to do, or "".
func (w *world) unrest() string {
	if slices.ContainsFunc(w.brokers, func(b *broker) bool { return !b.listening() || b.paused }) {
		return "a broker does not run"
	}
	for _, p := range w.check.parts {
		if p.gone {
			continue
		}
		if p.deleting || p.moving || p.state() == nil || len(p.state().ISR) < len(p.replicas) {
			return fmt.Sprintf("%v has the state %+v", p, p.state())
		}
		for _, id := range p.replicas {
			b := w.brokers[id-1]
			if d, hosted := b.rep.Describe(p.tp); !hosted || d.LeaderEpoch != p.state().LeaderEpoch || p.logOf(b).LastStableOffset() != d.LogEnd {
				return fmt.Sprintf("%v is not in sync on broker %d, or has an open transaction", p, id)
			}
		}
	}
	return ""
}

func (l *lifetime) skipTo(at time.Duration) {
	for l.Now() < at {
		l.skip(min(at-l.Now(), skipMax))
	}
}

// skip has a second part. The first brokers that wake up find old times of the others in the ensemble, and distrust their own
// clocks until they look again.
func (l *lifetime) skip(d time.Duration) {
	l.sleepThrough(d)
	l.Advance(l.Now()+50*time.Millisecond, nil)
	l.sleepThrough(10 * time.Second)
	l.settle()
}

func (l *lifetime) sleepThrough(d time.Duration) {
	l.Skip(d)
	for _, w := range l.clusters {
		for _, s := range w.ensemble.sessions {
			if s.id == w.admin || s.connected() { // it has sent its pings
				s.heard = l.Now()
			}
		}
	}
}

// endProcesses ends all brokers. They start again as soon as time passes.
func (l *lifetime) endProcesses(killed bool) {
	for _, w := range l.clusters {
		for _, b := range w.brokers {
			if killed {
				b.kill(false)
			} else {
				b.exit()
			}
		}
	}
}

func (l *lifetime) missetClock(a engine.Action) {
	w := l.clusters[l.Rand.IntN(len(l.clusters))]
	b := w.broker(a)
	b.clockStep = a.For
	if a.Flag {
		w.ensemble.clockStep = a.For
	}
	if l.Seed&withRestarts != 0 && l.OneIn(2) {
		b.kill(false)
	}
	l.settle()
	l.skip(30 * time.Minute)
	l.skip(30 * time.Minute)
	b.clockStep, w.ensemble.clockStep, l.latest = 0, 0, max(l.latest, l.Now()+a.For)
	l.Counts["wrong clocks"]++
}

func (l *lifetime) drill(a engine.Action) {
	l.await("a takeover", func(ctx context.Context) {
		for l.serving != l.standby {
			l.catchUp(ctx)
			if a.Flag {
				l.failOver(ctx, taskBound)
			} else {
				l.switchOver(ctx, 5*time.Second)
			}
		}
	})
	l.source, l.standby, l.copyTruth = l.standby, l.source, newCopyTruth()
	l.await("the way back", l.followAgain)
	l.Counts["drills"]++
}

func (l *lifetime) followAgain(ctx context.Context) {
	for !l.state.Role.IsStandby() && l.sleep(ctx, 100*time.Millisecond) {
		answer, _ := l.order(ctx, time.Second, plan.Order{Action: plan.Follow, Source: l.source.id, Force: true})
		l.waitsFor = fmt.Sprintf("%s %+v", answer.Error, answer.Review)
	}
	l.catchUp(ctx)
}

// catchUp waits until the standby has all records from before now. The operator deletes the topics that are gone at the
// source, and after a failover those that differ.
func (l *lifetime) catchUp(ctx context.Context) {
	for sinceMs := l.clock().UnixMilli(); l.sleep(ctx, 200*time.Millisecond); {
		answer, _ := l.order(ctx, time.Second, plan.Order{Action: plan.ShowStatus})
		if answer.Status == nil {
			continue
		}
		l.waitsFor = fmt.Sprintf("%+v", answer.Status)
		complete := answer.Status.CompleteMs >= sinceMs
		for _, t := range answer.Status.Topics {
			differs := len(t.Stopped) > 0 && !answer.State.Returned
			if p := l.standby.check.live[cluster.TopicPartition{Topic: t.Name}]; p != nil && (t.Gone || differs) {
				l.standby.deleteTopic(t.Name)
				complete = false
			}
		}
		if complete {
			return
		}
	}
}

func (w *world) deleteTopic(name string) {
	w.Trace("delete", "topic %s: %v", name, w.ensemble.as(w.admin).MarkTopicsDeleted(context.Background(), []string{name}))
}
