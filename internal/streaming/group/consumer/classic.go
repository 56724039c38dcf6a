package consumer

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/refusal"
)

// While a group moves from one protocol to the other, it has members of both, and the coordinator assigns
// the partitions. A member of the classic protocol takes each step towards its target by joining again:
// its subscription has the partitions that it still owns. No such member leads the group.

// Continue makes the group that continues a classic one. Its members keep their partitions. It returns nil
// if they are not consumers, or if their metadata cannot be read.
func Continue(was *classic.Group, settings *Settings, now time.Time) *Group {
	g := New(was.ID(), settings, was.Offsets())
	g.epoch, g.targetEpoch = was.Generation(), was.Generation()
	for _, moved := range was.Members() {
		r := g.translate(&moved.Join)
		if r == nil {
			return nil
		}
		m := &member{id: r.MemberID, epoch: g.epoch, previousEpoch: g.epoch}
		m.adopt(r)
		m.assigned = g.readAssignment(moved.Assignment)
		if moved.Assignment == nil { // a rebalance was interrupted, and the member may still use its partitions
			m.assigned = fromTopics(*r.Owned)
		}
		m.assigned = m.assigned.where(func(one partition) bool { return g.owners[one] == nil })
		m.target = m.assigned
		g.extendSession(m, now)
		g.add(m)
		for _, kind := range ofMembers {
			g.journal.note(kind, m.id)
		}
	}
	g.journal.open()
	for _, tombstone := range was.Superseded() {
		if key, err := records.DecodeKey(tombstone.Key); err == nil { // it is our own
			g.journal.note(key.Kind, key.Name)
		}
	}
	return g
}

// AllClassic reports whether a classic group can continue this one: no member uses the consumer protocol.
func (g *Group) AllClassic() bool {
	for _, m := range g.members { // any order: each is independent
		if m.subscription.Classic == nil {
			return false
		}
	}
	return !g.dead
}

// BecomeClassic ends the group, and returns the classic group that continues it.
func (g *Group) BecomeClassic(settings *classic.Settings, now time.Time, out *Effects) *classic.Group {
	moved := make([]classic.MovedMember, 0, len(g.members))
	for _, m := range g.inOrder() {
		s := &m.subscription
		// A change back to this protocol may come before the member has joined again, and must not give these away.
		inUse := g.writeAssignment(m, m.assigned.and(m.revoking))
		moved = append(moved, classic.MovedMember{Assignment: inUse, Join: classic.JoinRequest{
			MemberID: m.id, InstanceID: s.InstanceID, ClientID: s.ClientID, ClientHost: s.ClientHost,
			RebalanceTimeout: m.rebalanceTimeout(), SessionTimeout: m.sessionTimeout(g.settings), Protocols: s.Classic.Protocols,
		}})
	}
	generation := max(g.targetEpoch, 1) // the last epoch that members have reached
	// The classic group may write the tombstones again after its own record.
	g.journal.note(records.GroupKey, "")
	return classic.Continue(g.id, settings, generation, moved, recordsOf(g.dissolve(out)), g.offsets, now, out)
}

// translate returns the heartbeat that says the same as a request of the classic protocol; nil if the
// client is not a consumer, its metadata cannot be read, or a record cannot hold it.
func (g *Group) translate(r *classic.JoinRequest) *HeartbeatRequest {
	size := 0
	for i := range r.Protocols {
		size += len(r.Protocols[i].Name) + len(r.Protocols[i].Metadata)
	}
	longest := max(len(r.MemberID), len(r.NewMemberID), len(text(r.InstanceID)))
	tooLarge := size > g.settings.WriteBytes/2 || longest > math.MaxInt16
	if r.ProtocolType != classic.ConsumerProtocolType || len(r.Protocols) == 0 || tooLarge {
		return nil
	}
	var metadata kmsg.ConsumerMemberMetadata // it has the same topics for each protocol
	if metadata.ReadFrom(r.Protocols[0].Metadata) != nil {
		return nil
	}
	var owned partitions
	for i := range metadata.OwnedPartitions {
		owned = append(owned, g.existing(metadata.OwnedPartitions[i].Topic, metadata.OwnedPartitions[i].Partitions)...)
	}
	reported, regex := sorted(owned).byTopic(), ""
	return &HeartbeatRequest{
		MemberID: r.MemberID, InstanceID: r.InstanceID, RackID: metadata.Rack, ClientID: r.ClientID, ClientHost: r.ClientHost,
		RebalanceTimeoutMs: int32(r.RebalanceTimeout.Milliseconds()), Topics: append([]string{}, metadata.Topics...), Regex: &regex, Owned: &reported,
		Classic: &records.ClassicMember{SessionTimeoutMs: int32(r.SessionTimeout.Milliseconds()), Protocols: r.Protocols},
	}
}

