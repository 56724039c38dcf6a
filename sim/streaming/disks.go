package streaming

import (
	"math/rand/v2"
	"time"

	"understudy/internal/streaming/commitlog"
	"understudy/sim/engine"
)

const (
	actRelocate = "relocate"
	actFill     = "fill"

	volumeBytes  = 4 << 20
	reserveBytes = volumeBytes / 10
)

// drawDisks gives each broker two small log directories. Replicas move between them, and another program fills them.
func (c *config) drawDisks(rng *rand.Rand) (all []engine.Action) {
	c.dirs, c.smallDisks = 2, true
	every := func(kind string, longest time.Duration) {
		for at := time.Second; at < c.duration; at += engine.Between(rng, 0, longest) {
			all = append(all, engine.Action{
				At: at, Kind: kind, Who: rng.IntN(60), For: engine.Between(rng, 0, 2*time.Second), Flag: rng.IntN(3) == 0, Seed: rng.Uint64(),
			})
		}
	}
	every(actRelocate, engine.Between(rng, 200*time.Millisecond, 2*time.Second))
	if rng.IntN(4) > 0 {
		every(actFill, 4*time.Second)
	}
	return all
}

// useSmallDisks is called before a process opens its logs. The disk may be an older copy.
func (b *broker) useSmallDisks() {
	for _, dir := range b.w.config.logDirs() {
		b.disk.SetCapacity(dir, volumeBytes)
		if dir != b.filledDir || b.lostData {
			b.disk.Fill(dir, -1)
		}
	}
}

// relocate moves one of the broker's logs to its other directory, or ends such a move. With dies, the broker is
// killed during that.
func (b *broker) relocate(dies bool, rng *rand.Rand) {
	if !b.registered || b.paused || len(b.logs.All()) == 0 {
		return
	}
	logs, dirs := b.logs.All(), b.w.config.logDirs()
	log, target := logs[rng.IntN(len(logs))], dirs[0]
	if (log.Dir() == target) == (rng.IntN(8) > 0) {
		target = dirs[1]
	}
	if dies && !b.w.check.fragile() {
		b.dieAt, b.dieByPower = b.diskOps+1+rng.IntN(150), b.w.config.power && rng.IntN(2) == 0 && b.w.check.mayLosePower(b)
	}
	b.step(func() {
		b.logs.SetMoveThrottle([]int64{-1, -1, 20_000}[rng.IntN(3)])
		err := b.logs.Move(log.TopicPartition(), target)
		b.w.Trace("relocate", "broker %d: %v to %s: %v", b.id, log.TopicPartition(), target, err)
	})
}

// workOnDisks runs the background work of the logs so often that moves end within a run.
func (b *broker) workOnDisks() {
	dirs := map[*commitlog.Log]string{}
	for _, log := range b.logs.All() {
		dirs[log] = log.Dir()
	}
	b.logs.Background()
	for log, dir := range dirs {
		if log.Dir() != dir {
			b.w.Counts["logs moved"]++
		}
	}
	if b.logs.Directories().Full() != "" {
		b.w.Counts["moments on a full disk"]++
	}
}

// fill has another program fill one of the broker's volumes for a while: to the last byte, or so far that followers
// or producers soon reach their limits.
func (b *broker) fill(d time.Duration, rng *rand.Rand) {
	if b.filledDir != "" || !b.registered { // a process has made its ballast
		return
	}
	dirs := b.w.config.logDirs()
	b.filledDir = dirs[rng.IntN(len(dirs))]
	leave := []int64{0, reserveBytes / 2, reserveBytes}[rng.IntN(3)] + rng.Int64N(2)*rng.Int64N(3000)
	b.w.Trace("disk", "broker %d: %d bytes of %s are left for %v", b.id, leave, b.filledDir, d)
	b.disk.Fill(b.filledDir, leave)
	b.filledUntil = b.w.Now() + d
	b.w.After(d, func() {
		b.disk.Fill(b.filledDir, -1)
		b.filledDir = ""
	})
}

// keepFull fills all volumes of some brokers until the caller ends that. Faults that end by themselves hide a cluster
// that only waits for their end.
func (w *world) keepFull(brokers ...*broker) (end func()) {
	fill := func(leave int64, until time.Duration) {
		for _, b := range brokers {
			w.Trace("disk", "broker %d: %d bytes of each volume are left", b.id, leave)
			b.filledUntil = until
			for _, dir := range w.config.logDirs() {
				b.disk.Fill(dir, leave)
			}
		}
	}
	fill(reserveBytes*3/4, time.Hour)
	w.Advance(w.Now()+2*time.Second, nil) // the brokers notice
	w.Counts["lasting full disks"]++
	return func() { fill(-1, w.Now()) }
}

// outlastFullDisk checks that producers continue while one broker stays full.
func (w *world) outlastFullDisk() {
	if !w.config.smallDisks || w.config.silenceTimeout == 0 || !w.awaitWhole() {
		return
	}
	victim := w.brokers[w.Rand.IntN(len(w.brokers))]
	end := w.keepFull(victim)
	w.offerToAll()
	if w.Advance(w.Now()+10*time.Second, w.allProduced); !w.allProduced() {
		w.Fail("writes-pause", "producers wait for broker %d, whose disks stay full", victim.id)
	}
	end()
	w.awaitWhole()
}

// mayCountAsFull reports whether a controller may act on a report that fill has caused. The broker needs a second to notice
// that there is room. Its report, and then the controller's write, can each be late by as long as a session lasts.
func (b *broker) mayCountAsFull() bool {
	return b.filledUntil > 0 && b.w.Now() <= b.filledUntil+time.Second+2*b.w.config.sessionTimeout
}
