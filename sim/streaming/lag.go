package streaming

import (
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/coordination/znode"
)

// memberFaults are the faults of the member that serves a session.
type memberFaults struct {
	view   *znode.Machine // what its reads and watches see while it lags; nil: it does not
	behind []appliedEntry // that the view lacks

	delay       time.Duration // of the next write; 0: none
	onlyChanges bool          // ... that has a notification
	late        func()        // carries out the message that is on its way to the leader; nil: there is none
}

type appliedEntry struct {
	entry  []byte
	events []znode.Event
}

// lag has the member of a broker's session learn nothing for a while, except when the session syncs or writes.
func (c *ensemble) lag(b *broker, d time.Duration) {
	s := c.sessions[b.session]
	if s == nil || s.view != nil {
		return
	}
	c.w.Trace("lag", "the member of broker %d for %v", b.id, d)
	s.view = c.clone()
	c.w.After(d, func() { c.endLag(s) })
}

func (c *ensemble) endLag(s *zkSession) {
	if c.sessions[s.id] == s {
		c.catchUp(s)
		s.view = nil
	}
}

// catchUp gives a session's view the entries that it lacks.
func (c *ensemble) catchUp(s *zkSession) {
	behind := s.behind
	s.behind = nil
	for _, applied := range behind {
		batch, _ := znode.DecodeBatch(slices.Clone(applied.entry)) // apply has decoded it
		s.view.Apply(1, &batch, nil)
		c.fire(s, applied.events)
	}
}

// delayWrite has the next write of a broker take some time from its member to the leader.
func (c *ensemble) delayWrite(b *broker, d time.Duration, onlyChanges bool) {
	if s := c.sessions[b.session]; s != nil {
		s.delay, s.onlyChanges = d, onlyChanges
	}
}

// withholds reports whether a message gets no answer. A delayed one is carried out later. Those behind it are lost with
// their connections, because no request of a session overtakes another.
func (c *ensemble) withholds(s *zkSession, ops []zkclient.Op, carryOut func()) bool {
	if s.late != nil {
		return true
	}
	if s.delay == 0 || !slices.ContainsFunc(ops, s.delays) {
		return false
	}
	c.w.Trace("late", "a write of broker %d takes %v", s.broker.id, s.delay)
	c.w.Counts["late writes"]++
	c.w.After(s.delay, func() { c.arrive(s) })
	s.delay, s.late = 0, carryOut
	return true
}

func (m *memberFaults) delays(op zkclient.Op) bool {
	if m.onlyChanges {
		return len(op.Ops) > 0 && op.Ops[len(op.Ops)-1].Flags == zkclient.Sequential
	}
	return slices.Contains([]jute.OpCode{jute.OpMulti, jute.OpCreate, jute.OpSetData, jute.OpDelete}, op.Code)
}

func (c *ensemble) arrive(s *zkSession) {
	if late := s.late; late != nil && c.sessions[s.id] == s {
		s.late = nil
		c.w.Trace("late", "the write of broker %d arrives", s.broker.id)
		late()
	}
}

// heal ends the faults of all members.
func (c *ensemble) heal() {
	for _, id := range slices.Clone(c.order) {
		if s := c.sessions[id]; s != nil {
			s.delay = 0
			c.arrive(s)
			c.endLag(s)
		}
	}
}
