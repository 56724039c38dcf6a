package consumer

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/refusal"
)

// HeartbeatRequest is a ConsumerGroupHeartbeat. Fields that are nil have not changed.
type HeartbeatRequest struct {
	Token              Token
	MemberID           string
	Epoch              int32 // 0 joins, -1 leaves, -2 leaves for a while
	InstanceID         *string
	RackID             *string
	ClientID           string
	ClientHost         string
	RebalanceTimeoutMs int32 // -1: not changed
	Topics             []string
	Regex              *string
	Assignor           *string
	Owned              *[]records.TopicPartitions
	Classic            *records.ClassicMember // of a member that uses the classic protocol
	Found              *Found                 // if Heartbeat has asked for it
}

// full reports whether a member that has lost an answer tells everything again.
func (r *HeartbeatRequest) full() bool {
	return r.RebalanceTimeoutMs != -1 && (r.Topics != nil || r.Regex != nil) && r.Owned != nil
}

// HeartbeatResult answers a HeartbeatRequest.
type HeartbeatResult struct {
	Err      error // a refusal or a *kerr.Error
	MemberID string
	Epoch    int32
	Interval time.Duration // until the next heartbeat
	// Assignment is what the member may use; nil if it has not changed.
	Assignment *[]records.TopicPartitions
}

// Heartbeat handles a HeartbeatRequest. If it returns regular expressions, it has done nothing yet: the
// caller has to Search for their topics, and to call it again with what was Found.
func (g *Group) Heartbeat(now time.Time, r *HeartbeatRequest, out *Effects) (unsearched []string) {
	if r.Epoch < 0 {
		g.leave(now, r, out)
		return nil
	}
	if unsearched = g.unsearched(now, r); len(unsearched) > 0 {
		return unsearched
	}
	m, err := g.admit(r)
	if err != nil {
		out.Reply(r.Token, HeartbeatResult{Err: err})
		return nil
	}
	before := m.assigned
	g.advance(now, m, r)
	result := HeartbeatResult{MemberID: m.id, Epoch: m.epoch, Interval: g.settings.HeartbeatInterval}
	if r.Epoch == 0 || r.full() || !slices.Equal(before, m.assigned) {
		assignment := m.assigned.byTopic()
		result.Assignment = &assignment
	}
	if m.epoch != r.Epoch || result.Assignment != nil {
		g.journal.beforeNews(m)
	}
	g.finish(r.Token, result, refuseHeartbeat, out)
	return nil
}

func refuseHeartbeat(code *kerr.Error) any { return HeartbeatResult{Err: code} }

// advance takes over what a member says, and takes it as far towards its target as it can go.
func (g *Group) advance(now time.Time, m *member, r *HeartbeatRequest) {
	topics := g.settings.Topics()
	if g.subscribe(now, m, r) || g.epoch == 0 {
		g.bump(topics)
	} else {
		g.follow(topics)
	}
	if g.epoch > g.targetEpoch {
		g.assign(topics)
	}
	var owned *partitions
	if r.Owned != nil {
		reported := fromTopics(*r.Owned)
		owned = &reported
	}
	g.reconcile(now, m, owned, topics)
	g.extendSession(m, now)
}

