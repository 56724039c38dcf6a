package console

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// readBound is how long the console waits for the cluster.
	readBound = 10 * time.Second
	// staleWait is how long a page waits for news if it can show what was read before.
	staleWait = 50 * time.Millisecond
	// staleAfter is the time without a reader after which an old value would mislead.
	staleAfter = 10 * time.Second
	// failureTTL is the longest pause after a reading that has failed.
	failureTTL = 5 * time.Second
)

// cache holds a value for all pages, so that the cluster is not asked more often than it should bear. Only a reader
// begins a reading, so a console without readers costs nothing. Readers must not change the value.
type cache[T any] struct {
	// read gets the last value, which is zero at first.
	read func(ctx context.Context, last T) (T, error)
	// ttl says how long a value lasts. It is asked each time, so its answer can follow events.
	ttl func(last T) time.Duration
	// maxWait is how long readers wait for a reading if they have nothing else to show.
	maxWait time.Duration
	// timeoutBackoff is the pause after a reading that has timed out: to repeat it would load a slow cluster more.
	timeoutBackoff time.Duration

	mu struct {
		sync.Mutex
		value    T
		known    bool      // a reading has succeeded
		err      error     // of the last reading
		at       time.Time // when it ended; zero: there is none, or it has expired
		asked    time.Time
		reading  chan struct{} // closed at the end of the reading in progress; nil: there is none
		waitedTo time.Time     // when readers stop waiting for it
	}
}

// fixedTTL is the ttl of a value that is cheap to read.
func fixedTTL[T any](pause time.Duration) func(T) time.Duration {
	return func(T) time.Duration { return pause }
}

// get returns the newest value that does not keep the reader waiting. With an error, it returns the last good value.
func (c *cache[T]) get(ctx context.Context) (T, error) {
	if reading, until := c.begin(ctx); reading != nil {
		select {
		case <-reading:
		case <-time.After(time.Until(until)):
		case <-ctx.Done():
		}
	}
	return c.peek()
}

// peek is like get, but begins no reading and waits for none.
func (c *cache[T]) peek() (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mu.known && c.mu.err == nil {
		return c.mu.value, context.DeadlineExceeded
	}
	return c.mu.value, c.mu.err
}

// begin starts a reading if it is time for one. It returns the reading in progress, or nil.
func (c *cache[T]) begin(ctx context.Context) (reading <-chan struct{}, until time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.mu.reading == nil && now.Sub(c.mu.at) >= c.ttlLocked() {
		wait := c.maxWait
		if !c.mu.at.IsZero() && now.Sub(c.mu.asked) < staleAfter {
			wait = min(wait, staleWait)
		}
		c.mu.reading, c.mu.waitedTo = make(chan struct{}), now.Add(wait)
		go c.renew(context.WithoutCancel(ctx), c.mu.value, c.mu.reading)
	}
	c.mu.asked = now
	return c.mu.reading, c.mu.waitedTo
}

func (c *cache[T]) ttlLocked() time.Duration {
	switch {
	case c.timeoutBackoff > 0 && errors.Is(c.mu.err, context.DeadlineExceeded):
		return c.timeoutBackoff
	case !c.mu.known:
		return time.Second
	case c.mu.err != nil:
		return min(c.ttl(c.mu.value), failureTTL)
	}
	return c.ttl(c.mu.value)
}

func (c *cache[T]) renew(ctx context.Context, last T, done chan struct{}) {
	defer close(done)
	ctx, cancel := context.WithTimeout(ctx, readBound)
	defer cancel()
	value, err := c.read(ctx, last)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.reading != done { // it has expired on its way
		return
	}
	c.mu.err, c.mu.at, c.mu.reading = err, time.Now(), nil
	if err == nil {
		c.mu.value, c.mu.known = value, true
	}
}

// expire makes the next reader wait for a reading that begins after this call.
func (c *cache[T]) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.at, c.mu.reading = time.Time{}, nil
}
