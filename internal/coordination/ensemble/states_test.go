package ensemble

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

type ids = []znode.MemberID

// newMachines makes five empty machines, on which nothing runs.
func newMachines() *steppedCluster {
	c := &steppedCluster{config: Config{TickTime: 200 * time.Millisecond}, now: time.Unix(1_700_000_000, 0), members: make([]*Stepped, 5)}
	for range c.members {
		c.disks = append(c.disks, vfs.NewMem())
	}
	return c
}

// startWith starts or restarts members with a list in their configuration.
func (c *steppedCluster) startWith(t *testing.T, list ids, who ...znode.MemberID) {
	t.Helper()
	c.adjust = func(config *Config) {
		config.Peers = map[znode.MemberID]string{}
		for _, id := range list {
			config.Peers[id] = ""
		}
	}
	for _, id := range who {
		if c.members[id-1] != nil {
			c.kill(id)
		}
		c.start(t, id)
	}
}

// begun returns machines on which an ensemble of these members has session 1.
func begun(t *testing.T, list ...znode.MemberID) *steppedCluster {
	t.Helper()
	c := newMachines()
	c.config.Joinable = true
	c.startWith(t, list, list...)
	c.write(t, c.awaitLeader(t), 1)
	return c
}

func peersOf(voters ...znode.MemberID) (list []roster.Peer) {
	for _, id := range voters {
		list = append(list, roster.Peer{ID: id, Role: roster.Voter})
	}
	return list
}

// reconfig orders a list at a member, and returns the outcome.
func (c *steppedCluster) reconfig(t *testing.T, m *Stepped, from Members, list []roster.Peer) (err error) {
	t.Helper()
	answered := false
	m.Reconfigure(from, list, func(outcome error) { err, answered = outcome, true })
	if !c.run(t, func() bool { return answered }) {
		t.Fatal("the reconfig is not answered")
	}
	return err
}

func (c *steppedCluster) change(t *testing.T, list []roster.Peer) {
	t.Helper()
	leader := c.awaitLeader(t)
	must.NoError(t, c.reconfig(t, leader, leader.Members(), list))
}

func (c *steppedCluster) awaitState(t *testing.T, id znode.MemberID, want state) *Stepped {
	t.Helper()
	m := c.members[id-1]
	if !c.run(t, func() bool { return m.loop.state() == want && m.Serving() == rulesByState[want].serves }) {
		t.Fatalf("member %d is %s and serves: %v; want %s", id, m.loop.state(), m.Serving(), want)
	}
	return m
}

func (c *steppedCluster) haveVoters(voters ...znode.MemberID) func() bool {
	return func() bool {
		return c.all(func(m *Stepped) bool {
			r := m.members.roster()
			return slices.Equal(r.Voters(), voters) && !r.Changing()
		})
	}
}

func (c *steppedCluster) anyServes() bool {
	return !c.all(func(m *Stepped) bool { return !m.Serving() })
}

// claim lets a member of another ensemble dial a member as one of its own.
func claim(m *Stepped) error {
	return m.Check(transport.Hello{
		Version: transport.HelloVersion, Purpose: transport.PurposeStream, Status: transport.HelloMembers, From: 5, To: m.config.ID,
		Ensemble: 99, Members: 1,
	}.Append(nil))
}

