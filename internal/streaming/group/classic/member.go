package classic

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// member is one member of a group.
type member struct {
	id               string
	instanceID       *string // nil for dynamic members
	clientID         string
	clientHost       string
	rebalanceTimeout time.Duration
	sessionTimeout   time.Duration
	protocols        []Protocol // in order of preference
	assignment       []byte

	join *waitingJoin // not nil while a Join waits
	sync Token        // not nil while a Sync waits
	// fresh until its first generation. A fresh member can expire while its Join waits.
	fresh    bool
	deadline time.Time // of the session; zero while a waiting request replaces the heartbeats
	// lapsed is set if the session ran out in a pause of the process, until it is extended.
	lapsed bool
	// onProbation is set by the first heartbeat of a lapsed member. Invariant: it implies lapsed.
	onProbation bool
}

type waitingJoin struct {
	token Token
}

func restoreMember(from *kmsg.GroupMetadataValueMember, protocol string) *member {
	m := &member{
		id: from.MemberID, instanceID: from.InstanceID, clientID: from.ClientID, clientHost: from.ClientHost,
		sessionTimeout:   time.Duration(from.SessionTimeoutMillis) * time.Millisecond,
		rebalanceTimeout: time.Duration(from.RebalanceTimeoutMillis) * time.Millisecond,
		protocols:        []Protocol{{Name: protocol, Metadata: from.Subscription}},
		assignment:       from.Assignment,
	}
	if from.RebalanceTimeoutMillis < 0 {
		m.rebalanceTimeout = m.sessionTimeout
	}
	return m
}

// metadata returns the member's metadata for a protocol.
func (m *member) metadata(protocol string) []byte {
	for i := range m.protocols {
		if m.protocols[i].Name == protocol {
			return m.protocols[i].Metadata
		}
	}
	return nil
}

func (m *member) supports(protocol string) bool {
	return slices.ContainsFunc(m.protocols, func(p Protocol) bool { return p.Name == protocol })
}

// matches reports whether a member that joins again has the same protocols and metadata.
func (m *member) matches(protocols []Protocol) bool {
	return slices.EqualFunc(m.protocols, protocols, func(a, b Protocol) bool {
		return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
	})
}

func (m *member) answerJoin(result JoinResult, out *Effects) {
	if m.join == nil {
		return
	}
	result.MemberID = cmp.Or(result.MemberID, m.id)
	out.Reply(m.join.token, result)
	m.join = nil
}

func (m *member) answerSync(result SyncResult, out *Effects) {
	if m.sync == nil {
		return
	}
	out.Reply(m.sync, result)
	m.sync = nil
}

// drop removes a member, and answers its waiting requests with code.
func (g *Group) drop(m *member, code *kerr.Error, out *Effects) {
	m.answerJoin(JoinResult{Err: code}, out)
	m.answerSync(SyncResult{Err: code}, out)
	delete(g.sync.unsynced, m.id)
	g.members.remove(m)
}

func (g *Group) noteRemoval(m *member, reason string, out *Effects) {
	out.Note("member removed from group", "group", g.ID(), "member", m.id, "client", m.clientHost, "reason", reason)
}

// withClientReason adds why a client says that it joins or leaves (KIP-800).
func withClientReason(reason string, given *string) string {
	if given == nil || *given == "" {
		return reason
	}
	return reason + ": " + *given
}

// remove drops a member and continues, or begins, a rebalance without it.
func (g *Group) remove(m *member, now time.Time, out *Effects) {
	g.drop(m, kerr.UnknownMemberID, out)
	switch g.state {
	case Stable, CompletingRebalance:
		g.prepareRebalance(now, out)
	case PreparingRebalance:
		g.maybeCompleteJoin(now, out)
	}
}

// extendSession begins the member's session timeout again.
func (g *Group) extendSession(m *member, now time.Time) {
	m.deadline = now.Add(m.sessionTimeout)
	m.lapsed = false
	m.onProbation = false
	g.schedule(m.deadline)
}

// probation is how long a lapsed member has for its second heartbeat. The usual interval is 3 s.
const probation = 5 * time.Second

