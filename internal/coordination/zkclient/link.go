package zkclient

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"understudy/internal/coordination/jute"
)

// link is one connection with the session attached.
type link struct {
	conn net.Conn
	in   *jute.FrameReader
	// wake has room for one token, which means that there may be something to send.
	wake chan struct{}
	stop chan struct{} // closed when the reader has ended
	// alternatives: the client knows other servers than this one.
	alternatives bool
	left         atomic.Bool // see leave
	// distance is how long it took to connect: one round trip, or a few with TLS.
	distance time.Duration

	pending  calls       // sent, in order of their replies; guarded by Client.mu
	xid      int32       // of the last request; the writer's
	preface  []*call     // setWatches, to be sent before other requests; the writer's
	pingDue  atomic.Bool // keepalive asks the writer for a ping
	lastSend atomic.Int64
	lastRecv atomic.Int64
	stalled  atomic.Bool // the last answer to a ping said that other servers would serve better
}

// Clock readings are nanoseconds since start, on the monotonic clock.
var start = time.Now()

func monotonic() int64 { return int64(time.Since(start)) }

func (l *link) wakeWriter() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

var (
	errServerExpired = errors.New("the server says the session has expired")
	errUnanswered    = errors.New("does not answer the handshake")
)

// patienceMax is the most time that a handshake gets beyond its timeout.
const patienceMax = 7 * time.Second

// run keeps the client connected until it is finished.
func (c *Client) run() {
	defer close(c.ended)
	defer c.mail.Close()
	flaps := 0 // consecutive connections that ended soon
	var previous *link
	for {
		c.pause(flaps)
		l, err := c.attach()
		if previous != nil {
			previous.conn.Close() // it may have been left open
		}
		switch previous = l; {
		case errors.Is(err, errServerExpired):
			c.log.Info("zookeeper session expired", "session", sessionText(c.Session().ID), "servers", c.cfg.Servers)
			c.finish(Expired, ErrSessionExpired)
			return
		case err != nil: // c.ctx has ended
			return
		}
		attached := time.Now()
		err = c.serve(l)
		if flaps++; time.Since(attached) > 100*time.Millisecond {
			flaps = 0
		}
		if !c.lost(l, err) {
			l.conn.Close()
			return
		}
	}
}

// pause waits before the next round of attempts, after n rounds without success. There is no wait
// at first. Then the wait is short and random, so that many clients do not try at the same time. It
// returns false when the client is finished.
func (c *Client) pause(n int) bool {
	if n == 0 {
		return c.ctx.Err() == nil
	}
	most := min(5*time.Millisecond<<min(n, 10), 100*time.Millisecond)
	select {
	case <-time.After(most/2 + rand.N(most/2)):
		return true
	case <-c.ctx.Done():
		return false
	}
}

// attach tries the servers in turn until one attaches the session. The first round starts
// immediately, because the owner cannot coordinate without a session.
func (c *Client) attach() (*link, error) {
	c.patience = 0
	// Other servers may have fallen silent with the last one, as in a zone. So the first rounds wait only briefly for each.
	if last := c.lastLink; last != nil && last.left.Load() && last.alternatives && c.cfg.SilenceTimeout > 0 {
		c.hasteEnds = time.Now().Add(c.cfg.ConnectTimeout)
	}
	// The haste outlasts a success: a handshake that was given up can still take the session from the new connection.
	if time.Now().Before(c.hasteEnds) {
		c.haste = c.cfg.SilenceTimeout/2 + 4*c.lastLink.distance
	}
	for rounds := 0; ; rounds++ {
		if !c.pause(rounds) {
			return nil, c.ctx.Err()
		}
		unanswered, turnedAway := 0, false
		for range c.servers {
			addr := c.servers[0]
			c.servers = append(c.servers[1:], addr)
			l, err := c.tryServer(addr)
			if err == nil {
				c.lastLink, c.haste = l, 0
				return l, nil
			}
			if errors.Is(err, errServerExpired) || c.ctx.Err() != nil {
				return nil, err
			}
			if errors.Is(err, errUnanswered) {
				unanswered++
			}
			turnedAway = turnedAway || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
			c.mu.Lock()
			c.mu.refused = err
			c.mu.Unlock()
			c.log.Debug("zookeeper server refused", "server", addr, "err", err)
			if rounds == 1 { // once per outage, and not for a short one
				c.log.Warn("zookeeper server refused the connection; trying the others", "server", addr, "err", err)
			}
		}
		c.absences.Add(1)
		if c.haste > 0 && unanswered > 0 && time.Now().Before(c.hasteEnds) && c.Session().FastExpiry {
			if !turnedAway { // the servers are slow, and not in an election
				c.haste *= 2
			}
			continue // without a proof, which could wait at a frozen server
		}
		c.haste = 0
		// A handshake waits for the ensemble's disks, so on slow ones it needs more time. But an ensemble that turns
		// clients away has no quorum, and its silent servers must not hold the client when that returns.
		if c.patience = min(2*c.patience+c.cfg.ConnectTimeout, patienceMax); turnedAway || unanswered <= len(c.servers)/2 {
			c.patience = 0
		}
		if l, err := c.prove(); l != nil || err != nil {
			return l, err
		}
	}
}

