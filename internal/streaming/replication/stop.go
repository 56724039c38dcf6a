package replication

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/partition"
	"understudy/internal/streaming/refusal"
)

// StopReplica carries out the controller's request. Without delete, this broker only stops
// fetching: the partition keeps its role, as in Kafka. With delete, it deletes the log, even if no
// LeaderAndIsr has named the partition yet.
func (m *Manager) StopReplica(request *kmsg.StopReplicaRequest) *kmsg.StopReplicaResponse {
	m.control.Lock()
	defer m.control.Unlock()
	response := request.ResponseKind().(*kmsg.StopReplicaResponse)
	brokerEpoch := cluster.BrokerEpoch(request.BrokerEpoch)
	if request.Version < 1 {
		brokerEpoch = cluster.UnknownBrokerEpoch
	}
	if err := m.control.checkLocked(brokerEpoch, m.config.Epoch(), cluster.ControllerEpoch(request.ControllerEpoch)); err != nil {
		response.ErrorCode = refusal.Code(err)
		return response
	}
	effects := takeEffects()
	var notifications []func()
	stop := func(topic string, number int32, epoch cluster.LeaderEpoch, remove bool) {
		tp := cluster.TopicPartition{Topic: topic, Partition: number}
		err := m.stopOne(tp, epoch, remove, effects)
		if change := m.roleChanges.of(topic); change != nil && remove && err == nil {
			notifications = append(notifications, func() { change(number, max(epoch, cluster.NoLeaderEpoch), false) })
		}
		entry := kmsg.StopReplicaResponsePartition{Topic: topic, Partition: number, ErrorCode: refusal.Code(err)}
		response.Partitions = append(response.Partitions, entry)
	}
	for i := range request.Topics {
		topic := &request.Topics[i]
		switch {
		case request.Version == 0:
			stop(topic.Topic, topic.Partition, cluster.NoLeaderEpoch, request.DeletePartitions)
		case request.Version < 3:
			for _, number := range topic.Partitions {
				stop(topic.Topic, number, cluster.NoLeaderEpoch, request.DeletePartitions)
			}
		default:
			for _, state := range topic.PartitionStates {
				stop(topic.Topic, state.Partition, cluster.LeaderEpoch(state.LeaderEpoch), state.Delete && !m.isOfOtherTopic(topic, state.Partition))
			}
		}
	}
	effects.run()
	m.partitions.all() // until it is read, the list holds on to the removed replicas
	for _, notify := range notifications {
		notify()
	}
	if err := m.syncDeletions(); err != nil {
		m.logger.Error("cannot sync the deletion of logs", "err", err)
		for i := range response.Partitions {
			response.Partitions[i].ErrorCode = kerr.KafkaStorageError.Code
		}
	}
	return response
}

func (m *Manager) syncDeletions() (failures error) {
	for d := range m.config.Logs.Directories().Usable {
		writing := m.disks.of(d.Path).Begin()
		failures = errors.Join(failures, d.SyncDeletions())
		writing.Add(-1)
	}
	return failures
}

// isOfOtherTopic reports whether a log that is not hosted belongs to another topic than the request's. A restored
// ensemble can repeat the deletion of a topic that was created again later.
func (m *Manager) isOfOtherTopic(topic *kmsg.StopReplicaRequestTopic, number int32) (other bool) {
	tp := cluster.TopicPartition{Topic: topic.Topic, Partition: number}
	log := m.config.Logs.Get(tp)
	if log == nil || log.TopicID().IsZero() || m.partitions.get(tp) != nil {
		return false
	}
	if value, _ := cluster.Tagged(&topic.UnknownTags, cluster.StoppedTopicIDTag); len(value) == len(cluster.TopicID{}) {
		other = !cluster.TopicID(value).IsZero() && cluster.TopicID(value) != log.TopicID()
	}
	if other {
		m.logger.Warn("replica not deleted: it is of another topic with the same name", "folder", log.Path(), "topicID", log.TopicID())
	}
	return other
}

// DeleteLeftover deletes a log whose partition does not have this broker as a replica in a leader epoch. The leader has the
// records below shared. If the others may have been acknowledged, a copy of them stays, or else the whole log.
func (m *Manager) DeleteLeftover(l *commitlog.Log, epoch cluster.LeaderEpoch, shared cluster.Offset) error {
	m.control.Lock()
	defer m.control.Unlock()
	tp := l.TopicPartition()
	if m.config.Logs.Get(tp) != l {
		return nil
	}
	remove := func() error {
		if err := l.BeforeDeletion(shared); err != nil {
			return err
		}
		return m.deleteLog(tp, epoch)
	}
	h := m.partitions.get(tp)
	if h == nil {
		return remove()
	}
	h.mu.Lock()
	current := h.replica.LeaderEpoch()
	h.mu.Unlock()
	if current >= epoch { // the partition has come back, and the metadata are behind
		return nil
	}
	return m.evict(h, epoch, remove)
}

