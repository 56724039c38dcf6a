package replication

import (
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

// To replication, a standby's copy is a producer that brings its offsets: see commitlog.Standby.

// SetClosed decides whether only a standby's copy writes, or only producers and coordinators. When it returns, no
// append of the other kind is in progress.
func (m *Manager) SetClosed(closed bool) {
	if m.closed.Swap(closed) == closed {
		return
	}
	for _, h := range m.partitions.all() {
		_ = m.exclusively(h.log, func(*hosted, *effects) error { return nil }) // a deleted replica takes no append
	}
}

// LedEpoch returns the leader epoch of a log for which Leads is true.
func (m *Manager) LedEpoch(log *commitlog.Log) (cluster.LeaderEpoch, bool) {
	if h := m.partitions.get(log.TopicPartition()); h != nil {
		hint := h.leaderHint()
		return hint.Epoch, hint.Leader == m.config.Self && m.Leads(log)
	}
	return cluster.NoLeaderEpoch, false
}

// SkipTo empties a leader's log, which then begins at an offset after its end. The followers find their fetches out of
// range, and do the same.
func (m *Manager) SkipTo(log *commitlog.Log, epoch cluster.LeaderEpoch, start cluster.Offset) error {
	return m.exclusively(log, func(h *hosted, effects *effects) error {
		if now, leads := m.LedEpoch(log); !leads || now != epoch || !m.closed.Load() || start <= log.EndOffset() {
			return errNotLeader
		}
		if err := log.TruncateFullyAndStartAt(start); err != nil {
			return err
		}
		return h.continueAtEnd(effects)
	})
}

// Takeover says which of a consumer's leader epochs may be those of a standby's source. They end where the copy ends;
// otherwise the consumer would read the whole log again. The zero value has none.
type Takeover struct {
	Following bool                // all: the cluster is a standby
	Promotion cluster.LeaderEpoch // those before this first one since it was a standby
}

// translate returns an epoch with which the copy ends, if a consumer's may be the source's.
func (t Takeover) translate(log *commitlog.Log, asked cluster.LeaderEpoch) (own cluster.LeaderEpoch, foreign bool) {
	switch {
	case asked >= 0 && t.Following:
		return log.LatestEpoch(), true
	case asked >= 0 && asked < t.Promotion:
		return min(log.LatestEpoch(), t.Promotion-1), true
	}
	return asked, false
}
