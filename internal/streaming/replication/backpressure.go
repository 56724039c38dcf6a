package replication

import (
	"context"
	"time"

	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/fetcher"
)

// While a disk is behind, producers and fetchers pause in proportion to what they write. Otherwise the page cache
// fills until the kernel stops all writers for seconds.

// slowProducer pauses before an append. Coordinators do not pause: they may hold locks.
func (m *Manager) slowProducer(request *AppendRequest) {
	if request.Origin == commitlog.Coordinator {
		return
	}
	var pause time.Duration
	for i := range request.Parts {
		if h := m.partitions.get(request.Parts[i].TP); h != nil {
			pause += h.log.Backpressure(len(request.Parts[i].Records))
		}
	}
	fetcher.PauseForDisk(context.Background(), m.background, m.verdicts.count(admission.Receive(pause)).Wait)
}
