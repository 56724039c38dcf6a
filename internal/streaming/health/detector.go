package health

import (
	"cmp"
	"time"
)

const (
	// growthMax is how many times its floor a limit can become.
	growthMax = 10
	// growthConfirmed is the same after another witness has reported the broker.
	growthConfirmed = 3
	// outageAfter is how many times the limit a delay has to last to count as an outage. A shorter one is a
	// property of the link, and raises the limit.
	outageAfter = 3
	// A peak loses 1/peakDecay of itself at each tick: half of it in 18 s, with the default timeout.
	peakDecay = 256
)

// detector decides whether one broker is silent. It has no clock. It counts the ticks of its owner, so the
// time in which the owner did not run is not held against the other broker.
type detector struct {
	floor   time.Duration // the limit on a link without delay
	peak    time.Duration // the longest recent delay
	delay   time.Duration // the latest one
	usual   time.Duration // the shortest recent one
	nearest time.Duration // the shortest of all, which only the distance explains
	heard   bool          // the broker has answered once
	since   time.Time     // of the oldest question without an answer; zero: there is none
	waited  time.Duration // the ticks since then
	silent  bool
	// reportedByOther is set if another witness has just reported the broker. A high peak then no longer delays this
	// one's report: it may stem from a fault of this witness's own link, which raises all of its limits.
	reportedByOther bool
	// bystander is set while the verdict of nearer witnesses names the broker. This one has begun to ask late, so even
	// an outage can look like a slow link.
	bystander bool

	// A new connection needs many round trips until its first answer: for TCP, TLS and the login.
	connecting bool          // one is being made
	handshake  time.Duration // how long the last one took
	grace      time.Duration // how much longer this one may take before the wait counts
}

func (d *detector) limit() time.Duration {
	if !d.heard {
		return max(d.floor, FirstAnswer)
	}
	return min(d.floor+2*d.peak, growthMax*d.floor)
}

// outage is the shortest delay that says nothing of the link. It lies between two ticks, so neither the jitter of a LAN
// nor a ping that leaves a tick later turns a freeze of a second into a slow link.
func (d *detector) outage() time.Duration {
	tick := Interval(d.floor)
	return outageAfter*d.limit().Round(tick) - tick/2
}

// timeout is the wait after which the broker is silent.
func (d *detector) timeout() time.Duration {
	if d.reportedByOther {
		return min(d.limit(), growthConfirmed*d.floor+2*d.delay)
	}
	return d.limit()
}

// nearlyOverdue reports whether the broker is late, and at most two ticks from being silent.
func (d *detector) nearlyOverdue(interval time.Duration) bool {
	return d.waited > 0 && d.waited+2*interval+interval/2 >= d.timeout()
}

// overdue reports whether an answer is late by the clock. A process that pauses all the time finds no broker silent.
func (d *detector) overdue(now time.Time) bool {
	return d.heard && !d.since.IsZero() && now.Sub(d.since) > d.limit()+d.handshake
}

func (d *detector) asked(now time.Time) {
	if d.since.IsZero() {
		d.since = now
	}
}

// dialled notes that the question waits for a new connection.
func (d *detector) dialled() {
	d.connecting = true
	d.grace = min(2*d.handshake, growthMax*d.floor)
}

// failed notes the end of a connection, or of the attempt to make one.
func (d *detector) failed() {
	d.connecting = false
	d.grace = 0
}

// excuse begins the wait again, because this process is to blame for it.
func (d *detector) excuse() { d.waited = 0 }

// answered notes the answer to an attempt that began at a time.
func (d *detector) answered(began, now time.Time) {
	if d.connecting {
		d.handshake = now.Sub(began)
	} else if delay := now.Sub(d.since); d.describesLink(delay) {
		d.peak = max(d.peak, delay)
		d.delay = delay
		d.nearest = max(min(delay, cmp.Or(d.nearest, delay)), 1) // 0 is unknown
		d.usual = min(delay, d.usual+delay/16)
	}
	d.heard = true
	d.since = time.Time{}
	d.waited = 0
	d.silent = false
	d.connecting = false
	d.grace = 0
}

// describesLink reports whether the delay of an answer shows how slow the link is, and not the end of an outage.
func (d *detector) describesLink(delay time.Duration) bool {
	return d.heard && !d.bystander && delay < d.outage()
}

// tick lets one interval pass. After a late tick the wait begins again: an answer may have arrived that this
// process has not read yet.
func (d *detector) tick(interval time.Duration, late bool) {
	if !d.silent { // the link will be as slow after an outage as before it
		d.peak -= d.peak / peakDecay
	}
	switch {
	case d.since.IsZero():
	case late:
		d.excuse()
	case d.grace >= interval:
		d.grace -= interval
	default:
		d.waited += interval
		d.silent = d.silent || d.waited+interval/2 >= d.timeout()
	}
}
