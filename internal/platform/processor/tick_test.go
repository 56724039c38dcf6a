package processor

import (
	"testing"
	"time"
)

func TestLoopsFindTheSameBeat(t *testing.T) {
	const interval, late = 100 * time.Millisecond, time.Millisecond
	for phase := time.Duration(0); phase < interval; phase += 700 * time.Microsecond {
		due := started.Add(phase)
		for range 25 {
			now := due.Add(late)
			if due = NextTick(now, interval); due.Sub(now) < 95*time.Millisecond || due.Sub(now) > interval {
				t.Fatalf("a loop that began at %v waits for %v", phase, due.Sub(now))
			}
		}
		if off := due.Sub(started) % interval; off != 0 {
			t.Errorf("a loop that began at %v is %v off the beat", phase, off)
		}
	}
}

// The clock of a test can be decades before the start.
func TestTickBeforeTheStartIsNotLate(t *testing.T) {
	now := started.Add(-time.Hour - 30*time.Millisecond)
	if wait := NextTick(now, time.Second).Sub(now); wait != time.Second {
		t.Errorf("waits for %v", wait)
	}
}
