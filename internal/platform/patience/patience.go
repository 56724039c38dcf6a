// Package patience limits the waits of commands at a terminal. The time between Ctrl-Z and fg does not count:
// the processes that a command waits for have often been stopped with it.
package patience

import (
	"context"
	"time"
)

// step is the most that a suspension of the process takes from a limit.
const step = 250 * time.Millisecond

// WithTimeout returns a context that ends when this process has run for limit. Its context.Cause is then
// context.DeadlineExceeded. It has no deadline.
func WithTimeout(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for left := limit; left > 0; left -= step {
			select {
			case <-time.After(min(left, step)):
			case <-ctx.Done():
				return
			}
		}
		cancel(context.DeadlineExceeded)
	}()
	return ctx, func() { cancel(nil) }
}
