package consumer

import (
	"slices"
	"time"

	"understudy/internal/streaming/group/records"
)

// memberState is how far a member has come, by the numbers of Kafka's records (MemberState).
type memberState int8

const (
	stable     memberState = 0
	unrevoked  memberState = 1 // it has partitions that it must give up
	unreleased memberState = 2 // it waits for partitions that others must give up
)

// leftEpoch is the epoch of a static member that has left and will return.
const leftEpoch = -2

// member is one member of a group.
type member struct {
	id string
	// subscription is what the member has asked for; strings that were not given are nil.
	subscription records.ConsumerMember

	epoch, previousEpoch int32
	state                memberState
	assigned             partitions // that the member may use
	revoking             partitions // that it must give up
	target               partitions

	session time.Time // deadline of the next heartbeat
	// rebalance is the deadline for giving up partitions, or for the next Join or Sync of a member of the
	// classic protocol; zero: none.
	rebalance time.Time
}

// reached reports whether a member has all that the target of an epoch gives it.
func (m *member) reached(targetEpoch int32) bool { return m.state == stable && m.epoch == targetEpoch }

func (m *member) instance() string { return text(m.subscription.InstanceID) }
func (m *member) regex() string    { return text(m.subscription.Regex) }

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func (m *member) rebalanceTimeout() time.Duration {
	return time.Duration(m.subscription.RebalanceTimeoutMs) * time.Millisecond
}

func (m *member) sessionTimeout(settings *Settings) time.Duration {
	if c := m.subscription.Classic; c != nil {
		return time.Duration(c.SessionTimeoutMs) * time.Millisecond
	}
	return settings.SessionTimeout
}

func (g *Group) extendSession(m *member, now time.Time) {
	m.session = now.Add(m.sessionTimeout(g.settings))
	g.schedule(m.session)
}

// ofMembers are the records that a member has, in the order in which Kafka deletes them.
var ofMembers = []records.KeyKind{records.CurrentMemberKey, records.TargetMemberKey, records.ConsumerMemberKey}

// add makes a member part of the group.
func (g *Group) add(m *member) {
	g.members[m.id] = m
	if instance := m.instance(); instance != "" {
		g.static[instance] = m
	}
	g.own(m)
}

// drop removes a member without telling anyone else.
func (g *Group) drop(m *member) {
	g.releasePartitions(m)
	delete(g.members, m.id)
	if g.static[m.instance()] == m {
		delete(g.static, m.instance())
	}
	for _, kind := range ofMembers {
		g.journal.note(kind, m.id)
	}
}

// fence removes members. The next heartbeat of another one has their partitions assigned again.
func (g *Group) fence(members []*member, now time.Time) {
	if len(members) == 0 {
		return
	}
	for _, m := range members {
		g.drop(m)
		g.forgetRegex(m.regex())
	}
	g.lastLeft = now
	g.bump(g.settings.Topics())
}

// own notes which partitions a member has.
func (g *Group) own(m *member) {
	for _, one := range slices.Concat(m.assigned, m.revoking) {
		g.owners[one] = m
	}
}

func (g *Group) releasePartitions(m *member) {
	for _, one := range slices.Concat(m.assigned, m.revoking) {
		if g.owners[one] == m {
			delete(g.owners, one)
			g.journal.release(one)
		}
	}
}

// replace gives a static member that has returned its new id. It keeps its target, and begins again
// at epoch 0.
func (g *Group) replace(old *member, id string) *member {
	g.drop(old)
	returned := *old
	returned.id, returned.epoch, returned.previousEpoch = id, 0, 0
	g.add(&returned)
	for _, kind := range ofMembers {
		g.journal.note(kind, id)
	}
	return &returned
}