// tryServer tries the addresses of a server in turn.
func (c *Client) tryServer(server string) (*link, error) {
	if c.cfg.Dial != nil {
		return c.try(target{server, server}, len(c.servers) > 1, c.cfg.ConnectTimeout)
	}
	targets, several, err := c.addresses.targets(c.ctx, server)
	for _, to := range targets {
		c.addresses.tried(to)
		var l *link
		if l, err = c.try(to, several || len(c.servers) > 1, c.attemptTimeout(len(targets))); err == nil || errors.Is(err, errServerExpired) {
			return l, err
		}
	}
	return nil, err
}

const (
	// proofInterval is the least time between two attempts to prove that the session is lost.
	proofInterval = time.Second
	// proofAfter is how long a session with fast expiry only tries to re-attach. Others do so for their timeout.
	proofAfter = 100 * time.Millisecond
)

// prove finds out whether the ensemble has lost the session, although no server says so. That happens if
// its data were replaced by older data: then the client has seen changes that the servers do not know,
// and all of them refuse it for ever. A server that has just begun another session knows everything that
// was committed before. If it refuses this one and has an older zxid, the session is lost. If it takes it,
// the link is returned. Both results are nil if nothing is proven.
func (c *Client) prove() (*link, error) {
	c.mu.Lock()
	due := (c.mu.state == Doubtful || c.mu.session.FastExpiry && c.mu.state == Disconnected) && time.Now().After(c.mu.proof)
	if due {
		c.mu.proof = time.Now().Add(proofInterval)
	}
	c.mu.Unlock()
	if !due {
		return nil, nil
	}
	probe := c.cfg
	probe.Resume, probe.OnEvent, probe.OnState, probe.FastExpiry = nil, nil, nil, false
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.ConnectTimeout)
	defer cancel()
	other, err := Connect(ctx, probe)
	if err != nil {
		return nil, nil
	}
	defer func() { _ = other.Close() }() // otherwise it expires
	l, err := c.try(other.target(), len(c.servers) > 1, c.cfg.ConnectTimeout)
	if err == nil || errors.Is(err, errServerExpired) || c.ctx.Err() != nil {
		return l, err
	}
	if !c.isAheadOf(other) {
		return nil, nil // the server may only be slow
	}
	c.log.Warn("the zookeeper servers begin new sessions, but refuse this one: their data are older than what this client has seen",
		"session", sessionText(c.Session().ID), "servers", c.cfg.Servers, "err", err)
	return nil, errServerExpired
}

// isAheadOf reports whether this client has seen a change that the server of a new session does not know.
func (c *Client) isAheadOf(other *Client) bool {
	ctx, cancel := context.WithTimeout(c.ctx, c.cfg.SessionTimeout)
	defer cancel()
	return other.Do(ctx, Sync("/")).Err == nil && other.seen() < c.seen()
}

func (c *Client) seen() jute.Zxid {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.lastZxid
}