// TestStates leads member 3 into each state and out of it. In between it checks what the member reports, and
// that it neither serves nor is elected where it must not.
func TestStates(t *testing.T) {
	longtest.Slow(t)
	type step = func(*testing.T, *steppedCluster)
	add := func(t *testing.T, c *steppedCluster) { c.change(t, peersOf(1, 2, 3)) }
	shown := map[state]bool{}
	for _, test := range []struct {
		name  string
		first ids
		enter step
		state state
		mode  Mode
		ready bool
		leave step // to a participant
	}{
		{"single", nil, func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{3}, 3) }, stateAlone, ModeStandalone, true,
			func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{1, 2, 3}, 3, 1, 2) }},
		{"first start", nil, func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{1, 2, 3}, 3) }, stateEmpty, ModeLooking, false,
			func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{1, 2, 3}, 1) }},
		{"new disk", ids{1, 2, 3, 4, 5}, func(t *testing.T, c *steppedCluster) { c.kill(5); c.replaceDisk(3); c.start(t, 3) },
			stateCopying, ModeFollower, false, func(t *testing.T, c *steppedCluster) { c.start(t, 5) }},
		{"not added", ids{1, 2}, func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{1, 2, 3}, 3) }, stateGuest, ModeFollower, true, add},
		{"removed", ids{1, 2, 3}, func(t *testing.T, c *steppedCluster) { c.change(t, peersOf(1, 2)) }, stateGuest, ModeFollower, true, add},
		{"observer", ids{1, 2, 3}, func(t *testing.T, c *steppedCluster) {
			c.change(t, append(peersOf(1, 2), roster.Peer{ID: 3, Role: roster.Observer}))
		},
			stateObserving, ModeObserver, true, add},
		{"participant", ids{1, 2, 3}, func(*testing.T, *steppedCluster) {}, stateVoting, ModeFollower, true, func(*testing.T, *steppedCluster) {}},
		{"longer list", ids{3}, func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{1, 2, 3}, 3) }, stateGrowing, ModeLooking, false,
			func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{1, 2, 3}, 1, 2) }},
		{"joins a single one", ids{1}, func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{1, 2, 3}, 1, 3) }, stateJoining, ModeLooking, false,
			func(t *testing.T, c *steppedCluster) { c.startWith(t, ids{1, 2, 3}, 2) }},
		{"claimed", ids{3}, func(t *testing.T, c *steppedCluster) {
			c.startWith(t, ids{3}, 3)
			if claim(c.members[2]) == nil {
				t.Error("a member of another ensemble is let in")
			}
		}, stateContested, ModeLooking, false, func(t *testing.T, c *steppedCluster) {
			c.replaceDisk(3)
			c.startWith(t, ids{1, 2, 3}, 1, 2, 3)
		}},
	} {
		shown[test.state] = true
		t.Run(test.name, func(t *testing.T) {
			c := newMachines()
			if test.first != nil {
				c = begun(t, test.first...)
			}
			test.enter(t, c)
			m := c.awaitState(t, 3, test.state)
			if rulesByState[test.state].serves {
				c.awaitLeader(t)
			}
			mode := m.Status().Mode
			if ready, why := m.Ready(); ready != test.ready || why == "" || mode != test.mode && (mode != ModeLeader || test.state != stateVoting) {
				t.Errorf("mode %s, ready: %v, %q", mode, ready, why)
			}
			if lacks := m.Status().LacksVote; lacks != (test.state == stateGuest || test.state == stateCopying) {
				t.Errorf("it lacks its vote: %v", lacks)
			}
			if len(m.members.otherVoters()) > 0 {
				checkWithoutLeader(t, c, m)
			}
			test.leave(t, c)
			c.awaitState(t, 3, stateVoting)
		})
	}
	if len(shown) != len(rulesByState) {
		t.Errorf("only %v are tested", shown)
	}
}

// checkWithoutLeader lets only the frames of elections through, and then none of member 3.
func checkWithoutLeader(t *testing.T, c *steppedCluster, m *Stepped) {
	t.Helper()
	votes := m.loop.rules().votes
	c.loses = func(from, _ znode.MemberID, label string) bool {
		if from == m.config.ID && strings.Contains(label, "Vote") && !votes {
			t.Errorf("it sends %s", label)
		}
		return label != "MsgPreVote"
	}
	if !c.run(t, func() bool { return !m.Serving() }) || c.run(t, m.Serving) {
		t.Error("it serves without a leader")
	}
	if ready, _ := m.Ready(); ready || !m.LeaderlessFor(time.Second) {
		t.Error("it does not know that it has no leader")
	}
	c.loses = nil
}

// TestSessionIsOutlastedBeforeServingEnds: a short session ends on the others sooner than a member gives up.
func TestSessionIsOutlastedBeforeServingEnds(t *testing.T) {
	c := begun(t, 1, 2, 3)
	leaderless := func(m *Stepped) bool { return m.LeaderlessFor(time.Second) }
	if c.run(t, func() bool { return slices.ContainsFunc(c.members[:3], leaderless) }) {
		t.Fatal("a member with a leader reports none")
	}
	c.loses = func(_, _ znode.MemberID, _ string) bool { return true }
	if !c.run(t, func() bool { return c.all(leaderless) }) || !c.all((*Stepped).Serving) {
		t.Error("the sessions are served until the members give up")
	}
}

