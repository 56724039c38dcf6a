package controller

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// The states of a replica. The first row that applies counts.
//
//	state      how the controller knows                     stays in the ISR   is elected
//	---------  -------------------------------------------  -----------------  --------------------------------
//	gone       no registration, or its disk has failed      no                 no
//	kept       a silent leader that is Apache's, or ahead   yes                stays (apache.go, ahead.go)
//	not live   it is stopping, has died, or is silent       no                 no; leads if no member can
//	unknown    in the ISR, and its process is newer         no                 by an inquiry (package inquiry)
//	spared     it is full or sick, and the others suffice   no                 no
//	bounced    in the ISR, and only its session is newer    if its leader is   after those in sync
//	in sync    in the ISR                                   yes                yes (elect.go)
//	eligible   in the state's list (outside_isr.go)                            by an inquiry, if its log is whole
//	outlasted  eligible, and went silent before the ISR                        by an inquiry (outlasted.go)
//	behind     otherwise                                                       with the furthest log, or uncleanly
//
// No member leaves an ISR in which none can be elected, or before one that stays has vouched for it (shrink.go).

func (m *model) leaderOnline(p *partition) bool {
	return p.state.Leader >= 0 && m.electable(p)(p.state.Leader)
}

// epochFloor returns the first leader epoch that no log has, as far as that is known, if the ensemble's data
// are older than the logs. Otherwise it returns 0. If an epoch were used again, logs with different records
// would look the same. Consumers that know a later epoch than the leader's would wait for it.
//
// What one broker has noticed holds for all partitions: the replicas that are behind cannot notice it.
func (m *model) epochFloor() (next cluster.LeaderEpoch) {
	for _, b := range m.registrations().reporters {
		next = max(next, b.EpochFloor)
	}
	return next
}

// isBehind reports whether a partition's leader epoch must rise because logs or clients may have a later one.
func (m *model) isBehind(p *partition) bool {
	return p.state.LeaderEpoch.Behind(max(m.epochFloor(), m.standbyFloor))
}

// aboveFloor returns a new leader epoch, or a higher one if the ensemble has forgotten some.
func (m *model) aboveFloor(epoch cluster.LeaderEpoch) cluster.LeaderEpoch {
	return epoch.Above(max(m.epochFloor(), m.standbyFloor))
}

// mayHaveLogs reports whether brokers have reported folders that may belong to a new partition.
func (m *model) mayHaveLogs(p *partition) bool {
	return slices.ContainsFunc(m.registrations().reporters, func(b *broker) bool { return b.HasOrphaned(p.topic.id) })
}

func (m *model) certainlyGone(p *partition, id cluster.BrokerID) bool {
	return !m.registered(id) || m.logFailed(id, p.tp)
}

// needsAdjusting reports whether a partition needs another leader, or has ISR members that must leave.
func (m *model) needsAdjusting(p *partition) bool {
	_, orderDue := m.withoutOutlasted(p)
	needsLeader := !p.known || !m.leaderOnline(p) || m.hasBetterLinkedMember(p)
	needsState := orderDue || m.isBehind(p) || m.hasMemberToDrop(p)
	return needsLeader || needsState
}

func (m *model) hasMemberToDrop(p *partition) bool {
	return slices.ContainsFunc(p.state.ISR, func(id cluster.BrokerID) bool {
		return !m.online(p.tp)(id) || m.bounced(p, id) || m.spared(p, id)
	})
}

// logUnknown reports whether a replica in the ISR may not be the process that was in sync. It may then lack records.
// That matters only if it has a rival. Apache's broker has none as the only one in the ISR. A single replica has none,
// unless it has started without records, or a restore has left a log on another broker.
func (m *model) logUnknown(p *partition, id cluster.BrokerID) bool {
	b := m.brokers[id]
	if b == nil || !slices.Contains(p.state.ISR, id) {
		return false
	}
	if !b.Ours {
		return m.bounced(p, id) && len(p.state.ISR) > 1
	}
	unknown := p.state.Leader < 0 // it was registered when the partition lost its leader, and could not lead
	if m.bounced(p, id) {
		unknown = m.restarted(p, b) || m.mayBeRestored(p)
	}
	if !unknown {
		return false
	}
	return len(p.assignment.Replicas) > 1 || b.LacksRecords || m.hasStray(p)
}

// mayBeRestored reports whether a partition's state is older than a broker's report of a restore. A process
// that is in its ISR may have left the ISR after the backup. It cannot know that if it was frozen or cut off.
func (m *model) mayBeRestored(p *partition) bool {
	return slices.ContainsFunc(m.registrations().reporters, func(b *broker) bool { return b.EpochFloor > 0 && m.restarted(p, b) })
}

// hasStray reports whether, after a restore, a broker that is no replica has records of a partition.
func (m *model) hasStray(p *partition) bool { return m.epochFloor() > 0 && len(m.strays(p)) > 0 }

// restarted reports whether a broker's process is newer than a partition's state. A new session is no restart.
func (m *model) restarted(p *partition, b *broker) bool {
	return p.state.Predates(b.Epoch) && (b.FirstEpoch == 0 || p.state.Predates(b.FirstEpoch))
}

