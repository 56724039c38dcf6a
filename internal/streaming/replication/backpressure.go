package replication

import (
	"context"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/commitlog"
)

// While a disk is behind, producers and fetchers pause in proportion to what they write. Otherwise the page cache
// fills until the kernel stops all writers for seconds.

const (
	// diskPauseMin spares small writers a sleep, which would last much longer.
	diskPauseMin = 100 * time.Microsecond
	// diskPauseMax is far below the time after which a leader takes a follower for silent.
	diskPauseMax = 200 * time.Millisecond
)

// slowProducer pauses before an append. Coordinators do not pause: they may hold locks.
func (m *Manager) slowProducer(request *AppendRequest) {
	if request.Origin != commitlog.Client {
		return
	}
	var pause time.Duration
	for i := range request.Parts {
		if h := m.partitions.get(request.Parts[i].TP); h != nil {
			pause += h.log.Backpressure(len(request.Parts[i].Records))
		}
	}
	m.pauseForDisk(context.Background(), pause)
}

func (m *Manager) pauseForDisk(ctx context.Context, pause time.Duration) {
	if pause >= diskPauseMin {
		background.Sleep(ctx, m.background, min(pause, diskPauseMax))
	}
}

// slowPartition leaves a partition out of the fetches for its pause, so that acks=all of the others does not wait.
// It returns what the whole fetcher has to pause: a time that is too short for a fetch's wait, or too long.
func (f *fetcher) slowPartition(state *fetchState, pause time.Duration) (rest time.Duration) {
	if pause < time.Millisecond {
		return pause
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if !state.removed && state.retryAt.IsZero() {
		f.delayLocked(state, min(pause, diskPauseMax))
	}
	return max(pause-diskPauseMax, 0)
}
