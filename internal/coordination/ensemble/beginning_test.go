package ensemble

import (
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

type importer = func() (*znode.Machine, error)

// newBeginning makes an ensemble of empty directories, of which some members import a state.
func newBeginning(t *testing.T, imports map[znode.MemberID]importer, slow ...time.Duration) *steppedCluster {
	t.Helper()
	c := newSteppedCluster(t)
	c.config.InitLimit, c.config.TickTime = 5, time.Second
	c.imports = imports
	for _, c.slow = range slow {
	}
	for id := range znode.MemberID(3) {
		c.replaceDisk(id + 1)
	}
	for id := range znode.MemberID(3) {
		c.start(t, id+1)
	}
	return c
}

func hasImport(m *Stepped) bool { return hasSession(m, 1) && m.applier.machine.NodeCount() == 3 }

// TestOneImportIsEnough: the members without the state copy it from those with it.
func TestOneImportIsEnough(t *testing.T) {
	for _, who := range [][]znode.MemberID{{1}, {2}, {3}, {1, 3}, {1, 2, 3}} {
		imports := map[znode.MemberID]importer{}
		for _, id := range who {
			imports[id] = importing("x")
		}
		c := newBeginning(t, imports)
		c.awaitLeader(t)
		if !c.run(t, func() bool { return c.all(hasImport) }) {
			t.Errorf("import on %v: the members do not have the state", who)
		}
		if !BeganWith(c.members[0].log.Ensemble(), checksumOf(t, importing("x"))) {
			t.Errorf("import on %v: the ensemble's id does not show with which state it began", who)
		}
	}
}

func checksumOf(t *testing.T, load importer) uint64 {
	t.Helper()
	machine, err := load()
	must.NoError(t, err)
	return machine.Checksum()
}

// TestMembersWithoutTheStateDoNotBegin: the only member with the state dies before another one has
// copied it. The rest must wait for it, also after a restart.
func TestMembersWithoutTheStateDoNotBegin(t *testing.T) {
	c := newBeginning(t, map[znode.MemberID]importer{1: importing("x")})
	var waiting []func()
	c.carry = func(deliver func()) { waiting = append(waiting, deliver) }
	if !c.run(t, func() bool { return len(waiting) > 0 }) {
		t.Fatal("the state is not sent")
	}
	c.kill(1)
	c.carry = nil
	if c.run(t, func() bool { return c.leader() != nil }) {
		t.Fatal("an ensemble begins without the state")
	}
	c.start(t, 1)
	c.awaitLeader(t)
	if !c.run(t, func() bool { return c.all(hasImport) }) {
		t.Error("the members do not have the state")
	}
}

// TestImportCountsWhileItsSnapshotIsRead: member 1 has saved its import as a snapshot, but has not applied that yet.
// Members 2 and 3 get its first answer during that time, and must not elect a leader without the import.
func TestImportCountsWhileItsSnapshotIsRead(t *testing.T) {
	c := newBeginning(t, map[znode.MemberID]importer{1: importing("x")})
	heard := c.now.Add(time.Second)
	c.stalls = 1
	c.loses = func(from, _ znode.MemberID, label string) bool {
		return from == 1 && (c.now.Before(heard) || strings.HasPrefix(label, "Msg"))
	}
	if c.run(t, func() bool { return c.members[1].Serving() }) {
		t.Fatal("an ensemble begins without the state")
	}
	c.stalls, c.loses = 0, nil
	if !c.run(t, func() bool { return c.all(hasImport) }) {
		t.Error("the members do not have the state")
	}
}

// TestFoundStates: each member has the data of its old server. The latest epoch counts, then the last
// transaction; but not if the operator has chosen a state.
func TestFoundStates(t *testing.T) {
	after := func(last jute.Zxid) importer {
		return func() (*znode.Machine, error) {
			return znode.Import(&znode.Imported{ACL: jute.OpenACL}, []znode.SessionInfo{{ID: 1, TimeoutMs: 1_000_000, Password: testPassword}}, last)
		}
	}
	for _, test := range []struct {
		imports map[znode.MemberID]importer
		found   map[znode.MemberID]uint64
		want    importer
	}{
		{map[znode.MemberID]importer{1: after(5), 2: after(9), 3: after(7)}, map[znode.MemberID]uint64{1: 2, 2: 2, 3: 2}, after(9)},
		{map[znode.MemberID]importer{1: after(5), 2: after(9), 3: after(7)}, map[znode.MemberID]uint64{1: 3, 2: 2, 3: 2}, after(5)},
		{map[znode.MemberID]importer{1: after(5), 2: after(5)}, map[znode.MemberID]uint64{1: 1, 2: 1}, after(5)},
		{map[znode.MemberID]importer{1: after(5), 2: after(9), 3: after(7)}, map[znode.MemberID]uint64{1: 9, 2: 9}, after(7)},
	} {
		c := newSteppedCluster(t)
		c.imports, c.found = test.imports, test.found
		for id := range znode.MemberID(3) {
			c.replaceDisk(id + 1)
		}
		for id := range znode.MemberID(3) {
			c.start(t, id+1)
		}
		c.awaitLeader(t)
		if !BeganWith(c.members[0].log.Ensemble(), checksumOf(t, test.want)) || !c.run(t, func() bool { return c.all(func(m *Stepped) bool { return hasSession(m, 1) }) }) {
			t.Errorf("epochs %v: the ensemble began with another state", test.found)
		}
	}
}

// TestCopyFirst: members that were told to copy a state begin no ensemble without one.
func TestCopyFirst(t *testing.T) {
	copying := func() (*znode.Machine, error) { return nil, ErrCopyFirst }
	c := newBeginning(t, map[znode.MemberID]importer{1: copying, 2: copying, 3: copying})
	if c.run(t, func() bool { return c.leader() != nil }) {
		t.Fatal("an empty ensemble begins")
	}
	c.kill(3)
	c.imports[3] = importing("x")
	c.start(t, 3)
	c.awaitLeader(t)
	if !c.run(t, func() bool { return c.all(hasImport) }) {
		t.Error("the members do not have the state")
	}
}

// TestDifferentImports: no member begins, as long as it is not clear with which state.
func TestDifferentImports(t *testing.T) {
	c := newBeginning(t, map[znode.MemberID]importer{1: importing("x"), 3: importing("y")})
	c.run(t, func() bool { return c.members[0].Ended() && c.members[2].Ended() })
	for _, id := range []znode.MemberID{1, 3} {
		if m := c.members[id-1]; m.failure == nil || !strings.Contains(m.failure.Error(), "imports another state") {
			t.Errorf("member %d: %v", id, m.failure)
		}
	}
	if c.members[1].Serving() {
		t.Error("an ensemble has begun")
	}
}

// TestImportForAnEnsembleThatHasBegun: a member with a state to import joins an ensemble that began
// without it, and stops.
func TestImportForAnEnsembleThatHasBegun(t *testing.T) {
	c := newSteppedCluster(t)
	c.awaitLeader(t)
	c.replaceDisk(2)
	c.imports = map[znode.MemberID]importer{2: importing("x")}
	m := c.start(t, 2)
	c.run(t, m.Ended)
	if m.failure == nil || !strings.Contains(m.failure.Error(), "began without it") {
		t.Errorf("it stops with %v", m.failure)
	}
}

// TestReplacedDiskWithTheImport: a member that has lost its disk is given the state that the ensemble
// began with. It has forgotten what it had acknowledged since, so it must not vote.
func TestReplacedDiskWithTheImport(t *testing.T) {
	all := map[znode.MemberID]importer{1: importing("x"), 2: importing("x"), 3: importing("x")}
	c := newBeginning(t, all)
	leader := c.awaitLeader(t)
	id := leader.config.ID
	replaced, down := id%3+1, (id+1)%3+1
	c.kill(down)
	c.write(t, leader, 7)
	c.kill(id)
	c.replaceDisk(replaced)
	c.start(t, down)
	m := c.start(t, replaced)
	if c.run(t, func() bool { return c.leader() != nil }) {
		t.Fatal("a leader was elected that lacks an acknowledged write")
	}
	c.start(t, id)
	if !c.run(t, func() bool { return !m.Recovering() && c.leader() != nil && hasSession(m, 7) }) {
		t.Fatalf("the member does not recover: %+v", m.Status())
	}
}

// TestEnsemblesFromOneBackup have ids of their own, so that their members refuse each other.
func TestEnsemblesFromOneBackup(t *testing.T) {
	ids := map[uint64]bool{}
	for i := range 2 {
		c := newBeginning(t, map[znode.MemberID]importer{1: importing("x")}, time.Duration(i)*time.Hour)
		ids[c.awaitLeader(t).log.Ensemble()] = true
	}
	alone := func(now time.Time) uint64 {
		m, err := NewStepped(Config{Dir: "/data", FS: vfs.NewMem(), Import: importing("x")}, Surroundings{Now: func() time.Time { return now }, Wall: func() time.Time { return now }})
		must.NoError(t, err)
		return m.log.Ensemble()
	}
	ids[alone(time.Unix(1, 5))], ids[alone(time.Unix(2, 9))] = true, true
	if len(ids) != 4 {
		t.Errorf("four ensembles have the ids %v", ids)
	}
}

// TestLateImportNextToAnEmptyDisk: all were given a backup, and two have begun with it. One of those is down and the
// other has a new disk when the third starts for the first time.
func TestLateImportNextToAnEmptyDisk(t *testing.T) {
	c := newMachines()
	c.imports = map[znode.MemberID]importer{1: importing("x"), 2: importing("x"), 3: importing("x")}
	c.startWith(t, ids{1, 2, 3}, 1, 2)
	c.write(t, c.awaitLeader(t), 7)
	c.kill(1)
	c.replaceDisk(2)
	delete(c.imports, 2)
	c.startWith(t, ids{1, 2, 3}, 2, 3)
	if c.run(t, c.anyServes) {
		t.Fatal("a second ensemble begins with the backup")
	}
}

// TestCopyWithoutAMember: the operator has prepared a majority, and the third machine does not exist.
func TestCopyWithoutAMember(t *testing.T) {
	c := newMachines()
	c.imports = map[znode.MemberID]importer{1: importing("x"), 2: func() (*znode.Machine, error) { return nil, ErrCopyFirst }}
	c.startWith(t, ids{1, 2, 3}, 1, 2)
	c.awaitLeader(t)
	if !c.all(hasImport) {
		t.Error("the members do not have the state")
	}
}

// TestTwoListsBeginNoEnsemble: a majority of this list is prepared, and member 3 runs with another one.
func TestTwoListsBeginNoEnsemble(t *testing.T) {
	c, others := newMachines(), newMachines()
	c.imports = map[znode.MemberID]importer{1: importing("x"), 2: importing("x")}
	c.startWith(t, ids{1, 2, 3}, 1, 2)
	others.startWith(t, ids{1, 2, 3, 4, 5}, 3)
	if c.run(t, func() bool {
		for _, m := range c.members[:2] {
			if m.Check(others.members[2].Hello(m.config.ID)) == nil {
				t.Fatal("a member with another list is let in")
			}
		}
		return c.anyServes()
	}) {
		t.Fatal("an ensemble begins next to members with another list")
	}
	c.awaitLeader(t) // member 3 is stopped
}

// TestSingleServerLosesItsVote: it is to be an observer, or a participant without weight. The new members start first.
func TestSingleServerLosesItsVote(t *testing.T) {
	weights := map[znode.MemberID]memberlist.Seat{1: {Group: "1"}, 2: {Group: "1", Weight: 1}, 3: {Group: "1", Weight: 1}}
	for _, seats := range []map[znode.MemberID]memberlist.Seat{nil, weights} {
		c := newMachines()
		c.startWith(t, ids{1}, 1)
		c.write(t, c.awaitLeader(t), 1)
		c.kill(1)
		c.config.Observers, c.config.Seats, c.config.AwaitAll = ids{1}, seats, true
		c.startWith(t, ids{1, 2, 3}, 2, 3)
		if c.run(t, c.anyServes) {
			t.Fatal("an ensemble begins without its answer")
		}
		c.startWith(t, ids{1, 2, 3}, 1)
		if !c.run(t, c.haveVoters(2, 3)) || !hasSession(c.awaitLeader(t), 1) {
			t.Errorf("seats %v: the list is %v, or the data is gone", seats, c.members[0].members.roster())
		}
	}
}

// TestObserverHasTheLastCopy: the only voter has a new disk while its observer is down.
func TestObserverHasTheLastCopy(t *testing.T) {
	c := newMachines()
	c.config.AwaitAll = true
	c.config.Observers = ids{2}
	c.startWith(t, ids{1, 2}, 1, 2)
	c.write(t, c.awaitLeader(t), 1)
	c.kill(2)
	c.replaceDisk(1)
	if c.start(t, 1); c.run(t, c.anyServes) {
		t.Fatal("an empty ensemble begins")
	}
}

func TestFirstStartWithoutAnObserver(t *testing.T) {
	c := newMachines()
	c.config.Observers = ids{3}
	c.startWith(t, ids{1, 2, 3}, 1, 2)
	c.awaitLeader(t)
}