// TestNoEnsembleBeginsNextToASingleServer grows it with the new members first, while it is down.
func TestNoEnsembleBeginsNextToASingleServer(t *testing.T) {
	c := newMachines()
	c.config.AwaitAll = true
	c.startWith(t, ids{1}, 1)
	c.write(t, c.awaitLeader(t), 1)
	c.kill(1)
	c.startWith(t, ids{1, 2, 3}, 2, 3)
	if c.run(t, c.anyServes) {
		t.Fatal("two empty members begin an ensemble")
	}
	c.start(t, 1)
	if !c.run(t, c.haveVoters(1, 2, 3)) || !c.run(t, func() bool { return c.all(func(m *Stepped) bool { return hasSession(m, 1) }) }) {
		t.Error("the ensemble does not have the single server's data")
	}
}

// TestTwoSingleServers: each has data of its own, and both are configured as members next to an empty one.
func TestTwoSingleServers(t *testing.T) {
	c := newMachines()
	for _, id := range (ids{1, 2}) {
		c.startWith(t, ids{id}, id)
		c.write(t, c.awaitLeader(t), jute.SessionID(id))
		c.kill(id)
	}
	c.startWith(t, ids{1, 2, 3}, 2, 3)
	if c.run(t, c.anyServes) {
		t.Fatal("an ensemble begins without an answer of member 1")
	}
	c.loses = func(from, to znode.MemberID, _ string) bool { return from != 3 && to != 3 } // they refuse each other
	c.start(t, 1)
	if c.members[0].Check(c.members[1].Hello(1)) == nil {
		t.Error("a server with data and without an id accepts a member of another ensemble")
	}
	if c.run(t, c.anyServes) || hasSession(c.members[2], 1) || c.members[2].Ended() {
		t.Errorf("member 3 is %s, with the list %v", c.members[2].loop.state(), c.members[2].members.roster())
	}
}

// TestClaimIsNotForgotten: a member that lists only itself has lost its disk and its note, and began an ensemble
// before the others reached it. They are then down, or cut off.
func TestClaimIsNotForgotten(t *testing.T) {
	c := begun(t, 1)
	c.startWith(t, ids{1}, 1) // how it began must outlast the process
	if claim(c.members[0]) == nil {
		t.Fatal("a member of another ensemble is let in")
	}
	c.awaitState(t, 1, stateContested)
	if c.run(t, c.anyServes) {
		t.Error("it serves when the claims end")
	}
	c.startWith(t, ids{1}, 1)
	if c.run(t, c.anyServes) {
		t.Error("it serves after a restart")
	}
	if !wal.WasAlone(c.disks[0], "/data") {
		t.Error("its directory counts as that of a member of several")
	}
	c.startWith(t, ids{1, 2}, 1, 2)
	if c.run(t, func() bool { return c.members[0].members.votes(2) }) {
		t.Error("it grows")
	}
	c.kill(2)
	if c.startWith(t, ids{1}, 1); c.run(t, c.anyServes) {
		t.Error("it serves after its lines were edited, and put back")
	}
	c.config.FirstStart = true
	c.startWith(t, ids{1}, 1)
	c.awaitState(t, 1, stateVoting)
}

// TestWhoContests: the machine of a member of an ensemble gets a single server of its own.
func TestWhoContests(t *testing.T) {
	old := begun(t, 1, 2, 3)
	old.change(t, peersOf(1, 2))
	old.awaitState(t, 3, stateGuest)
	for _, test := range []struct {
		name             string
		from, to         znode.MemberID
		chosen, contests bool
	}{
		{"a voter dials a member", 1, 2, false, true},
		{"the operator has chosen the state", 1, 2, true, false},
		{"a removed member dials", 3, 2, false, false},
		{"a removed member is dialled", 1, 3, false, false},
	} {
		c := newMachines()
		c.config.Joinable, c.config.Chosen, c.now = true, test.chosen, old.now
		c.startWith(t, ids{test.to}, test.to)
		m := c.awaitLeader(t)
		if m.Check(old.members[test.from-1].Hello(test.to)) == nil {
			t.Errorf("%s: a member of another ensemble is let in", test.name)
		}
		if stops := c.run(t, func() bool { return !m.Serving() }); stops != test.contests {
			t.Errorf("%s: it stops serving: %v", test.name, stops)
		}
	}
}

