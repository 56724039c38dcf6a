package zkclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"time"

	"understudy/internal/coordination/jute"
)

var (
	errServerExpired = errors.New("the server says the session has expired")
	errNoSignOfLife  = errors.New("does not answer")
	errUnanswered    = errors.New("does not answer the handshake")
)

// run keeps the client connected until it is finished.
func (c *Client) run() {
	defer close(c.ended)
	defer c.mail.Close()
	flaps := 0 // consecutive connections that ended soon
	var previous *link
	for {
		pause(c.ctx, flaps)
		l, err := c.attach()
		if previous != nil {
			previous.conn.Close() // it may have been left open
		}
		previous = l
		switch {
		case errors.Is(err, errServerExpired):
			c.log.Info("zookeeper session expired", "session", sessionText(c.Session().ID), "servers", c.cfg.Servers)
			c.finish(Expired, ErrSessionExpired)
			return
		case err != nil: // c.ctx has ended
			return
		}
		err = c.serve(l)
		flaps++
		if time.Since(c.history.attachedAt) > 100*time.Millisecond {
			flaps = 0
		}
		if l.silent.Load() {
			c.history.noteSilence(time.Now())
		}
		if !c.lost(l, err) {
			l.conn.Close()
			return
		}
	}
}

// pause waits before the next round of attempts, after n rounds without success. There is no wait
// at first. Then the wait is short and random, so that many clients do not try at the same time. It
// returns false when ctx has ended.
func pause(ctx context.Context, n int) bool {
	if n == 0 {
		return ctx.Err() == nil
	}
	most := min(5*time.Millisecond<<min(n, 10), 100*time.Millisecond)
	select {
	case <-time.After(most/2 + rand.N(most/2)):
		return true
	case <-ctx.Done():
		return false
	}
}

// attach tries the servers in turn until one attaches the session. The first round starts
// immediately, because the owner cannot coordinate without a session.
func (c *Client) attach() (*link, error) {
	ctx, end := context.WithCancelCause(c.ctx)
	defer end(nil)
	beginProof := sync.OnceFunc(func() {
		go func() {
			if c.proveLoss(ctx) {
				end(errServerExpired)
			}
		}()
	})
	for rounds := 0; pause(ctx, rounds); rounds++ {
		failed := round{servers: len(c.servers)}
		for range c.servers {
			addr := c.servers[0]
			c.servers = append(c.servers[1:], addr)
			l, err := c.tryServer(ctx, addr)
			if err == nil || errors.Is(err, errServerExpired) {
				return l, err
			}
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			failed.add(err)
			c.mu.Lock()
			c.mu.refused = err
			c.mu.Unlock()
			c.log.Debug("zookeeper server refused", "server", addr, "err", err)
			if rounds == 1 { // once per outage, and not for a short one
				c.log.Warn("zookeeper server refused the connection; trying the others", "server", addr, "err", err)
			}
		}
		c.absences.Add(1)
		c.history.noteRound(failed)
		if failed.turnedAway > 0 {
			beginProof()
		}
	}
	return nil, context.Cause(ctx)
}

// add counts the error of one server.
func (r *round) add(err error) {
	switch {
	case errors.Is(err, errNoSignOfLife):
		r.lifeless++
	case errors.Is(err, errUnanswered):
		r.unanswered++
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		r.turnedAway++
	}
}

// tryServer tries the addresses of a server in turn.
func (c *Client) tryServer(ctx context.Context, server string) (*link, error) {
	if c.cfg.Dial != nil {
		return c.try(ctx, target{server, server}, len(c.servers) > 1, c.cfg.ConnectTimeout)
	}
	targets, several, err := c.addresses.targets(ctx, server)
	for _, to := range targets {
		c.addresses.tried(to)
		var l *link
		l, err = c.try(ctx, to, several || len(c.servers) > 1, c.shareOfCallersTime(len(targets)))
		if err == nil || errors.Is(err, errServerExpired) {
			return l, err
		}
	}
	return nil, err
}

