package controller

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// A leader that hands over with records in flight keeps a rest that its successor lacks. If it stops, it truncates that
// rest only after its start. After a restart of all brokers, the leader epoch then follows a gap, so the replica would
// report a possible loss. The inquiry can prove that there is none.

// clearance names the broker processes that get cluster.UncommittedTag in one leader epoch. It is not stored: a replica
// that misses it reports a possible loss.
type clearance struct {
	epoch   cluster.LeaderEpoch
	brokers []cluster.BrokerEpoch
}

func (p *partition) isCleared(b *broker) bool {
	return p.cleared.epoch == p.state.LeaderEpoch && slices.Contains(p.cleared.brokers, b.Epoch)
}

// clearReplicas is called when an inquiry has elected a leader. before is the state until then.
//
// A member of the ISR that has stopped in order has every committed record. If the elected log contains that member's
// log, it lacks none. That says nothing about records from before an earlier gap: that election may have lost them.
func (m *model) clearReplicas(p *partition, before *cluster.PartitionState) clearance {
	ends := p.inquiry.ends
	doubtful := func(id cluster.BrokerID) bool {
		b := m.brokers[id]
		return b == nil || !b.Ours || !p.inquiry.knows(b) || ends[id].lost
	}
	proves := func(id cluster.BrokerID) bool {
		return p.has(id) && ends[id].cleanStop && ends[p.state.Leader].continues(ends[id])
	}
	restored := m.epochFloor() > 0 || before.LeaderEpoch.Behind(m.standbyFloor)
	if restored || slices.ContainsFunc(p.assignment.Replicas, doubtful) || !slices.ContainsFunc(before.ISR, proves) {
		return clearance{}
	}
	cleared := clearance{epoch: p.state.LeaderEpoch}
	for _, id := range p.assignment.Replicas {
		end := ends[id]
		if !p.inquiry.equal(id, p.state.Leader) && end.epoch <= before.LeaderEpoch && !before.LeaderEpoch.FollowsGap(end.epoch) {
			cleared.brokers = append(cleared.brokers, end.broker)
		}
	}
	return cleared
}

// continues reports whether this log has all of another one, and beyond that no record that it knows to be committed.
func (e logEnd) continues(other logEnd) bool {
	return e.tail.Committed <= other.offset && other.offset <= e.offset &&
		(other.offset == 0 || (other.epoch != cluster.NoLeaderEpoch && e.tail.EpochAt(other.offset-1) == other.epoch))
}
