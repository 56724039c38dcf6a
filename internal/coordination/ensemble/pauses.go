package ensemble

import (
	"sync/atomic"
	"time"
)

const (
	// pauseMin is the shortest pause after which clients may have given up on this member. A handshake of our
	// client waits for a second.
	pauseMin = 700 * time.Millisecond
	// pauseAftermath is how long after a pause the member still finds connections that were given up during it.
	pauseAftermath = 2 * time.Second
)

// pauses finds the times in which the process did not run: SIGSTOP, a frozen machine. The raft loop has a round with
// each tick, so a gap between two rounds is a pause. Times count from the member's start.
type pauses struct{ ranAt, wokeAt atomic.Int64 }

// running is called by each round.
func (p *pauses) running(now time.Duration) {
	if last := time.Duration(p.ranAt.Load()); last != 0 && now-last >= pauseMin {
		p.wokeAt.Store(int64(now))
	}
	p.ranAt.Store(int64(now))
}

// recent also finds a pause that the raft loop has not noticed yet.
func (p *pauses) recent(now time.Duration) bool {
	if now-time.Duration(p.ranAt.Load()) >= pauseMin {
		return true
	}
	woke := time.Duration(p.wokeAt.Load())
	return woke != 0 && now-woke < pauseAftermath
}

// WasPaused reports whether this process has just been paused for so long that living clients may have closed their
// connections to it.
func (m *Member) WasPaused() bool { return m.pauses.recent(m.config.now().Sub(m.started)) }
