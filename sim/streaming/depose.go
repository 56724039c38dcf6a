package streaming

import (
	"math/rand/v2"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/sim/engine"
)

// The leaders of a partition are killed one after another, each soon after its election: some
// before they have appended a record, some before another broker has it. Records that the last
// leader committed must not be lost.

// drawDepositions draws them, for some runs.
func (c *config) drawDepositions(rng *rand.Rand) (all []engine.Action) {
	between := func(low, high time.Duration) time.Duration {
		return low + time.Duration(rng.Int64N(int64(high-low)+1))
	}
	c.deposes = c.kills && rng.IntN(4) < 3-c.minISR // one alone commits nothing where two have to be in sync
	for at := between(time.Second, 3*time.Second); c.deposes && at < c.duration; at += between(time.Second, 3*time.Second) {
		all = append(all, engine.Action{At: at, Kind: actDepose, Who: rng.IntN(c.partitions), Other: 3, For: time.Second, Seed: rng.Uint64()})
	}
	return all
}

// depose kills count leaders of a partition, if there are as many within the span. The broker that
// is elected next is mostly paused until then. So it lacks records that others have, and appends
// records of a newer epoch.
func (w *world) depose(p *partitionTruth, count int, span time.Duration, rng *rand.Rand) {
	until, last := w.Now()+span, cluster.NoLeaderEpoch
	var watch func()
	watch = func() {
		if count == 0 || w.Now() > until || w.Calm || p.deleting {
			return
		}
		for _, b := range w.brokers {
			if !b.up || b.rep == nil {
				continue
			}
			if d, hosted := b.rep.Describe(p.tp); hosted && d.IsLeader && d.LeaderEpoch > last && count > 0 {
				last = d.LeaderEpoch
				count--
				w.deposeSoon(p, b, d.Replicas, count == 0, rng)
			}
		}
		w.After(time.Millisecond, watch)
	}
	watch()
}

func (w *world) deposeSoon(p *partitionTruth, leader *broker, replicas []cluster.BrokerID, final bool, rng *rand.Rand) {
	delay := time.Duration(rng.IntN(200_000)) * time.Microsecond
	if odd := rng.IntN(4) == 0; odd != final { // the last one has mostly no time to append
		delay = time.Duration(rng.IntN(5_000)) * time.Microsecond
	}
	pause := delay + time.Duration(rng.IntN(40_000))*time.Microsecond
	if next := slices.IndexFunc(replicas, func(id cluster.BrokerID) bool { return id != leader.id && w.brokers[id-1].up }); next >= 0 && rng.IntN(4) > 0 {
		w.brokers[replicas[next]-1].pause(pause)
	}
	incarnation := leader.incarnation
	w.After(delay, func() {
		if leader.incarnation == incarnation && !w.check.fragile() {
			w.Trace("depose", "leader %d of %v", leader.id, p)
			leader.kill(false)
		}
	})
}