// noteHeartbeat extends the session. The first heartbeat of a lapsed member may have waited in the socket during the
// pause, and its client may have given up since. So only the second one counts in full.
func (g *Group) noteHeartbeat(m *member, now time.Time) {
	if !m.lapsed || m.onProbation || m.sessionTimeout <= probation {
		g.extendSession(m, now)
		return
	}
	m.onProbation = true
	m.deadline = now.Add(probation)
	g.schedule(m.deadline)
}

// expireMembers removes the members whose session is over. A member whose request waits cannot send
// heartbeats, so it stays, unless it is fresh.
func (g *Group) expireMembers(now time.Time, out *Effects) {
	for _, m := range slices.Clone(g.members.all) {
		if !due(m.deadline, now) || g.members.byID[m.id] != m {
			continue
		}
		if !m.fresh && (m.join != nil || m.sync != nil) {
			m.deadline = time.Time{}
			continue
		}
		g.noteRemoval(m, "session timeout", out)
		g.remove(m, now, out)
	}
}

func (g *Group) expirePending(now time.Time, out *Effects) {
	for _, id := range sortedKeys(g.members.pending) {
		if due(g.members.pending[id], now) {
			g.removePending(id, now, out)
		}
	}
}

func (g *Group) removePending(id string, now time.Time, out *Effects) {
	g.members.forgetPending(id)
	if g.state == PreparingRebalance {
		g.maybeCompleteJoin(now, out)
	}
}

// HeartbeatRequest shows that a member is alive.
type HeartbeatRequest struct {
	MemberID   string
	InstanceID *string
	Generation int32
}

// Heartbeat extends the member's session. It returns an error if the member has to join again.
func (g *Group) Heartbeat(now time.Time, r *HeartbeatRequest) *kerr.Error {
	if g.state == Dead {
		return kerr.CoordinatorNotAvailable
	}
	if code := g.members.check(r.MemberID, r.InstanceID); code != nil {
		return code
	}
	if r.Generation != g.generation {
		return kerr.IllegalGeneration
	}
	if g.state == Empty {
		return kerr.UnknownMemberID
	}
	g.noteHeartbeat(g.members.byID[r.MemberID], now)
	if g.state == PreparingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}

// LeaveRequest names a member that leaves: by its id, or by its instance id alone.
type LeaveRequest struct {
	MemberID   string
	InstanceID *string
	Reason     *string // the client's, for the log
}

// Leave removes a member.
func (g *Group) Leave(now time.Time, r *LeaveRequest, out *Effects) *kerr.Error {
	if g.state == Dead {
		return kerr.CoordinatorNotAvailable
	}
	memberID := r.MemberID
	if memberID == "" && r.InstanceID != nil {
		m := g.members.static[*r.InstanceID]
		if m == nil {
			return kerr.UnknownMemberID
		}
		memberID = m.id
	}
	if _, pending := g.members.pending[memberID]; pending { // whatever instance is named, as in Kafka
		g.removePending(memberID, now, out)
		return nil
	}
	if code := g.members.check(memberID, r.InstanceID); code != nil {
		return code
	}
	m := g.members.byID[memberID]
	g.noteRemoval(m, withClientReason("left", r.Reason), out)
	g.remove(m, now, out)
	return nil
}

func sortedKeys[V any](m map[string]V) []string {
	if len(m) == 0 {
		return nil
	}
	keys := make([]string, 0, len(m))
	for key := range m { // any order: sorted below
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// subscribedTopics reads the topics from a member's metadata of the "consumer" protocol type. ok is
// false if the metadata has another format:
//
//	int16 version, int32 count, string topic…, other fields
func subscribedTopics(metadata []byte) (topics []string, ok bool) {
	if len(metadata) < 6 {
		return nil, false
	}
	count := int32(binary.BigEndian.Uint32(metadata[2:]))
	rest := metadata[6:]
	if count < 0 || int(count) > len(rest)/2 {
		return nil, count == -1
	}
	for range count {
		if len(rest) < 2 {
			return nil, false
		}
		length := int(int16(binary.BigEndian.Uint16(rest)))
		if length < 0 || length > len(rest)-2 {
			return nil, false
		}
		topics = append(topics, string(rest[2:2+length]))
		rest = rest[2+length:]
	}
	return topics, true
}
