package ensemble

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/queue"
)

// Member is a running member of the ensemble.
type Member struct {
	config  Config
	logger  *slog.Logger
	members *membership
	log     *wal.Log

	imported    *znode.Machine // the state to import, until the raft loop exists
	copiesFirst bool           // see ErrCopyFirst
	lacksState  atomic.Bool    // recovery.active, for other goroutines
	lacksRoom   atomic.Bool    // see LacksRoom
	stalled     atomic.Bool    // see Stalled
	keeps       atomic.Uint64  // above the Index of the latest roster that is durable

	awaitsName  bool // it does not listen yet; the raft loop's, once that runs
	started     time.Time
	startedWith *roster.Roster

	// The parts. Each runs on its own goroutine, except for forward and snapshots.
	loop      *loop
	writer    *logWriter
	applier   *applier
	sessions  *sessions
	announcer *announcer
	forward   *forwarder
	snapshots *snapshots

	greeter   *greeter
	inbox     *inbox
	transport *transport.Transport // nil in a Stepped
	carrier   carrier              // the transport, as far as it sends
	runAsync  func(func())         // for work that takes long

	// For the raft loop.
	events   *queue.Mailbox[event]
	barriers *queue.Mailbox[func(bool)]
	view     atomic.Pointer[raftView] // from it
	state    atomic.Value             // of type state, from it
	ledAt    atomic.Int64             // from it: the time from started to the last evidence of a leader
	// entryVersion is membership.entryVersion, from it.
	entryVersion atomic.Int32
	listChanged  atomic.Pointer[chan struct{}] // it closes the channel with the next roster

	stopping  chan struct{} // closed when the member begins to stop
	done      chan struct{} // closed when it has stopped
	stopOnce  sync.Once
	failure   error // written before stopping is closed
	abandoned bool  // set by kill: close the log as a crash would
	wg        sync.WaitGroup
}

// carrier sends frames to other members: the transport, or the owner of a Stepped.
type carrier interface {
	// Reach connects to exactly these members, and to no others.
	Reach(addresses map[znode.MemberID]string)
	// Send queues a frame for a member; false if there is no stream or no room.
	Send(to znode.MemberID, body transport.Frame) bool
	// SendSnapshot sends a snapshot's frame and file, outside the streams, and calls done once with
	// the result.
	SendSnapshot(to znode.MemberID, frame []byte, body io.Reader, timeout time.Duration, done func(error))
}

// Start opens the data directory, recovers the tree from snapshot and log, and connects to the
// other members. It returns as soon as the state is recovered; OnServing reports when clients may
// be served.
func Start(ctx context.Context, config Config) (*Member, error) {
	if err := config.complete(); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	m := newMember(config)
	m.runAsync = m.wg.Go
	streams, err := transport.New(transport.Options{
		Ensemble: m.greeter, Handler: m.inbox, Security: config.Security, Login: config.Login,
		StallAfter: config.syncTimeout(), Seam: config.seam, Logger: m.logger,
	})
	if err != nil {
		return nil, fmt.Errorf("ensemble: %w", err)
	}
	m.transport, m.carrier = streams, streams
	listener, err := m.listen()
	if err != nil {
		return nil, err
	}
	if err := m.recover(); err != nil {
		if listener != nil {
			_ = listener.Close()
		}
		return nil, err
	}
	m.start(listener)
	return m, nil
}

func newMember(config Config) *Member {
	m := &Member{
		config: config, logger: config.Logger, members: newMembership(&config),
		announcer: newAnnouncer(), events: queue.NewMailbox[event](), barriers: queue.NewMailbox[func(bool)](),
		stopping: make(chan struct{}), done: make(chan struct{}),
	}
	m.inbox = &inbox{m: m, frames: make(chan inbound, inboundMax)}
	m.greeter = &greeter{membership: m.members, m: m}
	m.snapshots = &snapshots{m: m}
	m.view.Store(&raftView{})
	m.announceList()
	m.entryVersion.Store(int32(m.members.entryVersion()))
	return m
}

// listen opens the raft port before anything else: a port in use is the most likely mistake, and no
// file may have been changed by then.
func (m *Member) listen() (net.Listener, error) {
	if m.members.alone() || m.config.Listener != nil {
		return m.config.Listener, nil
	}
	listener, err := m.listenAtAll()
	if m.awaitsName = IsLate(m.config.Peers[m.config.ID], err); err != nil && !m.awaitsName {
		return nil, fmt.Errorf("ensemble: member %d cannot listen on its raft address %s: %w; free the port or change "+
			"server.%d", m.config.ID, m.config.Peers[m.config.ID], err, m.config.ID)
	}
	return listener, nil
}

