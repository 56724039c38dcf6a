package ensemble

import (
	"maps"
	"sync"
	"time"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/session"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/queue"
)

type sessionID = jute.SessionID

// sessions keeps the sessions of clients alive. Every member collects heartbeats (touches) and
// reports them to the leader. The leader also runs the clock that expires sessions.
type sessions struct {
	m     *Member
	start time.Time
	// leadershipChanges, and the deaths of members, are handled by run in their order.
	leadershipChanges *queue.Mailbox[func()]
	touches           [touchShards]touchShard
	mu                struct {
		sync.Mutex
		clock *session.Clock // nil: not the leader
		term  uint64
	}
}

// touchShards is the number of locks over which the heartbeats of all connections are spread.
const touchShards = 16

type touchShard struct {
	sync.Mutex
	seen map[sessionID]time.Duration
}

func newSessions(m *Member) *sessions {
	s := &sessions{m: m, start: m.config.now().Add(-m.config.uptime), leadershipChanges: queue.NewMailbox[func()]()}
	for i := range s.touches {
		s.touches[i].seen = make(map[sessionID]time.Duration)
	}
	return s
}

// now is the monotonic time that the clock counts in.
func (s *sessions) now() time.Duration { return s.m.config.now().Sub(s.start) }

func (s *sessions) shard(id sessionID) *touchShard {
	return &s.touches[(uint64(id)*0x9E3779B97F4A7C15)>>60]
}

func (s *sessions) touch(id sessionID) {
	now := s.now()
	shard := s.shard(id)
	shard.Lock()
	shard.seen[id] = now
	shard.Unlock()
}

// run reports heartbeats, expires sessions when they are due, and handles changes of leadership.
func (s *sessions) run(stop <-chan struct{}) {
	report := time.NewTicker(s.m.config.reportInterval())
	defer report.Stop()
	reap := time.NewTicker(s.m.config.ContainerCheckInterval)
	defer reap.Stop()
	due := time.NewTimer(time.Hour)
	defer due.Stop()
	for {
		due.Reset(s.untilNext())
		select {
		case <-stop:
			return
		case <-report.C:
			s.report()
		case <-due.C:
			s.expire()
		case <-reap.C:
			s.reap()
		case <-s.leadershipChanges.Ready():
			s.takeChanges()
		}
	}
}

// takeChanges handles the changes in leadershipChanges.
func (s *sessions) takeChanges() {
	for _, f := range s.leadershipChanges.Take() {
		f()
	}
}

func (s *sessions) untilNext() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.clock == nil {
		return time.Hour
	}
	return max(s.mu.clock.Next(s.now()), time.Millisecond)
}

// report sends the heartbeats since the last report to the leader. They are kept if they cannot be
// sent, and without a leader: the next one can be the same as before, which has not started the
// timeouts again.
func (s *sessions) report() {
	view := s.m.view.Load()
	if view.leader == 0 {
		return
	}
	seen := s.collect()
	if len(seen) == 0 {
		return
	}
	now := s.now()
	touches := make([]touch, 0, len(seen))
	for id, at := range seen {
		touches = append(touches, touch{id, now - at})
	}
	if view.leader == s.m.config.ID {
		s.touched(touches)
		return
	}
	if !s.m.carrier.Send(view.leader, transport.EncodedFrame(appendTouches(nil, touches))) {
		s.keep(seen)
	}
}

func (s *sessions) collect() map[sessionID]time.Duration {
	all := make(map[sessionID]time.Duration)
	for i := range s.touches {
		shard := &s.touches[i]
		shard.Lock()
		maps.Copy(all, shard.seen)
		clear(shard.seen)
		shard.Unlock()
	}
	return all
}

func (s *sessions) keep(seen map[sessionID]time.Duration) {
	for id, at := range seen {
		shard := s.shard(id)
		shard.Lock()
		shard.seen[id] = max(shard.seen[id], at)
		shard.Unlock()
	}
}

// touched gives a report to the clock, if this member leads.
func (s *sessions) touched(touches []touch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.clock == nil {
		return
	}
	now := s.now()
	for _, t := range touches {
		s.mu.clock.Touch(t.session, now-t.age)
	}
}

// lead starts the clock. Every session gets its full timeout. This happens under the tree's read
// lock, so that no later change of a session is missed.
func (s *sessions) lead(term uint64, dead []znode.MemberID) {
	s.leadershipChanges.Put(func() {
		s.m.applier.treeMu.RLock()
		defer s.m.applier.treeMu.RUnlock()
		s.mu.Lock()
		defer s.mu.Unlock()
		if view := s.m.view.Load(); view.term != term || view.leader != s.m.config.ID {
			return // resigned since then
		}
		now := s.now()
		clock := s.newClock(now)
		for _, member := range dead {
			s.disconnected(term, clock.HeldBy(member, now))
		}
		s.mu.clock, s.mu.term = clock, term
	})
}

