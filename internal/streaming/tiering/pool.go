package tiering

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
)

// job is work that repeats. One step of it runs at a time.
type job struct {
	what   string // for messages
	logger *slog.Logger
	step   func(context.Context) (more bool, err error)

	retry   background.Retry
	due     time.Time    // guarded by pool.mu
	busy    atomic.Int64 // since when its present step waits or runs, in milliseconds; or 0
	failure atomic.Pointer[failure]
}

// failure is the last error of a series.
type failure struct {
	err         error
	first, last time.Time
}

// note sets or, with a nil error, ends a failure. It reports whether a series begins.
func note(f *atomic.Pointer[failure], err error, now time.Time) (first bool) {
	if err == nil {
		f.Store(nil)
		return false
	}
	next := &failure{err, now, now}
	if before := f.Load(); before != nil {
		next.first = before.first
	}
	return f.Swap(next) == nil
}

func (j *job) init(what string, logger *slog.Logger, step func(context.Context) (bool, error)) {
	j.what, j.logger, j.step = what, logger, step
	j.retry = background.Retry{First: 500 * time.Millisecond, Last: 10 * time.Second}
}

// turn is a lock that may be held during a wait, which the simulator does not allow for a mutex.
type turn struct{ taken atomic.Bool }

func (t *turn) take(ctx context.Context, runner background.Runner) error {
	for !t.taken.CompareAndSwap(false, true) {
		if !background.Sleep(ctx, runner, 10*time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

func (t *turn) end() { t.taken.Store(false) }

// pool runs the steps of jobs in turn, a limited number at a time.
type pool struct {
	runner   background.Runner
	interval time.Duration // after a job has found nothing more to do

	mu      sync.Mutex
	free    int // workers
	waiting queue.FIFO[*job]
}

// offer starts a job if it is due.
func (p *pool) offer(j *job) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := p.runner.Now(); !now.Before(j.due) && j.busy.CompareAndSwap(0, now.UnixMilli()) {
		if p.waiting.Push(j); p.free > 0 {
			p.free--
			p.runner.Go(p.work)
		}
	}
}

func (p *pool) work(ctx context.Context) {
	p.mu.Lock()
	for p.waiting.Len() > 0 && ctx.Err() == nil {
		j := p.waiting.Pop()
		p.mu.Unlock()
		more, err := j.step(ctx)
		now := p.runner.Now()
		if !errors.Is(err, context.Canceled) && note(&j.failure, err, now) {
			j.logger.Warn("tiered storage fails; trying again", "to", j.what, "error", err)
		}
		p.mu.Lock()
		j.due = now.Add(p.interval * 9 / 10) // so that it does not just miss a tick
		if j.busy.Store(0); err != nil {
			j.due = now.Add(j.retry.Next())
		} else if j.retry.Succeeded(); more {
			j.busy.Store(now.UnixMilli())
			p.waiting.Push(j)
		}
	}
	p.free++
	p.mu.Unlock()
}
