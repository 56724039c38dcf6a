package classic

import (
	"slices"
	"time"

	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
)

// Groups of consumers change between this protocol and that of package consumer while they have members
// (KIP-848). Their members only notice a rebalance.

// MovedMember is a member that continues in a group of the other protocol.
type MovedMember struct {
	Join       JoinRequest // what it has asked for; without a Token
	Assignment []byte
}

// Members returns the members, for a group that continues this one.
func (g *Group) Members() []MovedMember {
	moved := make([]MovedMember, len(g.members.all))
	for i, m := range g.members.all {
		moved[i] = MovedMember{Assignment: m.assignment, Join: JoinRequest{
			MemberID: m.id, InstanceID: m.instanceID, ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeout: m.rebalanceTimeout, SessionTimeout: m.sessionTimeout, ProtocolType: g.protocolType, Protocols: m.protocols,
		}}
	}
	return moved
}

// Continue makes the group that continues another, and asks the members to join again. superseded are the
// tombstones of the other group. They are written together with the first assignment of this one, so that
// a new coordinator finds one of the two groups.
func Continue(
	id string, settings *Settings, generation int32, moved []MovedMember, superseded []Record, table *offsets.Table, now time.Time, out *Effects,
) *Group {
	g := newGroup(id, settings, table, now)
	g.generation, g.protocolType, g.superseded = generation, ConsumerProtocolType, superseded
	if len(moved) == 0 {
		return g
	}
	for i := range moved {
		r := &moved[i].Join
		m := &member{
			id: r.MemberID, instanceID: r.InstanceID, clientID: r.ClientID, clientHost: r.ClientHost,
			rebalanceTimeout: r.RebalanceTimeout, sessionTimeout: r.SessionTimeout, protocols: r.Protocols, assignment: moved[i].Assignment,
		}
		g.members.add(m)
		g.extendSession(m, now)
	}
	g.state, g.protocol = Stable, g.members.selectProtocol()
	g.prepareRebalance(now, out)
	return g
}

// Supersede makes a restored group write its record again, after these tombstones. A group that has only offsets
// gets a record, too: Kafka 4 would hide the offsets after a tombstone of their group.
func (g *Group) Supersede(tombstones []Record, now time.Time) {
	g.generation, g.superseded, g.rewrite = max(g.generation, 1), tombstones, now
	g.schedule(now)
}

// maybeRewrite writes what Supersede has asked for, until it is durable. A rebalance ends with such a write anyway.
func (g *Group) maybeRewrite(now time.Time, out *Effects) {
	if g.superseded == nil {
		g.rewrite = time.Time{}
	}
	if !due(g.rewrite, now) {
		return
	}
	g.rewrite = now.Add(records.RewriteRetry)
	if g.state != Stable && g.state != Empty {
		return
	}
	assignments := make(map[string][]byte, len(g.members.all))
	for _, m := range g.members.all {
		assignments[m.id] = m.assignment
	}
	out.Write(Write{Records: g.metadataRecords(assignments), Acknowledged: true, OnComplete: func(_ time.Time, err error, _ *Effects) {
		if err == nil {
			g.superseded = nil
		}
	}})
}

// Superseded are the tombstones that Continue or Supersede was given, until they are durable.
func (g *Group) Superseded() []Record { return g.superseded }

// tombstones delete the group's record, and those of the group that it continues.
func (g *Group) tombstones() []Record {
	if g.generation == 0 { // before its first generation there is no record of the group
		return nil
	}
	return append(slices.Clip(g.superseded), Record{Key: records.EncodeGroupKey(g.id)})
}
