package zkmode

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

const (
	clockTolerance = 10 * time.Minute
	clockRenewal   = 10 * time.Minute // of a reading, while both clocks are trusted
	clockRetry     = 5 * time.Second  // otherwise
	// clockWitnessWait is how long a broker waits for another one's clock, after its start or a jump.
	clockWitnessWait = time.Hour
)

// Clock keeps the cluster's time next to the broker's wall clock. A broker deletes only what is old by both: the other
// replicas follow a deletion, so one clock that is ahead would empty all of them.
//
// The monotonic clock carries the last reading forward. So a jump of the wall clock counts immediately, and an ensemble
// that is down stops no retention. The zero value has no reading, so nothing is old.
type Clock struct{ last atomic.Pointer[clockReading] }

// clockReading has what a broker knew at a moment of this process. Only at has a monotonic reading.
type clockReading struct {
	at       time.Time
	ensemble time.Time     // the clock of its leader
	cluster  time.Time     // the time that counts
	steady   time.Time     // this broker's clock without the jumps since it was last trusted; zero if it never was
	lone     bool          // no other broker has told its time
	waits    bool          // for another broker, because a machine can boot with a wrong clock, and lead the ensemble
	waited   time.Duration // up to at
}

// clockWitnesses are the times that a broker has been told.
type clockWitnesses struct {
	ensembleMs int64
	othersMs   []int64 // of some of our running brokers, up to clockRenewal old
	shared     bool    // the cluster has other brokers
	awaited    bool    // all of them are down, and may start soon
}

// readClocks takes the ensemble's time, unless other evidence says that its leader has the wrong clock. last may be nil.
func readClocks(last *clockReading, at time.Time, w clockWitnesses) *clockReading {
	own := at.Round(0)
	r := &clockReading{at: at, ensemble: time.UnixMilli(w.ensembleMs), cluster: time.UnixMilli(w.ensembleMs), lone: len(w.othersMs) == 0}
	proven := last != nil && !last.steady.IsZero()
	if proven {
		r.steady = last.steady.Add(at.Sub(last.at))
	}
	if last != nil && last.waits {
		r.waited = last.waited + at.Sub(last.at)
	}
	jumped := proven && farAhead(own, r.steady) != 0
	all := slices.Sorted(slices.Values(append(w.othersMs, own.UnixMilli())))
	agreeing, earlier := 0, 0
	for _, ms := range all {
		if lead := own.Sub(time.UnixMilli(ms)); lead > clockRenewal+2*clockTolerance {
			earlier++
		} else if lead >= -clockTolerance {
			agreeing++
		}
	}
	steady, confirmed := proven && !jumped, agreeing > 1 && 2*agreeing > len(all)
	switch {
	case farAhead(own, r.ensemble) != 0:
		if (steady && 2*agreeing >= len(all)) || (!proven && confirmed) {
			r.cluster = own
		}
	// The ensemble agrees, but its leader can share this broker's machine.
	case 2*earlier > len(all), !steady && 2*earlier == len(all):
		r.cluster = time.UnixMilli(all[earlier-1])
	case jumped && w.shared && r.lone: // it may be a correction
		r.waits = r.waited < clockWitnessWait
	case !proven && w.awaited && r.lone:
		r.waits = true
	}
	if r.trusts(at) {
		r.steady = own
	}
	return r
}

// farAhead returns the difference of two clocks, or 0 if it is tolerable.
func farAhead(clock, other time.Time) time.Duration {
	if ahead := clock.Sub(other); ahead.Abs() > clockTolerance {
		return ahead
	}
	return 0
}

func (r *clockReading) offset(now time.Time) time.Duration {
	return farAhead(now, r.cluster.Add(now.Sub(r.at)))
}

func (r *clockReading) trusts(now time.Time) bool { return !r.waits && r.offset(now) == 0 }

