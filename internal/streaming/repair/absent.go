package repair

import (
	"errors"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/peers"
)

var errHolderDown = errors.New("a replica that may have the records is down")

// mayGiveUp returns an error while a leader must wait for replicas that are down. Consumers cannot read meanwhile, so it
// waits only ReplicaWait. It waits without a limit if fewer than min.insync.replicas have lost the records, because
// acks=all promises to survive that.
func (r *Repairer) mayGiveUp(s *salvage, damage commitlog.Damage, tried *attempts) error {
	if !s.state.Leads || len(tried.absent) == 0 {
		return nil
	}
	if r.ReplicaWait == 0 || r.Now().Sub(tried.absentSince) < r.ReplicaWait {
		return errHolderDown
	}
	losers := int32(1)
	for _, other := range s.others {
		if other.failure != nil {
			continue
		}
		_, _, err := other.copy(damage.Next, damage.Next)
		if err == nil || errors.As(err, new(*peers.MissingError)) { // one that lags has never had them
			losers++
		}
	}
	if losers < s.log.Config().MinInsyncReplicas {
		return errHolderDown
	}
	return nil
}

// noteAbsent notes the replicas that are not alive. Their wait begins again with each change. It runs in any role, so that
// it overlaps with that of an election.
func (r *Repairer) noteAbsent(log *commitlog.Log, state State, tried *attempts) {
	if len(state.Replicas) == 0 { // it has had no role yet
		state.Replicas = r.Assigned(log.TopicPartition())
	}
	absent := slices.DeleteFunc(slices.Clone(state.Replicas), func(id cluster.BrokerID) bool { return id == r.Self || r.Alive(id) })
	if !slices.Equal(absent, tried.absent) {
		tried.absent, tried.absentSince = absent, r.Now()
	}
}
