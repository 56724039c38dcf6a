package ensemble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// steppedCluster runs three members on one goroutine: each part in turn. Frames arrive immediately.
type steppedCluster struct {
	now     time.Time
	latency time.Duration // of each frame
	members []*Stepped    // by id, from 1; nil: it does not run
	disks   []*vfs.Mem
	hangs   map[znode.MemberID]bool                          // members whose disks do not answer
	stalls  znode.MemberID                                   // the member that applies nothing
	config  Config                                           // of all members, without their ids
	adjust  func(*Config)                                    // changes that of a member that starts
	loses   func(from, to znode.MemberID, label string) bool // frames; nil: none
	carry   func(deliver func())                             // delivers a snapshot; nil: immediately
	imports map[znode.MemberID]func() (*znode.Machine, error)
	found   map[znode.MemberID]uint64 // epochs of imports that were found
	slow    time.Duration             // how much the wall clock of a member that starts is slow
	frames  []steppedFrame            // in flight
	trace   []string
}

type steppedFrame struct {
	due     time.Time
	deliver func()
}

func newSteppedCluster(t *testing.T, config ...Config) *steppedCluster {
	t.Helper()
	c := &steppedCluster{config: append(config, Config{})[0], now: time.Unix(1_700_000_000, 0), members: make([]*Stepped, 3), hangs: map[znode.MemberID]bool{}}
	for range c.members {
		c.disks = append(c.disks, vfs.NewMem())
	}
	for id := range znode.MemberID(3) {
		c.start(t, id+1)
	}
	return c
}

// start starts a member on its disk and connects it.
func (c *steppedCluster) start(t *testing.T, id znode.MemberID) *Stepped {
	t.Helper()
	config, slow := c.config, c.slow
	config.ID, config.Peers, config.Dir, config.FS = id, map[znode.MemberID]string{1: "", 2: "", 3: ""}, "/data", c.disks[id-1]
	config.Import = c.imports[id]
	if c.adjust != nil {
		c.adjust(&config)
	}
	if epoch, found := c.found[id]; found {
		config.Found = func() (uint64, bool) { return epoch, true }
	}
	s, err := NewStepped(config, Surroundings{
		SegmentBytes: config.segmentBytes,
		SendSnapshot: func(to znode.MemberID, frame, file []byte, done func(error)) {
			c.trace = append(c.trace, fmt.Sprintf("%d->%d snapshot", id, to))
			deliver := func() { c.members[to-1].ReceiveSnapshot(id, frame, file, done) }
			if c.carry != nil {
				c.carry(deliver)
			} else {
				deliver()
			}
		},
		Now: func() time.Time { return c.now }, Wall: func() time.Time { return c.now.Add(-slow) },
		Send: func(to znode.MemberID, frame []byte, label string) bool {
			if c.members[to-1] == nil {
				return false
			}
			c.trace = append(c.trace, fmt.Sprintf("%d->%d %s", id, to, label))
			c.frames = append(c.frames, steppedFrame{c.now.Add(c.latency), func() {
				if c.members[to-1] == nil || c.loses != nil && c.loses(id, to, label) {
					return
				}
				if err := c.members[to-1].Receive(id, frame); err != nil {
					t.Errorf("frame %s from %d to %d: %v", label, id, to, err)
				}
			}})
			return true
		},
	})
	must.NoError(t, err)
	c.members[id-1] = s
	for _, peer := range c.members {
		if peer != nil && peer != s {
			s.StreamUp(peer.config.ID, peer.Incarnation(), s.Incarnation())
			s.PeerStreamUp(peer.config.ID, peer.Incarnation())
			peer.StreamUp(id, s.Incarnation(), s.Incarnation())
			peer.PeerStreamUp(id, s.Incarnation())
		}
	}
	return s
}

// kill ends a member as kill -9 would: the others' streams end, and its address refuses.
func (c *steppedCluster) kill(id znode.MemberID) {
	c.members[id-1].Abandon()
	c.members[id-1] = nil
	c.disks[id-1] = c.disks[id-1].Clone()
	for _, peer := range c.members {
		if peer != nil {
			peer.StreamDown(id)
			peer.PeerStreamDown(id)
			peer.Refused(id)
		}
	}
}

