package replication

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// FullReplicas reports whether a broker has its replica of a partition on a full disk. It is called without locks.
type FullReplicas func(cluster.BrokerID, cluster.TopicPartition) bool

// SetFullReplicas says which replicas in the cluster are full; nil: none.
func (m *Manager) SetFullReplicas(full FullReplicas) { m.full.Store(&full) }

// dependsOnFullFollower reports whether new records would wait for a follower without room. The controller leaves full
// replicas in the ISR if they are the majority. A leader with room must then refuse producers, too: otherwise their
// requests time out, and it stores every retry.
func (h *hosted) dependsOnFullFollower() bool {
	isFull := h.m.full.Load()
	if isFull == nil || *isFull == nil || cluster.RulesOf(h.tp.Topic).UsesReserve {
		return false
	}
	h.mu.Lock()
	replicas, isr := slices.Clone(h.replica.Replicas()), slices.Clone(h.replica.MaximalISR())
	h.mu.Unlock()
	full, inSync := 0, false
	for _, id := range replicas {
		if id != h.m.config.Self && (*isFull)(id, h.tp) {
			full++
			inSync = inSync || slices.Contains(isr, id)
		}
	}
	return inSync && 2*full > len(replicas)
}