// recover opens the log, restores the newest snapshot, and connects the parts.
func (m *Member) recover() (err error) {
	m.started = m.config.now()
	admission := &admission{members: m.members, dir: m.config.Dir, noted: m.config.noted()}
	admission.checksHosts = m.config.Security != nil || m.config.Login != nil
	var mark *wal.Recovery
	m.log, mark, err = openLog(wal.Options{
		Dir: m.config.Dir, FS: m.config.FS, Identity: m.config.Identity(), Admit: admission.admit,
		CacheBytes: m.config.CacheBytes, SegmentBytes: m.config.segmentBytes, Logger: m.logger,
		Now: func() time.Time { return m.config.wall(m.config.now()) }, Stepped: m.config.stepped,
	}, m.members)
	if err != nil {
		return err
	}
	m.startedWith = m.members.roster()
	m.log.UseMembers(m.members.confState())
	if mark == nil {
		if err := m.readImport(); err != nil {
			_ = m.log.Abandon()
			return err
		}
	}
	id := m.log.NewestSnapshot()
	machine := znode.New()
	if id.Index > 0 {
		if machine, err = readSnapshot(m.log, id); err != nil {
			_ = m.log.Abandon()
			return err
		}
	}
	m.forward = newForwarder(m.config.ID, m.log.Incarnation())
	m.applier = &applier{m: m, queue: queue.NewMailbox[applyItem](), machine: machine, subscriber: m.config.Subscriber}
	m.applier.noteImport(id.Index)
	m.applier.raiseIncarnation()
	m.applier.term.Store(id.Term)
	m.applier.applied.Store(id.Index)
	m.writer = &logWriter{
		log: m.log, queue: queue.NewMailbox[*pb.Message](), toRaft: m.toRaft, toPeer: m.toPeer, fail: m.fail,
		restore: func(id wal.SnapshotID) { m.applier.put(applyItem{restore: &id}) },
	}
	m.sessions = newSessions(m)
	m.greeter.incarnation = m.log.Incarnation()
	node, err := raft.NewRawNode(&raft.Config{
		ID: uint64(m.config.ID), ElectionTick: electionTicks, HeartbeatTick: heartbeatTicks,
		Storage: m.log, Applied: id.Index, AsyncStorageWrites: true,
		MaxSizePerMsg: 1 << 20, MaxCommittedSizePerReady: 16 << 20,
		MaxUncommittedEntriesSize: uncommittedMax, MaxInflightMsgs: 256, MaxInflightBytes: 16 << 20,
		CheckQuorum: true, PreVote: true, ReadOnlyOption: raft.ReadOnlySafe,
		DisableProposalForwarding: true, StepDownOnRemoval: true, Logger: raftLogger{m.logger},
	})
	if err != nil {
		_ = m.log.Abandon()
		return err
	}
	m.loop = newLoop(m, node)
	m.loop.changes.desired = admission.desired
	m.loop.recovery.begin(mark)
	m.loop.noteState()
	return nil
}

func (m *Member) start(listener net.Listener) {
	awaitsName := m.awaitsName
	m.wg.Go(func() { m.loop.run(m.stopping) })
	m.wg.Go(func() { m.writer.run(m.stopping) })
	m.wg.Go(func() { m.applier.run(m.stopping) })
	m.wg.Go(func() { m.sessions.run(m.stopping) })
	quit, announced := make(chan struct{}), make(chan struct{})
	go func() { defer close(announced); m.announcer.run(quit) }()
	if !awaitsName {
		m.transport.ServeAt(eachListener(listener)...)
		m.transport.Start()
	}
	m.transport.Go(func(context.Context) { m.connect(awaitsName) })
	for _, p := range m.startedWith.Peers {
		if p.ID != m.config.ID && m.config.HasData != nil {
			m.transport.Go(func(ctx context.Context) { m.askClientPort(ctx, p) })
		}
	}
	go m.finish(quit, announced)
}

