package ensemble

import (
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

func (r *recorder) untilEnded(t *testing.T, id jute.SessionID) {
	t.Helper()
	r.until(t, "a session ends", func() bool { return r.ended[id] })
}

func (n *node) alive(id jute.SessionID) (alive bool) {
	n.View(func(m *znode.Machine) { _, alive = m.Session(id) })
	return
}

// TestSilentSessionExpires opens two sessions with the same timeout, and sends heartbeats for one
// of them through a follower. Only the other one may expire.
func TestSilentSessionExpires(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newCluster(t, 3)
	m := c.follower()
	const timeout = 600 * time.Millisecond
	m.session(t, 1, timeout, 0)
	generation := m.session(t, 2, timeout, 0)
	if o := await(t, m.submit(create(2, generation, "/e", "", jute.FlagEphemeral))); o.Code != jute.OK {
		t.Fatal(o.Code)
	}
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		for tick := time.Tick(20 * time.Millisecond); ; {
			select {
			case <-tick:
				m.Touch(1)
			case <-stop:
				return
			}
		}
	}()
	m.untilEnded(t, 2)
	if !m.alive(1) {
		t.Error("the session expired in spite of heartbeats")
	}
	m.View(func(machine *znode.Machine) {
		if _, ok := machine.Exists("/e"); ok {
			t.Error("the ephemeral outlived its session")
		}
	})
	c.agree()
}

// TestHeartbeatsWaitForTheLeader: a member may lose sight of the leader, which stays in office and does
// not start the timeouts again. The heartbeats of that time must reach it.
func TestHeartbeatsWaitForTheLeader(t *testing.T) {
	m := &Member{}
	m.config.now = time.Now
	m.view.Store(&raftView{})
	s := newSessions(m)
	s.touch(1)
	s.report()
	if seen := s.collect(); len(seen) != 1 {
		t.Errorf("%d heartbeats are left, want 1", len(seen))
	}
}

// A lost connection does not shorten a session, whatever grace an older member has stored.
func TestSessionsOutlastTheirConnections(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	const timeout = 3 * time.Second
	began := c.now
	leader.Submit(znode.Request{
		Kind: znode.KindCreateSession, Session: 1, Password: testPassword, TimeoutMs: int32(timeout.Milliseconds()), GraceMs: 100, Owner: leader.config.ID,
	}, nil)
	leader.ConnectionLost(1, 1)
	if !c.run(t, func() bool { return hasSession(leader, 1) }) || !c.run(t, func() bool { return !hasSession(leader, 1) }) || c.now.Sub(began) < timeout {
		t.Errorf("the session lasts for %v", c.now.Sub(began))
	}
}

// TestDeadMembersConnectionsAreLost: all members learn that the connections of a dead one are lost,
// long before its sessions end.
func TestDeadMembersConnectionsAreLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	victim := c.leader()
	victim.session(t, 1, longTimeout, longTimeout)
	victim.session(t, 2, longTimeout, 0)
	c.kill(victim.config.ID)
	for _, m := range []*node{c.leader(), c.follower()} {
		m.until(t, "the loss is known", func() bool { return m.disconnected[1] })
		if m.disconnected[2] || !m.alive(1) {
			t.Errorf("lost connections: %v; session 1 is alive: %v", m.disconnected, m.alive(1))
		}
	}
}

// After a restart of the whole ensemble, no member takes the earlier connections for open.
func TestConnectionsEndWithTheEnsemble(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	for id := range znode.MemberID(3) {
		leader.Submit(znode.Request{
			Kind: znode.KindCreateSession, Session: jute.SessionID(id + 1), Password: testPassword, TimeoutMs: 600_000, GraceMs: 100, Owner: id + 1,
		}, nil)
	}
	c.write(t, leader, 4)
	for id := range znode.MemberID(3) {
		c.members[id].Abandon() // without evidence for the others
		c.members[id], c.disks[id] = nil, c.disks[id].Clone()
	}
	for id := range znode.MemberID(3) {
		c.start(t, id+1)
	}
	knows := func(m *Stepped) bool {
		lost := 0
		m.View(func(machine *znode.Machine) {
			for id := range jute.SessionID(4) {
				if info, _ := machine.Session(id + 1); info.ConnectionLost {
					lost++
				}
			}
		})
		return lost == 3
	}
	if !c.run(t, func() bool { return c.all(knows) }) {
		t.Error("the sessions with fast expiry, and only those, must have lost their connections")
	}
}

// TestMemberDiesBeforeItsSessionIsApplied: a member opens a session and dies, and the leader learns
// of the death before it has applied the session. The connection counts as lost nevertheless.
func TestMemberDiesBeforeItsSessionIsApplied(t *testing.T) {
	longtest.Slow(t)
	c := newCluster(t, 3)
	leader, victim := c.leader(), c.follower()
	leader.View(func(*znode.Machine) { // the leader applies nothing while this runs
		victim.session(t, 1, longTimeout, 100*time.Millisecond)
		c.kill(victim.config.ID)
		for known := false; !known; {
			handled := make(chan struct{})
			leader.events.Put(func(l *loop) {
				known = l.members.links[victim.config.ID].dead(l.now)
				leader.sessions.leadershipChanges.Put(func() { close(handled) })
			})
			<-handled
		}
	})
	leader.until(t, "the loss is known", func() bool { return leader.disconnected[1] })
}

func TestEmptyContainerIsReaped(t *testing.T) {
	c := newCluster(t, 1, func(config *Config) { config.ContainerCheckInterval = 50 * time.Millisecond })
	m := c.leader()
	generation := m.session(t, 1, longTimeout, 0)
	container := create(1, generation, "/c", "", jute.FlagContainer)
	container.Op = jute.OpCreateContainer
	remove := jute.PathVersionRequest{Path: "/c/x", Version: -1}
	for i, req := range []znode.Request{
		container, create(1, generation, "/c/x", "", 0),
		{Kind: znode.KindOp, Session: 1, Generation: generation, Op: jute.OpDelete, Body: remove.Append(nil)},
	} {
		if o := await(t, m.submit(req)); o.Code != jute.OK {
			t.Fatalf("step %d: %v", i, o.Code)
		}
	}
	m.until(t, "the container is removed", func() bool { return m.reaped == 1 })
}

// A large snapshot takes longer to load than an election.
func TestSessionsExpireThatALeaderLoadsAfterItsElection(t *testing.T) {
	c := newSteppedCluster(t)
	c.imports = map[znode.MemberID]func() (*znode.Machine, error){1: func() (*znode.Machine, error) {
		return znode.Import(&znode.Imported{ACL: jute.OpenACL}, []znode.SessionInfo{{ID: 1, TimeoutMs: 2000, Password: testPassword}}, 9)
	}}
	c.kill(1)
	m := c.start(t, 1)
	c.stalls = 1
	if !c.run(t, func() bool { return m.sessions.mu.clock != nil }) {
		t.Fatal("the member is not elected")
	}
	c.stalls = 0
	for _, count := range []int{1, 0} {
		if !c.run(t, func() bool { return m.applier.machine.SessionCount() == count }) {
			t.Fatalf("the leader never has %d sessions", count)
		}
	}
}
