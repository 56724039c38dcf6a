package classic

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/group/records"
)

// JoinRequest asks to become, or to stay, a member.
type JoinRequest struct {
	Token            Token
	MemberID         string // "" for a new member
	NewMemberID      string // the id for a new member, which the caller has made at random
	InstanceID       *string
	ClientID         string
	ClientHost       string
	RebalanceTimeout time.Duration
	SessionTimeout   time.Duration
	ProtocolType     string
	Protocols        []Protocol
	Reason           *string // the client's, for the log
	// RequireKnownMember makes a new dynamic member join again with the id that it gets. A client
	// that does not return then leaves no member behind (KIP-394, version 4).
	RequireKnownMember bool
	// SkipAssignment means that the client understands JoinResult.SkipAssignment (KIP-814, version
	// 9).
	SkipAssignment bool
}

// JoinResult answers a JoinRequest.
type JoinResult struct {
	Err            *kerr.Error
	MemberID       string
	Generation     int32
	ProtocolType   string
	Protocol       string
	Leader         string
	SkipAssignment bool
	Members        []JoinMember // for the leader only
}

// JoinMember is a member, as the leader gets it.
type JoinMember struct {
	MemberID   string
	InstanceID *string
	Metadata   []byte
}

// Join handles a JoinRequest.
func (g *Group) Join(now time.Time, r *JoinRequest, out *Effects) {
	refuse := func(code *kerr.Error) {
		out.Reply(r.Token, JoinResult{Err: code, MemberID: r.MemberID})
	}
	switch {
	case r.SessionTimeout < g.settings.MinSessionTimeout || r.SessionTimeout > g.settings.MaxSessionTimeout:
		refuse(kerr.InvalidSessionTimeout)
	case !g.hasRoom(r.MemberID):
		if m := g.members.byID[r.MemberID]; m != nil {
			g.noteRemoval(m, "group.max.size", out)
			g.remove(m, now, out) // the group shrinks to its limit
		}
		out.Reply(r.Token, JoinResult{Err: kerr.GroupMaxSizeReached}) // without the member id, as in Kafka
	case g.state == Dead:
		refuse(kerr.CoordinatorNotAvailable)
	case !g.accepts(r.ProtocolType, r.Protocols):
		refuse(kerr.InconsistentGroupProtocol)
	case r.MemberID == "" && r.InstanceID != nil:
		g.joinStatic(now, r, out)
	case r.MemberID == "":
		g.joinNew(now, r, out)
	default:
		g.joinKnown(now, r, out)
	}
	if g.state == PreparingRebalance {
		g.maybeCompleteJoin(now, out)
	}
}

// hasRoom applies group.max.size. In a join phase only the members that have joined count, because
// the others may not return.
func (g *Group) hasRoom(memberID string) bool {
	m := g.members.byID[memberID]
	switch g.state {
	case PreparingRebalance:
		return m != nil && m.join != nil || g.members.joining() < g.settings.MaxSize
	case CompletingRebalance, Stable:
		return m != nil || len(g.members.all) < g.settings.MaxSize
	default:
		return true
	}
}

// accepts reports whether a client has protocols, and one of them in common with all members.
func (g *Group) accepts(protocolType string, protocols []Protocol) bool {
	if protocolType == "" || len(protocols) == 0 {
		return false
	}
	if len(g.members.all) == 0 {
		return true
	}
	if protocolType != g.protocolType {
		return false
	}
	for i := range protocols {
		if g.members.allSupport(protocols[i].Name) {
			return true
		}
	}
	return false
}

func (g *Group) joinNew(now time.Time, r *JoinRequest, out *Effects) {
	if !r.RequireKnownMember {
		g.admit(r.NewMemberID, now, r, out)
		return
	}
	deadline := now.Add(r.SessionTimeout)
	g.members.addPending(r.NewMemberID, deadline)
	g.schedule(deadline)
	out.Reply(r.Token, JoinResult{Err: kerr.MemberIDRequired, MemberID: r.NewMemberID})
}

// admit adds a new member, and starts a rebalance unless one is in progress.
func (g *Group) admit(memberID string, now time.Time, r *JoinRequest, out *Effects) {
	m := &member{
		id: memberID, instanceID: r.InstanceID, clientID: r.ClientID, clientHost: r.ClientHost,
		fresh: true,
	}
	if len(g.members.all) == 0 {
		g.protocolType = r.ProtocolType
	}
	if g.state == PreparingRebalance && g.join.initial {
		g.join.newMember = true
	}
	g.members.add(m)
	g.update(m, r, out)
	m.deadline = now.Add(newMemberJoinTimeout)
	g.schedule(m.deadline)
	g.maybePrepareRebalance(m, withClientReason("new member", r.Reason), now, out)
}

// update adopts the values of a member's request, which replaces one that still waits.
func (g *Group) update(m *member, r *JoinRequest, out *Effects) {
	m.answerJoin(JoinResult{Err: kerr.RebalanceInProgress}, out)
	m.protocols = r.Protocols
	m.rebalanceTimeout, m.sessionTimeout = r.RebalanceTimeout, r.SessionTimeout
	m.join = &waitingJoin{r.Token}
}