// Submit sends a request to the log. The requests of one goroutine are applied in order, and each
// is applied exactly once. The result arrives at Subscriber.Applied with token, or at
// Subscriber.Dropped if it will never be known. Submit waits while too much is pending (64 MiB); a
// Subscriber's methods must not call it.
func (m *Member) Submit(req znode.Request, token any) {
	if err := m.forward.add(req, token); err != nil {
		if !errors.Is(err, ErrStopped) {
			m.logger.Error("request refused", "session", fmt.Sprintf("0x%x", uint64(req.Session)), "error", err)
		}
		drop(m.applier.currentSubscriber(), []any{token})
		return
	}
	m.events.Wake()
}

// View calls f with the tree under its read lock: no entry is applied while f runs. f must not
// wait, and must not call View again.
func (m *Member) View(f func(*znode.Machine)) { m.applier.view(f) }

// Freeze returns the present state, which the caller must close.
func (m *Member) Freeze() *znode.Snapshot {
	m.applier.treeMu.Lock()
	defer m.applier.treeMu.Unlock()
	return m.applier.machine.Freeze()
}

// Barrier is sync: once everything that was committed on any member before this call has been
// applied here, the apply loop calls f(true), without the tree's lock. If the member stops or the
// quorum is lost, f(false) is called, perhaps from another goroutine. f must not wait. token is not
// used; it can identify the caller to a wrapper of the Member.
func (m *Member) Barrier(token any, f func(ok bool)) {
	if !m.barriers.Put(f) {
		f(false)
		return
	}
	m.events.Wake()
}

// Touch reports a heartbeat of a session that is connected here. It is cheap.
func (m *Member) Touch(session jute.SessionID) { m.sessions.touch(session) }

// ConnectionLost reports that the client of a session with fast expiry ended its connection (EOF or
// RST). It is not called when the server closes the connection.
func (m *Member) ConnectionLost(session jute.SessionID, generation uint64) {
	m.Submit(znode.Request{Kind: znode.KindConnectionLost, Session: session, Generation: generation}, nil)
}

// SetSubscriber sets the subscriber if Config had none, under the tree's write lock.
func (m *Member) SetSubscriber(s Subscriber) {
	m.applier.treeMu.Lock()
	m.applier.subscriber = s
	m.applier.treeMu.Unlock()
}

// drop tells the subscriber of requests whose outcome will never be known.
func drop(s Subscriber, tokens []any) {
	for _, token := range tokens {
		if token != nil && s != nil {
			s.Dropped(token)
		}
	}
}

// Status returns the member's state and figures at this moment.
func (m *Member) Status() Status {
	view := m.view.Load()
	members := m.members.roster()
	s := Status{
		ID: m.config.ID, Leader: view.leader, Term: view.term, Members: len(members.Members()), Voters: len(members.Voters()),
		AppliedIndex: m.applier.applied.Load(), SnapshotIndex: m.log.NewestSnapshot().Index, LogBytes: m.log.Bytes(),
		Entries: m.applier.entries.Load(), Requests: m.applier.requests.Load(), Expired: m.applier.expired.Load(),
		SnapshotsSent: m.snapshots.sent.Load(), Room: m.log.Room(),
		Syncs: m.log.Syncs(), Snapshots: m.snapshots.times.Read(), Propagation: m.applier.propagation.Read(),
	}
	s.LastSnapshot, _ = m.snapshots.last.Load().(LastSnapshot)
	s.FirstIndex, _ = m.log.FirstIndex()
	s.LastIndex, _ = m.log.LastIndex()
	_, s.Pending = m.forward.oldest()
	m.View(func(machine *znode.Machine) { s.AppliedZxid = machine.LastZxid() })
	m.askLoop(&s)
	now := m.state.Load()
	s.Mode, s.LacksVote = m.mode(), now == stateCopying || now == stateGuest
	return s
}

// askLoop adds what only the raft loop knows.
func (m *Member) askLoop(s *Status) {
	answered := make(chan Status, 1)
	if m.config.stepped {
		answered <- m.loop.status()
	} else {
		m.events.Put(func(l *loop) { answered <- l.status() })
	}
	select {
	case a := <-answered:
		s.CommittedIndex, s.Followers, s.Peers = a.CommittedIndex, a.Followers, a.Peers
		s.SyncedFollowers, s.SyncedObservers, s.SyncedGuests = a.SyncedFollowers, a.SyncedObservers, a.SyncedGuests
		s.Leading, s.Elections, s.Proposals, s.Proposed = a.Leading, a.Elections, a.Proposals, a.Proposed
		s.Damaged, s.Recovering, s.Contested = a.Damaged, a.Recovering, a.Contested
	case <-m.stopping:
	}
}

