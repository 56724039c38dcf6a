package processor

import "time"

var started = time.Now()

// NextTick returns when a periodic loop runs again: after the interval, or up to a twentieth sooner. That moves
// all loops of the process onto the same beat. Most of an idle server's work is waking up, and they share that.
func NextTick(now time.Time, interval time.Duration) time.Time {
	return now.Add(interval - min(max(now.Sub(started), 0)%interval, interval/20))
}
