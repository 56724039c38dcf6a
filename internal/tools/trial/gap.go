package trial

import (
	"sync"
	"time"
)

// Gap measures an outage: the longest time between two successes of the same kind, for example
// acknowledgements of one partition. The zero value is ready.
type Gap struct {
	mu      sync.Mutex
	last    time.Time // when the last success was seen
	asked   time.Time // when its request was sent
	longest time.Duration
}

// Success records that a request has succeeded now. asked is when the request was sent.
func (g *Gap) Success(asked time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if !g.last.IsZero() {
		g.longest = max(g.longest, now.Sub(g.last))
	}
	g.last, g.asked = now, asked
}

// Begin starts a measurement. A gap that began earlier counts in full.
func (g *Gap) Begin() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest = 0
}

// Longest returns the longest gap since Begin. A gap that is not over yet counts, too.
func (g *Gap) Longest() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return max(g.longest, time.Since(g.last))
}

// Since reports whether a request that was sent after the given time has succeeded.
func (g *Gap) Since(instant time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.asked.After(instant)
}
