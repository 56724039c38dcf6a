package streaming

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	streaming "understudy/internal/streaming/broker"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
	"understudy/internal/streaming/txn"
	"understudy/sim/engine"
)

// Standby has two clusters of real brokers. One follows the other, and takes over in a switch or a failover.
//
// Both have the faults of processes, sessions and networks, and lose their power if they have flush.messages=1. The link
// between them is cut. The source loses the tail of a log, deletes records, compacts, and has a topic that is created
// again. It throttles the standby, and hides topics and their settings from it. Its markers come late.
// The operator's commands time out, are killed at any moment, and are repeated or cancelled.
//
// The source is understudy, or is made to look foreign (standby_source.go). The clients are producers, with and without
// transactions (standby_clients.go). Groups, the copying of settings, ACLs and quotas, the allocation of producer ids, sources without topic
// ids, and the way back are not simulated. The logs have gaps, so standby_check.go replaces the other worlds' checks of logs.
var Standby = engine.World{
	Name: "standby",
	Draw: func(seed uint64, scale float64) []engine.Action {
		_, schedule := drawSites(seed, scale)
		return schedule
	},
	Live: func(r *engine.Run) { newSites(r).live() },
}

// sites are the two clusters, and what is outside of them.
type sites struct {
	*engine.Run
	sitesConfig
	source, standby *world
	serving         *world // to which clients are led
	loops           *engine.Coroutines
	copyTruth
	operator
	withheld
	unmarkedUntil time.Duration // the source commits transactions, and its markers do not arrive
	busy          int           // clients that have not finished
}

type sitesConfig struct {
	ofSource, ofStandby config
	kind                sourceKind
	failsOver           bool          // otherwise the run ends with a switch
	deleteRetention     time.Duration // of the transactional topic; 0: it is not compacted
}

// shortRetention is a delete.retention.ms that a standby can exceed.
const shortRetention = 700 * time.Millisecond

const (
	atSource  = "source " // begins the kind of a fault there
	atStandby = "standby "
)

// siteFaults are those that the other worlds lack.
var siteFaults = engine.Faults[*sites]{
	{Kind: "apart", Every: 3 * time.Second, Longest: 3 * time.Second, Do: func(s *sites, a engine.Action) { s.separate(a.For) }},
	// Broker Who of the source loses its cluster, but not the standby. With Flag, it loses its clients, too.
	{Kind: "stray", Every: 4 * time.Second, Longest: 5 * time.Second, Do: func(s *sites, a engine.Action) {
		me := node(s.source.broker(a).id)
		var cuts [][2]node
		for other := range firstClient + 10 {
			if other != me && (other <= node(len(s.source.brokers)) || a.Flag && other >= firstClient) {
				cuts = append(cuts, [2]node{me, other}, [2]node{other, me})
			}
		}
		s.source.cut(cuts, a.For)
	}},
	// The source loses committed records of partition Who. With Flag, it writes others before the standby can look.
	{Kind: "lost-tail", Every: 5 * time.Second, Longest: 4 * time.Second, Do: func(s *sites, a engine.Action) {
		if s.mayChangeSource() {
			s.loseTail(tpOf(a.Who%s.ofSource.partitions), a.Rand())
		}
		if a.Flag {
			s.separate(a.For)
		}
	}},
	{Kind: actTrim, Every: time.Second, Do: func(s *sites, a engine.Action) { s.trim(tpOf(a.Who%s.ofSource.partitions), a.Rand()) }},
	{Kind: actTopic, Every: 1500 * time.Millisecond, Do: func(s *sites, a engine.Action) {
		if s.mayChangeSource() {
			s.changeTopic(a.Rand())
		}
	}},
	{Kind: "throttle", Every: 5 * time.Second, Longest: 4 * time.Second, Do: func(s *sites, a engine.Action) { s.throttledUntil = s.Now() + a.For }},
	{Kind: "hide", Every: 8 * time.Second, Longest: 4 * time.Second, Do: func(s *sites, a engine.Action) {
		if s.mayChangeSource() && !s.hides(s.hidden) {
			s.hidden, s.hiddenUntil, s.probed = []string{topic, disposableAt(0).Topic}[a.Who%2], s.Now()+a.For, false
		}
	}},
	{Kind: "undescribed", Every: 8 * time.Second, Longest: 4 * time.Second, Do: func(s *sites, a engine.Action) { s.undescribedUntil = s.Now() + a.For }},
	{Kind: "markers", Every: 8 * time.Second, Longest: 4 * time.Second, Do: func(s *sites, a engine.Action) {
		s.unmarkedUntil = max(s.unmarkedUntil, s.Now()+a.For)
	}},
	// The operator's command Other. With Flag it is killed after For, and otherwise that is its timeout.
	{Kind: "command", Do: func(s *sites, a engine.Action) { s.command(a) }},
}

