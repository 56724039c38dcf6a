package replication

import (
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// A restore from tiered storage changes a log in two ways: an empty one continues after its copies, or its start moves back.
// The Tier decides both. The methods here keep appends and changes of the role out in that time.

// Held returns the epoch of a leader that Tier.Holds has held back.
func (m *Manager) Held(log *commitlog.Log) (cluster.LeaderEpoch, bool) {
	h := m.partitions.get(log.TopicPartition())
	if h == nil || h.log != log || !h.held.Load() {
		return cluster.NoLeaderEpoch, false
	}
	return h.leaderHint().Epoch, true
}

// exclusively calls change with the role lock of a log's replica.
func (m *Manager) exclusively(log *commitlog.Log, change func(*hosted, *effects) error) error {
	h := m.partitions.get(log.TopicPartition())
	if h == nil || h.log != log {
		return errNotLeader
	}
	effects := takeEffects()
	defer effects.run() // after the locks below
	defer h.beginWrite().Add(-1)
	h.role.Lock()
	defer h.role.Unlock()
	err := change(h, effects)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wakeAllLocked(effects)
	return err
}

// Release lets a held leader serve, if its epoch is still the same. Before that, prepare may change its log.
func (m *Manager) Release(log *commitlog.Log, epoch cluster.LeaderEpoch, prepare func() error) error {
	return m.exclusively(log, func(h *hosted, effects *effects) (err error) {
		if current, held := m.Held(log); !held || current != epoch {
			return nil
		}
		if prepare != nil {
			err = prepare()
		}
		if err == nil {
			err = commitlog.Restorer{Log: log}.AbortUndecided(epoch)
		}
		if err != nil {
			return err
		}
		return h.continueAtEnd(effects)
	})
}

// continueAtEnd lets a leader serve whose log may have been replaced. The caller holds the role lock.
func (h *hosted) continueAtEnd(effects *effects) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.beginEpochLocked(false, h.log.EndOffset()); err != nil {
		return err
	}
	env := h.environment()
	h.replica.ContinueAt(h.log.LocalStartOffset(), h.log.EndOffset(), &env)
	h.held.Store(false)
	h.syncSoonLocked()
	h.highWatermarkMovedLocked(effects)
	return nil
}

// LowerStart moves a leader's log start back.
func (m *Manager) LowerStart(log *commitlog.Log, to cluster.Offset) error {
	return m.exclusively(log, func(*hosted, *effects) error {
		if !m.Leads(log) {
			return errNotLeader
		}
		return commitlog.Restorer{Log: log}.LowerStart(to)
	})
}

// lowerStart says that the last leader's log started before this one. It counts for as long as own is the log's start.
type lowerStart struct{ leader, own cluster.Offset }

// compareStarts notes a leader's lower start, and returns the start that the follower can promise to keep.
func (h *hosted) compareStarts(leader cluster.Offset) cluster.Offset {
	own := h.log.StartOffset()
	if leader >= own {
		h.lowerStart.Store(nil)
		return own
	}
	h.lowerStart.Store(&lowerStart{leader, own})
	return leader
}

// FollowLowerStart moves a replica's log start back to its last leader's, if tiered storage has the records there. It does
// so also after an election. Otherwise this replica would delete them again when it leads.
func (m *Manager) FollowLowerStart(log *commitlog.Log, hasCopy func(cluster.Offset) bool) error {
	h := m.partitions.get(log.TopicPartition())
	if h == nil {
		return nil
	}
	seen := h.lowerStart.Load()
	if seen == nil || !hasCopy(seen.leader) {
		return nil
	}
	return m.exclusively(log, func(h *hosted, _ *effects) error {
		if now := h.lowerStart.Load(); now == nil || *now != *seen {
			return nil
		}
		h.lowerStart.Store(nil)
		if log.StartOffset() != seen.own {
			return nil
		}
		return commitlog.Restorer{Log: log}.LowerStart(seen.leader)
	})
}
