package coordination

import (
	"math/rand/v2"
	"slices"
	"time"

	"understudy/sim/engine"
)

// config has the parameters of a run, which the seed decides.
type config struct {
	members, clients   int // members that vote
	observers          int
	groups             bool    // lists have groups and weights
	spare              int     // machines that can become members
	reconfig           bool    // they do so by the orders of clients
	firstStart         bool    // the operator lets a majority begin
	busyOperator       bool    // more changes, and fewer faults that keep them from ending
	routine            routine // "": there is none
	duration, recovery time.Duration
	tick               time.Duration
	snapshotEntries    uint64
	keepEntries        uint64
	cacheBytes         int64
	segmentBytes       int64
	slowOneIn          int // frames that take long
	slowMax            time.Duration
	dropOneIn          int // frames between members; 0: never
	doubleOneIn        int
	fsyncMax           time.Duration
}

func drawConfig(seed uint64, scale float64) config {
	rng := rand.New(rand.NewPCG(seed, 0xc0f1))
	pick := func(of ...time.Duration) time.Duration { return of[rng.IntN(len(of))] }
	c := config{
		members: []int{3, 3, 3, 3, 3, 3, 3, 5, 5, 1}[rng.IntN(10)], clients: 2 + rng.IntN(4),
		duration:        time.Duration(float64(4+rng.IntN(6)) * scale * float64(time.Second)),
		recovery:        7 * time.Second,
		tick:            pick(100*time.Millisecond, 200*time.Millisecond),
		snapshotEntries: uint64(5 + rng.IntN(100)),
		keepEntries:     uint64(1 + rng.IntN(30)),
		cacheBytes:      int64(400 + rng.IntN(8000)),
		segmentBytes:    int64(500 + rng.IntN(8000)),
		slowOneIn:       20 + rng.IntN(400),
		slowMax:         pick(20*time.Millisecond, 100*time.Millisecond, 500*time.Millisecond),
		fsyncMax:        pick(500*time.Microsecond, 3*time.Millisecond, 20*time.Millisecond),
	}
	if rng.IntN(3) == 0 {
		c.dropOneIn, c.doubleOneIn = 50+rng.IntN(500), 50+rng.IntN(500)
	}
	// Groups and observers have their own randomness, so that they leave the rest as it is.
	if rng = rand.New(rand.NewPCG(seed, 0x62095)); c.members > 1 && rng.IntN(6) == 0 {
		c.groups, c.members = true, 3+rng.IntN(4)
	}
	if rng = rand.New(rand.NewPCG(seed, 0x0b5e)); c.members > 1 && rng.IntN(4) == 0 {
		c.observers = 1 + rng.IntN(2)
	}
	if rng = rand.New(rand.NewPCG(seed, 0x5ba2e)); rng.IntN(3) == 0 || c.members == 1 && rng.IntN(2) == 0 {
		c.spare = max(0, 6-c.members-c.observers)
		c.reconfig = rng.IntN(2) == 0
	}
	c.busyOperator = c.spare > 0 && rng.IntN(2) == 0
	c.firstStart = c.spare == 0 && rng.IntN(2) == 0
	c.drawRoutine(seed)
	c.duration += c.firstWait()
	return c
}

// firstWait is how long the ensemble waits before it begins.
func (c *config) firstWait() time.Duration {
	if c.members == 1 && c.reconfig {
		return soleVoterStart
	}
	return 0
}

// draw returns the schedule of a seed, ordered by time.
func draw(seed uint64, scale float64) []engine.Action {
	config := drawConfig(seed, scale)
	rng := rand.New(rand.NewPCG(seed, 0x5c4ed))
	var items []engine.Action
	add := func(at time.Duration, kind string, longest time.Duration) {
		items = append(items, engine.Action{
			At: at, Kind: kind, Who: rng.IntN(60), Other: rng.IntN(60),
			For: longest/20 + time.Duration(rng.Int64N(int64(longest))), Seed: rng.Uint64(),
		})
	}
	somewhen := func() time.Duration { return time.Duration(rng.Int64N(int64(config.duration))) }
	operations := int(config.duration.Seconds()*30) + rng.IntN(100)
	for range operations {
		add(somewhen(), "op", time.Second)
	}
	// Bursts: pipelined operations of one client.
	for range operations / 30 {
		at, client := somewhen(), rng.IntN(60)
		for range 2 + rng.IntN(8) {
			add(at, "op", time.Second)
			items[len(items)-1].Who = client
		}
	}
	count := rng.IntN(int(config.duration.Seconds()*4) + 2)
	switch {
	case config.routine == hangOnly:
		count = 0
	case config.busyOperator || config.routine != "":
		count /= 4
	}
	some := faults.Some(rng)
	for range count {
		if len(some) > 0 {
			f := some[rng.IntN(len(some))]
			add(somewhen(), f.Kind, f.Longest)
		}
	}
	// It has its own randomness, so that it leaves the other actions as they are.
	rng = rand.New(rand.NewPCG(seed, 0xfa15e))
	switch rng.IntN(3) {
	case 0:
		add(somewhen(), "false-death", time.Second)
	case 1: // with everything else well, only a touch can save the sessions
		add(config.duration+2500*time.Millisecond, "false-death", time.Second)
	}
	config.routine.begin(config.firstWait(), rng, add)
	if config.spare > 0 && config.routine == "" {
		rng = rand.New(rand.NewPCG(seed, 0xc4a26e))
		for range 1 + rng.IntN(3) {
			add(somewhen(), "change-members", 600*time.Millisecond)
		}
		for i := 0; config.busyOperator && i < 3; i++ {
			add(somewhen(), "change-members", 600*time.Millisecond)
			add(somewhen(), "isolate", 4*time.Second)
		}
	}
	if config.routine != hangOnly {
		items = append(items, faults.Regular(seed, 0, config.duration)...)
	}
	slices.SortStableFunc(items, func(a, b engine.Action) int { return int(a.At - b.At) })
	return items
}
