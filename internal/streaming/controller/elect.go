package controller

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// The election rules (Kafka: Election.scala, PartitionLeaderElectionAlgorithms). Each returns the
// state to write, with the next leader epoch. Replicas are tried in the order of the assignment.
// The ISR keeps the order in which its members joined.

// electOffline finds a leader for a partition that has lost its own: the first assigned replica
// that is online and in sync. If there is none and unclean is set, it takes the first that is
// online. That replica is then the whole ISR, and recovers (KIP-704).
func electOffline(
	assigned []cluster.BrokerID, state *cluster.PartitionState, online func(cluster.BrokerID) bool, unclean bool,
) (next cluster.PartitionState, wasUnclean, ok bool) {
	next = *state
	next.LeaderEpoch++
	for _, id := range assigned {
		if online(id) && slices.Contains(state.ISR, id) {
			next.Leader = id
			next.ISR = filter(state.ISR, online)
			return next, false, true
		}
	}
	if unclean {
		for _, id := range assigned {
			if online(id) {
				next.Leader, next.ISR, next.Recovery = id, []cluster.BrokerID{id}, cluster.Recovering
				return next, true, true
			}
		}
	}
	return *state, false, false
}

// electBounced is for a partition with ISR members that have restarted since its state was decided.
// The others continue without them. If there are no others, the first member that is online leads,
// in a new leader epoch even if it led before.
func electBounced(assigned []cluster.BrokerID, state *cluster.PartitionState, online, bounced func(cluster.BrokerID) bool) (cluster.PartitionState, bool) {
	stayed := func(id cluster.BrokerID) bool { return online(id) && !bounced(id) }
	if state.Leader >= 0 && stayed(state.Leader) {
		return removeFromISR(state, func(id cluster.BrokerID) bool { return !stayed(id) })
	}
	if next, _, ok := electOffline(assigned, state, stayed, false); ok {
		return next, true
	}
	next, _, ok := electOffline(assigned, state, online, false)
	return next, ok
}

// electReassign finds a leader among the target replicas of a reassignment.
func electReassign(target []cluster.BrokerID, state *cluster.PartitionState, online func(cluster.BrokerID) bool) (cluster.PartitionState, bool) {
	for _, id := range target {
		if online(id) && slices.Contains(state.ISR, id) {
			next := *state
			next.Leader = id
			next.LeaderEpoch++
			return next, true
		}
	}
	return *state, false
}

// electPreferred elects the first assigned replica if it is online and in sync.
func electPreferred(assigned []cluster.BrokerID, state *cluster.PartitionState, online func(cluster.BrokerID) bool) (cluster.PartitionState, bool) {
	if len(assigned) == 0 {
		return *state, false
	}
	return electReassign(assigned[:1], state, online)
}

// electShutdown finds a leader that is not shutting down: the first such assigned replica that is
// in sync and has its log online. The brokers that are shutting down leave the ISR.
func electShutdown(
	assigned []cluster.BrokerID, state *cluster.PartitionState, onlineOrLeaving, leaving func(cluster.BrokerID) bool,
) (cluster.PartitionState, bool) {
	for _, id := range assigned {
		if slices.Contains(state.ISR, id) && onlineOrLeaving(id) && !leaving(id) {
			next := *state
			next.Leader = id
			next.LeaderEpoch++
			next.ISR = filter(state.ISR, func(member cluster.BrokerID) bool { return !leaving(member) })
			return next, true
		}
	}
	return *state, false
}

// removeFromISR removes replicas from the ISR, or the leader if it is one of them. Without a leader,
// the ISR stays as it is: nothing more is committed, so a member that is gone has as much as the others,
// or more if they lose the ends of their logs. (Kafka removes them one at a time, and keeps the last.)
// changed is false if there is nothing to write.
func removeFromISR(state *cluster.PartitionState, gone func(cluster.BrokerID) bool) (next cluster.PartitionState, changed bool) {
	next = *state
	if state.Leader >= 0 && gone(state.Leader) {
		next.Leader = cluster.NoBroker
	}
	if next.Leader >= 0 {
		next.ISR = filter(state.ISR, func(id cluster.BrokerID) bool { return !gone(id) })
	}
	if next.Leader == state.Leader && len(next.ISR) == len(state.ISR) {
		return *state, false
	}
	next.LeaderEpoch++
	return next, true
}

func filter(list []cluster.BrokerID, keep func(cluster.BrokerID) bool) []cluster.BrokerID {
	out := make([]cluster.BrokerID, 0, len(list))
	for _, id := range list {
		if keep(id) {
			out = append(out, id)
		}
	}
	return out
}

// sameState compares the contents of two state znodes. It ignores the partition epoch, which is the
// znode's version.
func sameState(a, b *cluster.PartitionState) bool {
	return a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch && a.Recovery == b.Recovery &&
		a.ControllerEpoch == b.ControllerEpoch && slices.Equal(a.ISR, b.ISR)
}
