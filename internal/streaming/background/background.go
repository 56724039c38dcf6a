// Package background runs the work that no caller waits for: the loops, tasks and alarms of a broker. In
// a server they are goroutines and timers. In the simulator (sim/) they are coroutines, so that a seed
// determines the whole run.
package background

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"understudy/internal/platform/processor"
)

// Runner runs the background work of one component, and is its clock.
type Runner interface {
	Now() time.Time
	// NextTick returns when a periodic loop runs again: after about that interval.
	NextTick(now time.Time, interval time.Duration) time.Time
	// Go runs a loop that returns when the context ends. It waits for events and for time in Wait
	// alone, or in calls that do the same. So the simulator runs the same loop, as a coroutine that
	// gives back control when it waits.
	Go(run func(ctx context.Context))
	// Wait returns when a channel has delivered or is closed, at a time (the zero time: never), or
	// when ctx ends. It reports whether ctx is still valid. The caller then looks for what there is
	// to do. It holds no lock: in the simulator, no other part of the process could take it.
	Wait(ctx context.Context, until time.Time, wake ...<-chan struct{}) bool
	// WithTimeout is context.WithTimeout on the runner's clock.
	WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc)
	// Loop is Go for a loop that also waits in other ways. A stepped runner does not run it: the
	// simulator calls the steps of the loop.
	Loop(run func(ctx context.Context))
	// Do runs a task that ends by itself, without waiting for it.
	Do(task func())
	// Each calls do with 0 to count-1, up to limit calls at the same time, and waits for all. A
	// stepped runner makes one call after the other.
	Each(count, limit int, do func(i int))
	// Alarm returns an alarm that is not set.
	Alarm(ring func()) Alarm
	// Stop ends the loops. Loops and tasks that come later do not run.
	Stop()
	// Join waits, after Stop, until all loops and tasks have ended.
	Join()
}

// PauseLimit is how late a timer may be before the process counts as having been paused (SIGSTOP, a
// machine asleep). A leader then doubts its right to lead, and coordinators extend their timeouts.
const PauseLimit = time.Second

// Sleep waits for a while on a runner's clock, or until ctx ends. It reports whether ctx is still valid.
func Sleep(ctx context.Context, r Runner, pause time.Duration) bool {
	return r.Wait(ctx, r.Now().Add(pause))
}

// Rest returns how long a loop rests after work that took some time, so that other work gets factor times as much. The
// result is bounded, because the time can include an outage of another server, or a pause of this process.
func Rest(factor int, took time.Duration) time.Duration {
	return time.Duration(factor) * min(took, 2*time.Second)
}

// wakesMax is how many channels a call of Wait can have.
const wakesMax = 3

// Alarm runs a function, on a goroutine of its own, once at the time it was last set to.
type Alarm interface {
	Set(at time.Time)
	Stop()
}

// New returns the runner of a server.
func New() Runner {
	g := &goroutines{}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	return g
}

type goroutines struct {
	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex // keeps goroutines from starting while Join waits; no lock is taken under it
	stopped bool
	running sync.WaitGroup
}

func (g *goroutines) Now() time.Time { return time.Now() }

func (g *goroutines) NextTick(now time.Time, interval time.Duration) time.Time {
	return processor.NextTick(now, interval)
}

func (g *goroutines) Wait(ctx context.Context, until time.Time, wake ...<-chan struct{}) bool {
	var on [wakesMax]<-chan struct{} // nil delivers nothing
	if copy(on[:], wake) < len(wake) {
		panic(fmt.Sprintf("background: waiting for %d channels", len(wake)))
	}
	var due <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-on[0]:
	case <-on[1]:
	case <-on[2]:
	case <-due:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (g *goroutines) WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, timeout)
}

func (g *goroutines) Loop(run func(ctx context.Context)) { g.Go(run) }

func (g *goroutines) Go(run func(ctx context.Context)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.stopped {
		g.running.Go(func() { run(g.ctx) })
	}
}

func (g *goroutines) Do(task func()) { g.Go(func(context.Context) { task() }) }

func (g *goroutines) Each(count, limit int, do func(i int)) {
	if count == 1 { // the usual case needs no goroutine
		do(0)
		return
	}
	var group errgroup.Group
	group.SetLimit(limit)
	for i := range count {
		group.Go(func() error { do(i); return nil })
	}
	_ = group.Wait()
}

func (g *goroutines) Alarm(ring func()) Alarm {
	timer := time.AfterFunc(math.MaxInt64, ring)
	timer.Stop()
	return alarm{timer}
}

type alarm struct{ timer *time.Timer }

func (a alarm) Set(at time.Time) { a.timer.Reset(time.Until(at)) }
func (a alarm) Stop()            { a.timer.Stop() }

func (g *goroutines) Stop() {
	g.mu.Lock()
	g.stopped = true
	g.mu.Unlock()
	g.cancel()
}

func (g *goroutines) Join() { g.running.Wait() }
