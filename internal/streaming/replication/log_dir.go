package replication

import "github.com/twmb/franz-go/pkg/kerr"

// LogDirFailed is called after a log directory has failed. From then on, the logs in it refuse all
// requests. LogDirFailed answers the waiting requests, stops fetching, and notifies the
// coordinators that led partitions there. The controller elects other leaders when a LeaderAndIsr
// is answered with KAFKA_STORAGE_ERROR. Do not call it on the goroutine of commitlog's
// OnDirFailure.
func (m *Manager) LogDirFailed(dir string) {
	effects := takeEffects()
	var offline []*hosted
	for _, h := range m.partitions.all() {
		if h.log.Dir() != dir {
			continue
		}
		offline = append(offline, h)
		m.fetchers.Stop(&h.fetching)
		h.mu.Lock()
		h.releaseAllLocked(kerr.KafkaStorageError, effects)
		h.wakeAllLocked(effects)
		h.mu.Unlock()
	}
	effects.run()
	m.right.release()
	m.logger.Error("partitions offline", "dir", dir, "partitions", len(offline))
	m.control.Lock() // coordinators learn of role changes in order
	defer m.control.Unlock()
	for _, h := range offline {
		h.mu.Lock()
		leads, epoch := h.replica.IsLeader(), h.replica.LeaderEpoch()
		h.mu.Unlock()
		if change := m.roleChanges.of(h.tp.Topic); change != nil && leads {
			change(h.tp.Partition, epoch, false)
		}
	}
}
