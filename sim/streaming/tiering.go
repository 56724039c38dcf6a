package streaming

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering"
	"understudy/sim/engine"
)

// Tiering is World with tiered storage for the clients' topics, a faulty store, and retention. It has no clones
// or compaction.
var Tiering = engine.World{
	Name: "tiering",
	Draw: func(seed uint64, scale float64) []engine.Action {
		_, schedule := drawTiering(seed, scale)
		return schedule
	},
	Live: func(r *engine.Run) {
		w := newWorld(r)
		w.config, _ = drawTiering(r.Seed, r.Scale)
		w.Trace("config", "%+v", w.config)
		w.bucket.SetHook(w.callStore)
		w.live()
	},
	EarlyEnds: earlyEnds,
}

const (
	actStore  = "store"
	actRewind = "rewind"
	actSearch = "search"
)

// tierConfig has the settings of the brokers, and of the tiered topics.
type tierConfig struct {
	tiering.Config
	localMs, localBytes int64
	totalMs, totalBytes int64
}

func (c *config) tiers(name string) bool {
	return c.tier.Enabled && (ofProducers(name) || name == transactional || strings.HasPrefix(name, guest))
}

func drawTiering(seed uint64, scale float64) (config, []engine.Action) {
	c, all := draw(seed, scale)
	rng := rand.New(rand.NewPCG(seed, 0x71e2))
	all = slices.DeleteFunc(all, func(a engine.Action) bool { return a.Kind == "clone" })
	if c.transactors == 0 { // a second chance
		all = append(all, c.drawTransactions(rng)...)
	}
	c.compacts, c.compactsTransactions, c.segmentBytes = false, false, 600+c.segmentBytes%2000
	c.drawTier(rng)
	for _, kind := range []string{actStore, actRewind, actSearch} {
		for at := time.Second; at < c.duration; at += engine.Between(rng, 0, 3*time.Second) {
			all = append(all, engine.Action{
				At: at, Kind: kind, Who: rng.IntN(60), Other: rng.IntN(storeFaults), For: engine.Between(rng, 0, time.Second), Seed: rng.Uint64(),
			})
		}
	}
	return c, all
}

func (c *config) drawTier(rng *rand.Rand) {
	limit := func(low, high int64) int64 { return []int64{-1, low + rng.Int64N(high-low)}[rng.IntN(2)] }
	c.tier = tierConfig{
		Config:  tierSettings(engine.Between(rng, 30*time.Millisecond, 300*time.Millisecond), 256<<10<<rng.IntN(4), 1+rng.IntN(2)),
		localMs: 100 + rng.Int64N(1500), localBytes: limit(0, 3000), totalMs: limit(4000, 12000), totalBytes: limit(3000, 15000),
	}
}

// bucket is the object store of all brokers.
type bucket struct {
	storetest.Memory
	fault int
	until time.Duration // of the fault
}

const (
	storeIsSlow = iota
	storeHangs
	storeRefuses
	storeLosesAnswers // some calls fail after they have taken effect
	storeFaults
)

var errStore = errors.New("service unavailable")

// callStore is the store's hook. A loop of the broker that takes a step calls it, or of one that its repair asks.
func (w *world) callStore(ctx context.Context, op storetest.Op, key string) (fault storetest.Fault) {
	b := w.brokers[slices.IndexFunc(w.brokers, func(b *broker) bool { return b.loops != nil && b.loops.Running() })]
	has := func(fault int) bool { return w.Now() < w.bucket.until && w.bucket.fault == fault }
	wait := func(most time.Duration) bool { return b.loops.Wait(ctx, b.clock().Add(w.Between(most/10, most))) }
	if wait(5*time.Millisecond) && has(storeIsSlow) {
		wait(500 * time.Millisecond)
	}
	for has(storeHangs) && ctx.Err() == nil {
		wait(200 * time.Millisecond)
	}
	if fault.Err = ctx.Err(); has(storeRefuses) || has(storeLosesAnswers) && w.OneIn(3) {
		fault = storetest.Fault{Err: errStore, TakesEffect: has(storeLosesAnswers)}
	}
	w.Trace("store", "broker %d: %s %s: %+v", b.id, op, key, fault)
	if op == storetest.Delete {
		w.check.objectGoes(key)
	} else if op == storetest.ReadAt {
		w.Counts["remote reads"]++
	}
	return fault
}

// rewind has all readers begin again at the log start.
func (w *world) rewind() {
	for _, c := range w.clients {
		c.rewinds = true
	}
	for _, r := range w.committedReaders {
		r.position = 0
	}
}

