package ensemble

import (
	"bytes"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"iter"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"go.etcd.io/raft/v3"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
)

// Stepped is a member without goroutines, timers and sockets. Its owner provides the time, the
// frames and the state of the streams, and lets one part of the member do one piece of its work at
// a time. The parts are those that Start runs on goroutines. The owner chooses their order: so the
// simulator explores how they interleave. Work on the disk can also be interrupted: the file system
// calls Yield between two operations, and the step ends there. A Stepped is for one goroutine.
//
// Raft draws its election timeouts from crypto/rand. Before each tick, a Stepped replaces the
// timeout with one from the same range that depends only on member, incarnation, term, leader and
// role.
type Stepped struct {
	*Member
	around   Surroundings
	items    []applyItem
	writing  *thread   // an interrupted round of the log writer
	async    []*thread // snapshots being written, sent or received
	receives []func()  // snapshots that wait for the one being received
	receiver *thread
	running  *thread
	reportAt time.Time
	reapAt   time.Time
	dueAt    time.Time
	started  bool
}

// Surroundings replace the machine's clock and network.
type Surroundings struct {
	// Now is the monotonic clock, Wall the wall clock at the same moment.
	Now  func() time.Time
	Wall func() time.Time
	// Uptime is how long the member has been running already.
	Uptime time.Duration
	// Send queues an encoded frame for a peer; false if there is no stream or no room. label
	// describes the frame in traces.
	Send func(to znode.MemberID, frame []byte, label string) bool
	// SendSnapshot carries a snapshot's frame and file to a peer and calls done once.
	SendSnapshot func(to znode.MemberID, frame, file []byte, done func(error))
	// SegmentBytes and CacheBytes are the log's; 0 are its defaults.
	SegmentBytes int64
	// StalledAfter is when requests that are not applied are sent to the leader again; 0 is the
	// default.
	StalledAfter time.Duration
}

// NewStepped recovers a member's state from its directory, as Start does.
func NewStepped(config Config, around Surroundings) (*Stepped, error) {
	config.now, config.uptime = around.Now, around.Uptime
	config.wall = func(time.Time) time.Time { return around.Wall() }
	config.segmentBytes, config.stalledAfter, config.stepped = around.SegmentBytes, around.StalledAfter, true
	if err := config.complete(); err != nil {
		return nil, err
	}
	s := &Stepped{Member: newMember(config), around: around}
	s.carrier = (*steppedCarrier)(s)
	s.runAsync = func(f func()) { s.async = append(s.async, newThread(f)) }
	if err := s.recover(); err != nil {
		return nil, err
	}
	s.loop.beforeTick = s.pinElectionTimeout
	now := around.Now()
	s.reportAt, s.reapAt, s.dueAt = now.Add(s.config.reportInterval()), now.Add(s.config.ContainerCheckInterval), now
	return s, nil
}

// steppedCarrier gives the frames to the owner.
type steppedCarrier Stepped

func (c *steppedCarrier) Send(to znode.MemberID, body transport.Frame) bool {
	frame, err := body.Append(nil)
	if err != nil {
		return false
	}
	label := fmt.Sprint("frame ", body.Kind)
	if body.Message != nil {
		label = body.Message.GetType().String()
	}
	return c.around.Send(to, frame, label)
}

func (c *steppedCarrier) Reach(map[znode.MemberID]string) {} // the owner connects all

func (c *steppedCarrier) SendSnapshot(to znode.MemberID, frame []byte, body io.Reader, _ time.Duration, done func(error)) {
	file, err := io.ReadAll(body)
	if err != nil {
		done(err)
		return
	}
	c.around.SendSnapshot(to, frame, file, done)
}

// Work shows which parts of a Stepped have something to do. It does not include work that becomes
// due by time alone: see RoundDue, and the result of Sessions.
type Work struct {
	Loop, Log, Apply, Sessions bool
	Serving                    bool // a change of Serving was not announced yet
	Writing                    bool // a round of the log writer is interrupted
	Async                      int  // how many snapshots are being written, sent or received
}