// try connects to one server and makes the handshake.
func (c *Client) try(ctx context.Context, to target, alternatives bool, connectTimeout time.Duration) (*link, error) {
	settings := limits{connect: connectTimeout, silence: c.cfg.SilenceTimeout}
	limit := timeout(forSignOfLife, settings, c.history, time.Now())
	// Apache's servers are not asked, because a pause of their garbage collector is no failure.
	asks := c.history.session.FastExpiry && limit < connectTimeout
	conn, distance, err := c.reach(ctx, to, asks, limit)
	if err != nil {
		return nil, err
	}
	began, next := time.Now(), c.history
	next.distance = distance
	awaited := forHandshake
	if asks {
		awaited = forHandshakeOfLiving
	}
	greeting, cancel := context.WithTimeout(ctx, timeout(awaited, settings, next, began))
	defer cancel()
	// Closing interrupts the handshake on every kind of connection.
	keep := context.AfterFunc(greeting, func() { conn.Close() })
	l := &link{conn: conn, in: jute.NewFrameReader(conn, c.cfg.MaxReplyBytes), wake: make(chan struct{}, 1), stop: make(chan struct{})}
	session, err := c.handshake(l, to)
	if !keep() && !errors.Is(err, errServerExpired) {
		err = fmt.Errorf("%s %w: %w", to.server, errUnanswered, greeting.Err())
	}
	if err == nil {
		next.noteAttached(session, alternatives, began, time.Now())
		l.history, c.history = next, next
		err = c.attached(l, session, to)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return l, nil
}

// reach connects to a server, and returns how long connecting took.
//
// The kernel accepts connections for a frozen process, too. A handshake cannot tell that process from one that waits for
// slow disks or an election. Giving it up early would cost the second kind much, because the handshake stays in the
// ensemble's log, and takes the session from the next connection. So the client can first ask for a sign of life.
func (c *Client) reach(ctx context.Context, to target, asks bool, limit time.Duration) (conn net.Conn, distance time.Duration, err error) {
	deadline := time.Now().Add(limit)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if asks {
		_, _ = c.cfg.ask(ctx, to, wordOfClosing) // every end of that connection is a sign of life
	}
	began := time.Now()
	err = ctx.Err()
	if err == nil {
		conn, err = c.cfg.dial(ctx, to)
	}
	if err != nil && !time.Now().Before(deadline) {
		err = fmt.Errorf("%s %w: %w", to.server, errNoSignOfLife, context.DeadlineExceeded)
	}
	return conn, time.Since(began), err
}

// handshake asks a server for the session, and logs in.
func (c *Client) handshake(l *link, to target) (Session, error) {
	conn, in, addr := l.conn, l.in, to.server
	c.mu.Lock()
	session, lastZxid := c.mu.session, c.mu.lastZxid
	c.mu.Unlock()
	request := jute.ConnectRequest{
		LastZxidSeen: lastZxid,
		TimeoutMs:    int32(c.cfg.SessionTimeout.Milliseconds()),
		SessionID:    session.ID,
		Password:     session.Password,
		HasReadOnly:  true,
	}
	if request.Password == nil {
		request.Password = make([]byte, 16)
	}
	if c.cfg.FastExpiry {
		request.HasFastExpiry, request.GraceMs = true, math.MaxInt32 // servers lower it to the timeout
	}
	if _, err := conn.Write(frame(nil, request.Append)); err != nil {
		return Session{}, err
	}
	body, err := in.Next(nil)
	if err != nil {
		return Session{}, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	var response jute.ConnectResponse
	d := jute.NewDecoder(body)
	response.Decode(&d)
	if err := d.Err(); err != nil {
		return Session{}, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	if response.TimeoutMs <= 0 || response.SessionID == 0 || (session.ID != 0 && response.SessionID != session.ID) {
		if session.ID == 0 {
			return Session{}, fmt.Errorf("%s refuses a new session", addr)
		}
		return Session{}, errServerExpired
	}
	session = Session{
		ID:         response.SessionID,
		Password:   append([]byte(nil), response.Password...),
		Timeout:    time.Duration(response.TimeoutMs) * time.Millisecond,
		FastExpiry: request.HasFastExpiry && response.HasFastExpiry,
	}
	if c.cfg.User != "" {
		if err := c.logIn(conn, in, addr); err != nil {
			return Session{}, fmt.Errorf("login of %s at %s: %w", c.cfg.User, addr, err)
		}
	}
	return session, nil
}

// attached makes a connection the current one. From then on, requests are sent.
func (c *Client) attached(l *link, session Session, to target) error {
	l.lastSend.Store(monotonic())
	l.lastRecv.Store(monotonic())
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.final != nil {
		return c.mu.final
	}
	l.preface = c.watches.restore(c.mu.lastZxid)
	if c.mu.doubt != nil {
		c.mu.doubt.Stop()
	}
	if c.cfg.FastExpiry && session.Timeout > c.cfg.SessionTimeout && session.Timeout != c.mu.session.Timeout {
		// An owner that asks for fast expiry relies on the end of its session.
		c.log.Warn("zookeeper grants a longer session timeout than requested; lower minSessionTimeout in zoo.cfg",
			"requested", c.cfg.SessionTimeout, "granted", session.Timeout)
	}
	c.mu.session, c.mu.target, c.mu.link, c.mu.refused = session, to, l, nil
	c.setStateLocked(Connected)
	select {
	case c.timeoutsChanged <- struct{}{}:
	default:
	}
	c.log.Info("zookeeper session attached", "session", sessionText(session.ID), "server", to.server,
		"timeout", session.Timeout, "fastExpiry", session.FastExpiry)
	return nil
}
