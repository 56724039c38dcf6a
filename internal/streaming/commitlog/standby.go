package commitlog

import (
	"sync/atomic"

	"understudy/internal/streaming/cluster"
)

// clusterRole is what all logs know of their cluster's part as a standby.
type clusterRole struct {
	closed   atomic.Bool
	failover atomic.Int32 // a leader epoch
}

// SetRole says whether the cluster is a standby or fenced, and with which leader epoch it has taken over in a failover, or 0.
func (m *Manager) SetRole(closed bool, failover cluster.LeaderEpoch) {
	m.role.closed.Store(closed)
	m.role.failover.Store(int32(failover))
}

// Mirrors reports whether another cluster decides where a log begins. Its retention there may be longer by now.
func Mirrors(l *Log) bool {
	return l.location.role.closed.Load() && cluster.RulesOf(l.location.tp.Topic).Copied()
}

// cut returns producers.Append.Cut.
func (w *writer) cut() (cut cluster.Offset) {
	if first := cluster.LeaderEpoch(w.location.role.failover.Load()); first > 0 {
		_, cut = w.epochs.endOffsetFor(first-1, w.published.end)
	}
	return cut
}
