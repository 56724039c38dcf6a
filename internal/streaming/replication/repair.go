package replication

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/repair"
)

// newRepairer returns a repairer for the hosted logs.
func (m *Manager) newRepairer() *repair.Repairer {
	return repair.New(repair.Config{
		Self: m.config.Self, Damaged: m.config.Logs.Damaged, Alive: m.alive, Logger: m.logger,
		Connect: repair.Dialer(m.config.Peers, m.config.Self), Now: m.background.Now, ReplicaWait: m.config.RepairWait,
		Assigned: func(tp cluster.TopicPartition) []cluster.BrokerID {
			p, _ := m.config.Metadata.Image().Partition(tp)
			return p.Replicas
		},
		ReplicaOf: func(log *commitlog.Log) repair.Replica {
			if h := m.partitions.get(log.TopicPartition()); h != nil && h.log == log {
				return h
			}
			return nil
		},
	})
}

// RoomForRepair returns the bytes for which the repair of a log waits, or 0.
func (m *Manager) RoomForRepair(log *commitlog.Log) int64 { return m.repairer.RoomNeeded(log) }

// repairs returns what repairs have done to a replica, whatever its role.
func (m *Manager) repairs(tp cluster.TopicPartition, mayWait bool) (cluster.Repairs, error) {
	if !mayWait {
		return cluster.Repairs{}, commitlog.ErrWouldWait
	}
	h, err := m.usable(tp)
	if err != nil {
		return cluster.Repairs{}, err
	}
	return h.log.Repairs(), nil
}

// RepairState implements repair.Replica.
func (h *hosted) RepairState() repair.State {
	d := h.describe()
	return repair.State{Leads: d.IsLeader, Leader: d.Leader, Epoch: d.LeaderEpoch, Replicas: d.Replicas, Committed: d.HighWatermark}
}

// Repaired implements repair.Replica.
func (h *hosted) Repaired() {
	effects := takeEffects()
	h.mu.Lock()
	h.wakeAllLocked(effects)
	h.mu.Unlock()
	effects.run()
}

// damageCode returns the error for a client whose request met damaged batches, and wakes the
// repairer. With other replicas, the client retries: later the log is repaired, or another broker
// leads. Without them, the records are lost, and the client gets the same error as from Kafka.
func (h *hosted) damageCode() error {
	if h.repairable() {
		return kerr.KafkaStorageError
	}
	return kerr.CorruptMessage
}

// repairable reports whether other replicas may have the damaged batches, and wakes the repairer.
func (h *hosted) repairable() bool {
	h.m.repairer.Wake()
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.replica.Replicas()) > 1
}

// Repairable is for a caller of ReadLocal that met damaged batches. It reports whether they may be
// repaired from another replica.
func (m *Manager) Repairable(tp cluster.TopicPartition) bool {
	h := m.partitions.get(tp)
	return h != nil && h.repairable()
}
