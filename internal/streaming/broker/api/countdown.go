package api

import "sync/atomic"

// countdown calls a function when several responses have arrived.
type countdown struct {
	left atomic.Int64
	done func()
}

// newCountdown waits for count calls of one, and for one more from the caller when it has started
// everything.
func newCountdown(count int, done func()) *countdown {
	c := &countdown{done: done}
	c.left.Store(int64(count) + 1)
	return c
}

func (c *countdown) one() {
	if c.left.Add(-1) == 0 {
		c.done()
	}
}