func drawSites(seed uint64, scale float64) (c sitesConfig, all []engine.Action) {
	rng := rand.New(rand.NewPCG(seed, 0x57a2db))
	between := func(low, high time.Duration) time.Duration { return engine.Between(rng, low, high) }
	duration := time.Duration(float64(between(6*time.Second, 12*time.Second)) * scale)
	c.kind, c.failsOver = sourceKind(rng.IntN(int(sourceKinds))), rng.IntN(3) == 0
	c.deleteRetention = []time.Duration{0, time.Hour, shortRetention}[rng.IntN(3)]
	for _, site := range []*config{&c.ofSource, &c.ofStandby} {
		*site = drawConfig(rng)
		site.duration, site.faultEvery, site.dirs, site.statePartitions = duration, 2*site.faultEvery, 1, 1
		site.members, site.retention, site.disk, site.moves, site.power = 0, 0, false, false, site.durable
		site.brokers, site.partitions, site.transactionalPartitions, site.segmentBytes = 3, 2, 2, 2000+site.segmentBytes%1000
		kind := rng.IntN(4)
		site.presence, site.rejects, site.compactsTransactions = kind > 0, kind == 1, c.deleteRetention > 0
	}
	if c.deleteRetention == shortRetention { // within a cluster, too, a replica that is away for so long misses deletions
		c.ofStandby.compactsTransactions = false
		all = append(all, engine.Action{At: between(2*time.Second, 4*time.Second), Kind: "apart", For: between(0, 6*time.Second)})
	}
	if c.deleteRetention == shortRetention || rng.IntN(4) == 0 {
		c.ofSource.brokers, c.ofSource.factor, c.ofSource.minISR = 1, 1, 1
	}
	for i, site := range []*config{&c.ofSource, &c.ofStandby} {
		for _, a := range site.drawFeatures(rand.New(rand.NewPCG(seed, 0xfea7+uint64(i)))) {
			a.Kind = []string{atSource, atStandby}[i] + a.Kind
			all = append(all, a)
		}
		for at := time.Second; at < duration; at += between(site.faultEvery/4, site.faultEvery*2) {
			if a, drawn := site.drawFault(rng, between); drawn {
				a.At, a.Kind = at, []string{atSource, atStandby}[i]+a.Kind
				all = append(all, a)
			}
		}
	}
	for at := between(2*time.Second, duration+2*time.Second); at < duration; at += between(0, 1500*time.Millisecond) {
		longest := []time.Duration{100 * time.Millisecond, time.Second, 3 * time.Second}[rng.IntN(3)]
		all = append(all, engine.Action{At: at, Kind: "command", Other: rng.IntN(6), For: between(0, longest), Flag: rng.IntN(2) == 0})
	}
	if c.deleteRetention == 0 && rng.IntN(2) == 0 { // the standby also reads from the source's store
		c.ofSource.drawTier(rng)
		c.ofSource.tier.totalMs, c.ofSource.tier.totalBytes = -1, -1
	}
	if c.failsOver && rng.IntN(2) == 0 {
		all = append(all, engine.Action{At: between(2*time.Second, 4*time.Second), Kind: "markers", For: duration})
	}
	return c, append(all, siteFaults.Regular(seed, 2*time.Second, duration)...)
}

func newSites(r *engine.Run) *sites {
	s := &sites{Run: r, copyTruth: newCopyTruth()}
	s.sitesConfig, _ = drawSites(r.Seed, r.Scale)
	s.Trace("config", "kind %d, fails over %v, delete.retention.ms %v", s.kind, s.failsOver, s.deleteRetention)
	s.source, s.standby = newCluster(r, "source", s.ofSource, s), newCluster(r, "standby", s.ofStandby, s)
	s.serving, s.standby.producerIDs = s.source, 1_000_000
	s.loops = r.Coroutines(s.clock, func(at time.Time, do func()) {
		r.After(at.Sub(s.clock()), func() { do(); s.pump() })
	})
	return s
}

