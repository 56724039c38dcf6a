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
