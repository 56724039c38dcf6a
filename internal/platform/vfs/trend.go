package vfs

import (
	"sync"
	"time"
)

// Trend follows the free space of a volume over the last hour. That is long enough to include retention and
// snapshots, which free space in steps. The zero value is ready, and its methods may be called concurrently.
type Trend struct {
	mu      sync.Mutex
	samples []spaceSample // oldest first
	latest  spaceSample
}

type spaceSample struct {
	at     time.Time
	usable int64
}

const (
	trendWindow = time.Hour
	trendStep   = time.Minute
	// A history that is shorter than trendSettled predicts no further than trendReach times its own length: a
	// burst of a few seconds says nothing about tomorrow.
	trendSettled = 10 * time.Minute
	trendReach   = 10
)

// Note adds a measurement.
func (t *Trend) Note(now time.Time, usable int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.latest = spaceSample{now, usable}
	for len(t.samples) > 0 && now.Sub(t.samples[0].at) > trendWindow {
		t.samples = t.samples[1:]
	}
	if n := len(t.samples); n == 0 || now.Sub(t.samples[n-1].at) >= trendStep {
		t.samples = append(t.samples, t.latest)
	}
}

// Lasts returns in which time so many bytes will be used. known is false if the free space does not shrink, or if the
// history is too short to say.
func (t *Trend) Lasts(bytes int64) (lasts time.Duration, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.samples) == 0 {
		return 0, false
	}
	history, used := t.latest.at.Sub(t.samples[0].at), t.samples[0].usable-t.latest.usable
	if used <= 0 || history <= 0 {
		return 0, false
	}
	times := float64(bytes) / float64(used)
	return time.Duration(min(times*float64(history), 1<<62)), history >= trendSettled || times <= trendReach
}
