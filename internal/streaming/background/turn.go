package background

import (
	"context"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
)

// Turn is a lock that may be held during a wait, also in the simulator.
type Turn struct {
	taken atomic.Bool
	free  queue.Signal
}

// NewTurn returns a Turn that is free.
func NewTurn() *Turn { return &Turn{free: queue.NewSignal()} }

// Take reports false, and has taken nothing, if ctx ends first.
func (t *Turn) Take(ctx context.Context, runner Runner) bool {
	for ctx.Err() == nil {
		if t.taken.CompareAndSwap(false, true) {
			return true
		}
		runner.Wait(ctx, time.Time{}, t.free.Ready())
	}
	t.free.Wake() // for the next one that waits
	return false
}

// Pass ends the caller's turn.
func (t *Turn) Pass() {
	t.taken.Store(false)
	t.free.Wake()
}