// try connects to one server and makes the handshake.
func (c *Client) try(to target, alternatives bool, timeout time.Duration) (*link, error) {
	began := time.Now()
	dialing, cancel := context.WithTimeout(c.ctx, min(timeout, cmp.Or(c.haste, timeout)))
	defer cancel()
	conn, err := c.cfg.dial(dialing, to)
	if err != nil {
		return nil, err
	}
	// The handshake goes to the server, on to its leader, and on to the other members.
	distance := time.Since(began)
	if c.haste > 0 && c.Session().FastExpiry { // a frozen process accepts connections; Apache's servers may only be pausing
		timeout = min(timeout, c.haste)
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout+3*distance+c.patience)
	defer cancel()
	// Closing interrupts the handshake on every kind of connection.
	interrupt := context.AfterFunc(ctx, func() { conn.Close() })
	l := &link{
		conn: conn, in: jute.NewFrameReader(conn, c.cfg.MaxReplyBytes), alternatives: alternatives, distance: distance,
		wake: make(chan struct{}, 1), stop: make(chan struct{}),
	}
	err = c.handshake(l, to)
	if err == nil && !interrupt() {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		if ctx.Err() != nil && c.ctx.Err() == nil {
			err = fmt.Errorf("%s %w: %w", to.server, errUnanswered, ctx.Err())
		}
		return nil, err
	}
	return l, nil
}

func (c *Client) handshake(l *link, to target) error {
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
		return err
	}
	body, err := in.Next(nil)
	if err != nil {
		return fmt.Errorf("handshake with %s: %w", addr, err)
	}
	var response jute.ConnectResponse
	d := jute.NewDecoder(body)
	response.Decode(&d)
	if err := d.Err(); err != nil {
		return fmt.Errorf("handshake with %s: %w", addr, err)
	}
	if response.TimeoutMs <= 0 || response.SessionID == 0 || (session.ID != 0 && response.SessionID != session.ID) {
		if session.ID == 0 {
			return fmt.Errorf("%s refuses a new session", addr)
		}
		return errServerExpired
	}
	session = Session{
		ID:         response.SessionID,
		Password:   append([]byte(nil), response.Password...),
		Timeout:    time.Duration(response.TimeoutMs) * time.Millisecond,
		FastExpiry: request.HasFastExpiry && response.HasFastExpiry,
	}
	if c.cfg.User != "" {
		if err := c.logIn(conn, in, addr); err != nil {
			return fmt.Errorf("login of %s at %s: %w", c.cfg.User, addr, err)
		}
	}
	return c.attached(l, session, to)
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

// serve reads and writes until the connection fails.
func (c *Client) serve(l *link) error {
	release := context.AfterFunc(c.ctx, func() { l.conn.Close() })
	defer release()
	var writer sync.WaitGroup
	writer.Go(func() {
		if err := c.writeLoop(l); err != nil && !l.left.Load() {
			l.conn.Close() // ends the reader, too
		}
	})
	l.pingDue.Store(c.cfg.FastExpiry) // older servers report no loss of a connection without a request
	l.wakeWriter()
	err := c.readLoop(l)
	if !l.left.Load() {
		l.conn.Close()
	}
	close(l.stop)
	writer.Wait()
	return err
}

// lost returns the results of the lost calls; false when the client is finished.
func (c *Client) lost(l *link, cause error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.link = nil
	if c.mu.final != nil {
		c.failLocked(&l.pending, c.mu.final)
		return false
	}
	session := c.mu.session
	c.log.Info("zookeeper connection lost", "session", sessionText(session.ID), "server", c.mu.target.server, "err", cause)
	left := session.Timeout - time.Duration(monotonic()-l.lastRecv.Load()) // it counts from the last reply
	c.mu.proof = time.Now().Add(proofAfter)
	c.mu.doubt = time.AfterFunc(max(left, 0), c.doubt)
	c.setStateLocked(Disconnected)
	c.failLocked(&l.pending, ErrConnectionLoss)
	return true
}

// doubt is called when the client has been disconnected for as long as the session is guaranteed to
// live.
func (c *Client) doubt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.state == Disconnected {
		c.log.Warn("zookeeper session may have expired; reconnecting", "session", sessionText(c.mu.session.ID), "servers", c.cfg.Servers)
		c.setStateLocked(Doubtful)
	}
}

// writeLoop sends the queued requests, as many per write as the window allows.
func (c *Client) writeLoop(l *link) error {
	var buf []byte
	for {
		buf = c.gather(l, buf[:0])
		if len(buf) == 0 {
			select {
			case <-l.wake:
				continue
			case <-l.stop:
				return nil
			}
		}
		l.lastSend.Store(monotonic())
		if _, err := l.conn.Write(buf); err != nil {
			return err
		}
		if cap(buf) > 4*writeBytesMax {
			buf = nil
		}
	}
}