// existing returns those partitions of a topic that exist.
func (g *Group) existing(topic string, numbers []int32) (p partitions) {
	id, count := g.settings.Topics().Topic(topic)
	for _, number := range numbers {
		if !id.IsZero() && number >= 0 && int(number) < count {
			p = append(p, partition{id, number})
		}
	}
	return p
}

func (g *Group) readAssignment(data []byte) (p partitions) {
	var assignment kmsg.ConsumerMemberAssignment
	if assignment.ReadFrom(data) != nil {
		return nil // it has none yet
	}
	for i := range assignment.Topics {
		p = append(p, g.existing(assignment.Topics[i].Topic, assignment.Topics[i].Partitions)...)
	}
	return sorted(p)
}

// writeAssignment returns partitions of a member as the classic protocol has them.
func (g *Group) writeAssignment(m *member, p partitions) []byte {
	topics := g.settings.Topics()
	var assignment kmsg.ConsumerMemberAssignment
	g.subscribed(m, func(name string) {
		id, _ := topics.Topic(name)
		topic := kmsg.ConsumerMemberAssignmentTopic{Topic: name}
		for _, one := range p {
			if one.topic == id {
				topic.Partitions = append(topic.Partitions, one.number)
			}
		}
		if len(topic.Partitions) > 0 {
			assignment.Topics = append(assignment.Topics, topic)
		}
	})
	return assignment.AppendTo(nil)
}

// Join handles a JoinRequest. The answer has the member's next epoch as its generation.
func (g *Group) Join(now time.Time, r *classic.JoinRequest, out *Effects) {
	refuse := func(code *kerr.Error) any { return classic.JoinResult{Err: code, MemberID: r.MemberID} }
	heartbeat := g.translate(r)
	switch {
	case g.dead:
		out.Reply(r.Token, refuse(kerr.CoordinatorNotAvailable))
		return
	case heartbeat == nil || !g.shareProtocol(r):
		out.Reply(r.Token, refuse(kerr.InconsistentGroupProtocol))
		return
	case r.MemberID == "" && r.RequireKnownMember:
		out.Reply(r.Token, classic.JoinResult{Err: kerr.MemberIDRequired, MemberID: r.NewMemberID})
		return
	case r.MemberID != "" && g.members[r.MemberID] == nil && len(*heartbeat.Owned) > 0:
		// It was removed, and still uses partitions that others may have by now. Kafka lets it join.
		out.Reply(r.Token, refuse(kerr.UnknownMemberID))
		return
	}
	var m *member
	var err error
	if r.MemberID != "" && r.InstanceID != nil {
		m, err = g.staticMember(heartbeat)
	} else {
		if r.MemberID == "" {
			heartbeat.MemberID = r.NewMemberID
		}
		m, err = g.admit(heartbeat)
	}
	if err != nil {
		out.Reply(r.Token, refuse(refusal.Of(err)))
		return
	}
	g.advance(now, m, heartbeat)
	m.rebalance = now.Add(m.rebalanceTimeout()) // until its Sync
	g.schedule(m.rebalance)
	g.journal.beforeNews(m)
	g.finish(r.Token, classic.JoinResult{
		MemberID: m.id, Generation: m.epoch, ProtocolType: classic.ConsumerProtocolType, Protocol: r.Protocols[0].Name,
	}, refuse, out)
}

