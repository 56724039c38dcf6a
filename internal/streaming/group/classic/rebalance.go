package classic

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/group/records"
)

// minimumRetry is the shortest time between two attempts to complete the join phase of a group
// whose static members are all absent. They may have no rebalance timeout.
const minimumRetry = time.Second

// maybePrepareRebalance starts a join phase for a member that has joined, unless one is in progress.
func (g *Group) maybePrepareRebalance(m *member, reason string, now time.Time, out *Effects) {
	switch g.state {
	case Empty, CompletingRebalance, Stable:
		out.Note("group rebalances", "group", g.ID(), "member", m.id, "client", m.clientHost, "reason", reason)
		g.prepareRebalance(now, out)
	}
}

// prepareRebalance starts a join phase.
func (g *Group) prepareRebalance(now time.Time, out *Effects) {
	if g.state == CompletingRebalance {
		g.failSyncs(kerr.RebalanceInProgress, now, out)
	}
	g.sync.end()
	timeout := g.members.rebalanceTimeout()
	if delay := g.settings.InitialRebalanceDelay; g.state == Empty {
		g.join = joinPhase{deadline: now.Add(delay), initial: true, extension: max(timeout-delay, 0)}
	} else {
		g.join = joinPhase{deadline: now.Add(timeout)}
	}
	g.transition(PreparingRebalance, now)
	g.schedule(g.join.deadline)
	g.maybeCompleteJoin(now, out)
}

// maybeCompleteJoin ends the join phase if all members have joined. An initial phase lasts until
// its deadline.
func (g *Group) maybeCompleteJoin(now time.Time, out *Effects) {
	if g.state != PreparingRebalance {
		return
	}
	if g.join.initial {
		if due(g.join.deadline, now) {
			g.joinPhaseOver(now, out)
		}
		return
	}
	if g.members.joining() == len(g.members.all) && len(g.members.pending) == 0 {
		g.completeJoin(now, out)
	}
}

// joinPhaseOver is called at the join phase's deadline.
func (g *Group) joinPhaseOver(now time.Time, out *Effects) {
	if g.join.extend(now, g.settings.InitialRebalanceDelay) {
		g.schedule(g.join.deadline)
		return
	}
	g.completeJoin(now, out)
}

// completeJoin begins a generation with the members that have joined, and absent static ones.
func (g *Group) completeJoin(now time.Time, out *Effects) {
	g.join.initial = false
	for i := 0; i < len(g.members.all); {
		if m := g.members.all[i]; m.join == nil && m.instanceID == nil {
			g.noteRemoval(m, "rebalance timeout before JoinGroup", out)
			g.drop(m, kerr.UnknownMemberID, out)
		} else {
			i++
		}
	}
	if len(g.members.all) > 0 && !g.members.electLeader() {
		// Only static members are left, and none has joined. Wait until one returns, or the last
		// session expires.
		g.join.deadline = now.Add(max(g.members.rebalanceTimeout(), minimumRetry))
		g.schedule(g.join.deadline)
		return
	}
	g.generation++
	g.join.deadline = time.Time{}
	if len(g.members.all) == 0 {
		g.becomeEmpty(now, out)
		return
	}
	g.protocol = g.members.selectProtocol()
	g.transition(CompletingRebalance, now)
	g.sync = syncPhase{deadline: now.Add(g.members.rebalanceTimeout()), unsynced: make(map[string]bool, len(g.members.all))}
	g.schedule(g.sync.deadline)
	for _, m := range g.members.all {
		g.sync.unsynced[m.id] = true
		m.fresh = false
		m.answerJoin(g.currentGeneration(m), out)
		g.extendSession(m, now)
	}
}

// becomeEmpty writes that the group has no members. A failure needs no retry: the next change
// writes the group again, and a new coordinator expires the members.
func (g *Group) becomeEmpty(now time.Time, out *Effects) {
	g.protocol, g.members.leader = "", ""
	g.transition(Empty, now)
	out.Write(Write{Records: g.metadataRecords(nil), Acknowledged: true})
}

