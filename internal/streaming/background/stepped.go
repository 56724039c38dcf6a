package background

import (
	"context"
	"time"
)

// Coroutines runs the loops of a stepped runner, one at a time. Package sim/engine has them.
type Coroutines interface {
	Go(run func())
	// At calls a function, which must not wait, at a time or later.
	At(at time.Time, do func())
	// Wait is Runner.Wait, and also returns at the deadline of ctx.
	Wait(ctx context.Context, until time.Time, wake ...<-chan struct{}) bool
}

// NewStepped returns a runner without goroutines and timers, for the simulator. One thread uses
// it; the clock only moves forward.
func NewStepped(clock func() time.Time, loops Coroutines) Runner {
	s := &stepped{clock: clock, loops: loops}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

type stepped struct {
	clock  func() time.Time
	loops  Coroutines
	ctx    context.Context
	cancel context.CancelFunc
}

func (s *stepped) Now() time.Time             { return s.clock() }
func (s *stepped) Loop(func(context.Context)) {}
func (s *stepped) Alarm(ring func()) Alarm    { return &steppedAlarm{loops: s.loops, ring: ring} }
func (s *stepped) Stop()                      { s.cancel() }
func (s *stepped) Join()                      {}

func (s *stepped) NextTick(now time.Time, interval time.Duration) time.Time { return now.Add(interval) }

func (s *stepped) Do(task func()) { s.Go(func(context.Context) { task() }) }

func (s *stepped) Go(run func(ctx context.Context)) {
	if s.ctx.Err() == nil {
		s.loops.Go(func() { run(s.ctx) })
	}
}

func (s *stepped) Wait(ctx context.Context, until time.Time, wake ...<-chan struct{}) bool {
	return s.loops.Wait(ctx, until, wake...)
}

func (s *stepped) Each(count, _ int, do func(i int)) {
	for i := range count {
		do(i)
	}
}

func (s *stepped) WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	return deadline{ctx, s.clock, s.clock().Add(timeout)}, cancel
}

// deadline is a context that ends at a time of a simulated clock. Its Done stays open then, which
// Coroutines.Wait takes into account.
type deadline struct {
	context.Context
	clock func() time.Time
	at    time.Time
}

func (d deadline) Deadline() (time.Time, bool) {
	if earlier, ok := d.Context.Deadline(); ok && earlier.Before(d.at) {
		return earlier, true
	}
	return d.at, true
}

func (d deadline) Err() error {
	if err := d.Context.Err(); err != nil {
		return err
	}
	if at, _ := d.Deadline(); !d.clock().Before(at) {
		return context.DeadlineExceeded
	}
	return nil
}

type steppedAlarm struct {
	loops   Coroutines
	ring    func()
	changes int
}

func (a *steppedAlarm) Set(at time.Time) {
	a.changes++
	latest := a.changes
	a.loops.At(at, func() {
		if a.changes == latest {
			a.ring()
		}
	})
}

func (a *steppedAlarm) Stop() { a.changes++ }