// TestOlderCopyOfASoleVoter: the first member gets back its directory from before the ensemble grew.
func TestOlderCopyOfASoleVoter(t *testing.T) {
	c := begun(t, 1)
	c.kill(1)
	older := c.disks[0].Clone()
	c.startWith(t, ids{1}, 1)
	c.startWith(t, ids{1, 2, 3}, 2, 3)
	c.change(t, peersOf(1, 2, 3))
	config := c.members[0].config
	note, _ := c.members[0].Note()
	around := c.members[0].around
	for _, id := range (ids{1, 2, 3}) {
		c.kill(id)
	}

	config.FS, config.Notes = older.Clone(), [][]byte{note}
	if _, err := NewStepped(config, around); !strings.Contains(fmt.Sprint(err), "is an older copy") {
		t.Errorf("with its note, it starts: %v", err)
	}

	c.disks[0] = older
	c.startWith(t, ids{1}, 1)
	c.awaitLeader(t)
	c.loses = func(from, to znode.MemberID, label string) bool { // the others refuse it (lineage.go)
		return from == 1 || to == 1 && strings.HasPrefix(label, "Msg")
	}
	c.startWith(t, ids{1, 2, 3}, 2, 3)
	c.awaitState(t, 1, stateContested)
	c.kill(2)
	c.kill(3)
	if c.startWith(t, ids{1}, 1); c.run(t, c.anyServes) {
		t.Error("it serves again after a restart")
	}
}

// TestSoleVoterListensForItsEnsemble: the first attempts of the others time out, as its machine was down.
func TestSoleVoterListensForItsEnsemble(t *testing.T) {
	c := begun(t, 1)
	c.startWith(t, ids{1, 2, 3}, 2, 3)
	c.change(t, peersOf(1, 2, 3))
	c.replaceDisk(1)
	reachedAt := c.now.Add(2 * transport.DialTimeout)
	c.loses = func(from, to znode.MemberID, _ string) bool { return (from == 1 || to == 1) && c.now.Before(reachedAt) }
	c.startWith(t, ids{1}, 1)
	if m := c.awaitState(t, 1, stateVoting); !hasSession(m, 1) {
		t.Error("it has begun an empty ensemble")
	}
}

// TestOneFoundStateIsNoMajority: the missing server of Apache ZooKeeper may have more than the one that is there.
func TestOneFoundStateIsNoMajority(t *testing.T) {
	c := newMachines()
	c.imports, c.found = map[znode.MemberID]importer{1: importing("x")}, map[znode.MemberID]uint64{1: 1}
	c.startWith(t, ids{1, 2, 3}, 1, 2)
	if c.run(t, c.anyServes) {
		t.Fatal("an ensemble begins with the data of one of three servers")
	}
	c.imports[2], c.found[2] = importing("x"), 1
	c.startWith(t, ids{1, 2, 3}, 2)
	c.awaitLeader(t)
}

// TestOnlyVoterWithAnEmptyDisk: only a member without a vote knows that the ensemble has begun.
func TestOnlyVoterWithAnEmptyDisk(t *testing.T) {
	c := begun(t, 1, 2)
	c.change(t, peersOf(1))
	c.awaitState(t, 2, stateGuest)
	c.replaceDisk(1)
	c.startWith(t, ids{1}, 1)
	if m := c.members[0]; !c.run(t, m.Ended) || !errors.Is(m.failure, errIrreplaceable) {
		t.Errorf("it is %s: %v", m.loop.state(), m.failure)
	}
}

// TestFilesAfterAReconfig: an edited configuration may be older than a reconfig.
func TestFilesAfterAReconfig(t *testing.T) {
	c := begun(t, 1, 2)
	roll := func(list ids, who ...znode.MemberID) {
		for _, id := range who {
			c.startWith(t, list, id)
			c.awaitLeader(t)
		}
	}
	roll(ids{1, 2, 3, 4, 5}, 3, 4, 5)
	c.change(t, peersOf(1, 2, 4))
	roll(ids{1, 2, 3}, 1, 2)
	if c.run(t, func() bool { return !c.haveVoters(1, 2, 4)() && c.members[0].members.votes(3) }) {
		t.Fatal("a restart undoes the reconfig")
	}
	roll(ids{1, 2, 4}, 1, 2)
	roll(ids{1, 2, 3, 4, 5}, 1, 2)
	if !c.run(t, c.haveVoters(1, 2, 3, 4, 5)) {
		t.Fatal("files that have caught up with the reconfig do not count")
	}
	roll(ids{3, 4, 5}, 3, 4, 5)
	if !c.run(t, c.haveVoters(3, 4, 5)) {
		t.Error("the files of later members do not count")
	}
}

