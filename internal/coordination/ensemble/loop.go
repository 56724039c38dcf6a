package ensemble

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/session"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/metric"
)

// loop is the raft loop: the goroutine that owns raft. It gives raft what happened, and passes on
// what raft wants done: to the log writer, the apply loop and the other members. It waits for none
// of them. Each part below owns its own state; the loop decides in which order they act.
type loop struct {
	*consensus
	m         *Member
	election  *election
	proposer  *proposer
	cursor    *cursor
	barriers  *barriers
	serving   *serving
	handover  *handover
	disk      *diskWatch
	lostLogs  *lostLogs
	recovery  *recovery
	changes   *changes
	delegates *delegates
	claims    *claims

	elections metric.Distribution // times without a leader
	ledSince  time.Time           // if this member leads

	hearsQuorum bool                    // see checkQuorum
	unreachable map[znode.MemberID]bool // members to which a message was dropped in this round
	beforeTick  func()                  // Stepped's, else nil
}

// event is a function that another goroutine lets the loop run. The mailbox is not bounded, but the
// events are: raft responses by raft's requests, link events by the members, and the rest by the
// clients' requests.
type event func(*loop)

func newLoop(m *Member, node *raft.RawNode) *loop {
	now := m.config.now()
	c := &consensus{
		node: node, log: m.log, applier: m.applier, members: m.members, now: now, leaderlessSince: now,
		random: rand.New(rand.NewPCG(m.log.Incarnation(), uint64(m.config.ID))),
	}
	l := &loop{consensus: c, m: m, hearsQuorum: true, unreachable: make(map[znode.MemberID]bool)}
	l.election = &election{consensus: c, logger: m.logger, mayLead: l.mayLead, storing: func() bool { return m.writer.waiting.Load() > 0 }, replay: node.BasicStatus().GetCommit()}
	l.proposer = &proposer{
		consensus: c, logger: m.logger, carrier: m.carrier, wall: m.config.wall,
		proposed: make(map[znode.MemberID]proposedUpTo),
	}
	l.cursor = &cursor{
		consensus: c, pending: m.forward, proposer: l.proposer, writer: m.writer, carrier: m.carrier,
		stalledAfter: m.config.stalledAfter, ready: l.ready, next: 1,
	}
	l.barriers = &barriers{consensus: c, context: c.random.Uint64() >> 1}
	l.disk = &diskWatch{consensus: c, logger: m.logger, writer: m.writer, dir: m.config.Dir}
	l.changes = &changes{consensus: c, m: m, reconfigs: &reconfigs{consensus: c, m: m}, met: make(map[znode.MemberID]*introduction)}
	l.changes.foreign = make(map[znode.MemberID]bool)
	l.serving = &serving{
		consensus: c, logger: m.logger, barriers: l.barriers, disk: l.disk, diskTimeout: m.config.syncTimeout(),
		events: m.events, announce: m.announcer.changes, changes: l.changes, rules: l.rules,
		beforeFirst: sync.OnceFunc(m.disownConnections),
	}
	l.handover = &handover{consensus: c}
	l.delegates = &delegates{consensus: c}
	l.claims = &claims{consensus: c, m: m, changes: l.changes}
	l.lostLogs = &lostLogs{consensus: c, logger: m.logger, dir: m.config.Dir, fail: m.fail}
	l.recovery = &recovery{consensus: c, m: m, election: l.election}
	return l
}

func (l *loop) run(stop <-chan struct{}) {
	defer l.recoverRaft()
	ticker := time.NewTicker(raftTick)
	defer ticker.Stop()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	l.begin()
	for {
		timer.Reset(l.wait())
		select {
		case <-stop:
			l.barriers.fail()
			return
		case <-ticker.C:
			l.round(true, nil)
		case in := <-l.m.inbox.frames:
			l.round(false, &in)
		case <-l.m.events.Ready():
			l.round(false, nil)
		case <-timer.C:
			l.round(false, nil)
		}
	}
}