// run lets all members work until a condition holds. It returns false if that takes more than ten
// seconds.
func (c *steppedCluster) run(t *testing.T, until func() bool) bool {
	for step := range 2000 {
		c.now = c.now.Add(raftTick / 10)
		for _, m := range c.members {
			if m == nil {
				continue
			}
			m.Round(step%10 == 0)
			m.Sessions()
			hangs, stalls := c.hangs[m.config.ID], c.stalls == m.config.ID
			rests := func() bool { w := m.Work(); w.Log, w.Apply = w.Log && !hangs, w.Apply && !stalls; return w == Work{} }
			for turns := 0; !rests(); turns++ {
				if turns > 1000 {
					t.Fatalf("the member does not come to rest: %+v", m.Work())
				}
				m.Round(false)
				if !hangs {
					m.WriteLog()
				}
				if !stalls {
					m.Apply()
				}
				m.Sessions()
				m.AnnounceServing()
				m.ContinueAsync(0)
			}
		}
		frames := c.frames
		c.frames = nil
		for _, f := range frames {
			if f.due.After(c.now) {
				c.frames = append(c.frames, f)
				continue
			}
			f.deliver()
		}
		if until() {
			return true
		}
	}
	return false
}

// leader returns the leader, if all running members serve clients and agree on it, or nil.
func (c *steppedCluster) leader() (leader *Stepped) {
	for _, m := range c.members {
		if m == nil || m.Ended() {
			continue
		}
		id := m.view.Load().leader
		if !m.Serving() || id == 0 || c.members[id-1] == nil || leader != nil && leader.config.ID != id {
			return nil
		}
		leader = c.members[id-1]
	}
	return leader
}

func (c *steppedCluster) awaitLeader(t *testing.T) *Stepped {
	t.Helper()
	if !c.run(t, func() bool { return c.leader() != nil }) {
		t.Fatal("no member was elected in ten seconds")
	}
	return c.leader()
}

// write creates sessions through a member, one at a time, and waits until all members have applied
// them.
func (c *steppedCluster) write(t *testing.T, m *Stepped, sessions ...jute.SessionID) {
	t.Helper()
	for _, id := range sessions {
		m.Submit(znode.Request{Kind: znode.KindCreateSession, Session: id, Password: make([]byte, 16), TimeoutMs: 1_000_000, Owner: m.config.ID}, nil)
		if !c.run(t, func() bool { return c.all(func(m *Stepped) bool { _, ok := m.applier.machine.Session(id); return ok }) }) {
			t.Fatalf("session %d is not everywhere", id)
		}
	}
}

// all reports whether a condition is true for all running members.
func (c *steppedCluster) all(holds func(*Stepped) bool) bool {
	for _, m := range c.members {
		if m != nil && !holds(m) {
			return false
		}
	}
	return true
}

