package consumer

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
)

// assign computes the target assignment of the group's epoch.
func (g *Group) assign(topics Topics) {
	t := &task{topics: map[cluster.TopicID]int{}}
	for _, m := range g.inOrder() {
		s := subscriber{member: m, topics: map[cluster.TopicID]bool{}, assigned: m.target}
		g.subscribed(m, func(name string) {
			if id, count := topics.Topic(name); !id.IsZero() {
				s.topics[id], t.topics[id] = true, count
			}
		})
		t.subscribers = append(t.subscribers, s)
	}
	assignors[g.Assignor()](t)
	for i := range t.subscribers {
		s := &t.subscribers[i]
		if target := sorted(s.assigned); !slices.Equal(target, s.member.target) || s.member.epoch == 0 {
			s.member.target = target
			g.journal.note(records.TargetMemberKey, s.member.id)
		}
	}
	g.targetEpoch = g.epoch
	g.journal.note(records.TargetEpochKey, "")
}

// Assignor returns the assignor that most members want, or the default.
func (g *Group) Assignor() string {
	votes := map[string]int{}
	for _, m := range g.members { // any order: a sum
		votes[text(m.subscription.Assignor)]++
	}
	chosen := g.settings.Assignors[0]
	for _, name := range g.settings.Assignors {
		if votes[name] > votes[chosen] {
			chosen = name
		}
	}
	return chosen
}

// reconcile takes a member as far towards its target as it can go (CurrentAssignmentBuilder). owned
// are the partitions that the member reports; nil if it does not report any.
func (g *Group) reconcile(now time.Time, m *member, owned *partitions, topics Topics) {
	if m.reached(g.targetEpoch) {
		return
	}
	uses := func(revoked partitions) bool {
		return owned == nil || slices.ContainsFunc(*owned, revoked.has)
	}
	subscribed := g.topicIDs(m, topics)
	isSubscribed := func(one partition) bool { return subscribed[one.topic] }
	if m.state == unrevoked && uses(m.revoking) {
		// It stays in its epoch, but must not keep partitions of topics that it has unsubscribed from.
		if kept := m.assigned.where(isSubscribed); len(kept) < len(m.assigned) {
			g.move(now, m, unrevoked, kept, m.revoking.and(m.assigned.without(kept)))
		}
		return
	}
	target := m.target.where(isSubscribed)
	kept := m.assigned.where(target.has)
	if revoked := m.assigned.without(kept); len(revoked) > 0 && uses(revoked) {
		m.previousEpoch = m.epoch
		if m.state == unrevoked { // others get what it has given up, so its late commits for that must fail
			m.epoch = min(m.epoch+1, g.targetEpoch)
		}
		g.move(now, m, unrevoked, kept, revoked)
		return
	}
	free := g.free(m, target.without(kept))
	next := stable
	if len(kept)+len(free) < len(target) {
		next = unreleased
	}
	if m.state == next && m.epoch == g.targetEpoch && len(free) == 0 {
		return // it still waits for others
	}
	m.previousEpoch, m.epoch = m.epoch, g.targetEpoch
	g.move(now, m, next, kept.and(free), nil)
}

// free returns those partitions that no other member has, neither now nor in the log.
func (g *Group) free(m *member, p partitions) partitions {
	return p.where(func(one partition) bool {
		return g.owners[one] == m || g.owners[one] == nil && !g.journal.releasing(one)
	})
}

// move changes which partitions a member has.
func (g *Group) move(now time.Time, m *member, state memberState, assigned, revoking partitions) {
	g.releasePartitions(m)
	m.state, m.assigned, m.revoking = state, assigned, revoking
	g.own(m)
	g.journal.note(records.CurrentMemberKey, m.id)
	m.rebalance = time.Time{}
	if state == unrevoked {
		m.rebalance = now.Add(m.rebalanceTimeout())
		g.schedule(m.rebalance)
	}
}