// gather encodes the next requests, and adds them to pending.
func (c *Client) gather(l *link, buf []byte) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.link != l {
		return buf
	}
	for _, call := range l.preface {
		l.pending.Push(call)
		buf = appendSetWatches(buf, call.watches)
	}
	l.preface = nil
	for c.mu.queue.Len() > 0 && c.mu.inFlight < c.cfg.MaxInFlight && len(buf) < writeBytesMax {
		call := c.mu.queue.Pop()
		if call.abandoned {
			continue
		}
		call.sent = true
		c.mu.inFlight++
		if l.xid++; l.xid <= 0 {
			l.xid = 1
		}
		call.xid = l.xid
		l.pending.Push(call)
		buf = appendRequest(buf, call.xid, &call.op, c.chroot, c.cfg.ACL)
	}
	if l.pingDue.Swap(false) && (len(buf) == 0 || l.stalled.Load()) {
		buf = appendPing(buf)
	}
	return buf
}

// readLoop decodes replies and events. It gives the event goroutine all of one read from the socket
// at the same time.
func (c *Client) readLoop(l *link) error {
	var batch []item
	for {
		frame, err := l.in.Next(nil)
		if err == nil {
			batch, err = c.receive(l, bytes.Clone(frame), batch) // results keep it
		}
		if err != nil || !l.in.Buffered() || len(batch) >= 256 {
			if err == nil {
				l.lastRecv.Store(monotonic())
			}
			c.mail.Put(batch...)
			clear(batch)
			batch = batch[:0]
		}
		if err != nil {
			return err
		}
	}
}

// receive handles one frame. It appends the resulting items to batch.
func (c *Client) receive(l *link, body []byte, batch []item) ([]item, error) {
	d := jute.NewDecoder(body)
	var header jute.ReplyHeader
	header.Decode(&d)
	if err := d.Err(); err != nil {
		return batch, err
	}
	switch header.Xid {
	case jute.XidNotification:
		event, err := decodeEvent(&d, header.Zxid)
		if err != nil {
			return batch, err
		}
		c.watches.fired(event.Type, event.Path)
		if event.Path == jute.ConfigPath && !strings.HasPrefix(event.Path+"/", c.chroot+"/") { // see GetConfig
			return append(batch, item{event: &event}), nil
		}
		if event.Path, err = stripChroot(c.chroot, event.Path); err != nil {
			return batch, err
		}
		return append(batch, item{event: &event}), nil
	case jute.XidPing:
		l.stalled.Store(header.Err != jute.OK)
		return batch, nil
	}
	call, err := c.answered(l, header)
	if err != nil {
		return batch, err
	}
	if call.watches != nil { // setWatches
		if header.Err != jute.OK {
			return batch, fmt.Errorf("setWatches: %w", header.Err)
		}
		return batch, nil
	}
	call.result.Zxid = header.Zxid
	if err := decodeResult(&d, header.Err, &call.op, c.chroot, &call.result); err != nil {
		// The reply cannot be decoded, so the connection ends. The call gets the same result as
		// those after it.
		c.mu.Lock()
		defer c.mu.Unlock()
		rest := l.pending
		l.pending = calls{}
		l.pending.Push(call)
		for rest.Len() > 0 {
			l.pending.Push(rest.Pop())
		}
		return batch, fmt.Errorf("reply to op %d: %w", call.op.Code, err)
	}
	c.watches.answered(&call.op, c.chroot, header.Err)
	return append(batch, item{call: call}), nil
}

// answered returns the call that a reply belongs to. A reply in the wrong order ends the
// connection.
func (c *Client) answered(l *link, header jute.ReplyHeader) (*call, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.pending.Len() == 0 {
		return nil, fmt.Errorf("reply with unexpected xid %d", header.Xid)
	}
	if want := (*l.pending.At(0)).xid; want != header.Xid {
		return nil, fmt.Errorf("reply with xid %d out of order, expected %d", header.Xid, want)
	}
	c.mu.lastZxid = max(c.mu.lastZxid, header.Zxid)
	return l.pending.Pop(), nil
}

func sessionText(id jute.SessionID) string { return fmt.Sprintf("0x%x", uint64(id)) }