// clockError bounds how wrong a broker's clock is. The time that a failover announces can be no better.
const clockError = 20 * time.Millisecond

// skew is added to all clocks of a site. In some runs, the source's timestamps lie in the standby's future.
func (s *sites) skew(w *world) time.Duration {
	if w == s.standby && s.Seed%5 == 0 {
		return -time.Minute
	}
	return 0
}

func (s *sites) clock() time.Time { return time.Unix(1_700_000_000, 0).Add(s.Now()) }

func (s *sites) pump() {
	for s.loops.Next() {
	}
}

// sleep is for the loops of clients and of the operator.
func (s *sites) sleep(ctx context.Context, most time.Duration) bool {
	return s.loops.Wait(ctx, s.clock().Add(s.Between(most/8, most)))
}

// equip lets a broker be a standby, or be fenced.
func (s *sites) equip(b *broker, config *streaming.SteppedConfig) {
	config.OpenSource = func(string) source.Network { return wayToSource{s, b} }
	factor := int16(b.w.config.factor)
	config.DefaultReplicationFactor, config.Transactions.TopicReplicationFactor = factor, factor
}

func (s *sites) live() {
	for _, w := range []*world{s.source, s.standby} {
		for id := range w.config.brokers {
			b := newBroker(w, cluster.BrokerID(id+1))
			b.clockOffset, b.clockRate = s.skew(w)+s.Between(-clockError, clockError), 1
			w.brokers = append(w.brokers, b)
			s.After(s.Between(0, 300*time.Millisecond), b.start)
		}
		w.openAdmin()
		s.After(0, w.ensemble.tick)
	}
	if s.kind != oldSource && s.Seed%2 == 0 { // it has been a standby itself, so its leader epochs are high
		state := []byte(`{"version":1,"role":"active","floor":5000000}`)
		if err := s.source.ensemble.as(s.source.admin).SetStandby(context.Background(), state, registry.NoVersion); err != nil && !errors.Is(err, registry.ErrBadVersion) {
			panic(err)
		}
	}
	s.source.createTopic(txn.Topic, s.ofSource.statePartitions)
	s.source.createTopic(transactional, s.ofSource.transactionalPartitions)
	s.source.createTopic(topic, s.ofSource.partitions)
	if s.ofSource.tier.Enabled {
		s.source.bucket.SetHook(s.source.callStore)
		s.source.createTopic(cluster.RemoteMetadataTopic, s.ofSource.tier.MetadataPartitions)
	}
	s.startClients()
	s.start(s.follow)
	s.loops.Go(s.watchStatus)
	s.noteTimes()
	s.Calm = s.Seed%4 > 0 // so that most of the run follows
	s.At(time.Second-1, func() { s.Calm = false })
	for _, a := range s.Schedule {
		s.At(a.At, func() { s.perform(a) })
	}
	s.Advance(s.ofSource.duration, nil)
	s.source.heal()
	s.standby.heal()
	if s.failsOver && s.state.Role.IsStandby() && s.Seed%4 > 0 { // the source is lost; otherwise it is a rehearsal
		s.separate(time.Hour)
		if s.Seed%4 == 1 {
			s.loseCopy()
		}
	}
	s.finish()
}

func (s *sites) perform(a engine.Action) {
	ofOne := slices.Concat(faults, usage)
	if kind, found := strings.CutPrefix(a.Kind, atSource); found {
		ofOne.Find(kind)(s.source, a)
	} else if kind, found := strings.CutPrefix(a.Kind, atStandby); found {
		ofOne.Find(kind)(s.standby, a)
	} else {
		siteFaults.Find(a.Kind)(s, a)
	}
}

// finish has the operator take over, and the clients continue.
func (s *sites) finish() {
	const bound = 100 * time.Second // some requests to the source wait 30 s for an answer that a fault has taken
	s.Advance(s.Now()+bound, func() bool { return s.stop == nil })
	s.start(s.takeOver)
	if s.Advance(s.Now()+bound, func() bool { return s.serving == s.standby }); s.serving != s.standby {
		s.Fail("takeover-stalls", "long after the last fault, the standby is %s: %s", s.state.Role, s.waitsFor)
		return
	}
	if s.Advance(s.Now()+30*time.Second, func() bool { return s.busy == 0 && s.unsettled() == "" }); s.busy > 0 || s.unsettled() != "" {
		s.Fail("takeover-stalls", "long after the takeover, %d clients wait; %s", s.busy, s.unsettled())
		return
	}
	s.final()
}