func TestAddWhileAMemberIsDead(t *testing.T) {
	c := begun(t, 1, 2, 3)
	c.kill(3)
	leader := c.awaitLeader(t)
	err := c.reconfig(t, leader, leader.Members(), peersOf(1, 2, 3, 4))
	if !errors.Is(err, jute.NewConfigNoQuorum) || !strings.Contains(fmt.Sprint(err), "server.3 is not connected to the leader; server.4 is not") {
		t.Errorf("before the new member runs: %v", err)
	}
	c.startWith(t, ids{1, 2, 3, 4}, 4)
	c.awaitState(t, 4, stateGuest)
	c.change(t, peersOf(1, 2, 3, 4))
}

// TestReconfigLosesItsPermission: the ACL changes while the order waits for its new member.
func TestReconfigLosesItsPermission(t *testing.T) {
	c := begun(t, 1)
	m := c.members[0]
	from := m.Members()
	stat, _ := m.applier.machine.Exists(jute.ConfigPath)
	from.ACLVersion = &stat.Aversion
	var outcome error
	m.Reconfigure(from, peersOf(1, 2), func(err error) { outcome = err })
	c.run(t, func() bool { return m.loop.changes.reconfigs.taken.open })
	session, _ := m.applier.machine.Session(1)
	revoke := jute.SetACLRequest{Path: jute.ConfigPath, ACL: jute.OpenACL, Version: -1}
	m.Submit(znode.Request{
		Kind: znode.KindOp, Session: 1, Generation: session.Generation, Op: jute.OpSetACL, Body: revoke.Append(nil), Auth: []jute.ID{{Scheme: "super"}},
	}, nil)
	c.startWith(t, ids{1, 2}, 2)
	if c.run(t, func() bool { return outcome != nil }); !errors.Is(outcome, jute.NoAuth) || m.members.votes(2) {
		t.Errorf("the outcome is %v, and the list %v", outcome, m.members.roster())
	}
}

// TestShrinkToTwoWithALostDisk replaces a disk at each moment of the change.
func TestShrinkToTwoWithALostDisk(t *testing.T) {
	longtest.Slow(t)
	for moment := range 40 {
		c := begun(t, 1, 2, 3)
		leader := c.leader()
		lost := znode.MemberID(1 + moment%2)
		c.latency = 5 * time.Millisecond
		c.write(t, leader, 2)
		leader.Reconfigure(leader.Members(), peersOf(1, 2), func(error) {})
		steps := moment / 2 * 2
		c.run(t, func() bool { steps--; return steps < 0 })
		c.replaceDisk(lost)
		m := c.start(t, lost)
		if !c.run(t, func() bool {
			return c.leader() != nil && !m.Recovering() && !m.members.roster().Changing() && hasSession(m, 2)
		}) {
			t.Fatalf("moment %d: member %d is %s, with the list %v", moment, lost, m.loop.state(), m.members.roster())
		}
	}
}

// TestGrowFromOneWithALostDisk replaces the first member's disk at each moment of the change. The ensemble continues if
// the second member has the entry that ends the change. Otherwise the first one stops, and says why.
func TestGrowFromOneWithALostDisk(t *testing.T) {
	longtest.Slow(t)
	outcomes := map[bool]int{}
	for moment := range 100 {
		c := begun(t, 1)
		leader := c.leader()
		c.startWith(t, ids{1, 2}, 2)
		second := c.awaitState(t, 2, stateGuest)
		c.latency = 5 * time.Millisecond
		leader.Reconfigure(leader.Members(), peersOf(1, 2), func(error) {})
		steps := moment
		c.run(t, func() bool { steps--; return steps < 0 })
		c.frames = nil
		c.replaceDisk(1)
		c.run(t, func() bool { return second.loop.leader == 0 })
		list := second.members.roster()
		hasEnd := list.Votes(2) && (!list.Changing() || second.log.MembersEntry() > list.Index)
		m := c.start(t, 1)
		if steps = moment % 50 * 4; hasEnd { // a restart at some moment of the recovery
			c.run(t, func() bool { steps--; return steps < 0 })
			c.kill(1)
			m = c.start(t, 1)
		}
		c.run(t, func() bool { return m.Ended() || c.leader() != nil && !m.Recovering() && c.haveVoters(1, 2)() })
		if hasEnd && (c.leader() == nil || !hasSession(m, 1)) || !hasEnd && !errors.Is(m.failure, errIrreplaceable) {
			t.Errorf("moment %d: member 1 is %s, with the list %v and the error %v", moment, m.loop.state(), m.members.roster(), m.failure)
		}
		outcomes[hasEnd]++
	}
	if len(outcomes) < 2 {
		t.Errorf("the moments do not span the change: %v", outcomes)
	}
}