// newClock returns a clock with the sessions of the tree, whose lock the caller holds.
func (s *sessions) newClock(now time.Duration) *session.Clock {
	clock := session.New(session.Config{
		Bucket:    min(s.m.config.TickTime, expiryBucketMax),
		Lateness:  200 * time.Millisecond,
		LongPause: pauseMin,
		Retry:     time.Second,
	}, now)
	s.m.applier.machine.Sessions(func(info znode.SessionInfo) bool {
		clock.Put(clockSession(info.ID, info.Generation, info.TimeoutMs, info.GraceMs, info.Owner, info.ConnectionLost), now)
		return true
	})
	return clock
}

// restored is called under the tree's write lock, when a snapshot has replaced the tree. A member can be elected while it
// still loads one.
func (s *sessions) restored() {
	s.onClock(func(_ *session.Clock, now time.Duration) { s.mu.clock = s.newClock(now) })
}

func (s *sessions) resign() {
	s.mu.Lock()
	s.mu.clock = nil
	s.mu.Unlock()
}

func clockSession(id sessionID, generation uint64, timeoutMs, graceMs int32, owner znode.MemberID, lost bool) session.Session {
	return session.Session{
		ID: id, Generation: generation, Owner: owner, Lost: lost, FastExpiry: graceMs > 0,
		Timeout: time.Duration(timeoutMs) * time.Millisecond,
	}
}

// onClock calls f with the clock, if this member leads. run uses changed deadlines from its next
// wake-up on.
func (s *sessions) onClock(f func(c *session.Clock, now time.Duration)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.clock != nil {
		f(s.mu.clock, s.now())
	}
}

func (s *sessions) memberLost(member znode.MemberID) {
	// Through the queue, so that a new leader has its clock by then. The member may have returned
	// in the meantime, so the time of the evidence counts.
	died := s.now()
	s.leadershipChanges.Put(func() {
		s.onClock(func(c *session.Clock, _ time.Duration) { s.disconnected(s.mu.term, c.HeldBy(member, died)) })
	})
}

// disownConnections reports that the connections of this member's earlier process are lost. After a power failure, no
// leader has seen that process die.
func (m *Member) disownConnections() {
	var held []znode.SessionInfo
	m.View(func(machine *znode.Machine) {
		machine.Sessions(func(info znode.SessionInfo) bool {
			if info.Owner == m.config.ID && info.GraceMs > 0 && !info.ConnectionLost {
				held = append(held, info)
			}
			return true
		})
	})
	for _, info := range held {
		m.ConnectionLost(info.ID, info.Generation)
	}
}

// disconnected proposes that the connections of a dead member are lost. So every member can tell its
// clients that these sessions have none.
func (s *sessions) disconnected(term uint64, lost []session.Session) {
	requests := make([]znode.Request, len(lost))
	for i := range lost {
		requests[i] = znode.Request{Kind: znode.KindConnectionLost, Session: lost[i].ID, Generation: lost[i].Generation}
	}
	s.decide(term, requests)
}

// applied updates the clock after a request was applied, under the tree's write lock. It returns
// the session if it has expired, and this member leads.
func (s *sessions) applied(req *znode.Request, r *znode.Result) (e expiredSession, ok bool) {
	if req.Kind == znode.KindOp || req.Kind == znode.KindDeleteContainer {
		return e, false
	}
	s.onClock(func(c *session.Clock, now time.Duration) {
		switch {
		case r.ClosedSession:
			if e.id, e.reason = req.Session, "timeout"; c.Lost(req.Session) {
				e.reason = "connection-lost"
			}
			ok = req.Kind == znode.KindExpire
			c.Remove(req.Session)
		case r.Code != jute.OK || r.SessionMoved || r.Skipped:
		case req.Kind == znode.KindCreateSession || req.Kind == znode.KindReattach:
			c.Put(clockSession(r.Session, r.Generation, r.TimeoutMs, r.GraceMs, r.Owner, false), now)
		case req.Kind == znode.KindConnectionLost:
			c.ConnectionLost(req.Session)
		}
	})
	return e, ok
}

// expire proposes the end of the sessions that are due.
func (s *sessions) expire() {
	var requests []znode.Request
	s.mu.Lock()
	term := s.mu.term
	if s.mu.clock != nil {
		for _, e := range s.mu.clock.Expired(s.now()) {
			requests = append(requests, znode.Request{Kind: znode.KindExpire, Session: e.Session, Generation: e.Generation})
		}
	}
	s.mu.Unlock()
	s.decide(term, requests)
}

func (s *sessions) decide(term uint64, requests []znode.Request) {
	if len(requests) > 0 {
		s.m.events.Put(func(l *loop) { l.proposer.proposeDecisions(term, requests) })
	}
}

// reap proposes the deletion of empty containers and expired TTL nodes.
func (s *sessions) reap() {
	s.mu.Lock()
	leading, term := s.mu.clock != nil, s.mu.term
	s.mu.Unlock()
	if !leading {
		return
	}
	var requests []znode.Request
	s.m.View(func(machine *znode.Machine) {
		for _, path := range machine.ReapCandidates(s.m.config.wall(s.m.config.now()).UnixMilli(), s.m.config.ContainerMaxPerCheck) {
			requests = append(requests, znode.Request{Kind: znode.KindDeleteContainer, Path: path})
		}
	})
	s.decide(term, requests)
}