// separate cuts the link between the sites.
func (s *sites) separate(d time.Duration) {
	var cuts [][2]node
	for _, b := range s.source.brokers {
		cuts = append(cuts, [2]node{standbyNode, node(b.id)}, [2]node{node(b.id), standbyNode})
	}
	s.source.cut(cuts, d)
}

func (s *sites) losesMarkers(w *world, request kmsg.Request) bool {
	return w == s.source && s.Now() < s.unmarkedUntil && request.Key() == kmsg.WriteTxnMarkers.Int16()
}

// mayChangeSource is false while administrators are fenced, too.
func (s *sites) mayChangeSource() bool {
	return !s.state.Switching && s.state.Loss == nil && s.openedIn == 0 && s.sourceRole == plan.Active
}

// loseTail restarts all brokers of the source without the last records of a partition. To a reader, that is also an unclean
// election, or a topic without an id that was created again.
func (s *sites) loseTail(tp cluster.TopicPartition, rng *rand.Rand) {
	old := s.current(tp)
	if old == nil || len(old.records) == 0 || s.ofSource.tier.Enabled { // a store would keep the tail
		return
	}
	end := max(len(old.records)-1-rng.IntN(1+rng.IntN(40)), 0)
	for end > 0 && !old.records[end].first {
		end--
	}
	if end < old.trimmed {
		return
	}
	s.Trace("lost-tail", "%v from %d to %d", tp, len(old.records), end)
	s.Counts["histories changed"]++
	s.histories[tp] = append(s.histories[tp], &history{
		id: old.id, records: slices.Clone(old.records[:end]), trimmed: old.trimmed, acked: min(old.acked, end), copied: min(old.copied, end),
	})
	s.source.restartTruncated(tp, end, s.ofSource.durable && rng.IntN(2) == 0)
}

// loseCopy empties all replicas of a partition on the standby, before a failover begins.
func (s *sites) loseCopy() {
	s.Advance(s.Now()+time.Second, nil) // for the orders of a command that was killed
	tp := tpOf(0)
	if s.deleteRetention == 0 { // the source deletes none of these records, so all of them are missed
		tp.Topic = transactional
	}
	if h := s.current(tp); h != nil && s.stop == nil && s.state.Role == plan.Following {
		s.Trace("lost-copy", "%v from %d on", tp, h.trimmed)
		s.Counts["copies lost"]++
		s.standby.restartTruncated(tp, h.trimmed, false)
	}
}

func (w *world) restartTruncated(tp cluster.TopicPartition, end int, power bool) {
	for _, b := range w.brokers {
		b.kill(power)
	}
	for _, b := range w.brokers {
		b.onStart = func() {
			if log := b.logs.Get(tp); log != nil {
				if err := log.TruncateTo(cluster.Offset(end)); err != nil {
					panic(err)
				}
			}
		}
		b.start()
	}
}

// trim moves a log start of the source.
func (s *sites) trim(tp cluster.TopicPartition, rng *rand.Rand) {
	h, b := s.current(tp), s.source.leaderOf(tp)
	if h == nil || b == nil || !b.registered || b.paused || len(h.records) <= h.trimmed || !s.mayChangeSource() {
		return
	}
	h.trimmed += 1 + rng.IntN(len(h.records)-h.trimmed)
	s.Trace("trim", "%v before %d", tp, h.trimmed)
	b.deleteRecords(tp, h.trimmed)
}

// changeTopic takes longer than the time between two fetches on one connection.
func (s *sites) changeTopic(rng *rand.Rand) {
	if s.kind == oldSource && s.source.check.live[disposableAt(0)] == nil {
		for _, b := range s.source.brokers {
			for _, c := range b.accepted {
				if c.client == standbyNode {
					c.reset()
				}
			}
		}
	}
	for number := range disposablePartitions {
		s.source.served[disposableAt(number)] = true
	}
	s.source.changeTopic(rng)
}

// leaderOf returns the leader that the ensemble names, or nil.
func (w *world) leaderOf(tp cluster.TopicPartition) *broker {
	if p := w.check.live[tp]; p != nil && p.state() != nil {
		return w.processOf(node(p.state().Leader))
	}
	return nil
}