// admit finds or creates the member that sends a heartbeat. It changes nothing if it returns an
// error.
func (g *Group) admit(r *HeartbeatRequest) (*member, error) {
	m := g.members[r.MemberID]
	if g.dead {
		return nil, kerr.CoordinatorNotAvailable
	}
	if m == nil && len(g.members) >= g.settings.MaxSize {
		return nil, refusal.New(kerr.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", g.settings.MaxSize)
	}
	if expression := text(r.Regex); expression != "" && g.regexes[expression] == nil {
		if _, err := compile(expression); err != nil {
			return nil, refusal.New(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v.", expression, err)
		}
	}
	if r.InstanceID != nil {
		if r.Epoch != 0 {
			m, err := g.staticMember(r)
			if err != nil {
				return nil, err
			}
			return m, m.check(r)
		}
		if old := g.static[*r.InstanceID]; old != nil {
			if old.epoch != leftEpoch && old.subscription.Classic == nil && r.Classic == nil {
				return nil, refusal.New(kerr.UnreleasedInstanceID,
					"Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.",
					r.MemberID, *r.InstanceID, old.id)
			}
			return g.replace(old, r.MemberID), nil
		}
	}
	switch {
	case m != nil:
		return m, m.check(r)
	case r.Epoch != 0:
		return nil, g.unknown(r.MemberID)
	}
	none := "" // Kafka has no null here
	m = &member{id: r.MemberID, subscription: records.ConsumerMember{InstanceID: r.InstanceID, Regex: &none, RebalanceTimeoutMs: -1}}
	g.add(m)
	g.journal.note(records.ConsumerMemberKey, m.id)
	return m, nil
}

func (g *Group) unknown(id string) error {
	return refusal.New(kerr.UnknownMemberID, "Member %s is not a member of group %s.", id, g.id)
}

// staticMember returns the member with the request's instance id, if it is the one that asks.
func (g *Group) staticMember(r *HeartbeatRequest) (*member, error) {
	m := g.static[*r.InstanceID]
	switch {
	case m == nil:
		return nil, refusal.New(kerr.UnknownMemberID, "Instance id %s is unknown.", *r.InstanceID)
	case m.id != r.MemberID:
		return nil, refusal.New(kerr.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.", r.MemberID, *r.InstanceID, m.id)
	}
	return m, nil
}

// check compares the epoch of a request with the member's. The one before is good if the answer with
// the present one may have been lost: the member has no partitions that it should not have.
func (m *member) check(r *HeartbeatRequest) error {
	than := "greater"
	switch {
	case r.Epoch == 0 || r.Epoch == m.epoch:
		return nil
	case r.Epoch < m.epoch:
		than = "smaller"
		if r.Epoch == m.previousEpoch && r.Owned != nil && len(fromTopics(*r.Owned).without(m.assigned)) == 0 {
			return nil
		}
	}
	return refusal.New(kerr.FencedMemberEpoch,
		"The consumer group member has a %s member epoch (%d) than the one known by the group coordinator "+
			"(%d). The member must abandon all its partitions and rejoin.",
		than, r.Epoch, m.epoch)
}

// subscribe takes over what a request changes. It reports whether the topics of this member, or of one
// with a regular expression, have changed.
func (g *Group) subscribe(now time.Time, m *member, r *HeartbeatRequest) (changed bool) {
	old := m.subscription
	s := &m.subscription
	m.adopt(r)
	if !slices.Equal(records.Encode(&old), records.Encode(s)) {
		g.journal.note(records.ConsumerMemberKey, m.id)
	}
	changed = !slices.Equal(old.Topics, s.Topics)
	if expression := text(s.Regex); expression != text(old.Regex) {
		changed = true
		g.forgetRegex(text(old.Regex))
		if expression != "" && g.regexes[expression] == nil {
			g.regexes[expression] = &regex{}
		}
	}
	if r.Found != nil {
		changed = g.take(now, r.Found) || changed
	}
	return changed
}

// adopt changes a member's subscription as a request says.
func (m *member) adopt(r *HeartbeatRequest) {
	s := &m.subscription
	s.ClientID, s.ClientHost, s.Classic = r.ClientID, r.ClientHost, r.Classic
	update(&s.InstanceID, r.InstanceID)
	update(&s.RackID, r.RackID)
	update(&s.Assignor, r.Assignor)
	update(&s.Regex, r.Regex)
	if r.RebalanceTimeoutMs != -1 {
		s.RebalanceTimeoutMs = r.RebalanceTimeoutMs
	}
	if r.Topics != nil {
		s.Topics = slices.Compact(slices.Sorted(slices.Values(r.Topics)))
	}
}

func update(field **string, value *string) {
	if value != nil {
		*field = value
	}
}

// leave removes a member, or lets a static one go for less than its session timeout.
func (g *Group) leave(now time.Time, r *HeartbeatRequest, out *Effects) {
	m, err := g.members[r.MemberID], error(nil)
	if r.InstanceID != nil {
		m, err = g.staticMember(r)
	} else if m == nil {
		err = g.unknown(r.MemberID)
	}
	if err != nil {
		out.Reply(r.Token, HeartbeatResult{Err: err})
		return
	}
	if r.Epoch == leftEpoch {
		g.releasePartitions(m)
		m.epoch, m.revoking, m.rebalance = leftEpoch, nil, time.Time{}
		g.own(m)
		g.journal.note(records.CurrentMemberKey, m.id)
	} else {
		g.fence([]*member{m}, now)
	}
	g.finish(r.Token, HeartbeatResult{MemberID: r.MemberID, Epoch: r.Epoch}, refuseHeartbeat, out)
}
