package ensemble

import (
	"slices"
	"testing"
	"time"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
)

// Majorities are counted among the voters, whatever other members there are.
func TestMajorities(t *testing.T) {
	for _, test := range []struct {
		voters, learners   int
		majority           int // the other voters that make one together with this member
		everyMajority      int // the other voters of which each majority has one
		othersCanReplaceIt bool
	}{
		{voters: 1, everyMajority: 1},
		{voters: 2, majority: 1, everyMajority: 1},
		{voters: 3, majority: 1, everyMajority: 2, othersCanReplaceIt: true},
		{voters: 4, majority: 2, everyMajority: 2, othersCanReplaceIt: true},
		{voters: 5, majority: 2, everyMajority: 3, othersCanReplaceIt: true},
		{voters: 3, learners: 2, majority: 1, everyMajority: 2, othersCanReplaceIt: true},
		{voters: 2, learners: 3, majority: 1, everyMajority: 1},
	} {
		config := Config{ID: 1, Peers: make(map[znode.MemberID]string)}
		for id := range test.voters + test.learners {
			config.Peers[znode.MemberID(id+1)] = ""
		}
		config.Observers = memberIDs(config.Peers)[test.voters:]
		m := newMembership(&config)
		others := m.others()
		slices.Reverse(others) // learners first: they must not count
		for n := range len(others) + 1 {
			has := func(id znode.MemberID) bool { return slices.Contains(others[:n], id) }
			voters := max(0, n-test.learners)
			if got := m.majority(has); got != (voters >= test.majority) {
				t.Errorf("%+v: majority with %d other voters: %v", test, voters, got)
			}
			if got := m.everyMajorityHas(has); got != (voters >= test.everyMajority) {
				t.Errorf("%+v: %d other voters are in every majority: %v", test, voters, got)
			}
		}
		if state := m.confState(); len(state.GetVoters()) != test.voters || len(state.GetLearners()) != test.learners {
			t.Errorf("%+v: raft is told %v", test, state)
		}
		if m.canReplace() != test.othersCanReplaceIt {
			t.Errorf("%+v: the others can replace this member's state: %v", test, m.canReplace())
		}
	}
}

// A member may use a new version of log entries once it has reached all others, and all can apply them.
func TestEntryVersionOfAll(t *testing.T) {
	m := newMembership(&Config{ID: 1, Peers: map[znode.MemberID]string{1: "", 2: "", 3: ""}})
	for _, step := range []struct {
		peer    znode.MemberID
		entries int
		want    int
	}{{2, 2, 0}, {3, 1, 1}, {3, 2, 2}} {
		m.link(step.peer).change(transport.LinkEvent{Peer: step.peer, Change: transport.LinkOutUp, Entries: step.entries}, time.Time{})
		m.link(step.peer).change(transport.LinkEvent{Peer: step.peer, Change: transport.LinkOutDown}, time.Time{})
		if got := m.entryVersion(); got != step.want {
			t.Errorf("after member %d came with version %d: %d, want %d", step.peer, step.entries, got, step.want)
		}
	}
	if got := newMembership(&Config{ID: 1, Peers: map[znode.MemberID]string{1: ""}}).entryVersion(); got != znode.BatchVersion {
		t.Errorf("alone: %d", got)
	}
}