// Work returns which parts have something to do.
func (s *Stepped) Work() Work {
	if s.Ended() {
		return Work{}
	}
	return Work{
		Loop:     len(s.events.Ready()) > 0 || len(s.inbox.frames) > 0 || !s.started,
		Log:      len(s.writer.queue.Ready()) > 0 || s.writing != nil,
		Writing:  s.writing != nil,
		Apply:    len(s.items) > 0 || len(s.applier.queue.Ready()) > 0,
		Sessions: len(s.sessions.leadershipChanges.Ready()) > 0,
		Serving:  len(s.announcer.changes.Ready()) > 0,
		Async:    len(s.async),
	}
}

// RoundDue is how long until Round is due by time alone, apart from the ticks.
func (s *Stepped) RoundDue() time.Duration { return s.loop.wait() }

// Round is one round of the raft loop. It changes memory only. The other steps do what raft wants
// done.
func (s *Stepped) Round(ticked bool) {
	if s.Ended() {
		return
	}
	defer s.loop.recoverRaft()
	drainWake(s.events.Ready())
	if !s.started {
		s.started = true
		s.loop.begin()
	}
	s.loop.round(ticked, nil)
}

// AnnounceServing calls the listeners of OnServing with the changes since the last time.
func (s *Stepped) AnnounceServing() {
	if s.Ended() {
		return // Close announces the end
	}
	drainWake(s.announcer.changes.Ready())
	s.announcer.announceChanges()
}

func drainWake(wake <-chan struct{}) {
	select {
	case <-wake:
	default:
	}
}

// WriteLog lets the log writer store everything that is queued, and then send the responses.
func (s *Stepped) WriteLog() {
	if s.Ended() {
		return
	}
	if s.writing == nil {
		drainWake(s.writer.queue.Ready())
		s.writing = newThread(func() { s.writer.round() })
	}
	if s.resume(s.writing) {
		s.writing = nil
	}
}

// thread is work that can be interrupted.
type thread struct {
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
}

func newThread(work func()) *thread {
	t := &thread{}
	t.next, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		work()
	})
	return t
}

// resume lets t continue until its next Yield or its end.
func (s *Stepped) resume(t *thread) (over bool) {
	s.running = t
	defer func() { s.running = nil }()
	_, more := t.next()
	return !more
}

// abandoned is the panic that unwinds a thread that will not continue.
type abandoned struct{}

// Yield ends the present step if the log writer or a snapshot is at work. Their next step continues
// here. In other steps it does nothing.
func (s *Stepped) Yield() {
	t := s.running
	if t != nil && !t.yield(struct{}{}) {
		panic(abandoned{})
	}
}

// Abandon drops all interrupted work, as the death of the process does.
func (s *Stepped) Abandon() {
	for _, t := range append(s.async, s.writing) {
		if t != nil {
			t.abandon()
		}
	}
	s.async, s.writing, s.receives = nil, nil, nil
}

func (t *thread) abandon() {
	defer func() {
		if raised := recover(); raised != nil && raised != (abandoned{}) {
			panic(raised)
		}
	}()
	t.stop()
}

// Apply handles one item of the apply loop: committed entries, a snapshot, or barriers.
func (s *Stepped) Apply() {
	drainWake(s.applier.queue.Ready())
	s.items = append(s.items, s.applier.queue.Take()...)
	if s.Ended() || len(s.items) == 0 {
		return
	}
	item := s.items[0]
	s.items = s.items[1:]
	if err := s.applier.handle(item); err != nil {
		s.fail(err)
	}
}

// Sessions does the work of the sessions' goroutine that is due now. It returns when it is due
// again.
func (s *Stepped) Sessions() (next time.Duration) {
	if s.Ended() {
		return time.Hour
	}
	now := s.around.Now()
	if len(s.sessions.leadershipChanges.Ready()) > 0 {
		drainWake(s.sessions.leadershipChanges.Ready())
		s.sessions.takeChanges()
	}
	// A clock that runs fast or slow is rounded. Without the tolerance, each call could come a
	// nanosecond early, and set the next date a millisecond later.
	if !now.Add(time.Microsecond).Before(s.dueAt) {
		s.sessions.expire()
	}
	if !now.Before(s.reportAt) {
		s.sessions.report()
		s.reportAt = now.Add(s.config.reportInterval())
	}
	if !now.Before(s.reapAt) {
		s.sessions.reap()
		s.reapAt = now.Add(s.config.ContainerCheckInterval)
	}
	s.dueAt = now.Add(s.sessions.untilNext())
	return min(s.dueAt.Sub(now), s.reportAt.Sub(now), s.reapAt.Sub(now))
}