func (g *Group) rejoin(m *member, now time.Time, r *JoinRequest, out *Effects) {
	g.update(m, r, out)
	g.maybePrepareRebalance(m, withClientReason("joined again", r.Reason), now, out)
}

func (g *Group) joinKnown(now time.Time, r *JoinRequest, out *Effects) {
	if _, pending := g.members.pending[r.MemberID]; pending && r.InstanceID == nil {
		g.admit(r.MemberID, now, r, out)
		return
	}
	if code := g.members.check(r.MemberID, r.InstanceID); code != nil {
		out.Reply(r.Token, JoinResult{Err: code, MemberID: r.MemberID})
		return
	}
	m := g.members.byID[r.MemberID]
	switch {
	case g.state == PreparingRebalance:
		g.rejoin(m, now, r, out)
	case g.state == CompletingRebalance && m.matches(r.Protocols):
		// The response to the first request was lost: repeat it.
		out.Reply(r.Token, g.currentGeneration(m))
	case g.state == CompletingRebalance:
		g.rejoin(m, now, r, out)
	case g.state == Stable && (g.members.leader == m.id || !m.matches(r.Protocols)):
		g.rejoin(m, now, r, out)
	case g.state == Stable:
		result := g.currentGeneration(m)
		out.Reply(r.Token, result)
		g.extendSession(m, now)
	default:
		out.Reply(r.Token, JoinResult{Err: kerr.UnknownMemberID, MemberID: r.MemberID})
	}
}

// currentGeneration returns a member's answer for the current generation.
func (g *Group) currentGeneration(m *member) JoinResult {
	result := JoinResult{
		MemberID: m.id, Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.members.leader,
	}
	if m.id == g.members.leader {
		result.Members = g.members.forLeader(g.protocol)
	}
	return result
}

// joinStatic handles a static member without a member id: it is new, or has restarted.
func (g *Group) joinStatic(now time.Time, r *JoinRequest, out *Effects) {
	m := g.members.static[*r.InstanceID]
	if m == nil {
		g.admit(r.NewMemberID, now, r, out)
		return
	}
	oldLeader := g.members.leader
	before := *m
	g.renameStatic(m, r.NewMemberID, kerr.FencedInstanceID, out)
	switch g.state {
	case Stable:
		m.protocols = r.Protocols
		protocol := g.members.selectProtocol()
		if protocol != g.protocol {
			g.rejoin(m, now, r, out)
			return
		}
		m.rebalanceTimeout, m.sessionTimeout = r.RebalanceTimeout, r.SessionTimeout
		g.extendSession(m, now)
		g.persistRejoinedStatic(now, m, before, oldLeader, r, out)
	case CompletingRebalance, PreparingRebalance:
		g.extendSession(m, now)
		g.rejoin(m, now, r, out)
	default:
		// Empty and dead groups have no members.
		panic("classic: group " + g.id + " has a static member in state " + g.state.String())
	}
}

// renameStatic gives a static member a new id. Requests of its previous incarnation that still wait
// are answered with code.
func (g *Group) renameStatic(m *member, newID string, code *kerr.Error, out *Effects) {
	m.answerJoin(JoinResult{Err: code}, out)
	m.answerSync(SyncResult{Err: code}, out)
	g.sync.rename(m.id, newID)
	g.members.rename(m, newID)
}

// persistRejoinedStatic answers a static member that rejoined a stable group without a rebalance,
// when its new id is durable. If it leads the group and understands SkipAssignment, it gets the
// members, but must not assign partitions. An older leader gets its previous id as that of the
// leader, so that it acts as a follower (KIP-345, KIP-814).
func (g *Group) persistRejoinedStatic(now time.Time, m *member, before member, oldLeader string, r *JoinRequest, out *Effects) {
	memberID, generation := m.id, g.generation
	out.Write(Write{
		Records:      g.metadataRecords(g.members.assignments()),
		Acknowledged: true,
		OnComplete: func(now time.Time, err error, out *Effects) {
			code := records.GroupError(err)
			if code != nil {
				if g.members.byID[memberID] == m && g.generation == generation && g.state == Stable {
					g.renameStatic(m, before.id, kerr.UnknownMemberID, out)
					m.protocols, m.rebalanceTimeout, m.sessionTimeout = before.protocols, before.rebalanceTimeout, before.sessionTimeout
				}
				out.Reply(r.Token, JoinResult{Err: code, MemberID: r.MemberID})
				return
			}
			switch {
			case g.state == Dead:
				out.Reply(r.Token, JoinResult{Err: kerr.NotCoordinator, MemberID: r.MemberID})
				return
			case g.members.byID[memberID] != m || g.generation != generation:
				out.Reply(r.Token, JoinResult{Err: kerr.UnknownMemberID, MemberID: memberID})
				return
			}
			result := JoinResult{
				MemberID: memberID, Generation: generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: oldLeader,
			}
			if before.id == oldLeader && r.SkipAssignment {
				result.Leader, result.SkipAssignment, result.Members = memberID, true, g.members.forLeader(g.protocol)
			}
			out.Reply(r.Token, result)
		},
	})
}
