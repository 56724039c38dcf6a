package ensemble

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// open submits the creation of a session that ends after five seconds without a heartbeat.
func (c *steppedCluster) open(m *Stepped, id jute.SessionID) {
	m.Submit(znode.Request{Kind: znode.KindCreateSession, Session: id, Password: make([]byte, 16), TimeoutMs: 5000, Owner: m.config.ID}, nil)
}

func hasSession(m *Stepped, id jute.SessionID) bool {
	_, ok := m.applier.machine.Session(id)
	return ok
}

// A leader whose disk hangs is replaced by a member whose disk answers. Writes and expiries
// continue. The member does not lead again before its disk answers.
func TestLeaderWithAHungDiskGivesWay(t *testing.T) {
	c := newSteppedCluster(t)
	old := c.awaitLeader(t)
	id := old.config.ID
	follower := c.members[id%3]
	c.hangs[id] = true
	c.open(follower, 1)
	led := func() bool { leads, _ := old.Leading(); return leads }
	if !c.run(t, func() bool { return !led() && hasSession(follower, 1) }) {
		t.Fatalf("the member with the hung disk leads: %v; the write is applied: %v", led(), hasSession(follower, 1))
	}
	if !c.run(t, func() bool { return !hasSession(follower, 1) }) {
		t.Fatal("a silent session does not expire")
	}

	c.hangs[id] = false
	c.write(t, c.awaitLeader(t), 2)
}

// A member whose disk hangs is not elected. The others would vote for it: in memory it has all
// entries, and heartbeats need no disk.
func TestMemberWithAHungDiskIsNotElected(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	_, term := leader.Leading()
	from := uint64(leader.config.ID)
	hung := c.members[from%3]
	to := uint64(hung.config.ID)
	c.hangs[hung.config.ID] = true
	c.open(leader, 1)
	if !c.run(t, hung.loop.disk.hung) {
		t.Fatal("the hung disk goes unnoticed")
	}
	hung.loop.step(&pb.Message{Type: pb.MsgTimeoutNow.Enum(), From: &from, To: &to, Term: &term})
	if c.run(t, func() bool { leads, _ := hung.Leading(); return leads }) {
		t.Error("a member leads whose disk hangs")
	}
}

// Where no disk answers in time, another leader would not help.
func TestSlowDisksEverywhereKeepTheLeader(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	_, term := leader.Leading()
	c.hangs = map[znode.MemberID]bool{1: true, 2: true, 3: true}
	c.open(leader, 1)
	ticks := 0
	c.run(t, func() bool { ticks++; return ticks > 1000 }) // five seconds
	clear(c.hangs)
	c.write(t, leader, 2)
	if leads, now := leader.Leading(); !leads || now != term {
		t.Fatalf("the leader of term %d was replaced in term %d", term, now)
	}
}

// Members whose disks hang send their clients away, so these cannot keep their sessions alive.
func TestSessionsOutliveHungDisksEverywhere(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	c.open(leader, 1)
	c.run(t, func() bool { return hasSession(leader, 1) })
	c.hangs = map[znode.MemberID]bool{1: true, 2: true, 3: true}
	c.open(leader, 2)
	leader.loop.serving.diskTimeout = 2 * diskHungTicks * raftTick
	if !c.run(t, func() bool { return !leader.loop.serving.on }) {
		t.Fatal("the leader still serves")
	}
	c.run(t, func() bool { return false }) // twice the session's timeout
	clear(c.hangs)
	if c.write(t, leader, 3); !hasSession(leader, 1) {
		t.Fatal("the session has expired while no member served")
	}
	if !c.run(t, func() bool { return !hasSession(leader, 1) }) {
		t.Error("the silent session does not expire afterwards")
	}
}

func TestElectionWaitsForAVoterWithASlowDisk(t *testing.T) {
	for _, write := range []time.Duration{1500 * time.Millisecond, 3 * time.Second} {
		for next := range znode.MemberID(2) {
			c := newSteppedCluster(t)
			old := c.awaitLeader(t)
			c.write(t, old, 1)
			slow, fast := c.members[(old.config.ID+next)%3], c.members[(old.config.ID+1-next)%3]
			c.kill(old.config.ID)
			began, ledSince := c.now, c.now
			settled := func() bool {
				if !slow.Work().Log {
					began = c.now
				}
				if c.hangs[slow.config.ID] = c.now.Sub(began) < write; !fast.loop.leads() {
					ledSince = c.now
				}
				return c.now.Sub(ledSince) > 2*write
			}
			for rounds := 1; !c.run(t, settled); rounds++ {
				if rounds == 6 {
					t.Fatalf("with writes of %v on member %d, there is no lasting leader by term %d", write, slow.config.ID, fast.loop.term)
				}
			}
		}
	}
}
