package console

import (
	"context"
	"sync"
	"time"
)

const (
	// readTimeout is how long the console waits for the cluster.
	readTimeout = 10 * time.Second
	// staleWait is how long a page waits for news if it can show what was read before.
	staleWait = 50 * time.Millisecond
	// staleAfter is the time without a page after which an old value would mislead.
	staleAfter = 10 * time.Second
)

// cache keeps the snapshot of one user, so that pages do not ask the cluster more often than it should bear. Only
// pages begin readings, so a console that is not open costs nothing.
type cache struct {
	// read gets a part from the cluster. The cache applies the update unless there is an error.
	read   func(ctx context.Context, p part) (update func(*snapshot), err error)
	common *commonCache
	latest snapshot // its ensembleParts are outdated
	states [partCount]partState
}

// commonCache has the parts that all users have in common. Its mutex also guards their caches.
type commonCache struct {
	mu     sync.Mutex
	latest ensembleParts
	states [brokersPart]partState
}

type partState struct {
	known    bool      // a reading has succeeded
	err      error     // of the last reading
	at       time.Time // when it ended; zero: there is none, or it has expired
	asked    time.Time
	reading  chan struct{} // closed at the end of the reading in progress; nil: there is none
	deadline time.Time     // when pages stop waiting for it
}

func (c *cache) stateLocked(p part) *partState {
	if p < brokersPart {
		return &c.common.states[p]
	}
	return &c.states[p]
}

func (c *cache) snapshotLocked() *snapshot {
	s := c.latest
	s.ensembleParts = c.common.latest
	for p := range partCount {
		state := c.stateLocked(p)
		if s.errs[p] = state.err; !state.known && state.err == nil {
			s.errs[p] = context.DeadlineExceeded
		}
	}
	return &s
}

// get returns the snapshot. It first renews those of the parts that are due, as far as that does not keep the page waiting.
func (c *cache) get(ctx context.Context, parts ...part) *snapshot {
	for _, state := range c.begin(ctx, parts...) {
		select {
		case <-state.reading:
		case <-time.After(time.Until(state.deadline)):
		case <-ctx.Done():
		}
	}
	c.common.mu.Lock()
	defer c.common.mu.Unlock()
	return c.snapshotLocked()
}

// begin starts to read the parts that are due. It returns the states of those that are being read.
func (c *cache) begin(ctx context.Context, parts ...part) (inFlight []partState) {
	c.common.mu.Lock()
	defer c.common.mu.Unlock()
	s, now := c.snapshotLocked(), time.Now()
	for _, p := range parts {
		state := c.stateLocked(p)
		if state.reading == nil && s.due(p, state) {
			wait := p.maxWait()
			if !state.at.IsZero() && now.Sub(state.asked) < staleAfter {
				wait = staleWait
			}
			c.forgetLocked(p, now.Sub(state.asked))
			state.reading, state.deadline = make(chan struct{}), now.Add(wait)
			go c.renew(context.WithoutCancel(ctx), p, s.timeout(p), state.reading)
		}
		if state.asked = now; state.reading != nil {
			inFlight = append(inFlight, *state)
		}
	}
	return inFlight
}

// forgetLocked drops a value that no page has needed for a while, if pages hardly wait for the next one. They would show
// it next to the present state of the partitions.
func (c *cache) forgetLocked(p part, unused time.Duration) {
	switch {
	case p == membersPart && unused >= staleAfter:
		c.common.latest.members = nil
	case p == healthPart && unused >= time.Minute:
		c.latest.health = nil
	default:
		return
	}
	c.stateLocked(p).known = false
}

func (c *cache) renew(ctx context.Context, p part, timeout time.Duration, done chan struct{}) {
	defer close(done)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	update, err := c.read(ctx, p)
	c.common.mu.Lock()
	defer c.common.mu.Unlock()
	state := c.stateLocked(p)
	if state.reading != done { // it has expired on its way
		return
	}
	if state.err, state.at, state.reading = err, time.Now(), nil; err == nil {
		s := c.snapshotLocked()
		update(s)
		state.known, c.latest, c.common.latest = true, *s, s.ensembleParts
	}
}

// expire makes the next page wait for readings that begin after this call.
func (c *cache) expire(parts ...part) {
	c.common.mu.Lock()
	defer c.common.mu.Unlock()
	for _, p := range parts {
		c.stateLocked(p).at, c.stateLocked(p).reading = time.Time{}, nil
	}
}