// Serving reports whether clients may be served: there is a leader, and everything that was
// committed when this member found it has been applied here.
func (m *Member) Serving() bool { return m.announcer.current.Load() }

// HasLeader reports whether this member knows a leader now. Serving outlasts a change of leaders.
func (m *Member) HasLeader() bool { return m.view.Load().leader != 0 }

// OnServing registers f, which is called with each change of Serving, in order: immediately with
// the present value, later on a goroutine of the member. f must not call OnServing.
func (m *Member) OnServing(f func(bool)) { m.announcer.add(f) }

// CanApply reports whether all members can apply log entries of a version. Members of a program from
// before that version stop at such an entry, so none may be submitted while an ensemble is being
// upgraded. Once the log has had one, all members must be able to.
func (m *Member) CanApply(version int) (can bool) {
	if int(m.entryVersion.Load()) >= version {
		return true
	}
	m.View(func(machine *znode.Machine) { can = machine.EntryVersion() >= version })
	return can
}

// Done is closed when the member has stopped, by Stop or because its disk failed. Err then returns
// the reason (nil after Stop).
func (m *Member) Done() <-chan struct{} { return m.done }

// Err is the reason why the member has stopped, once Done is closed.
func (m *Member) Err() error {
	select {
	case <-m.done:
		return m.failure
	default:
		return nil
	}
}

// Addr is the raft listener's address, "" when standalone.
func (m *Member) Addr() string {
	if m.transport == nil {
		return ""
	}
	return m.transport.Addr()
}

// Incarnation is this start's number; it grows with every start.
func (m *Member) Incarnation() uint64 { return m.log.Incarnation() }

// Stop ends the member. A leader transfers leadership first. Stop returns when ctx ends at the
// latest.
func (m *Member) Stop(ctx context.Context) error {
	if !m.stopped() {
		handed := make(chan struct{})
		m.events.Put(func(l *loop) { l.handover.begin(handed) })
		select {
		case <-handed:
		case <-ctx.Done():
		case <-m.stopping:
		}
	}
	m.end(nil)
	select {
	case <-m.done:
		return m.failure
	case <-ctx.Done():
		return fmt.Errorf("ensemble: member did not stop in time: %w", ctx.Err())
	}
}

// fail stops the member permanently, because its disk or its state cannot be trusted.
func (m *Member) fail(err error) {
	m.logger.Error("ensemble member failed", "error", err)
	m.end(err)
}

func (m *Member) end(err error) {
	m.stopOnce.Do(func() {
		m.failure = err
		close(m.stopping)
	})
}

func (m *Member) stopped() bool {
	select {
	case <-m.stopping:
		return true
	default:
		return false
	}
}

// finish waits until the member begins to stop, and cleans up: the streams first, so that nothing
// more is acknowledged; then the goroutines; the directory's lock last.
func (m *Member) finish(quit chan<- struct{}, announced <-chan struct{}) {
	<-m.stopping
	m.transport.Stop()
	dropped := m.forward.close()
	m.wg.Wait()
	drop(m.applier.currentSubscriber(), dropped)
	m.barriers.Close()
	for _, f := range m.barriers.Take() {
		f(false)
	}
	close(quit)
	<-announced
	closeLog := m.log.Close
	if m.abandoned || m.failure != nil {
		closeLog = m.log.Abandon
	}
	if err := closeLog(); err != nil && m.failure == nil && !m.abandoned {
		m.failure = err
	}
	close(m.done)
}

// kill ends the member as kill -9 would, for tests: nothing is transferred or written.
func (m *Member) kill() {
	m.stopOnce.Do(func() {
		m.abandoned = true
		m.failure = errors.New("killed")
		close(m.stopping)
	})
	<-m.done
}

func (m *Member) toRaft(messages []*pb.Message) {
	if len(messages) == 0 {
		m.events.Wake()
		return
	}
	m.events.Put(func(l *loop) {
		for _, message := range messages {
			l.step(message)
		}
	})
}

func (m *Member) toPeer(message *pb.Message) {
	m.carrier.Send(znode.MemberID(message.GetTo()), transport.RaftFrame(message))
}