// begin brings a recovering member to its term, and makes a lone member the leader without delay.
func (l *loop) begin() {
	if l.recovery.returnToTerm() {
		l.ready()
	}
	if l.members.decidesAlone() {
		l.election.planIn(0)
	}
	l.changes.reach()
}

// round is one turn of the loop, after a tick, a frame, an event, or when something is due. It also
// handles everything else that has come since the last round, so that one Ready serves it all.
func (l *loop) round(ticked bool, first *inbound) {
	l.now = l.m.config.now()
	if ticked {
		l.tick()
	}
	if first != nil {
		l.takeEvents() // events about a stream must be handled before its frames
		l.receive(*first)
	}
	l.drain()
	l.changes.follow()
	l.barriers.next()
	l.election.campaignIfDue()
	l.proposer.nameEnsemble()
	l.noteState()
	l.cursor.advance()
	l.ready()
	l.noteLeader()
}

// raftFailure is what raft's logger panics with: a broken log, or stored state that breaks an
// invariant. The member stops, because nothing may be acknowledged on top of such state.
type raftFailure struct{ text string }

func (l *loop) recoverRaft() {
	switch r := recover().(type) {
	case nil:
	case raftFailure:
		l.m.fail(fmt.Errorf("ensemble: raft failed: %s", r.text))
	case runtime.Error:
		panic(r)
	case error: // from the log: raft panics with it as it is
		l.m.fail(fmt.Errorf("ensemble: raft failed: %w", r))
	default:
		panic(r)
	}
}

// mayLead reports whether this member could do a leader's work.
func (l *loop) mayLead() bool {
	return l.rules().votes && !l.disk.hung() && !l.recovery.awaitsState()
}

// wait is how long until something is due by time alone. Ticks are not included.
func (l *loop) wait() time.Duration {
	due := l.election.due
	if resume := l.cursor.resume; !resume.IsZero() && (due.IsZero() || resume.Before(due)) {
		due = resume
	}
	if due.IsZero() {
		return time.Hour
	}
	return max(0, due.Sub(l.m.config.now()))
}

// drain handles what has come since the last round, in bounded amounts.
func (l *loop) drain() {
	l.takeEvents()
	for _, f := range l.m.barriers.Take() {
		l.serving.barrier(f)
	}
	for range 256 {
		select {
		case in := <-l.m.inbox.frames:
			l.takeEvents()
			l.receive(in)
		default:
			return
		}
	}
}

func (l *loop) takeEvents() {
	for _, e := range l.m.events.Take() {
		e(l)
	}
}

func (l *loop) tick() {
	if l.beforeTick != nil {
		l.beforeTick()
	}
	l.recovery.tick()
	if l.leads() || l.mayLead() && !l.election.busy() && !l.election.awaitsVotes() {
		l.node.Tick() // on other members, raft's clock could only start a campaign
	}
	l.election.watchLeader()
	l.claims.tick()
	if l.disk.tick() {
		l.serving.resume()
	}
	if l.disk.hung() {
		l.election.yield()
	}
	l.m.snapshots.noteFollowers(l.consensus)
	l.m.snapshots.tick()
	l.checkQuorum()
	l.protectSessions()
	l.tellSilentMembers()
	l.noteStall()
	l.cursor.tick()
	l.barriers.tick()
	l.serving.tick()
	l.handover.check()
	l.changes.tick()
}

// checkQuorum notes whether this leader hears from a majority.
func (l *loop) checkQuorum() {
	l.hearsQuorum = l.leads() && l.members.majority(func(id znode.MemberID) bool {
		return l.now.Sub(l.members.link(id).heard) < silentMember
	})
}

