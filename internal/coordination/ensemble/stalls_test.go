package ensemble

import (
	"slices"
	"testing"
	"time"

	"understudy/internal/coordination/znode"
)

func (c *steppedCluster) anyStalled() bool {
	return slices.ContainsFunc(c.members, func(m *Stepped) bool { return m.Stalled() })
}

func TestMemberWhoseDiskFallsBehindIsStalled(t *testing.T) {
	for name, after := range map[string]int{"leader": 2, "follower": 0} {
		c := newSteppedCluster(t)
		hung := c.members[(int(c.awaitLeader(t).config.ID)+after)%3]
		c.hangs[hung.config.ID] = true
		c.open(hung, 1)
		if !c.run(t, hung.Stalled) || hung.loop.disk.hung() {
			t.Fatalf("%s: stalled: %v, after %v", name, hung.Stalled(), hung.loop.disk.hungFor())
		}
		clear(c.hangs)
		if !c.run(t, func() bool { return !c.anyStalled() && hasSession(hung, 1) }) {
			t.Errorf("%s: the stall does not end", name)
		}
	}
}

func TestSlowDisksEverywhereAreNoStall(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	c.write(t, leader, 1)
	c.hangs = map[znode.MemberID]bool{1: true, 2: true, 3: true}
	c.open(leader, 2)
	if c.run(t, c.anyStalled) {
		t.Error("a member is stalled")
	}
}

// The leader's disk is the last one. The others need 0.8 s for a write.
func TestTheLastOfSlowDisksIsAvoidedOnlyIfMuchSlower(t *testing.T) {
	for lasts, want := range map[time.Duration]bool{1400 * time.Millisecond: false, 2 * time.Second: true} {
		c := newSteppedCluster(t)
		leader := c.awaitLeader(t)
		c.hangs = map[znode.MemberID]bool{1: true, 2: true, 3: true}
		c.open(leader, 1)
		began, stalled := c.now, false
		c.run(t, func() bool {
			for id := range c.hangs {
				c.hangs[id] = c.now.Sub(began) < 800*time.Millisecond
			}
			c.hangs[leader.config.ID] = c.now.Sub(began) < lasts
			stalled = stalled || c.anyStalled()
			return false
		})
		if replaced := c.leader() != leader; stalled != want || replaced != want {
			t.Errorf("a write of %v: stalled: %v, replaced: %v", lasts, stalled, replaced)
		}
	}
}

// The member hears the leader, so it starts no election. Its clients' sessions would expire, and nobody would tell them.
func TestMemberThatIsNotHeardStopsServing(t *testing.T) {
	for name, after := range map[string]int{"leader": 2, "follower": 0} {
		c := newSteppedCluster(t)
		mute := c.members[(int(c.awaitLeader(t).config.ID)+after)%3]
		if !c.run(t, mute.Serving) {
			t.Fatalf("%s: it does not serve", name)
		}
		c.loses = func(from, _ znode.MemberID, _ string) bool { return from == mute.config.ID }
		if !c.run(t, mute.Stalled) || !mute.Serving() {
			t.Fatalf("%s: stalled: %v, serves: %v", name, mute.Stalled(), mute.Serving())
		}
		if !c.run(t, func() bool { return !mute.Serving() }) || c.run(t, mute.Serving) {
			t.Fatalf("%s: it serves", name)
		}
		c.loses = nil
		if !c.run(t, func() bool { return mute.Serving() && !c.anyStalled() }) {
			t.Errorf("%s: it does not return", name)
		}
	}
}
