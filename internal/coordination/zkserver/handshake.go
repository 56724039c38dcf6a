package zkserver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/socket"
)

const (
	passwordBytes = 16
	// brokerGreeting begins the request with which "understudy doctor" finds out whether a broker listens at an
	// address. It deserves no warning.
	brokerGreeting = "\x00\x12"
)

// handshake is a ConnectRequest whose session is being created or re-attached through the log.
type handshake struct {
	request jute.ConnectRequest
}

// greet reads the first bytes of a connection: a four-letter word, or the handshake.
func (c *conn) greet() error {
	word, err := c.in.Peek(4)
	if err != nil {
		return err
	}
	if c.fourLetters(string(word)) {
		return errLast
	}
	if what := otherProtocol(word); what != "" {
		return fmt.Errorf("%w: this is %s, and this port speaks ZooKeeper's protocol", errRefused, what)
	}
	frame, err := c.in.Next(nil)
	if err != nil {
		return err
	}
	h, err := c.meet(frame)
	if err != nil {
		return err
	}
	if !c.server.waitServing(c.done) {
		return c.attachReadOnly(&h.request)
	}
	if err := c.waitZxid(h.request.LastZxidSeen); err != nil {
		return err
	}
	_ = c.net.SetReadDeadline(time.Time{})
	if c.server.beginsLocal(&h.request) {
		return c.attachLocal(h)
	}
	if h.request.SessionID == 0 && !h.request.HasFastExpiry && c.server.unfinishedBytes.Load() > behindBytes {
		return c.attachInTurn(h)
	}
	return c.attach(h)
}

// While requests of more than behindBytes are unfinished, only newSessionsMax new sessions are on their way through the log.
// Otherwise there is no limit: a burst of sessions shares an fsync.
const (
	behindBytes    = 2 << 20
	newSessionsMax = 128
)

// attachInTurn admits new clients no faster than the log serves those that have a session. Otherwise a slow disk
// would write only for clients that have left. Brokers and clients that return do not wait.
func (c *conn) attachInTurn(h *handshake) error {
	turns, arrived := &c.server.newSessions, time.Now()
	if turns.Try() {
		defer turns.Done()
		return c.attach(h)
	}
	limit := time.AfterFunc(c.outcomeWait(c.server.sessionTimeout(&h.request)), func() { c.close(errNoOutcome.Error()) })
	admitted := turns.Wait(c.done, false)
	limit.Stop()
	if !admitted {
		return net.ErrClosed
	}
	defer turns.Done()
	if socket.ClosedByPeer(c.net) {
		turns.TooLate(arrived)
		return io.EOF
	}
	return c.attach(h)
}

var errNoQuorum = errors.New("no quorum")

// meet decodes the handshake.
func (c *conn) meet(frame []byte) (*handshake, error) {
	h := &handshake{}
	d := jute.NewDecoder(frame)
	h.request.Decode(&d)
	if err := d.Err(); err != nil {
		if bytes.HasPrefix(frame, []byte(brokerGreeting)) {
			return nil, errors.New("a tool looks for a broker")
		}
		return nil, fmt.Errorf("%w: handshake: %w", errRefused, err)
	}
	c.server.stats.handshakes.Add(1)
	c.mu.Lock()
	c.mu.stats.requested(len(frame))
	c.mu.stats.lastOp = "SESS"
	c.mu.Unlock()
	return h, nil
}

// otherProtocol returns the protocol that begins with these bytes, or "". As a frame's length they
// would be too large.
func otherProtocol(first []byte) string {
	switch {
	case first[0] == 0x16 && first[1] == 3:
		return "TLS"
	case slices.Contains([]string{"GET ", "POST", "HEAD", "PUT ", "PRI "}, string(first)):
		return "HTTP"
	}
	return ""
}

// waitZxid waits until this member has applied what the client has seen. Otherwise the client would
// see an older state than before.
func (c *conn) waitZxid(seen jute.Zxid) error {
	if _, caughtUp := c.caughtUp(seen); caughtUp {
		return nil // without timers
	}
	deadline := time.NewTimer(c.server.holdZxid)
	defer deadline.Stop()
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for {
		applied, caughtUp := c.caughtUp(seen)
		if caughtUp {
			return nil
		}
		select {
		case <-again.C:
		case <-deadline.C:
			return aheadOfUs(seen, applied)
		case <-c.done:
			return net.ErrClosed
		}
	}
}

// caughtUp reports whether this member has applied the last zxid that the client has seen.
func (c *conn) caughtUp(seen jute.Zxid) (applied jute.Zxid, yes bool) {
	c.server.member.View(func(m *znode.Machine) {
		applied = m.LastZxid()
		c.mu.Lock()
		c.mu.machine = m // a snapshot that replaces it closes this connection
		c.mu.Unlock()
	})
	return applied, seen <= applied
}

