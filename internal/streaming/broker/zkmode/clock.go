package zkmode

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/background"
)

const (
	clockTolerance = 10 * time.Minute
	clockRenewal   = 10 * time.Minute // of a reading, while the clock is trusted
	clockRetry     = 5 * time.Second  // otherwise
)

// Clock decides whether a broker may delete by age: only while its wall clock is close to the cluster's. The other
// replicas follow a deletion, so one wrong clock would empty all of them.
//
// The monotonic clock carries the last reading forward. So a jump of the wall clock counts immediately, and an ensemble
// that is down stops no retention. The zero value has no reading, and trusts nothing.
type Clock struct{ last atomic.Pointer[clockReading] }

// clockReading is the cluster's time at a moment of this process.
type clockReading struct{ cluster, at time.Time }

// readClocks takes the ensemble's time. But its leader can share a machine, and a wrong clock, with this broker. So if
// both are far ahead of most brokers, the time of those counts.
func readClocks(at time.Time, ensembleMs int64, othersMs []int64) *clockReading {
	reading := &clockReading{time.UnixMilli(ensembleMs), at}
	all := slices.Sorted(slices.Values(append(othersMs, at.UnixMilli())))
	most := time.UnixMilli(all[len(all)/2])
	if reading.offset(at) == 0 && at.Sub(most) > clockRenewal+2*clockTolerance {
		reading.cluster = most
	}
	return reading
}

func (r *clockReading) offset(now time.Time) time.Duration {
	if ahead := now.Sub(r.cluster.Add(now.Sub(r.at))); ahead.Abs() > clockTolerance {
		return ahead
	}
	return 0
}

// Trusted reports whether a time that this process has just read may decide about a deletion.
func (c *Clock) Trusted(now time.Time) bool {
	last := c.last.Load()
	return last != nil && last.offset(now) == 0
}

// Offset returns how far a clock that is known to be wrong is ahead, or 0.
func (c *Clock) Offset(now time.Time) time.Duration {
	if last := c.last.Load(); last != nil {
		return last.offset(now)
	}
	return 0
}

// Run renews the reading until ctx ends.
func (c *Clock) Run(ctx context.Context, b *Broker) {
	for wasTrusted := true; ctx.Err() == nil; background.Sleep(ctx, b.Runner, clockRetry) {
		err := c.maybeRenew(ctx, b)
		now := b.Runner.Now()
		trusted := c.Trusted(now)
		switch {
		case trusted == wasTrusted, ctx.Err() != nil:
		case trusted:
			b.Logger.Info("the cluster confirms this broker's clock again")
		default:
			b.Logger.Warn("the cluster does not confirm this broker's clock, so the broker deletes nothing by age; "+
				"check the clocks of brokers and coordinators", "ahead", c.Offset(now).Round(time.Second), "error", err)
		}
		wasTrusted = trusted
	}
}

func (c *Clock) maybeRenew(ctx context.Context, b *Broker) error {
	now := b.Runner.Now()
	// By the wall clock, so that the other brokers learn of a correction.
	if c.Trusted(now) && now.Round(0).Sub(c.last.Load().at).Abs() < clockRenewal {
		return nil
	}
	ensembleMs, othersMs, err := b.Registry.ExchangeClocks(ctx, b.ID, now.UnixMilli())
	if err == nil {
		c.last.Store(readClocks(b.Runner.Now(), ensembleMs, othersMs))
	}
	return err
}
