package streaming

import (
	"math/rand/v2"
	"time"

	"understudy/sim/engine"
)

// draw makes the whole schedule of a run.
func (c *config) draw(rng *rand.Rand) []engine.Action {
	var all []engine.Action
	between := func(low, high time.Duration) time.Duration {
		return low + time.Duration(rng.Int64N(int64(high-low)+1))
	}
	for at := time.Second; at < c.duration; at += between(c.faultEvery/4, c.faultEvery*2) {
		if a, any := c.drawFault(rng, between); any {
			a.At = at
			all = append(all, a)
		}
	}
	for at := 2 * time.Second; at < c.duration && c.members > 0; at += between(300*time.Millisecond, 3*time.Second) {
		all = append(all, engine.Action{
			At: at, Kind: actMember, Who: rng.IntN(c.members), For: between(20*time.Millisecond, 2*time.Second), Flag: rng.IntN(3) == 0,
		})
	}
	for client := range c.producers() {
		for at := between(0, 50*time.Millisecond); at < c.duration; at += between(20*time.Millisecond, 160*time.Millisecond) {
			all = append(all, engine.Action{At: at, Kind: actProduce, Who: client, Other: 1 + rng.IntN(4), Seed: rng.Uint64()})
		}
	}
	return all
}

// drawTopics draws the changes of the disposable topic.
func (c *config) drawTopics(rng *rand.Rand) (all []engine.Action) {
	for at := time.Second; c.topics && at < c.duration; at += time.Duration(100+rng.IntN(2400)) * time.Millisecond {
		all = append(all, engine.Action{At: at, Kind: actTopic, Seed: rng.Uint64()})
	}
	return all
}

// drawFault draws one fault, or none: not every run has every kind.
func (c *config) drawFault(rng *rand.Rand, between func(low, high time.Duration) time.Duration) (a engine.Action, any bool) {
	a = engine.Action{Who: 1 + rng.IntN(c.brokers), Seed: rng.Uint64()}
	switch rng.IntN(12) {
	case 0, 1:
		a.Kind, a.Flag, a.Other = actKill, c.power && rng.IntN(2) == 0, 1+rng.IntN(40)
		switch {
		case c.durable && rng.IntN(2) == 0:
			a.Kind = actBlackout
		case rng.IntN(2) == 0:
			a.Kind = actDie
		}
		return a, c.kills
	case 2:
		a.Kind, a.For = actPause, between(20*time.Millisecond, 1500*time.Millisecond)
		return a, c.pauses
	case 3, 4:
		a.Kind, a.For = actCut, between(50*time.Millisecond, 2*time.Second)
		a.Other = rng.IntN(c.brokers + 1) // the coordinator, or a broker
		if rng.IntN(4) == 0 {
			a.Other = int(firstClient) + rng.IntN(c.clients())
		}
		return a, c.cuts && a.Who != a.Other
	case 5:
		a.Kind = actExpire
		return a, c.expiry
	case 6:
		a.Kind = actMeddle
		return a, c.meddling
	case 7:
		a.Kind = actStop
		return a, c.stops
	case 8:
		a.Kind = actDamage
		return a, c.disk
	case 9:
		a.Kind = actBadSync
		return a, c.disk
	case 10:
		a.Kind, a.For = actFull, between(20*time.Millisecond, 800*time.Millisecond)
		return a, c.disk
	default:
		a.Kind, a.Who = actMove, rng.IntN(c.partitions)
		return a, c.moves
	}
}

// cutsOf are the one-way cuts of an action: both ways, or one.
func cutsOf(a engine.Action) [][2]node {
	from, to := node(a.Who), node(a.Other)
	switch a.Seed % 3 {
	case 0:
		return [][2]node{{from, to}, {to, from}}
	case 1:
		return [][2]node{{to, from}}
	default:
		return [][2]node{{from, to}}
	}
}