// ContinueAsync continues with the i-th of the snapshots that Work counts as Async.
func (s *Stepped) ContinueAsync(i int) {
	if s.Ended() || i >= len(s.async) {
		return
	}
	t := s.async[i]
	if !s.resume(t) {
		return
	}
	s.async = slices.DeleteFunc(s.async, func(other *thread) bool { return other == t })
	if t == s.receiver {
		s.receiver = nil
		s.receiveNext()
	}
}

// Room reports whether the raft loop has room for another frame.
func (s *Stepped) Room() bool { return len(s.inbox.frames) < inboundMax }

// Receive handles one frame of a peer's stream. An error closes the stream.
func (s *Stepped) Receive(from znode.MemberID, frame []byte) error {
	kind, payload, err := transport.ReadFrame(bytes.NewReader(frame))
	if err != nil {
		return err
	}
	in, err := s.inbox.open(from, kind, payload)
	if err == nil && in != nil {
		s.inbox.frames <- *in
	}
	return err
}

// ReceiveSnapshot receives a snapshot's frame and file, as Async work, one snapshot at a time. It
// calls done once raft has the snapshot, or with the error.
func (s *Stepped) ReceiveSnapshot(from znode.MemberID, frame, file []byte, done func(error)) {
	s.receives = append(s.receives, func() {
		if err := s.receiveSnapshot(from, frame, file, done); err != nil {
			done(err)
		}
	})
	s.receiveNext()
}

func (s *Stepped) receiveNext() {
	if s.receiver != nil || len(s.receives) == 0 {
		return
	}
	s.receiver = newThread(s.receives[0])
	s.receives = s.receives[1:]
	s.async = append(s.async, s.receiver)
}

func (s *Stepped) receiveSnapshot(from znode.MemberID, frame, file []byte, done func(error)) error {
	kind, payload, err := transport.ReadFrame(bytes.NewReader(frame))
	if err != nil {
		return err
	}
	if kind != transport.FrameSnapshot {
		return fmt.Errorf("frame of type %d on a snapshot stream", kind)
	}
	arriving, err := parseSnapshotFrame(payload, from, s.config.ID)
	if err != nil {
		return err
	}
	if err := s.snapshots.receive(arriving, bytes.NewReader(file)); err != nil {
		return err
	}
	s.inbox.frames <- inbound{from: from, message: arriving.message, delivered: func() { done(nil) }}
	return nil
}

// Hello is what this member sends when it connects to a peer.
func (s *Stepped) Hello(to znode.MemberID) []byte {
	return s.greeter.Hello(to, transport.PurposeStream, transport.HelloMembers).Append(nil)
}

// Check returns why this member refuses a hello, or nil.
func (s *Stepped) Check(data []byte) error {
	h, err := transport.ParseHello(data)
	if err != nil {
		return err
	}
	if status := s.greeter.Check(h); status != transport.HelloWelcome {
		return errors.New(status.String())
	}
	return nil
}

// StreamUp reports that a stream of this member to a peer begins. Streams are counted from 1.
func (s *Stepped) StreamUp(peer znode.MemberID, incarnation, stream uint64) {
	s.inbox.LinkChanged(transport.LinkEvent{
		Peer: peer, Change: transport.LinkOutUp, Incarnation: incarnation, Stream: stream,
		Introduces: true, Entries: znode.BatchVersion,
	})
}

// StreamDown reports that the stream to a peer has ended.
func (s *Stepped) StreamDown(peer znode.MemberID) {
	s.inbox.LinkChanged(transport.LinkEvent{Peer: peer, Change: transport.LinkOutDown})
}

// PeerStreamUp reports that a stream of a peer to this member begins.
func (s *Stepped) PeerStreamUp(peer znode.MemberID, incarnation uint64) {
	s.inbox.LinkChanged(transport.LinkEvent{Peer: peer, Change: transport.LinkInUp, Incarnation: incarnation})
}