func aheadOfUs(seen, applied jute.Zxid) error {
	return fmt.Errorf("%w: it has seen zxid 0x%x, which is ahead of 0x%x here: this member lags, or the client comes from another ensemble",
		errRefused, uint64(seen), uint64(applied))
}

// attach creates or re-attaches the session through the log, and waits for the result.
func (c *conn) attach(h *handshake) error {
	timeout, err := c.attachBegins(h)
	if err != nil {
		return err
	}
	began := time.Now()
	look := time.NewTicker(c.server.holdServing / 10)
	defer look.Stop()
	for {
		select {
		case <-c.ready:
			return c.attachEnds()
		case <-c.done:
			return net.ErrClosed
		case now := <-look.C:
			if now.Sub(began) >= c.outcomeWait(timeout) {
				return errNoOutcome
			}
		}
	}
}

// outcomeWait is how long a handshake may wait for its log entry. It is the session's timeout,
// because a disk may be slow. Without a leader it is holdServing, as before the log entry.
func (c *conn) outcomeWait(timeout time.Duration) time.Duration {
	if c.server.member.HasLeader() {
		return timeout
	}
	return min(timeout, c.server.holdServing)
}

var errNoOutcome = errors.New("handshake: no outcome")

func (s *Server) sessionTimeout(request *jute.ConnectRequest) time.Duration {
	return min(max(time.Duration(request.TimeoutMs)*time.Millisecond, s.config.MinSessionTimeout), s.config.MaxSessionTimeout)
}

// attachBegins submits the session's entry and returns the session's timeout.
func (c *conn) attachBegins(h *handshake) (timeout time.Duration, err error) {
	request := &h.request
	timeout = c.server.sessionTimeout(request)
	entry := znode.Request{
		Kind: znode.KindReattach, Session: request.SessionID,
		Password:  request.Password[:min(len(request.Password), passwordBytes+1)], // a longer one is wrong, too
		TimeoutMs: int32(timeout.Milliseconds()), Owner: c.server.self,
	}
	if request.HasFastExpiry && request.GraceMs > 0 {
		entry.GraceMs = entry.TimeoutMs // older members end a session this long after the loss of its connection
	}
	if request.SessionID == 0 {
		if err := c.server.checkSessionCount(); err != nil {
			return 0, err
		}
		entry.Kind = znode.KindCreateSession
		entry.Session = c.server.newSessionID()
		entry.Password = c.server.newPassword()
	} else if old := c.server.bySession(request.SessionID); old != nil {
		// As in ZooKeeper, before the password is checked.
		old.close("session re-attached by another connection")
	}
	c.mu.Lock()
	c.mu.handshake = h
	c.mu.Unlock()
	if local := c.server.local.get(request.SessionID); local != nil {
		local.submitting.Lock()
		defer local.submitting.Unlock()
	}
	c.server.member.Submit(entry, c)
	return timeout, nil
}

// checkSessionCount returns an error if the ensemble has no room for another session.
func (s *Server) checkSessionCount() error {
	sessions := 0
	s.member.View(func(m *znode.Machine) { sessions = m.SessionCount() })
	if sessions >= s.sessionsMax {
		return fmt.Errorf("%w: there are %d sessions, which is the limit", errRefused, sessions)
	}
	return nil
}

// attachEnds is called when the result is there. It ends the reader if the session was refused.
func (c *conn) attachEnds() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.last {
		return errLast
	}
	return nil
}

// greeted answers the handshake; local is nil for a global session. The apply loop calls it.
func (c *conn) greeted(res *znode.Result, local *localSession) {
	c.mu.Lock()
	h := c.mu.handshake
	if h == nil || c.mu.closed {
		c.mu.Unlock()
		return
	}
	c.mu.handshake, c.local = nil, local
	c.answerHandshakeLocked(h, res)
	close(c.ready)
	c.appendedAndUnlock()
}

// answerHandshakeLocked appends the reply to the handshake, and attaches the session if there is one.
func (c *conn) answerHandshakeLocked(h *handshake, res *znode.Result) {
	response := jute.ConnectResponse{Password: make([]byte, passwordBytes), HasReadOnly: h.request.HasReadOnly}
	if res.Code == jute.OK && !res.SessionMoved {
		c.mu.session, c.mu.generation = res.Session, res.Generation
		c.mu.timeoutMs, c.mu.graceMs = res.TimeoutMs, res.GraceMs
		response.TimeoutMs, response.SessionID, response.Password = res.TimeoutMs, res.Session, res.Password
		response.HasFastExpiry, response.GraceMs = h.request.HasFastExpiry && res.GraceMs > 0, res.GraceMs
	} else {
		c.mu.last = true
	}
	start := len(c.mu.out)
	c.mu.out = jute.EndFrame(response.Append(jute.BeginFrame(c.mu.out)), start)
	c.mu.stats.greeted(res.Zxid)
	session := c.mu.session
	if session != 0 {
		c.server.mu.Lock()
		c.server.mu.sessions[session] = c
		c.server.mu.Unlock()
	}
}
