package background

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/platform/queue"
)

func TestStopEndsLoopsAndRefusesMore(t *testing.T) {
	r := New()
	var ended atomic.Int32
	for range 3 {
		r.Loop(func(ctx context.Context) { <-ctx.Done(); ended.Add(1) })
	}
	r.Stop()
	r.Do(func() { t.Error("a task ran after Stop") })
	r.Join()
	if n := ended.Load(); n != 3 {
		t.Errorf("Join returned after %d of 3 loops had ended", n)
	}
}

// TestWait wakes a loop in each of the ways that there are.
func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		begun, signal, closed := time.Now(), queue.NewSignal(), make(chan struct{})
		var woken []time.Duration
		r.Go(func(ctx context.Context) {
			r.Wait(ctx, time.Time{}, signal.Ready(), closed)
			woken = append(woken, time.Since(begun))
			r.Wait(ctx, r.Now().Add(time.Second), signal.Ready(), closed)
			woken = append(woken, time.Since(begun))
			r.Wait(ctx, r.Now().Add(time.Hour), signal.Ready(), closed)
			woken = append(woken, time.Since(begun))
			if r.Wait(ctx, time.Time{}, signal.Ready()) {
				t.Error("the end of the context was not reported")
			}
			woken = append(woken, time.Since(begun))
		})
		time.Sleep(time.Minute)
		signal.Wake()
		time.Sleep(time.Minute)
		close(closed)
		time.Sleep(time.Minute)
		r.Stop()
		r.Join()
		if want := []time.Duration{time.Minute, time.Minute + time.Second, 2 * time.Minute, 3 * time.Minute}; !slices.Equal(woken, want) {
			t.Errorf("woken at %v, not at %v", woken, want)
		}
	})
}

func TestSteppedTimeout(t *testing.T) {
	now := time.Unix(1000, 0)
	r := NewStepped(func() time.Time { return now }, nil)
	ctx, cancel := r.WithTimeout(t.Context(), time.Second)
	defer cancel()
	inner, cancelInner := r.WithTimeout(ctx, time.Minute)
	defer cancelInner()
	if ctx.Err() != nil || inner.Err() != nil {
		t.Error("ended early")
	}
	now = now.Add(time.Second)
	if !errors.Is(inner.Err(), context.DeadlineExceeded) {
		t.Errorf("after a second: %v", inner.Err())
	}
}

func TestEachWaitsForAllCalls(t *testing.T) {
	for name, r := range map[string]Runner{"goroutines": New(), "stepped": NewStepped(time.Now, nil)} {
		called := make([]int, 20)
		r.Each(len(called), 3, func(i int) { called[i]++ })
		if !slices.Equal(called, slices.Repeat([]int{1}, len(called))) {
			t.Errorf("%s: calls by index: %v", name, called)
		}
	}
}

func TestAlarmRingsAtTheLastTimeSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		var rung []time.Duration
		alarm := New().Alarm(func() { rung = append(rung, time.Since(begun)) })
		alarm.Set(begun.Add(time.Second))
		alarm.Set(begun.Add(time.Minute))
		time.Sleep(time.Hour)
		alarm.Set(time.Now().Add(time.Second))
		alarm.Stop()
		time.Sleep(time.Hour)
		synctest.Wait()
		if !slices.Equal(rung, []time.Duration{time.Minute}) {
			t.Errorf("rang at %v, not once at 1m", rung)
		}
	})
}

// later collects what a stepped runner hands to the simulator.
type later struct {
	Coroutines
	work []func()
}

func (l *later) Go(run func())             { l.work = append(l.work, run) }
func (l *later) At(_ time.Time, do func()) { l.Go(do) }

func TestSteppedRunsOnlyWhatIsStillWanted(t *testing.T) {
	simulator := &later{}
	r := NewStepped(time.Now, simulator)
	var ran []string
	note := func(what string) func() { return func() { ran = append(ran, what) } }
	r.Do(note("task"))
	moved, stopped := r.Alarm(note("moved alarm")), r.Alarm(note("stopped alarm"))
	moved.Set(r.Now())
	moved.Set(r.Now())
	stopped.Set(r.Now())
	stopped.Stop()
	r.Stop()
	r.Do(note("late task"))
	for _, do := range simulator.work {
		do()
	}
	if !slices.Equal(ran, []string{"task", "moved alarm"}) {
		t.Errorf("ran %q", ran)
	}
}

func TestALongPauseCausesNoLongRest(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{time.Second: 5 * time.Second, 72 * time.Hour: 10 * time.Second} {
		if got := Rest(5, took); got != want {
			t.Errorf("after %v: %v, want %v", took, got, want)
		}
	}
}
