package partition

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// NearReader returns the in-sync follower from which a consumer should read (KIP-392). Among the
// followers near the consumer that have the offset, it prefers the largest log end, then the latest
// to have caught up, then the largest id (RackAwareReplicaSelector). The leader serves the consumer
// itself if it is near, or if no such follower exists.
func (r *Replica) NearReader(offset cluster.Offset, near func(cluster.BrokerID) bool) (id cluster.BrokerID, found bool) {
	if r.role != Leader || near(r.settings.Self) {
		return cluster.NoBroker, false
	}
	var best *remote
	for i := range r.remotes {
		follower := &r.remotes[i]
		if follower.logEnd < offset || follower.logStart > offset || !slices.Contains(r.isr.committed, follower.id) || !near(follower.id) {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(follower.logEnd, best.logEnd),
			cmp.Compare(follower.lastCaughtUp, best.lastCaughtUp), cmp.Compare(follower.id, best.id)) > 0 {
			best = follower
		}
	}
	if best == nil {
		return cluster.NoBroker, false
	}
	return best.id, true
}