// shareProtocol reports whether a client and all classic members support the same protocol. A classic
// group that continues this one needs it.
func (g *Group) shareProtocol(r *classic.JoinRequest) bool {
	return slices.ContainsFunc(r.Protocols, func(p classic.Protocol) bool {
		for _, m := range g.members { // any order: each is independent
			if c := m.subscription.Classic; c != nil && m.id != r.MemberID &&
				!slices.ContainsFunc(c.Protocols, func(other classic.Protocol) bool { return other.Name == p.Name }) {
				return false
			}
		}
		return true
	})
}

// named returns the member that a request of the classic protocol names.
func (g *Group) named(id string, instance *string) (*member, *kerr.Error) {
	m := g.members[id]
	if instance != nil {
		if m = g.static[*instance]; m != nil && id != "" && m.id != id { // a tool that removes a member gives no id
			return nil, kerr.FencedInstanceID
		}
	}
	if m == nil {
		return nil, kerr.UnknownMemberID
	}
	return m, nil
}

// classicMember returns the member that sends a request of the classic protocol.
func (g *Group) classicMember(id string, instance *string) (*member, *kerr.Error) {
	m, code := g.named(id, instance)
	if code == nil && m.subscription.Classic == nil {
		return nil, kerr.UnknownMemberID
	}
	return m, code
}

// Sync handles a SyncRequest.
func (g *Group) Sync(now time.Time, r *classic.SyncRequest, out *Effects) {
	refuse := func(code *kerr.Error) any { return classic.SyncResult{Err: code} }
	m, code := g.classicMember(r.MemberID, r.InstanceID)
	switch {
	case code != nil:
	case r.Generation != m.epoch:
		code = kerr.IllegalGeneration
	case r.ProtocolType != nil && *r.ProtocolType != classic.ConsumerProtocolType, r.Protocol != nil && *r.Protocol != m.subscription.Classic.Protocols[0].Name:
		code = kerr.InconsistentGroupProtocol
	case m.epoch < g.epoch && m.state != unrevoked:
		code = kerr.RebalanceInProgress
	}
	if code != nil {
		out.Reply(r.Token, refuse(code))
		return
	}
	m.rebalance = time.Time{}
	g.extendSession(m, now)
	g.finish(r.Token, classic.SyncResult{
		ProtocolType: classic.ConsumerProtocolType, Protocol: m.subscription.Classic.Protocols[0].Name, Assignment: g.writeAssignment(m, m.assigned),
	}, refuse, out)
}

// ClassicHeartbeat handles a heartbeat of the classic protocol. It returns REBALANCE_IN_PROGRESS if the
// member can take another step by joining again.
func (g *Group) ClassicHeartbeat(now time.Time, r *classic.HeartbeatRequest) *kerr.Error {
	m, code := g.classicMember(r.MemberID, r.InstanceID)
	switch {
	case code != nil:
		return code
	case r.Generation != m.epoch:
		return kerr.IllegalGeneration
	}
	g.extendSession(m, now)
	missing := m.target.without(m.assigned)
	if m.epoch == g.epoch && (m.state == stable || m.state == unreleased && len(g.free(m, missing)) < len(missing)) {
		return nil
	}
	if m.rebalance.IsZero() {
		m.rebalance = now.Add(m.rebalanceTimeout())
		g.schedule(m.rebalance)
	}
	return kerr.RebalanceInProgress
}

// Leave handles a LeaveRequest. Tools can remove members of either protocol by it.
func (g *Group) Leave(now time.Time, r *classic.LeaveRequest, out *Effects) *kerr.Error {
	m, code := g.named(r.MemberID, r.InstanceID)
	if code == nil {
		g.fence([]*member{m}, now)
		g.finish(nil, nil, nil, out)
	}
	return code
}
