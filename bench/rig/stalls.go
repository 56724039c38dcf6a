package rig

import (
	"context"
	"sync"
	"time"

	"understudy/internal/tools/fleet"
)

// tick is the pause of the watch for stalls. A shorter delay than that is ordinary scheduling.
const tick = 10 * time.Millisecond

// Stalls are the times in which this machine has not run a process that was ready. The servers have no part in
// the measurement, so a judge can tell a slow cluster from a slow machine.
type Stalls struct {
	mu   sync.Mutex
	seen []stall
}

type stall struct {
	ended  time.Time
	length time.Duration
}

// Stalled sums up the stalls of some time.
type Stalled struct{ Total, Longest time.Duration }

// WatchStalls measures how late a sleeper wakes up, until the context ends.
func WatchStalls(ctx context.Context) *Stalls {
	s := &Stalls{}
	go func() {
		for last := time.Now(); fleet.Sleep(ctx, tick) == nil; {
			now := time.Now()
			s.note(last, now)
			last = now
		}
	}()
	return s
}

func (s *Stalls) note(slept, woke time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if late := woke.Sub(slept) - tick; late > tick {
		s.seen = append(s.seen, stall{woke, late})
	}
}

// Since returns the stalls that have ended after an instant.
func (s *Stalls) Since(instant time.Time) (sum Stalled) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, each := range s.seen {
		if each.ended.After(instant) {
			sum = Stalled{sum.Total + each.length, max(sum.Longest, each.length)}
		}
	}
	return sum
}
