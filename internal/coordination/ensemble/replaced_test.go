package ensemble

import (
	"os"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// replaceDisk stops a member and replaces its disk with an empty one.
func (c *steppedCluster) replaceDisk(id znode.MemberID) {
	if c.members[id-1] != nil {
		c.kill(id)
	}
	c.disks[id-1] = vfs.NewMem()
}

// Two members acknowledge a write while the third is down. One of them stops, and the other one's
// disk is replaced: together with the third, it would be a majority without the write.
func TestReplacedDiskDoesNotVote(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	id := leader.config.ID
	replaced, down := id%3+1, (id+1)%3+1
	c.write(t, leader, 1)
	c.kill(down)
	c.write(t, leader, 2)
	c.kill(id)
	c.replaceDisk(replaced)
	c.start(t, down)
	m := c.start(t, replaced)
	if c.run(t, func() bool { return c.leader() != nil }) {
		t.Fatal("a leader was elected that lacks an acknowledged write")
	}
	if !m.Recovering() {
		t.Fatal("the member does not know that it lost its state")
	}

	c.kill(replaced) // half-way
	m = c.start(t, replaced)
	c.start(t, id)
	if !c.run(t, func() bool { return !m.Recovering() && c.leader() != nil }) {
		t.Fatalf("the member is still recovering: %+v", m.Status())
	}
	for _, m := range c.members {
		if !hasSession(m, 2) {
			t.Errorf("member %d has lost an acknowledged write", m.config.ID)
		}
	}
	c.write(t, c.leader(), 3)
}

// A member has lost its disk, and its clock shows an earlier time than before. Its writes are still
// not treated as those of an earlier process, also after the next start.
func TestReplacedDiskWithASlowClock(t *testing.T) {
	c := newSteppedCluster(t)
	id := c.awaitLeader(t).config.ID%3 + 1
	c.write(t, c.members[id-1], 1)
	c.replaceDisk(id)
	c.slow = time.Hour
	m := c.start(t, id)
	if !c.run(t, func() bool { return !m.Recovering() && c.leader() != nil }) {
		t.Fatalf("the member does not recover: %+v", m.Status())
	}
	c.write(t, m, 2, 3)
	c.kill(id)
	m = c.start(t, id)
	c.write(t, m, 4, 5)
}

// Two of three disks are lost. The third member's state may lack what the other two had
// acknowledged, so no member starts before an operator lets a new ensemble begin with that state.
func TestTwoReplacedDisksNeedAHand(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	c.write(t, leader, 1)
	for _, id := range []znode.MemberID{1, 2} {
		c.replaceDisk(id)
	}
	for _, id := range []znode.MemberID{1, 2} {
		c.start(t, id)
	}
	if c.run(t, func() bool { return c.leader() != nil }) {
		t.Fatal("two members without their state elect a leader")
	}
	left := c.disks[2].Clone()
	copying := func() (*znode.Machine, error) { return nil, ErrCopyFirst }
	c.imports = map[znode.MemberID]importer{1: copying, 2: copying, 3: func() (*znode.Machine, error) { return ReadState(left, "/data") }}
	for id := range znode.MemberID(3) {
		c.replaceDisk(id + 1)
	}
	for id := range znode.MemberID(3) {
		c.start(t, id+1)
	}
	c.awaitLeader(t)
	if !c.run(t, func() bool { return c.all(func(m *Stepped) bool { return hasSession(m, 1) && !m.Recovering() }) }) {
		t.Fatal("the members do not get the state that was left")
	}
}

// The operator's word lets an ensemble that awaits all members begin without one. A third
// member that starts later looks like one with a replaced disk, so it recovers.
func TestFirstStartWithoutAMember(t *testing.T) {
	c := newSteppedCluster(t)
	c.config.InitLimit, c.config.TickTime, c.config.FirstStart = 5, time.Second, true
	c.config.AwaitAll = true
	for id := range znode.MemberID(3) {
		c.replaceDisk(id + 1)
	}
	c.start(t, 1)
	began := c.now
	c.start(t, 2)
	c.awaitLeader(t)
	if waited := c.now.Sub(began); waited < 5*time.Second {
		t.Errorf("the ensemble began without its third member after %v", waited)
	}
	m := c.start(t, 3)
	if !c.run(t, func() bool { return m.log.Ensemble() != 0 && !m.Recovering() && c.leader() != nil }) {
		t.Fatal("the third member does not join")
	}
	c.write(t, c.leader(), 1)
}

// All members get the id of the ensemble: through the log, through a snapshot, and in directories
// from before there were ids.
func TestEnsembleGetsOneID(t *testing.T) {
	c := newSteppedCluster(t, Config{SnapshotEntries: 5, KeepEntries: 1})
	first := c.awaitLeader(t).log.Ensemble()
	for id := range znode.MemberID(3) {
		if got := c.members[id].log.Ensemble(); got != first || got <= wal.UnnamedEnsemble {
			t.Errorf("member %d belongs to ensemble %d, the leader to %d", id+1, got, first)
		}
	}

	for id := range znode.MemberID(3) {
		c.kill(id + 1)
		f, err := c.disks[id].Create("/data/understudy-coordinator.json")
		must.NoError(t, err)
		old := strings.Replace(`{"format":1,"member":ID,"members":[1,2,3],"incarnation":1}`, "ID", string('1'+rune(id)), 1)
		if _, err := f.Write([]byte(old)); err != nil {
			t.Fatal(err)
		}
	}
	c.start(t, 1)
	c.start(t, 2)
	leader := c.awaitLeader(t)
	for id := range jute.SessionID(20) {
		c.write(t, leader, id+1)
	}
	m := c.start(t, 3) // by a snapshot, as the log has been compacted
	if !c.run(t, func() bool { return m.log.Ensemble() == leader.log.Ensemble() }) || leader.log.Ensemble() <= wal.UnnamedEnsemble {
		t.Errorf("the leader belongs to ensemble %d, a member that follows it to %d", leader.log.Ensemble(), m.log.Ensemble())
	}
}

// A leader that was disconnected from a member learns late that the member has restarted. The
// sessions that were attached since then have their connections.
func TestOldDeathDoesNotDisconnectNewSessions(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	restarted := leader.config.ID%3 + 1
	leader.StreamDown(restarted)
	leader.PeerStreamDown(restarted)
	c.run(t, func() bool { return !leader.loop.members.connected(restarted) })
	leader.Submit(znode.Request{Kind: znode.KindCreateSession, Session: 1, Password: make([]byte, 16), TimeoutMs: 60_000, GraceMs: 100, Owner: restarted}, nil)
	c.run(t, func() bool { return hasSession(leader, 1) })
	leader.PeerStreamUp(restarted, c.members[restarted-1].Incarnation()+1)
	disconnected := func() (lost bool) {
		leader.View(func(m *znode.Machine) {
			info, _ := m.Session(1)
			lost = info.ConnectionLost
		})
		return lost
	}
	if c.run(t, disconnected) {
		t.Error("the session lost its connection with a process that it was never attached to")
	}
}

// With two members, the other one has everything that was committed: no recovery is needed.
func TestReplacedDiskOfTwo(t *testing.T) {
	c := newCluster(t, 2)
	generation := c.leader().session(t, 1, longTimeout, 0)
	for id := range c.configs {
		c.write(c.leader(), generation, 10*int(id), 10*int(id)+5)
		c.kill(id)
		must.NoError(t, os.RemoveAll(c.configs[id].Dir))
		c.start(id)
		c.agree()
	}
}