// TestSteppedMembersAgree elects a leader and writes through every member, twice. Both runs must
// send the same frames.
func TestSteppedMembersAgree(t *testing.T) {
	var traces []string
	for range 2 {
		c := newSteppedCluster(t)
		c.awaitLeader(t)
		for i, m := range c.members {
			m.Submit(znode.Request{Kind: znode.KindCreateSession, Session: jute.SessionID(i + 1), Password: make([]byte, 16), TimeoutMs: 10_000, Owner: m.config.ID}, nil)
		}
		agreed := func() bool {
			for _, m := range c.members {
				if m.applier.machine.SessionCount() != 3 || m.applier.machine.Checksum() != c.members[0].applier.machine.Checksum() {
					return false
				}
			}
			return true
		}
		if !c.run(t, agreed) {
			t.Fatal("the members do not agree about three sessions")
		}
		traces = append(traces, fmt.Sprint(c.trace))
		for _, m := range c.members {
			if err := m.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	if traces[0] != traces[1] {
		t.Error("the same steps sent other frames the second time")
	}
}

// TestBarrierIsNotAnsweredForAnEarlierProcess: the leader's answer to a question that this member
// asked before its restart may come late. It is too old for a present barrier.
func TestBarrierIsNotAnsweredForAnEarlierProcess(t *testing.T) {
	c := newSteppedCluster(t)
	m := c.members[0]
	before := m.loop.barriers.context
	must.NoError(t, m.Close())
	again, err := NewStepped(m.config, m.around)
	must.NoError(t, err)
	defer again.Abandon()
	l := again.loop
	if d := l.barriers.context - before; d < 1<<20 || -d < 1<<20 {
		t.Errorf("the contexts begin at %d after %d", l.barriers.context, before)
	}
	l.leader = 2
	l.barriers.add(func(bool) {})
	for _, context := range []uint64{0, 1, before + 1, l.barriers.first - 1, l.barriers.context + 1} {
		l.barriers.confirmed(raft.ReadState{Index: 7, RequestCtx: binary.LittleEndian.AppendUint64(nil, context)})
		if len(l.barriers.asked) != 1 {
			t.Errorf("context %d answers a barrier that asked with %d", context, l.barriers.context)
		}
	}
	l.barriers.confirmed(raft.ReadState{Index: 7, RequestCtx: binary.LittleEndian.AppendUint64(nil, l.barriers.first)})
	if len(l.barriers.asked) != 0 {
		t.Error("its own context does not answer it")
	}
}

// TestDamagedEntryStopsTheMember: raft panics with the log's error where it cannot read an entry.
func TestDamagedEntryStopsTheMember(t *testing.T) {
	m := newSteppedCluster(t).members[0]
	func() {
		defer m.loop.recoverRaft()
		panic(error(&wal.CorruptionError{File: "/data/log/00000001.wal", Offset: 77, Cause: "a bit"}))
	}()
	if !errors.Is(m.Failure(), wal.ErrCorrupt) {
		t.Errorf("the member stopped with %v", m.Failure())
	}
}

// TestRelayedReadIndexStaysHere: raft relays another member's MsgReadIndex to the leader. This
// member must not send it, because the receiver closes a stream with messages of a third member.
func TestRelayedReadIndexStaysHere(t *testing.T) {
	c := newSteppedCluster(t)
	from, to := uint64(3), uint64(2)
	c.members[0].loop.dispatch(&pb.Message{Type: pb.MsgReadIndex.Enum(), From: &from, To: &to})
	if len(c.trace) > 0 {
		t.Errorf("sent %v", c.trace)
	}
}

// TestLateSecondSnapshot: a second snapshot is installed before the apply loop has read the first,
// whose file is deleted by then.
func TestLateSecondSnapshot(t *testing.T) {
	m := newSteppedCluster(t).members[0]
	first, second := wal.SnapshotID{Index: 5, Term: 1}, wal.SnapshotID{Index: 9, Term: 1}
	for _, id := range []wal.SnapshotID{first, second} {
		frozen := m.applier.machine.Freeze()
		err := m.log.SaveSnapshot(id, func(w io.Writer) error {
			_, err := frozen.WriteTo(w)
			return err
		})
		frozen.Close()
		must.NoError(t, err)
	}
	for _, id := range []wal.SnapshotID{first, second} {
		must.NoError(t, m.applier.restore(id))
	}
	if index, _ := m.Applied(); index != second.Index {
		t.Errorf("applied is %d", index)
	}
	index, term := second.Index+2, uint64(1)
	if err := m.applier.apply(&pb.Entry{Index: &index, Term: &term}); err == nil {
		t.Error("a missing entry was not noticed")
	}
}

// TestDamagedSnapshotIsReplaced: the file was damaged after it was written, and the member
// that it is sent to refuses it.
func TestDamagedSnapshotIsReplaced(t *testing.T) {
	m := newSteppedCluster(t).members[0]
	id := wal.SnapshotID{Index: 5, Term: 1}
	m.applier.applied.Store(id.Index)
	m.applier.term.Store(id.Term)
	work := func() {
		for m.Work().Apply || m.Work().Async > 0 {
			m.Apply()
			m.ContinueAsync(0)
		}
	}
	m.applier.put(applyItem{forceSnapshot: true})
	work()
	must.NoError(t, m.log.CheckSnapshot(id))
	f, err := m.config.FS.OpenFile("/data/snapshot/0000000000000005.snapshot")
	must.NoError(t, err)
	if _, err := f.WriteAt([]byte{0xff}, 40); err != nil {
		t.Fatal(err)
	}
	if err := m.log.CheckSnapshot(id); !errors.Is(err, wal.ErrCorrupt) {
		t.Fatalf("the damage is not noticed: %v", err)
	}
	two := uint64(2)
	m.around.SendSnapshot = func(_ znode.MemberID, _, _ []byte, done func(error)) { done(errors.New("refused")) }
	m.snapshots.send(&pb.Message{Type: pb.MsgSnap.Enum(), To: &two, Snapshot: &pb.Snapshot{}})
	work()
	if err := m.log.CheckSnapshot(id); err != nil {
		t.Errorf("the snapshot is still damaged: %v", err)
	}
}

// TestOldRefusalIsNoEvidence: a member's address refused connections before the member started.
// Since then, the member has been cut off from this one. The old refusal does not show that it is
// dead.
func TestOldRefusalIsNoEvidence(t *testing.T) {
	c := newSteppedCluster(t)
	l := c.members[0].loop
	l.linkChanged(transport.LinkEvent{Peer: 2, Change: transport.LinkOutDown})
	l.linkChanged(transport.LinkEvent{Peer: 2, Change: transport.LinkInDown})
	p := l.members.links[2]
	p.out, p.in = false, 0
	l.linkChanged(transport.LinkEvent{Peer: 2, Change: transport.LinkRefused})
	if !p.dead(l.now) {
		t.Error("a peer without streams, whose address refuses connections, is not treated as dead")
	}
	l.now = l.now.Add(transport.RedialMax)
	l.linkChanged(transport.LinkEvent{Peer: 2, Change: transport.LinkRefused}) // again
	l.now = l.now.Add(3 * transport.RedialMax)
	if !p.dead(l.now) {
		t.Error("it has refused twice, and is not dead")
	}
	l.now = l.now.Add(time.Minute)
	if p.dead(l.now) {
		t.Error("a refusal from a minute ago counts as evidence")
	}
}

// A member receives a snapshot while the others take several more. It then catches up from the log,
// unless the log has grown beyond the bound for slow members.
func TestLogIsKeptWhileASnapshotIsSent(t *testing.T) {
	longtest.Slow(t)
	for _, test := range []struct {
		name          string
		snapshotBytes int64 // bounds the log that is kept
		once          bool
	}{{"within the bound", 1 << 20, true}, {"beyond it", 1, false}} {
		t.Run(test.name, func(t *testing.T) {
			c, leader, m, deliver := sendingSnapshot(t, test.snapshotBytes)
			c.openAll(t, leader, 50, 150)
			sent := 1
			c.carry = func(f func()) { sent++; f() }
			deliver()
			if !c.run(t, func() bool { return hasSession(m, 149) }) {
				t.Fatal("the member does not catch up")
			}
			if (sent == 1) != test.once {
				t.Errorf("%d snapshots were sent", sent)
			}
		})
	}
}

// TestSnapshotOfAnEarlierTerm: the leader led before, and what it sent then arrives only now. The
// receiver takes no notice, so the leader must not believe that it has the snapshot.
func TestSnapshotOfAnEarlierTerm(t *testing.T) {
	c, leader, m, deliver := sendingSnapshot(t, 1<<20)
	sent := 1
	c.carry = func(f func()) { sent++; f() }
	to, from, term := uint64(m.config.ID), uint64(leader.config.ID), leader.view.Load().term-1
	leader.snapshots.send(&pb.Message{Type: pb.MsgSnap.Enum(), To: &to, From: &from, Term: &term})
	c.openAll(t, leader, 50, 55)
	deliver()
	if !c.run(t, func() bool { return hasSession(m, 54) }) {
		t.Fatal("the member does not catch up")
	}
	if sent != 2 {
		t.Errorf("%d snapshots were sent", sent)
	}
}

// sendingSnapshot returns a leader that is sending a snapshot to the member m. The call of deliver
// brings it there. Others have led before.
func sendingSnapshot(t *testing.T, snapshotBytes int64) (c *steppedCluster, leader, m *Stepped, deliver func()) {
	t.Helper()
	c = newSteppedCluster(t, Config{SnapshotEntries: 20, SnapshotBytes: snapshotBytes, KeepEntries: 5, segmentBytes: 1000})
	must.NoError(t, c.members[0].loop.adoptTerm(7))
	leader = c.awaitLeader(t)
	behind := leader.config.ID%3 + 1
	c.kill(behind)
	c.openAll(t, leader, 1, 50)
	c.carry = func(f func()) { deliver = f }
	m = c.start(t, behind)
	if !c.run(t, func() bool { return deliver != nil }) {
		t.Fatal("no snapshot is sent")
	}
	return c, leader, m, deliver
}

// openAll opens the sessions from one to another through the leader, one after the other.
func (c *steppedCluster) openAll(t *testing.T, leader *Stepped, from, to jute.SessionID) {
	t.Helper()
	for id := from; id < to; id++ {
		c.open(leader, id)
		c.run(t, func() bool { return hasSession(leader, id) })
	}
}

func TestSnapshotInTheCalmAfterManyWrites(t *testing.T) {
	c := newSteppedCluster(t, Config{SnapshotBytes: 8000})
	leader := c.awaitLeader(t)
	hasSnapshot := func() bool { return leader.log.NewestSnapshot().Index > 0 }
	c.write(t, leader, 1)
	if c.run(t, hasSnapshot) {
		t.Fatal("a snapshot after one write")
	}
	for id := jute.SessionID(2); leader.applier.sinceBytes.Load() < 3000; id++ {
		c.write(t, leader, id)
	}
	if hasSnapshot() || !c.run(t, hasSnapshot) {
		t.Errorf("the snapshot is not written in the calm; there is one: %v", hasSnapshot())
	}
}