// second returns the time by the clock that is not the broker's wall clock, if there is one.
func (r *clockReading) second(now time.Time) (_ time.Time, known bool) {
	then := r.cluster
	if r.waits { // the ensemble may run on this machine
		then = r.steady
	}
	return then.Add(now.Sub(r.at)), !then.IsZero()
}

// Span returns the earlier and the later of both clocks, for a time that this process has just read. Both are that time
// while the clocks agree. Both are zero while the broker has no second clock.
func (c *Clock) Span(now time.Time) (earliest, latest time.Time) {
	last := c.last.Load()
	if last == nil {
		return time.Time{}, time.Time{}
	}
	second, known := last.second(now)
	switch ahead := farAhead(now, second); {
	case !known:
		return time.Time{}, time.Time{}
	case ahead > 0:
		return second, now
	case ahead < 0:
		return now, second
	}
	return now, now
}

// Earliest returns the time that decides about a deletion by age: see Span.
func (c *Clock) Earliest(now time.Time) time.Time {
	earliest, _ := c.Span(now)
	return earliest
}

func (c *Clock) trusted(now time.Time) bool {
	last := c.last.Load()
	return last != nil && last.trusts(now)
}

// Offsets returns how far the broker's clock and the ensemble's are ahead; 0 for one that is not known to be wrong.
func (c *Clock) Offsets(now time.Time) (own, ensemble time.Duration) {
	if last := c.last.Load(); last != nil {
		return last.offset(now), farAhead(last.ensemble, last.cluster)
	}
	return 0, 0
}

// Waits reports whether the broker has waited for another one's clock for longer than an ordinary start takes.
func (c *Clock) Waits() bool {
	last := c.last.Load()
	return last != nil && last.waits && last.waited > time.Minute
}

// Run renews the reading until ctx ends.
func (c *Clock) Run(ctx context.Context, b *Broker) {
	b.Metadata.Await(ctx, b.Runner, (*metadata.Image).Complete)
	began := b.Runner.Now()
	for warned := false; ctx.Err() == nil; background.Sleep(ctx, b.Runner, clockRetry) {
		err := c.maybeRenew(ctx, b, b.Runner.Now().Sub(began) < clockWitnessWait)
		now := b.Runner.Now()
		ahead, _ := c.Offsets(now)
		switch trusted := c.trusted(now); {
		case ctx.Err() != nil:
		case trusted && warned:
			warned = false
			b.Logger.Info("the cluster confirms this broker's clock again")
		case !trusted && !warned && (ahead != 0 || err != nil || now.Sub(began) > time.Minute):
			warned = true
			b.Logger.Warn("the cluster does not confirm this broker's clock, so the broker deletes only what is old by both clocks; "+
				"check the clocks of brokers and coordinators, and that other brokers run", "ahead", ahead.Round(time.Second), "error", err)
		}
	}
}

func (c *Clock) maybeRenew(ctx context.Context, b *Broker, young bool) (err error) {
	now, last, image := b.Runner.Now(), c.last.Load(), b.Metadata.Image()
	othersRun := len(image.Brokers()) > 1
	if _, ensembleAhead := c.Offsets(now); c.trusted(now) && ensembleAhead == 0 {
		expectsOthers := young && last.lone && othersRun
		// By the wall clock, so that the other brokers learn of a correction.
		if !expectsOthers && now.Round(0).Sub(last.at).Abs() < clockRenewal {
			return nil
		}
	}
	w := clockWitnesses{shared: othersRun || othersHaveReplicas(image, b.ID)}
	w.awaited = young && w.shared && !othersRun
	w.ensembleMs, w.othersMs, err = b.Registry.ExchangeClocks(ctx, b.ID, now.UnixMilli())
	if err == nil {
		c.last.Store(readClocks(last, b.Runner.Now(), w))
	}
	return err
}

func othersHaveReplicas(image *metadata.Image, self cluster.BrokerID) bool {
	for id := range image.Hosts() { // any order: one is enough
		if id != self {
			return true
		}
	}
	return false
}