// electable returns a function that reports whether a replica can be elected: it is online, its log is
// known, and it is not spared. A leader that has to stay counts, too.
func (m *model) electable(p *partition) func(cluster.BrokerID) bool {
	online := m.online(p.tp)
	return func(id cluster.BrokerID) bool {
		able := online(id) && !m.logUnknown(p, id) && !m.spared(p, id)
		return able || m.keepsLeading(p, id)
	}
}

// full reports whether a replica is in a log directory without room.
func (m *model) full(p *partition, id cluster.BrokerID) bool {
	b := m.brokers[id]
	return b != nil && b.full != nil && b.full(p.tp)
}

// spared reports whether a replica's disk is full, and the in-sync replicas with room can do without it. It then neither
// leads nor is in the ISR. Otherwise it does: it still serves reads, deletes records, and takes commits and markers, for
// which an ISR of the rest could be too small. A sick follower can be spared, too: see sick.go.
func (m *model) spared(p *partition, id cluster.BrokerID) bool {
	replicas := p.assignment.Replicas
	full := func(id cluster.BrokerID) bool { return m.full(p, id) }
	if !full(id) || 2*len(filter(replicas, full)) > len(replicas) {
		return m.staysOut(p, id)
	}
	rest := filter(p.state.ISR, func(other cluster.BrokerID) bool {
		takesRecords := m.online(p.tp)(other) && !full(other) && p.has(other)
		return takesRecords && !m.bounced(p, other) && !m.logUnknown(p, other)
	})
	if cluster.RulesOf(p.tp.Topic).UsesReserve {
		return 2*len(rest) >= len(replicas)
	}
	return len(rest) > 0
}

// onlyUnknownLogs reports whether a partition has lost its leader, some replica in the ISR or an eligible one is online,
// and none of them can be elected without an answer.
func (m *model) onlyUnknownLogs(p *partition) bool {
	if !p.exists() || (m.mayHaveLeader(p) && !m.logUnknown(p, p.state.Leader)) {
		return false
	}
	return m.hasMemberOnline(p) && !slices.ContainsFunc(p.state.ISR, m.electable(p))
}

// needsUncleanInquiry reports whether a partition has lost its leader and its whole ISR, and an unclean election has a
// choice among replicas that can all be asked.
func (m *model) needsUncleanInquiry(p *partition) bool {
	if !p.exists() || m.mayHaveLeader(p) || m.hasMemberOnline(p) {
		return false
	}
	online := filter(p.assignment.Replicas, m.online(p.tp))
	return len(online) > 1 && !slices.ContainsFunc(online, m.isApaches)
}

// mayHaveLeader reports whether a partition's leader is still registered, and has its disk.
func (m *model) mayHaveLeader(p *partition) bool {
	return p.state.Leader >= 0 && !m.certainlyGone(p, p.state.Leader)
}

func (m *model) hasMemberOnline(p *partition) bool {
	return slices.ContainsFunc(p.state.ISR, m.online(p.tp)) || m.hasEligibleOnline(p)
}

// needsInquiry reports whether the next leader of a partition depends on where the logs end.
func (m *model) needsInquiry(p *partition) bool {
	return m.onlyUnknownLogs(p) || m.needsUncleanInquiry(p)
}

// bounced reports whether an ISR member has registered again since the partition's state was decided: its
// registration is newer than the newest one that the controller knew then (AsOf).
//
// It may have returned while there was no controller, or while it could not leave the ISR, because
// the leader was away too. Without this check, a leader that lost the end of its log in a power
// failure would continue in the same leader epoch. It would give offsets that followers already have
// to other records, and nothing would show the difference. A record that was acknowledged before
// would be lost. Kafka has no such check.
func (m *model) bounced(p *partition, id cluster.BrokerID) bool {
	b := m.brokers[id]
	return b != nil && p.state.Predates(b.Epoch) && slices.Contains(p.state.ISR, id)
}

// keepsAsOf reports whether the next state has ISR members whose present process is not known to be in
// sync: it has no leader, or one that has been in sync all the time keeps a follower that has restarted or is
// gone. Then its AsOf must stay the same, or a restarted member would pass for the process that was in sync.
func (m *model) keepsAsOf(p *partition, next *cluster.PartitionState) bool {
	unknown := func(id cluster.BrokerID) bool { return !m.registered(id) || m.logUnknown(p, id) }
	continues := slices.Contains(p.state.ISR, next.Leader) && !m.logUnknown(p, next.Leader)
	return next.Leader < 0 || (continues && slices.ContainsFunc(next.ISR, unknown))
}

// newestRegistration returns the AsOf of states that are decided now.
func (m *model) newestRegistration() (newest cluster.BrokerEpoch) {
	for _, b := range m.brokers {
		newest = max(newest, b.Epoch)
	}
	return newest
}

func (m *model) canBeAsked(p *partition, id cluster.BrokerID) bool {
	return m.online(p.tp)(id) && m.brokers[id].Ours
}