// SyncRequest asks for a member's assignment. The leader's request has the assignments of all
// members.
type SyncRequest struct {
	Token        Token
	MemberID     string
	InstanceID   *string
	Generation   int32
	ProtocolType *string // nil: not given
	Protocol     *string // nil: not given
	Assignments  map[string][]byte
}

// SyncResult answers a SyncRequest.
type SyncResult struct {
	Err          *kerr.Error
	ProtocolType string
	Protocol     string
	Assignment   []byte
}

// Sync handles a SyncRequest.
func (g *Group) Sync(now time.Time, r *SyncRequest, out *Effects) {
	if code := g.checkSync(r); code != nil {
		out.Reply(r.Token, SyncResult{Err: code})
		return
	}
	m := g.members.byID[r.MemberID]
	g.sync.done(m)
	if g.state == Stable {
		out.Reply(r.Token, g.assignmentOf(m))
		g.extendSession(m, now)
		return
	}
	m.answerSync(SyncResult{Err: kerr.RebalanceInProgress}, out)
	m.sync = r.Token
	if g.members.leader == m.id {
		g.persistAssignment(r.Assignments, out)
	}
}

func (g *Group) checkSync(r *SyncRequest) *kerr.Error {
	if g.state == Dead {
		return kerr.CoordinatorNotAvailable
	}
	if code := g.members.check(r.MemberID, r.InstanceID); code != nil {
		return code
	}
	switch {
	case r.Generation != g.generation:
		return kerr.IllegalGeneration
	case r.ProtocolType != nil && *r.ProtocolType != g.protocolType,
		r.Protocol != nil && *r.Protocol != g.protocol:
		return kerr.InconsistentGroupProtocol
	case g.state == Empty:
		return kerr.UnknownMemberID
	case g.state == PreparingRebalance:
		return kerr.RebalanceInProgress
	}
	return nil
}

// persistAssignment writes the leader's assignment. The group is stable when it is durable, unless
// another rebalance has begun since then.
func (g *Group) persistAssignment(assignments map[string][]byte, out *Effects) {
	generation := g.generation
	out.Write(Write{
		Records:      g.metadataRecords(assignments),
		Acknowledged: true,
		OnComplete: func(now time.Time, err error, out *Effects) {
			if g.state != CompletingRebalance || g.generation != generation {
				return
			}
			if code := records.GroupError(err); code != nil {
				g.failSyncs(code, now, out)
				g.prepareRebalance(now, out)
				return
			}
			for _, m := range g.members.all {
				m.assignment = assignments[m.id]
				if m.sync != nil {
					m.answerSync(g.assignmentOf(m), out)
					g.extendSession(m, now)
				}
			}
			g.superseded = nil // they are durable, too
			g.transition(Stable, now)
		},
	})
}

func (g *Group) assignmentOf(m *member) SyncResult {
	return SyncResult{ProtocolType: g.protocolType, Protocol: g.protocol, Assignment: m.assignment}
}

// syncPhaseOver removes the members that did not ask for their assignment.
func (g *Group) syncPhaseOver(now time.Time, out *Effects) {
	for i := 0; i < len(g.members.all); {
		if m := g.members.all[i]; g.sync.unsynced[m.id] {
			g.noteRemoval(m, "rebalance timeout before SyncGroup", out)
			g.drop(m, kerr.UnknownMemberID, out)
		} else {
			i++
		}
	}
	g.prepareRebalance(now, out)
}

// failSyncs answers all waiting Syncs with an error and forgets the assignments.
func (g *Group) failSyncs(code *kerr.Error, now time.Time, out *Effects) {
	for _, m := range g.members.all {
		m.assignment = nil
		if m.sync != nil {
			m.answerSync(SyncResult{Err: code}, out)
			g.extendSession(m, now)
		}
	}
}
