package streaming

import (
	"bytes"
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/watch"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/coordination/znode"
	"understudy/internal/streaming/registry"
)

// ensemble represents ZooKeeper: one machine that applies each request immediately. The twin
// gets the same entries. lag.go has the faults of a session's member.
type ensemble struct {
	w         *world
	machine   *znode.Machine
	twin      *znode.Machine
	sessions  map[jute.SessionID]*zkSession
	order     []jute.SessionID // of sessions, by age
	lastID    jute.SessionID
	entries   int
	back      time.Duration // when the ensemble has restarted
	clockStep time.Duration // how wrong its wall clock is
	lossy     *rand.Rand    // says which connections break under an operation; nil: none
}

// zkSession is the ensemble's state of a broker's session.
type zkSession struct {
	id        jute.SessionID
	broker    *broker
	heard     time.Duration
	timeout   time.Duration
	expiresAt time.Duration // it ends at this time, which keeps runs short; 0: at its timeout
	events    []zkclient.Event
	delivered int // how many of events have been handed to the broker
	sending   bool
	unclosed  bool // its process has ended, and no packet has told the ensemble
	watches   *watch.Table[jute.SessionID]
	syncs     int // of requests; a look at one znode syncs on its path
	memberFaults
}

// connected reports whether the process of a session runs.
func (s *zkSession) connected() bool { return s.broker.up && s.broker.session == s.id }

func newEnsemble(w *world) *ensemble {
	c := &ensemble{
		w: w, machine: znode.New(), twin: znode.New(),
		sessions: map[jute.SessionID]*zkSession{}, lastID: 0x100,
	}
	if lossy := rand.New(rand.NewPCG(w.Seed, 0x105e)); lossy.IntN(3) == 0 {
		c.lossy = lossy
	}
	return c
}

var openAuth = []jute.ID{{Scheme: "ip", ID: "127.0.0.1"}}

func (c *ensemble) timeMs() int64 {
	return 1_700_000_000_000 + (c.w.Now() + c.clockStep).Milliseconds()
}

// apply performs one request as a log entry of its own, on both machines.
func (c *ensemble) apply(request znode.Request) (result znode.Result) {
	batch := znode.Batch{TimeMs: c.timeMs(), Requests: []znode.Request{request}}
	entry := batch.Append(nil)
	decoded, err := znode.DecodeBatch(entry)
	if err != nil {
		c.w.Fail("entry-codec", "%v", err)
	}
	var fired []znode.Event
	c.machine.Apply(1, &decoded, func(_ int, r *znode.Result) {
		result = *r
		fired = slices.Clone(r.Events)
	})
	again, _ := znode.DecodeBatch(slices.Clone(entry))
	c.twin.Apply(1, &again, nil)
	c.entries++
	if c.entries%64 == 0 {
		c.compare()
	}
	result.Events = nil
	for _, id := range c.order {
		if s := c.sessions[id]; s.view != nil {
			s.behind = append(s.behind, appliedEntry{entry, fired})
		} else {
			c.fire(s, fired)
		}
	}
	c.w.check.treeChanged(fired)
	return result
}

// compare checks the machines, and sometimes replaces the twin by a restored snapshot.
func (c *ensemble) compare() {
	if a, b := c.machine.Checksum(), c.twin.Checksum(); a != b {
		c.w.Fail("identical-state", "after %d entries the machines differ: %x and %x", c.entries, a, b)
	}
	if !c.w.OneIn(3) {
		return
	}
	c.twin = c.clone()
	if a, b := c.machine.Checksum(), c.twin.Checksum(); a != b {
		c.w.Fail("identical-state", "a restored snapshot differs after %d entries: %x and %x", c.entries, a, b)
	}
}

// clone returns a machine that is restored from a snapshot.
func (c *ensemble) clone() *znode.Machine {
	snapshot := c.machine.Freeze()
	defer snapshot.Close()
	var stored bytes.Buffer
	if _, err := snapshot.WriteTo(&stored); err != nil {
		c.w.Fail("identical-state", "snapshot: %v", err)
	}
	restored, err := znode.Restore(&stored)
	if err != nil {
		c.w.Fail("identical-state", "restore: %v", err)
	}
	return restored
}

// fire sends a session those events for which it has a watch.
func (c *ensemble) fire(s *zkSession, events []znode.Event) {
	for _, event := range events {
		if len(s.watches.Fire(nil, event.Type, event.Path)) == 0 {
			continue
		}
		s.events = append(s.events, zkclient.Event{Type: event.Type, Path: event.Path, Zxid: event.Zxid})
		if s.broker.zk != nil && s.broker.session == s.id {
			c.deliver(s, s.broker.zk)
		}
	}
}

// newSession begins a session for a broker.
func (c *ensemble) newSession(b *broker) jute.SessionID {
	c.lastID++
	id := c.lastID
	c.apply(znode.Request{
		Kind: znode.KindCreateSession, Session: id, TimeoutMs: int32(c.w.config.sessionTimeout.Milliseconds()), Password: []byte("secret"), Owner: 1,
	})
	c.sessions[id] = &zkSession{id: id, broker: b, heard: c.w.Now(), timeout: c.w.config.sessionTimeout, watches: watch.New[jute.SessionID]()}
	c.order = append(c.order, id)
	return id
}

// expire ends a session.
func (c *ensemble) expire(s *zkSession, why string) {
	c.w.Trace("session", "0x%x of broker %d ends: %s", s.id, s.broker.id, why)
	delete(c.sessions, s.id)
	c.order = slices.DeleteFunc(c.order, func(id jute.SessionID) bool { return id == s.id })
	c.apply(znode.Request{Kind: znode.KindExpire, Session: s.id, Generation: 1})
	c.w.check.sessionEnded(s.id)
}