// ResignLeftover ends this broker's leadership of a partition that does not have it as a replica in a later leader epoch.
// The log stays, but no later move continues it.
// Such a leader has missed its StopReplica, and its clients would wait for followers that never come.
func (m *Manager) ResignLeftover(tp cluster.TopicPartition, epoch cluster.LeaderEpoch) {
	m.control.Lock()
	defer m.control.Unlock()
	h := m.partitions.get(tp)
	if h == nil {
		if l := m.config.Logs.Get(tp); l != nil {
			defer m.beginRemoval(tp).Add(-1)
			l.SetJoining(false)
		}
		return
	}
	h.mu.Lock()
	current, leads := h.replica.LeaderEpoch(), h.replica.IsLeader()
	h.mu.Unlock()
	if current == cluster.NoLeaderEpoch || current >= epoch { // the metadata may be behind
		return
	}
	h.setJoining(false)
	if leads {
		_ = m.evict(h, epoch, func() error { return nil }) // the error is that of the function
	}
}

// evict ends a replica whose StopReplica this broker has missed, and then calls remove for its log.
func (m *Manager) evict(h *hosted, epoch cluster.LeaderEpoch, remove func() error) error {
	m.fetchers.Stop(&h.fetching)
	effects := takeEffects()
	err := m.unhost(h, effects, remove)
	effects.run()
	if change := m.roleChanges.of(h.tp.Topic); change != nil {
		change(h.tp.Partition, epoch, false)
	}
	return err
}

// stopOne does the work of StopReplica for one partition.
func (m *Manager) stopOne(tp cluster.TopicPartition, epoch cluster.LeaderEpoch, remove bool, effects *effects) error {
	if remove {
		m.control.forgetUnreadLocked(tp)
	}
	h := m.partitions.get(tp)
	if h == nil {
		if remove {
			return m.deleteIfCompared(tp, epoch, cluster.NoLeaderEpoch)
		}
		return nil
	}
	h.mu.Lock()
	current, err := h.replica.LeaderEpoch(), h.usableLocked()
	compared := h.comparedIn
	if h.replica.IsLeader() {
		compared = current
	}
	h.mu.Unlock()
	if err != nil {
		return err
	}
	if err := partition.CheckStop(current, epoch); err != nil {
		m.logger.Warn("StopReplica refused", "topic", tp.Topic, "partition", tp.Partition, "leaderEpoch", epoch, "known", current, "err", err)
		return err
	}
	m.fetchers.Stop(&h.fetching)
	if !remove {
		h.mu.Lock()
		h.wakeAllLocked(effects)
		h.mu.Unlock()
		return nil
	}
	return m.unhost(h, effects, func() error { return m.deleteIfCompared(tp, epoch, compared) })
}

// deleteIfCompared deletes a log, unless an election may have lost records since the log last agreed with a leader's.
// It may then be their only copy, and stays until leftover.Sweeper has asked the leader. The epoch of a topic's
// deletion is negative, so it follows no gap.
func (m *Manager) deleteIfCompared(tp cluster.TopicPartition, epoch, compared cluster.LeaderEpoch) error {
	if l := m.config.Logs.Get(tp); l != nil {
		if last, end := l.LastEpoch(); end > l.StartOffset() && epoch.FollowsGap(max(last, compared)) {
			m.logger.Info("a replica that has moved away stays until its leader confirms the records", "folder", l.Path())
			return nil
		}
	}
	return m.deleteLog(tp, epoch)
}

// unhost ends a replica whose fetcher has stopped, and then calls remove for its log.
func (m *Manager) unhost(h *hosted, effects *effects, remove func() error) error {
	m.partitions.remove(h)
	writing := h.beginWrite()
	h.role.Lock() // no append is in progress below
	writing.Add(-1)
	defer h.role.Unlock()
	h.mu.Lock()
	h.stopped = true
	h.releaseAllLocked(errNotLeader, effects)
	h.wakeAllLocked(effects)
	h.mu.Unlock()
	return remove()
}

func (m *Manager) deleteLog(tp cluster.TopicPartition, epoch cluster.LeaderEpoch) error {
	defer m.beginRemoval(tp).Add(-1)
	remove := m.config.Logs.DeleteReplica
	if epoch == cluster.EpochDuringDelete {
		remove = m.config.Logs.Delete
		if log := m.config.Logs.Get(tp); log != nil && m.tier != nil {
			m.tier.TopicDeleted(log)
		}
	}
	if err := remove(tp); err != nil {
		m.logger.Error("cannot delete a log", "topic", tp.Topic, "partition", tp.Partition, "err", err)
		return kerr.KafkaStorageError
	}
	m.logger.Info("replica deleted", "topic", tp.Topic, "partition", tp.Partition)
	return nil
}
