package ensemble

import (
	"errors"
	"testing"

	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

func heavyFirst(weight uint32) Config {
	return Config{Seats: map[znode.MemberID]memberlist.Seat{1: {Group: "1", Weight: weight}, 2: {Group: "1", Weight: 1}, 3: {Group: "1", Weight: 1}}}
}

// TestWeightsDecide: one member of three elects, commits and confirms reads, and the two others do not.
// It also notices if raft's contexts of heartbeats are no longer what delegates takes them for.
func TestWeightsDecide(t *testing.T) {
	c := newSteppedCluster(t, heavyFirst(3))
	c.awaitLeader(t)
	c.kill(1)
	if c.run(t, func() bool { return c.members[1].loop.leader == 0 && c.members[2].loop.leader == 0 }); c.run(t, func() bool { return c.leader() != nil }) {
		t.Fatal("two members lead without the heavy one")
	}
	c.kill(2)
	c.kill(3)
	heavy := c.start(t, 1)
	if !c.run(t, heavy.Serving) {
		t.Fatal("the heavy member does not serve alone")
	}
	c.write(t, heavy, 7)
	if c.run(t, func() bool { return !heavy.HasLeader() }) {
		t.Error("the leader steps down")
	}
}

// TestIrreplaceableMember: each majority has member 1, and only one of the others. With an empty disk it
// could elect the one that lacks what was committed.
func TestIrreplaceableMember(t *testing.T) {
	c := newSteppedCluster(t, heavyFirst(2))
	c.write(t, c.awaitLeader(t), 7)
	c.kill(1)
	c.disks[0] = vfs.NewMem()
	empty := c.start(t, 1)
	c.run(t, empty.stopped)
	if !errors.Is(empty.failure, errIrreplaceable) {
		t.Errorf("the member continues: %v", empty.failure)
	}
}

func TestLeaderWithoutItsGroupConfirmsNoRead(t *testing.T) {
	c := newSteppedCluster(t, heavyFirst(1))
	leader := c.awaitLeader(t)
	c.write(t, leader, 7)
	c.loses = func(_, _ znode.MemberID, _ string) bool { return true }
	var ended, confirmed bool
	leader.Barrier(nil, func(ok bool) { ended, confirmed = true, ok })
	if c.run(t, func() bool { return ended }); confirmed {
		t.Error("a leader that hears no other member confirms a read")
	}
}
