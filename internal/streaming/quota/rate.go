// Package quota measures what clients and replicas use, and compares it with limits, by Kafka's
// rules. Callers pass the current time, and decide which clients or requests have to wait.
package quota

import (
	"sync"
	"sync/atomic"
	"time"
)

// Unlimited means that a rate has no limit.
const Unlimited int64 = -1

// Rate measures the amount per second over the last samples, usually 11 samples of one second each.
// Its methods may be called concurrently.
type Rate struct {
	sample  time.Duration
	count   int
	assumed int // samples that count as elapsed even if the first one began later; 0 for NewRate

	limit atomic.Int64

	mu      sync.Mutex
	samples []sample // oldest first
}

type sample struct {
	began, last time.Time // last: the latest change
	amount      int64
}

// NewRate returns an unlimited rate over count samples of the given length. A burst causes a pause,
// and is forgotten when it is older than these samples. It is for work of the broker itself, such
// as replication (Kafka's SimpleRate).
func NewRate(count int, length time.Duration) *Rate {
	r := &Rate{sample: length, count: count}
	r.limit.Store(Unlimited)
	return r
}

// NewClientRate returns an unlimited rate for clients (Kafka's Rate). After a time without use, a
// client may use the allowance of all samples but one at once.
func NewClientRate(count int, length time.Duration) *Rate {
	r := NewRate(count, length)
	r.assumed = count - 1
	return r
}

// SetLimit changes the limit per second; Unlimited removes it.
func (r *Rate) SetLimit(perSecond int64) { r.limit.Store(perSecond) }

// Limited reports whether there is a limit. It is cheap.
func (r *Rate) Limited() bool { return r.limit.Load() >= 0 }

// Burst returns the largest amount that causes no pause after a time without use.
func (r *Rate) Burst() float64 {
	return float64(r.limit.Load()) * span(r.assumed, r.sample).Seconds()
}

// Record adds an amount. Without a limit, it does nothing.
func (r *Rate) Record(now time.Time, amount int64) {
	if !r.Limited() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(now)
	if last := len(r.samples) - 1; last < 0 || now.Sub(r.samples[last].began) >= r.sample {
		r.samples = append(r.samples, sample{began: now})
	}
	latest := &r.samples[len(r.samples)-1]
	latest.amount += amount
	latest.last = now
}

// forget drops the samples without changes in the last count samples' time.
func (r *Rate) forget(now time.Time) {
	old := 0
	for old < len(r.samples) && now.Sub(r.samples[old].last) >= r.window() {
		old++
	}
	r.samples = r.samples[old:]
}

func (r *Rate) window() time.Duration { return span(r.count, r.sample) }

// Excess returns for how long nothing may be recorded until the rate is within its limit again. It
// returns 0 if the rate is within its limit.
func (r *Rate) Excess(now time.Time) time.Duration {
	limit := r.limit.Load()
	if limit < 0 {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(now)
	if len(r.samples) == 0 {
		return 0
	}
	total := int64(0)
	for i := range r.samples {
		total += r.samples[i].amount
	}
	measured := now.Sub(r.samples[0].began)
	if missing := r.assumed - int(measured/r.sample); missing > 0 {
		measured += span(missing, r.sample)
	}
	if float64(total) <= float64(limit)*max(measured, r.sample).Seconds() {
		return 0
	}
	remembered := r.window() - now.Sub(r.samples[0].last) // until the oldest sample is forgotten
	if limit == 0 {
		return remembered
	}
	needed := seconds(float64(total)/float64(limit)) - measured
	if r.assumed > 0 {
		return needed // what Kafka tells clients, also if the samples are forgotten earlier
	}
	return min(needed, remembered)
}

// idle reports whether everything that was recorded is forgotten.
func (r *Rate) idle(now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.forget(now)
	return len(r.samples) == 0
}

// longest leaves room for sums in a Duration, which ends at 292 years.
const longest = 1 << 61

// seconds converts to a Duration.
func seconds(s float64) time.Duration { return time.Duration(min(s*float64(time.Second), longest)) }

// span returns the time of count samples.
func span(count int, length time.Duration) time.Duration {
	if count > 0 && length > longest/time.Duration(count) {
		return longest
	}
	return time.Duration(count) * length
}
