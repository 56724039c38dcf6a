package ensemble

import (
	"testing"
	"time"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

func TestEmptyMajorityBegins(t *testing.T) {
	c := newMachines()
	c.config.InitLimit = 25
	c.startWith(t, ids{1, 2, 3}, 1)
	if c.run(t, c.anyServes) {
		t.Fatal("one of three begins")
	}
	began := c.now
	c.start(t, 2)
	if c.awaitLeader(t); c.now.Sub(began) < 5*time.Second {
		t.Errorf("two of three begin after %v, before initLimit", c.now.Sub(began))
	}
}

// TestPodsStartInOrder: the first has most of the weight, and each one exists only when the one before leads or follows.
func TestPodsStartInOrder(t *testing.T) {
	c := newMachines()
	c.config.InitLimit = 3000
	c.config.Seats = map[znode.MemberID]memberlist.Seat{1: {Group: "1", Weight: 5}, 2: {Group: "1", Weight: 1}, 3: {Group: "1", Weight: 1}}
	for i, want := range []Mode{ModeLeader, ModeFollower, ModeFollower} {
		m := c.start(t, znode.MemberID(i+1))
		for range 3 {
			c.run(t, m.Serving)
		}
		if m.mode() != want {
			t.Fatalf("member %d reports %s", i+1, m.mode())
		}
	}
	c.awaitState(t, 2, stateVoting)
}

// TestNetworkReturnsUnevenly: two members have lost their disks, and reach each other before the third.
func TestNetworkReturnsUnevenly(t *testing.T) {
	c := begun(t, 1, 2, 3)
	c.kill(3)
	for _, id := range (ids{1, 2}) {
		c.replaceDisk(id)
	}
	c.loses = func(_, _ znode.MemberID, _ string) bool { return true }
	first, second := c.start(t, 1), c.start(t, 2)
	first.StreamDown(2)
	second.StreamDown(1)
	c.run(t, c.anyServes)
	c.loses = nil
	first.StreamUp(2, second.Incarnation(), 2)
	second.StreamUp(1, first.Incarnation(), 2)
	later := c.now.Add(time.Second)
	c.run(t, func() bool { return c.now.After(later) })
	if c.start(t, 3); c.run(t, c.anyServes) {
		t.Error("the empty members have begun an ensemble")
	}
}