// search asks a partition's leader for the first offset from the time of some record.
func (w *world) search(p *partitionTruth, rng *rand.Rand) {
	if p.trimmed == len(p.ledger) || p.state().Leader < 1 {
		return
	}
	timeMs, leader := p.ledger[p.trimmed+rng.IntN(len(p.ledger)-p.trimmed)].timeMs, p.state().Leader
	request := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic:      p.tp.Topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.tp.Partition, CurrentLeaderEpoch: int32(p.state().LeaderEpoch), Timestamp: timeMs}},
	}}}
	known := len(p.ledger)
	ask(new(newLinks(w, firstMember)), leader, time.Second, request, func(response *kmsg.ListOffsetsResponse, err error) {
		if err != nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
			return
		}
		got := int(response.Topics[0].Partitions[0].Offset)
		for at := p.trimmed; at < known && (at <= got || got < 0); at++ {
			if (p.ledger[at].timeMs >= timeMs) != (at == got) {
				w.Fail("reader-goes-on", "broker %d finds offset %d of %v for the time %d; offset %d has %d", leader, got, p, timeMs, at, p.ledger[at].timeMs)
			}
		}
	})
}

// finishTiering follows the recovery: the store hangs, then the backlog must drain, and readers read everything again.
func (w *world) finishTiering() {
	if w.awaitWhole() {
		w.hangStore()
	}
	for over := w.Now() + 40*time.Second; w.settled() && w.check.backlog() != ""; w.Advance(w.Now()+20*time.Second, w.settled) {
		if w.Now() > over {
			w.Fail("tier-backlog", "long after the last fault, %s", w.check.backlog())
			return
		}
		w.Advance(w.Now()+300*time.Millisecond, nil)
	}
	w.rewind()
	w.Advance(w.Now()+500*time.Millisecond, nil)
	w.Advance(w.Now()+20*time.Second, w.settled)
}

// hangStore checks that writes, a failover and reads of local records work while no call of the store returns.
func (w *world) hangStore() {
	w.Advance(w.Now()+w.config.slowMax, nil) // late messages arrive
	if !w.awaitWhole() {
		return
	}
	w.Trace("outage", "of the store")
	w.bucket.fault, w.bucket.until = storeHangs, time.Hour
	write := func(bound time.Duration) {
		w.offerToAll()
		if w.Advance(w.Now()+bound, w.settled); !w.settled() {
			w.Fail("waits-for-store", "while the store hangs, new records are not replicated and read within %v", bound)
		}
	}
	for range 4 {
		write(2 * time.Second)
		if w.Advance(w.Now()+300*time.Millisecond, w.hasReports); w.hasReports() {
			w.Fail("waits-for-store", "a broker is reported while the store hangs")
		}
	}
	write(2 * time.Second)
	p := w.check.parts[0]
	victim := w.brokers[max(p.state().Leader, 1)-1]
	victim.kill(false)
	write(10 * time.Second)
	w.fetchFromBothTiers(victim, p)
	if w.config.smallDisks {
		w.drainFullDisks()
	}
	w.bucket.until = 0
	w.Counts["outages"]++
}

// drainFullDisks lets the store return when all disks are full. They stay so until the backlog is gone.
func (w *world) drainFullDisks() {
	end := w.keepFull(w.brokers...)
	defer end()
	w.bucket.until = 0
	for over := w.Now() + 40*time.Second; !w.settled() || w.check.backlog() != ""; w.Advance(w.Now()+300*time.Millisecond, nil) {
		if w.Now() > over {
			w.Fail("tier-backlog", "the store has returned, but brokers with full disks do not free them")
			return
		}
	}
}

// fetchFromBothTiers asks for the beginning of a tiered partition together with local records.
func (w *world) fetchFromBothTiers(b *broker, tiered *partitionTruth) {
	at := slices.IndexFunc(w.check.parts, func(p *partitionTruth) bool {
		return !w.config.tiers(p.tp.Topic) && len(p.ledger) > 0 && slices.Contains(p.replicas, b.id)
	})
	if at < 0 {
		return
	}
	local, answered := w.check.parts[at].tp, false
	wants := map[cluster.TopicPartition]wanted{
		local: {epoch: cluster.NoLeaderEpoch}, tiered.tp: {position: cluster.Offset(tiered.trimmed), epoch: cluster.NoLeaderEpoch},
	}
	newFetching(w, new(newLinks(w, firstMember))).fetch(b.id, wants, []cluster.TopicPartition{tiered.tp, local},
		func(_ map[cluster.TopicPartition]found, err error) { answered = err == nil })
	if w.Advance(w.Now()+20*time.Millisecond, nil); !answered {
		w.Fail("waits-for-store", "broker %d holds back the records of %v in a fetch with %v", b.id, local, tiered)
	}
}
