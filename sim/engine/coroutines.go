package engine

import (
	"context"
	"fmt"
	"iter"
	"runtime/debug"
	"slices"
	"time"
)

// Coroutines runs the loops of one simulated process: ordinary code of the product, which gives
// back control when it waits. Which of several loops continues first depends on the seed.
type Coroutines struct {
	run   *Run
	clock func() time.Time
	alarm func(at time.Time, do func())
	loops []*coroutine
	ready []*coroutine // memory for Next
	now   *coroutine   // the one that runs
	ended bool
}

// coroutine is a loop, and what it waits for.
type coroutine struct {
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool

	ctx   context.Context // nil: the loop has not begun
	until time.Time
	wake  []<-chan struct{}
}

// abandoned is the panic that ends a loop whose process has died.
type abandoned struct{}

// Coroutines returns the loops of a new process. clock is its clock. alarm must call do, and then Next,
// at a time of that clock, or later.
func (r *Run) Coroutines(clock func() time.Time, alarm func(at time.Time, do func())) *Coroutines {
	c := &Coroutines{run: r, clock: clock, alarm: alarm}
	r.processes = append(r.processes, c)
	return c
}

// Go adds a loop. It begins in a later call of Next.
func (c *Coroutines) Go(run func()) {
	l := &coroutine{}
	l.next, l.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer c.explain()
		l.yield = yield
		run()
	})
	c.loops = append(c.loops, l)
}

// Count returns how many loops have not ended.
func (c *Coroutines) Count() int { return len(c.loops) }

// Running reports whether one of the loops has control.
func (c *Coroutines) Running() bool { return c.now != nil }

// At calls a function, which must not wait, at a time or later.
func (c *Coroutines) At(at time.Time, do func()) { c.alarm(at, do) }

// explain adds the stack to a panic of a loop. It would be lost on the way to the caller of Next.
func (c *Coroutines) explain() {
	switch raised := recover().(type) {
	case nil, abandoned:
	case *Failure, stopped:
		if !c.ended {
			panic(raised)
		}
	default:
		panic(&Failure{"panic", fmt.Sprintf("%v\n%s", raised, debug.Stack()), c.run.now, c.run.Steps()})
	}
}

// Wait is background.Runner.Wait, for the loop that runs.
func (c *Coroutines) Wait(ctx context.Context, until time.Time, wake ...<-chan struct{}) bool {
	l := c.now
	if c.ended {
		panic(abandoned{})
	}
	if l == nil {
		panic("only a loop can wait")
	}
	if deadline, ok := ctx.Deadline(); ok && (until.IsZero() || deadline.Before(until)) {
		until = deadline
	}
	l.ctx, l.until, l.wake = ctx, until, wake
	if !until.IsZero() {
		c.alarm(until, func() {})
	}
	if !l.yield(struct{}{}) {
		panic(abandoned{})
	}
	return ctx.Err() == nil
}

// Next continues a loop that has something to do. It returns false if there is none.
func (c *Coroutines) Next() bool {
	c.ready = c.ready[:0]
	for _, l := range c.loops {
		if l != c.now && l.due(c.clock) {
			c.ready = append(c.ready, l)
		}
	}
	if len(c.ready) == 0 {
		return false
	}
	l := c.ready[0]
	if len(c.ready) > 1 {
		l = c.ready[c.run.Rand.IntN(len(c.ready))]
	}
	c.run.Step()
	l.take()
	before := c.now
	c.now = l
	defer func() { c.now = before }()
	if _, more := l.next(); !more {
		c.loops = slices.DeleteFunc(c.loops, func(other *coroutine) bool { return other == l })
	}
	return true
}

func (l *coroutine) due(clock func() time.Time) bool {
	return l.ctx == nil || l.ctx.Err() != nil || slices.ContainsFunc(l.wake, delivers) ||
		!l.until.IsZero() && !clock().Before(l.until)
}

// delivers reports whether a receive from a channel would not block. It takes nothing from it.
func delivers(channel <-chan struct{}) bool {
	if len(channel) > 0 {
		return true
	}
	select {
	case <-channel: // closed
		return true
	default:
		return false
	}
}

// take receives from one of the channels, as a select does.
func (l *coroutine) take() {
	if i := slices.IndexFunc(l.wake, delivers); i >= 0 {
		<-l.wake[i]
	}
}

// Abandon ends all loops where they wait, as the death of the process does. Their deferred functions
// run, but must not wait.
func (c *Coroutines) Abandon() {
	c.ended = true
	for _, l := range c.loops {
		l.stop()
	}
	c.loops = nil
}
