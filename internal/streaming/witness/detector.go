package witness

import "time"

const (
	// ticksPerTimeout is how many pings a witness sends within the shortest limit.
	ticksPerTimeout = 3
	// growthMax is how many times its floor a limit can become.
	growthMax = 10
	// outageAfter is how many times the limit a delay has to last to count as an outage. A shorter one is a
	// property of the link, and raises the limit.
	outageAfter = 3
	// A peak loses 1/peakDecay of itself at each tick: half of it in 18 s, with the default timeout.
	peakDecay = 256
	// startLimit is the least limit for a broker that has not answered yet. It registers before it serves.
	startLimit = 5 * time.Second
)

// detector decides whether one broker is silent. It has no clock. It counts the ticks of its owner, so the
// time in which the owner did not run is not held against the other broker.
type detector struct {
	floor  time.Duration // the limit on a link without delay
	peak   time.Duration // the longest recent delay
	heard  bool          // the broker has answered once
	since  time.Time     // of the oldest question without an answer; zero: there is none
	waited time.Duration // the ticks since then
	silent bool
}

func (d *detector) limit() time.Duration {
	if !d.heard {
		return max(d.floor, startLimit)
	}
	return min(d.floor+2*d.peak, growthMax*d.floor)
}

func (d *detector) asked(now time.Time) {
	if d.since.IsZero() {
		d.since = now
	}
}

func (d *detector) answered(now time.Time) {
	if delay := now.Sub(d.since); d.heard && delay < outageAfter*d.limit() {
		d.peak = max(d.peak, delay)
	}
	d.heard, d.since, d.waited, d.silent = true, time.Time{}, 0, false
}

// tick lets one interval pass. After a late tick the wait begins again: an answer may have arrived that this
// process has not read yet.
func (d *detector) tick(interval time.Duration, late bool) {
	d.peak -= d.peak / peakDecay
	switch {
	case d.since.IsZero():
	case late:
		d.waited = 0
	default:
		d.waited += interval
		d.silent = d.silent || d.waited+interval/2 >= d.limit()
	}
}