// restart has nothing reach the ensemble for a while. Then all sessions have their whole timeout again, as
// after a change of its leader.
func (c *ensemble) restart(away time.Duration) {
	c.back = c.w.Now() + away
	for _, b := range c.w.brokers {
		broker := node(b.id)
		c.w.cut([][2]node{{broker, ensembleNode}, {ensembleNode, broker}}, away)
	}
}

// tick ends the sessions whose time is up.
func (c *ensemble) tick() {
	for _, id := range slices.Clone(c.order) {
		s := c.sessions[id]
		switch {
		case s == nil:
		case c.w.Now() < c.back:
			s.heard, s.expiresAt = c.back, 0
		case s.expiresAt > 0 && c.w.Now() >= s.expiresAt:
			c.expire(s, "connection lost")
		case c.w.Now()-s.heard > s.timeout:
			c.expire(s, "timeout")
		}
	}
	c.w.After(20*time.Millisecond, c.tick)
}

// store is the client of one session, at the ensemble's side of the network.
type store struct {
	c  *ensemble
	id jute.SessionID
}

func (s store) Session() zkclient.Session { return zkclient.Session{ID: s.id} }

func (s store) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	return s.DoAll(ctx, []zkclient.Op{op})[0]
}

// DoAll executes a pipeline. In a lossy run, the connection can break in the middle: the replies
// from some operation on are lost, and the requests from the same or a later one. The registry then
// repeats the requests that have no reply.
func (s store) DoAll(_ context.Context, ops []zkclient.Op) []zkclient.Result {
	replies, requests := len(ops), len(ops)
	if lossy := s.c.lossy; lossy != nil && !s.c.w.Calm && lossy.IntN(8) == 0 {
		replies = lossy.IntN(len(ops))
		requests = replies + lossy.IntN(len(ops)-replies+1)
	}
	out := make([]zkclient.Result, len(ops))
	for i := range ops {
		if i < requests {
			out[i] = s.carryOut(ops[i])
		}
		if i >= replies {
			out[i] = zkclient.Result{Err: zkclient.ErrConnectionLoss}
		}
	}
	return out
}

func (s store) carryOut(op zkclient.Op) zkclient.Result {
	session := s.c.sessions[s.id]
	if session == nil {
		return zkclient.Result{Err: zkclient.ErrSessionExpired}
	}
	body := op.AppendBody(nil)
	switch op.Code {
	case jute.OpSync:
		if op.Path == registry.PathBrokers {
			session.syncs++
		}
		s.c.catchUp(session)
		return zkclient.Result{}
	case jute.OpGetData, jute.OpExists, jute.OpGetChildren2:
		reply, code, reg := cmp.Or(session.view, s.c.machine).HandleRead(op.Code, body, openAuth, s.id)
		if reg.Kind != watch.None {
			session.watches.Add(reg.Kind, strings.Clone(reg.Path), s.id)
		}
		result := op.DecodeReply(code, slices.Clone(reply))
		if owner := s.c.sessions[result.Stat.EphemeralOwner]; owner != nil && s.c.w.config.presence {
			if result.Owner = jute.OwnerDisconnected; owner.connected() || owner.unclosed {
				result.Owner = jute.OwnerConnected
			}
		}
		return result
	}
	if op.Code == jute.OpDelete && op.Version == jute.VersionOfLostOwner && s.c.w.config.presence {
		stat, _ := s.c.machine.Exists(op.Path)
		if owner := s.c.sessions[stat.EphemeralOwner]; owner != nil && !owner.connected() && !owner.unclosed {
			s.c.expire(owner, "ended by a broker")
		}
	}
	result := s.c.apply(znode.Request{Kind: znode.KindOp, Session: s.id, Generation: 1, Op: op.Code, Body: body, Auth: openAuth})
	reply := op.DecodeReply(result.Code, slices.Clone(result.Reply))
	s.c.catchUp(session) // its member answers a write when it has applied it
	if reply.Err == nil {
		s.c.w.changes.written(session, op)
	}
	if last := len(op.Ops) - 1; last > 0 && reply.Err == nil && op.Ops[last].Path == registry.PathControllerEpoch {
		s.c.w.check.controllerElected(session, string(op.Ops[last].Data), op.Ops[0].Code == jute.OpDelete)
	}
	return reply
}

// hear notes a message of a session, and reports whether the session exists.
func (c *ensemble) hear(id jute.SessionID) bool {
	s := c.sessions[id]
	if s != nil {
		s.heard, s.expiresAt = c.w.Now(), 0
	}
	return s != nil
}

// as returns the registry of a session. It answers immediately.
func (c *ensemble) as(id jute.SessionID) *registry.Registry {
	c.hear(id)
	return registry.New(store{c, id}, nil)
}

// deliver sends a session's events on its broker's connection: in order, each until it has arrived.
// A client that reconnects sets its watches again, and receives the events that it missed.
func (c *ensemble) deliver(s *zkSession, l *link) {
	if s.sending || s.delivered == len(s.events) || l.conn == nil || l.conn.broken {
		return
	}
	carrier, upTo := l.conn, len(s.events)
	incarnation := s.broker.incarnation
	s.sending = true
	arrived := false
	carrier.carry(ensembleNode, node(s.broker.id), nil, func() {
		if s.broker.incarnation != incarnation || upTo <= s.delivered {
			return
		}
		arrived = true
		s.sending = false
		events := s.events[s.delivered:upTo]
		s.delivered = upTo
		defer c.deliver(s, l) // those that have fired since
		c.w.inProcess(s.broker, 0, func() {
			for _, event := range events {
				if s.broker.session == s.id {
					s.broker.onEvent(event)
				}
			}
		})
	})
	c.w.After(500*time.Millisecond, func() {
		if !arrived {
			s.sending = false
		}
	})
}