// An operator stops a member as soon as the list no longer shows it.
func TestALeavingMemberIsShownWhileItsVoteCounts(t *testing.T) {
	c := begun(t, 1, 2, 3)
	leader := c.leader()
	c.latency = 5 * time.Millisecond
	leader.Reconfigure(leader.Members(), peersOf(1, 2), func(error) {})
	m := c.members[0]
	if !c.run(t, func() bool { return m.Members().Changing }) || len(m.Members().Leaving) != 1 || m.Members().Leaving[0].ID != 3 {
		t.Fatalf("during the change: %+v", m.Members())
	}
	if !c.run(t, func() bool { return !m.Members().Changing }) || len(m.Members().Leaving) > 0 {
		t.Errorf("after it: %+v", m.Members())
	}
}

// TestRecoveringMemberElectsTheMostRecentLog: member 1 lacks an entry that 2 and 3 have committed. 2 loses its
// disk, and no leader is elected without it.
func TestRecoveringMemberElectsTheMostRecentLog(t *testing.T) {
	c := begun(t, 1, 2, 3)
	for c.leader().config.ID != 3 {
		c.leader().loop.node.TransferLeader(3)
		c.run(t, func() bool { return c.leader() == c.members[2] })
	}
	leader := c.members[2]
	c.loses = func(_, to znode.MemberID, label string) bool { return to == 1 && label == "MsgApp" }
	leader.Submit(znode.Request{Kind: znode.KindCreateSession, Session: 2, Password: testPassword, TimeoutMs: 1_000_000, Owner: 3}, nil)
	c.run(t, func() bool { return hasSession(leader, 2) })
	leader.loop.changes.propose(leader.loop.changes.begin(leader.members.roster(), peersOf(1, 2)))
	if !c.run(t, func() bool { return c.members[0].members.roster().Changing() }) || hasSession(c.members[0], 2) {
		t.Fatal("member 1 is not behind in the middle of the change")
	}
	c.replaceDisk(2)
	c.kill(3)
	c.loses = func(from, _ znode.MemberID, label string) bool { return from == 3 && label == "MsgPreVote" }
	c.start(t, 2)
	c.start(t, 3)
	if c.run(t, func() bool { leads, _ := c.members[0].Leading(); return leads }) {
		t.Fatal("member 1 is elected")
	}
	c.loses = nil
	if !c.run(t, func() bool {
		return c.haveVoters(1, 2)() && c.all(func(m *Stepped) bool { return hasSession(m, 2) && !m.Ended() })
	}) {
		t.Error("the change does not end, or the entry is lost")
	}
}

// TestEditIsTakenBack: member 3 never ran with the longer list.
func TestEditIsTakenBack(t *testing.T) {
	c := begun(t, 1, 2, 3)
	c.startWith(t, ids{1, 2, 3, 4, 5}, 4, 5)
	for _, list := range []ids{{1, 2, 3, 4, 5}, {1, 2, 3}} {
		for _, id := range (ids{1, 2}) {
			c.awaitLeader(t)
			c.startWith(t, list, id)
		}
		if !c.run(t, c.haveVoters(list...)) {
			t.Fatalf("the list is %v, not %v", c.members[0].members.roster(), list)
		}
	}
}

// TestOldFilesChangeNothing: most members get a new disk and the file from before the last change.
func TestOldFilesChangeNothing(t *testing.T) {
	longtest.Slow(t)
	c := begun(t, 1, 2, 3)
	c.startWith(t, ids{1, 2, 3, 4, 5}, 4, 5)
	c.awaitLeader(t)
	for _, id := range (ids{1, 2}) {
		c.startWith(t, ids{1, 2, 3, 4, 5}, id)
		c.awaitLeader(t)
	}
	c.run(t, c.haveVoters(1, 2, 3, 4, 5))
	for _, id := range (ids{1, 2, 3}) {
		c.startWith(t, ids{3, 4, 5}, id+2)
		c.awaitLeader(t)
	}
	c.run(t, c.haveVoters(3, 4, 5))
	for _, id := range (ids{4, 5}) {
		c.replaceDisk(id)
		c.startWith(t, ids{1, 2, 3, 4, 5}, id)
		c.awaitState(t, id, stateVoting)
	}
	if last := c.haveVoters(3, 4, 5); c.run(t, func() bool { return !last() }) {
		t.Errorf("the list is %v", c.members[2].members.roster())
	}
}