// PeerStreamDown reports that a stream of a peer has ended.
func (s *Stepped) PeerStreamDown(peer znode.MemberID) {
	s.inbox.LinkChanged(transport.LinkEvent{Peer: peer, Change: transport.LinkInDown})
}

// Refused reports that the peer's address refuses connections.
func (s *Stepped) Refused(peer znode.MemberID) {
	s.inbox.LinkChanged(transport.LinkEvent{Peer: peer, Change: transport.LinkRefused})
}

// HandOver does the first part of Stop: it transfers leadership. handed is closed when Close should
// follow.
func (s *Stepped) HandOver() (handed <-chan struct{}) {
	done := make(chan struct{})
	s.events.Put(func(l *loop) { l.handover.begin(done) })
	return done
}

// Close does the rest of Stop.
func (s *Stepped) Close() error {
	s.end(nil)
	for _, t := range append(s.async, s.writing) { // Stop also waits for them
		for t != nil && !s.resume(t) {
		}
	}
	s.async, s.writing = nil, nil
	s.loop.barriers.fail()
	s.applier.failBarriers()
	drop(s.applier.currentSubscriber(), s.forward.close())
	s.barriers.Close()
	for _, f := range s.barriers.Take() {
		f(false)
	}
	s.announcer.announce(false)
	if s.failure != nil {
		return errors.Join(s.failure, s.log.Abandon())
	}
	return s.log.Close()
}

// Log is the member's log, for reading only.
func (s *Stepped) Log() *wal.Log { return s.log }

// Ended reports whether the member has stopped.
func (s *Stepped) Ended() bool { return s.stopped() }

// Failure is why the member stopped by itself, or nil.
func (s *Stepped) Failure() error { return s.failure }

// Leading reports whether this member is raft's leader, and in which term.
func (s *Stepped) Leading() (leads bool, term uint64) {
	st := s.loop.node.BasicStatus()
	return st.RaftState == raft.StateLeader, st.GetTerm()
}

// MemberList is the list of members that this one uses: the entry of the log that made it, who votes, and
// who voted before, while both majorities count.
func (s *Stepped) MemberList() (index uint64, voters, before []znode.MemberID) {
	r := s.members.roster()
	return r.Index, r.Voters(), r.Before
}

// Seats are those of the voters and of the voters before, in the list that this member uses.
func (s *Stepped) Seats() (voters, before map[znode.MemberID]memberlist.Seat) {
	all := [2]map[znode.MemberID]memberlist.Seat{{}, {}}
	for i, e := range s.members.roster().Electorates() {
		all[i] = e.Seats()
	}
	return all[0], all[1]
}

// Behind reports whether another member has stored an entry that this member's disk has not.
func (s *Stepped) Behind() bool { return s.loop.successor(0, s.loop.lastAppended()+1) != 0 }

// Applied is the index of the last entry applied and its term.
func (s *Stepped) Applied() (index, term uint64) {
	return s.applier.applied.Load(), s.applier.term.Load()
}

// Pending counts the requests that were submitted here and are not applied here yet. oldest is the
// sequence of the first one.
func (s *Stepped) Pending() (oldest uint64, count int) { return s.forward.oldest() }

// Committed is the index up to which raft knows entries to be committed.
func (s *Stepped) Committed() uint64 { return s.loop.node.BasicStatus().GetCommit() }

// pinElectionTimeout replaces raft's random election timeout with one that is the same in every
// run. Raft has no option for that.
func (s *Stepped) pinElectionTimeout() {
	st := s.loop.node.BasicStatus()
	h := fnv.New64a()
	_, _ = fmt.Fprint(h, st.ID, s.log.Incarnation(), st.GetTerm(), st.Lead, st.RaftState)
	timeout := reflect.ValueOf(s.loop.node).Elem().FieldByName("raft").Elem().FieldByName("randomizedElectionTimeout")
	*(*int)(unsafe.Pointer(timeout.UnsafeAddr())) = electionTicks + int(h.Sum64()%electionTicks)
}