// protectSessions gives the sessions of a member that has just fallen silent time to move to another one.
// If a leader has sent its clients away for its disk and has found no successor, all disks hang, and all sessions get time.
func (l *loop) protectSessions() {
	if !l.leads() {
		return
	}
	if l.disk.hung() && !l.serving.on {
		l.m.sessions.onClock((*session.Clock).Unserved)
	}
	for _, id := range l.members.others() {
		if silence := l.now.Sub(l.members.link(id).heard); silence >= silentMember && silence < 2*silentMember {
			l.m.sessions.onClock(func(c *session.Clock, now time.Duration) { c.MemberSilent(id, now) })
		}
	}
}

func (l *loop) receive(in inbound) {
	if l.changes.foreign[in.from] && in.delivered == nil {
		return
	}
	if link := l.members.links[in.from]; link != nil {
		link.heard = l.now
	}
	if in.forward != nil {
		l.proposer.proposeForwarded(in.from, in.forward)
		return
	}
	l.step(in.message)
	if in.delivered != nil {
		in.delivered()
	}
}

// step gives raft a message that came from another member or from the log, unless raft must not see
// it.
func (l *loop) step(m *pb.Message) {
	if m.GetFrom() != uint64(l.members.self) && !l.recovery.admits(m) {
		return
	}
	switch {
	case m.GetType() == pb.MsgHeartbeat:
		m = l.lostLogs.cappedHeartbeat(m)
	case m.GetType() == pb.MsgApp && l.lostLogs.refusesLeader(m):
		return
	case m.GetType() == pb.MsgAppResp && m.GetReject():
		l.lostLogs.noticeRejection(m)
	case m.GetType() == pb.MsgPreVote && l.election.outranks(m):
		return
	case m.GetType() == pb.MsgTimeoutNow && !l.mayLead():
		return
	case m.GetType() == pb.MsgReadIndex && !l.barriers.answerable():
		return // it is asked again
	case m.GetType() == pb.MsgSnap:
		l.changes.arrives(m)
	}
	l.delegates.heard(m)
	l.election.heard(m)
	if err := l.node.Step(m); err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		l.m.logger.Debug("raft message ignored", "type", m.GetType().String(), "from", m.GetFrom(), "error", err)
	}
}

// ready passes on what raft wants done, until it wants nothing more.
func (l *loop) ready() {
	for l.delegates.speak(); l.node.HasReady(); l.delegates.speak() {
		rd := l.node.Ready()
		for _, rs := range rd.ReadStates {
			l.barriers.confirmed(rs)
		}
		for _, m := range rd.Messages {
			l.dispatch(m)
		}
		l.followRaft()
		for id := range l.unreachable {
			delete(l.unreachable, id)
			l.node.ReportUnreachable(uint64(id))
		}
	}
}

func (l *loop) dispatch(m *pb.Message) {
	switch {
	case m.GetTo() == raft.LocalAppendThread:
		l.election.voted(m.GetResponses())
		l.disk.commits.arrived(m.GetEntries())
		l.m.writer.put(m)
	case m.GetTo() == raft.LocalApplyThread:
		l.changes.committed(m.GetEntries())
		l.applier.put(applyItem{entries: m.GetEntries(), answers: m.GetResponses()})
	case roster.IsDelegate(m.GetTo()):
		l.delegates.asked(m)
	case m.GetType() == pb.MsgSnap:
		l.m.snapshots.noteFollowers(l.consensus) // before the log is compacted again
		l.m.snapshots.send(m)
	case m.GetFrom() != uint64(l.members.self):
		// raft relays another member's MsgReadIndex. A member accepts only messages of the stream's
		// sender, so this one is dropped; that member asks again (see barriers.tick).
	default:
		if !l.m.carrier.Send(znode.MemberID(m.GetTo()), transport.RaftFrame(m)) && m.GetType() == pb.MsgApp {
			l.unreachable[znode.MemberID(m.GetTo())] = true
		}
	}
}