// A snapshot may replace the entry of a list as soon as that is applied.
func TestAppliedListIsStored(t *testing.T) {
	c := begun(t, 1, 2, 3)
	c.change(t, peersOf(1, 2))
	leader := c.awaitLeader(t)
	index := leader.loop.members.roster().Index
	if !c.run(t, func() bool { return leader.applier.applied.Load() >= index }) || leader.keeps.Load() <= index {
		t.Errorf("the list of entry %d is not stored; the next one to store is %d", index, leader.keeps.Load())
	}
}

// TestOldLinesAreNotDialled: the machine of a removed member may get an ensemble of its own.
func TestOldLinesAreNotDialled(t *testing.T) {
	c := begun(t, 1, 2, 3)
	c.change(t, peersOf(1, 2))
	c.kill(3)
	m := c.members[0]
	reached := &reachedMembers{carrier: m.carrier}
	m.carrier = reached
	for range 2 {
		c.run(t, func() bool { return len(m.members.ids()) == 2 })
	}
	if _, dialled := reached.last[3]; dialled || len(reached.last) != 1 {
		t.Errorf("it dials %v, with the list %v", reached.last, m.members.roster())
	}
}

type reachedMembers struct {
	carrier
	last map[znode.MemberID]string
}

func (r *reachedMembers) Reach(addresses map[znode.MemberID]string) {
	r.last = addresses
	r.carrier.Reach(addresses)
}

// TestSingleServerWithAGuest: a reconfig has removed the other member, which is still a guest. Later it returns.
func TestSingleServerWithAGuest(t *testing.T) {
	c := begun(t, 1, 2)
	c.change(t, peersOf(1))
	c.awaitState(t, 2, stateGuest)
	config, around := c.members[1].config, c.members[1].around
	c.kill(2)
	config.Peers, config.Joinable, config.FS = nil, false, c.disks[1].Clone()
	if _, err := NewStepped(config, around); !strings.Contains(fmt.Sprint(err), "belongs to an ensemble of the members") {
		t.Errorf("the guest starts alone: %v", err)
	}
	c.config.Joinable = false
	c.startWith(t, ids{1}, 1)
	c.write(t, c.awaitState(t, 1, stateAlone), 2)
	c.startWith(t, ids{1, 2}, 1, 2)
	if !c.run(t, func() bool { return c.haveVoters(1, 2)() && hasSession(c.members[1], 2) }) {
		t.Errorf("it does not grow again: %v", c.members[0].members.roster())
	}
}

// TestNoVoteBeforeTheData: members 4 and 5 still copy when the list is to change. Then an old member dies.
func TestNoVoteBeforeTheData(t *testing.T) {
	longtest.Slow(t)
	for _, byLines := range []bool{true, false} {
		c, all := begun(t, 1, 2, 3), ids{1, 2, 3, 4, 5}
		c.loses = func(_, to znode.MemberID, label string) bool { return to > 3 && label == "MsgApp" }
		c.startWith(t, all, 4, 5)
		if byLines {
			c.startWith(t, all, 1, 2)
		}
		if c.run(t, func() bool { return c.members[0].members.votes(4) }) {
			t.Fatal("the lines give a vote to a member without data")
		}
		if m := c.members[0]; !byLines {
			err := c.reconfig(t, m, m.Members(), peersOf(all...))
			if !errors.Is(err, jute.NewConfigNoQuorum) || !strings.Contains(fmt.Sprint(err), "server.4 still copies the state; server.5 still") {
				t.Fatalf("the reconfig: %v", err)
			}
		}
		c.kill(3)
		c.loses = nil
		c.write(t, c.awaitLeader(t), 2)
		if !byLines {
			c.change(t, peersOf(all...))
		}
		if !c.run(t, c.haveVoters(all...)) {
			t.Errorf("the list is %v", c.members[0].members.roster())
		}
	}
}
