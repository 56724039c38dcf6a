package queue

// Signal wakes a goroutine that waits for something to do. If it is given several times while the
// goroutine is busy, it counts once. Copies are the same signal.
type Signal struct {
	ready chan struct{} // holds at most one token
}

// NewSignal returns a signal that is not given.
func NewSignal() Signal { return Signal{make(chan struct{}, 1)} }

// Wake gives the signal. It does not block.
func (s Signal) Wake() {
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

// Ready delivers a token after the signal was given.
func (s Signal) Ready() <-chan struct{} { return s.ready }