// followRaft tells the other parts if raft's leader, term or role has changed.
func (l *loop) followRaft() {
	before, now := l.raftView, l.current()
	if now == before {
		return
	}
	l.raftView = now
	l.m.view.Store(&now)
	if now.leader != before.leader || (now.leader != 0 && now.term != before.term) {
		if now.leader != 0 {
			l.m.logger.Info("raft leader changed", "leader", uint64(now.leader), "term", now.term)
			if before.leader == 0 {
				l.elections.Add(1, l.now.Sub(l.leaderlessSince))
			}
			l.leaderlessSince = time.Time{}
		} else {
			l.leaderlessSince = l.now
			l.m.logger.Info("raft leader lost", "leader", uint64(before.leader), "term", now.term)
		}
		l.serving.leaderChanged()
		l.barriers.askAgain()
	}
	l.election.roleChanged()
	if before.leads() != now.leads() || (now.leads() && now.term != before.term) {
		clear(l.proposer.proposed)
		l.ledSince = l.now
		l.changeSessions()
	}
	l.handover.check()
}

// changeSessions starts or ends the leader's clock of the sessions.
func (l *loop) changeSessions() {
	if !l.leads() {
		l.m.sessions.resign()
		return
	}
	var dead []znode.MemberID
	for _, id := range l.members.others() {
		link := l.members.link(id)
		link.heard = l.now
		if link.dead(l.now) {
			dead = append(dead, id)
		}
	}
	l.hearsQuorum = true
	l.m.sessions.lead(l.term, dead)
}

// linkChanged handles evidence about another member. If both streams are closed and its address
// refuses connections, or if it returns as another process, the earlier process is dead, and there
// is no need to wait for a timeout.
func (l *loop) linkChanged(e transport.LinkEvent) {
	link := l.members.link(e.Peer)
	replaced := link.change(e, l.now)
	l.m.entryVersion.Store(int32(l.members.entryVersion()))
	switch e.Change {
	case transport.LinkOutUp:
		l.m.logger.Info("ensemble member connected", "member", uint64(e.Peer))
		link.introduces = e.Introduces
		l.recovery.greet(e.Peer, e.Incarnation)
	case transport.LinkOutDown:
		l.m.logger.Info("ensemble member disconnected", "member", uint64(e.Peer))
		l.node.ReportUnreachable(uint64(e.Peer))
		l.handover.check()
	}
	if !link.out && link.in == 0 {
		l.changes.left(e.Peer)
	}
	if replaced {
		l.election.leaderDied(e.Peer)
	}
	if e.Incarnation != 0 {
		l.election.memberConnected()
	}
	if link.dead(l.now) {
		// Reported again with each refused connection: the last sessions that the process opened may
		// be applied here only after the first report.
		l.m.sessions.memberLost(e.Peer)
		l.election.leaderDied(e.Peer)
	}
}

// status is the loop's part of Status.
func (l *loop) status() (s Status) {
	s.CommittedIndex = l.node.BasicStatus().GetCommit()
	for _, id := range l.members.others() {
		if l.members.connected(id) {
			s.Peers = append(s.Peers, id)
		}
	}
	s.Elections, s.Proposals, s.Proposed = l.elections, l.proposer.count, l.proposer.sizes
	s.Damaged, s.Recovering, s.Contested = l.recovery.damaged, l.recovery.active, l.state() == stateContested
	if !l.leads() {
		return s
	}
	s.Leading = l.m.config.now().Sub(l.ledSince)
	s.Followers = len(s.Peers)
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, p trackerProgress) {
		switch {
		case id == uint64(l.members.self) || roster.IsDelegate(id) || p.State != trackerReplicate:
		case l.members.roster().Weightless(znode.MemberID(id)):
			s.SyncedFollowers++
		case l.members.roster().Observes(znode.MemberID(id)):
			s.SyncedObservers++
		case p.IsLearner:
			s.SyncedGuests++
		default:
			s.SyncedFollowers++
		}
	})
	return s
}
