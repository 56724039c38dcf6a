package console

import (
	"slices"
	"sync"
	"time"
)

// How long a cached value lasts, for each partition or group in it. They are to keep an open console under 1 % of a
// core; `go run ./bench console` measures that. They do not depend on how long a reading took: readings are slow
// when something has failed, which is when news matter most.
const (
	snapshotTTL = 3 * time.Millisecond
	flowTTL     = 2500 * time.Microsecond
	groupsTTL   = 5 * time.Millisecond
	thoroughTTL = 45 * time.Millisecond // all checks of doctor; all znodes of partitions

	waveTTL = 15 * time.Millisecond // for each place in the journal

	minTTL = 250 * time.Millisecond
	// speedup is how many times shorter the ttls are when a broker has just come or gone.
	speedup = 100
)

// pace shortens the ttls after a broker has come or gone, because partitions then change. The ttls double until they
// have their usual length again.
type pace struct {
	mu      sync.Mutex
	noted   bool
	brokers []int32
	changed time.Time
}

// note takes the brokers that run now, sorted.
func (p *pace) note(brokers []int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.noted && !slices.Equal(brokers, p.brokers) {
		p.changed = time.Now()
	}
	p.noted, p.brokers = true, brokers
}

// ttl returns how long to keep a reading of so many things.
func (p *pace) ttl(things int, each time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	usual := time.Duration(things) * each
	return max(minTTL, usual/speedup, min(usual, time.Since(p.changed)/2))
}
