package quota

import (
	"sync"
	"sync/atomic"
	"time"
)

// Bucket allows an amount per second, and saves what is not used for a while (Kafka's TokenBucket).
// Its methods may be called concurrently.
type Bucket struct {
	saved time.Duration // the allowance of this time is saved
	limit atomic.Int64

	mu      sync.Mutex
	balance float64 // negative: it has to rise to 0 first
	updated time.Time
}

// NewBucket returns a full bucket that saves the allowance of count samples of the given length.
func NewBucket(count int, length time.Duration) *Bucket {
	return &Bucket{saved: span(count, length)}
}

// SetLimit changes the allowance per second.
func (b *Bucket) SetLimit(perSecond int64) { b.limit.Store(perSecond) }

// Spend takes an amount from the bucket, which may leave a debt. It returns how long the client has
// to wait until there is none. A strict bucket takes nothing while there is a debt, and only
// returns the time to wait then.
func (b *Bucket) Spend(now time.Time, amount int64, strict bool) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refill(now)
	if !strict || b.balance >= 0 {
		b.balance -= float64(amount)
		if strict {
			return 0
		}
	}
	limit := float64(b.limit.Load())
	switch {
	case b.balance >= 0:
		return 0
	case limit == 0:
		return b.saved
	}
	return seconds(-b.balance / limit)
}

func (b *Bucket) refill(now time.Time) {
	limit := float64(b.limit.Load())
	b.balance = min(b.balance+limit*now.Sub(b.updated).Seconds(), limit*b.saved.Seconds())
	b.updated = now
}

// idle reports whether the bucket is full, like a new one.
func (b *Bucket) idle(now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refill(now)
	return b.balance >= float64(b.limit.Load())*b.saved.Seconds()
}
