package commitlog

import (
	"sync/atomic"

	"understudy/internal/streaming/cluster"
)

// clusterRole is what all logs know of their cluster's part as a standby.
type clusterRole struct {
	mirrors  atomic.Bool
	failover atomic.Int32 // a leader epoch
}

// SetRole sets Mirrors for all logs, and says with which leader epoch the cluster has taken over in a failover, or 0.
func (m *Manager) SetRole(mirrors bool, failover cluster.LeaderEpoch) {
	m.role.mirrors.Store(mirrors)
	m.role.failover.Store(int32(failover))
}

// Mirrors reports whether another cluster decides where a log begins. Its retention there may be longer by now.
func Mirrors(l *Log) bool {
	return l.location.role.mirrors.Load() && cluster.RulesOf(l.location.tp.Topic).Copied()
}

// cut returns producers.Append.Cut.
func (w *writer) cut() (cut cluster.Offset) {
	if first := cluster.LeaderEpoch(w.location.role.failover.Load()); first > 0 {
		_, cut = w.epochs.endOffsetFor(first-1, w.published.end)
	}
	return cut
}
