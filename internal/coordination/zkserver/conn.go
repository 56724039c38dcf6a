package zkserver

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/queue"
)

const (
	// pendingMax bounds the requests that were read and not answered. pendingBytesMax bounds their
	// size and that of the expected replies to reads. Beyond either, the reader waits.
	pendingMax      = 8192
	pendingBytesMax = 8 << 20
	// outputSoftBytes is how many unsent bytes make the reader wait for the client.
	outputSoftBytes = 1 << 20
	// outputHardBytes is how many unsent bytes of the apply loop close the connection of a client
	// that does not read.
	outputHardBytes = 64 << 20
	outputBytesKept = 64 << 10
	// greetingBytesMax bounds the first frame, so that a connection costs little before it has a
	// session. It also bounds later ones while a client has not authenticated as it must.
	greetingBytesMax = 8 << 10
)

// conn is one client connection. The fields before mu belong to the reader, unless their comments
// say otherwise.
type conn struct {
	server   *Server
	number   uint64 // counted from 1
	net      net.Conn
	addr     netip.Addr
	leave    func() // to the gate, when the connection has ended
	remote   string // "/127.0.0.1:50306", as ZooKeeper prints it
	opened   time.Time
	in       *jute.FrameReader
	touched  bool    // input came since the last heartbeat was reported
	current  request // answered by view
	login    login   // nil before the client begins one
	download download
	local    *localSession  // nil: the session is global. The apply loop sets it while the reader waits for ready
	proxy    jute.SessionID // in whose name the local session writes; 0 before its first write
	readOnly atomic.Bool    // it was attached without a quorum; any goroutine may ask

	// Method values, made once so that a request allocates none.
	view    func(*znode.Machine)
	idle    func()
	barrier func(ok bool)

	synced    chan bool     // barrier's answer
	ready     chan struct{} // closed when the handshake is answered
	done      chan struct{} // closed with the connection
	stepped   bool          // it belongs to a Stepped: nothing may wait
	woken     bool          // of a Stepped: the writer has something to do
	unwatched bool          // no watch may be added any more; guarded by Server.watches

	mu struct {
		sync.Mutex
		out     []byte // frames that no write has taken yet
		spare   []byte
		writing bool       // a goroutine writes, and checks out again afterwards
		moved   *sync.Cond // out or queue got shorter, or the connection closed
		queue   requestQueue
		unsent  bool // it is in Server.unsent, or waits for a writer
		last    bool // out ends with the last reply: close after it was sent
		closed  bool

		handshake  *handshake // waits for its log entry
		machine    *znode.Machine
		session    jute.SessionID
		generation uint64
		timeoutMs  int32
		graceMs    int32
		ended      bool      // the session is over
		auth       []jute.ID // replaced as a whole, never changed

		stats connStats
	}
}

// request is one request that has been read.
type request struct {
	xid      int32
	op       jute.OpCode
	waits    bool      // it is a write that waits for its result; others are performed at the head of the queue
	final    bool      // the connection closes after its reply
	code     jute.Code // the answer, if it was known when the request was read
	body     []byte    // copied when the request is queued
	auth     []jute.ID // of the connection when the request was read
	received time.Time

	replyBytes int // of a queued read, estimated
}

func (r *request) bytes() int { return len(r.body) + r.replyBytes }

func newConn(s *Server, nc net.Conn, leave func()) *conn {
	c := &conn{
		server: s, number: s.accepted.Add(1), net: nc, leave: leave, opened: time.Now(),
		in:     jute.NewFrameReader(nc, min(greetingBytesMax, s.config.MaxFrameBytes)),
		synced: make(chan bool, 1), ready: make(chan struct{}),
		done: make(chan struct{}),
	}
	c.remote = "/" + nc.RemoteAddr().String()
	if at, err := netip.ParseAddrPort(nc.RemoteAddr().String()); err == nil {
		c.addr = at.Addr().Unmap()
		c.remote = fmt.Sprintf("/%v", netip.AddrPortFrom(c.addr, at.Port()))
	}
	c.view, c.idle = c.performCurrent, c.beforeRead
	c.barrier = func(ok bool) { c.synced <- ok }
	c.mu.moved = sync.NewCond(&c.mu)
	c.mu.queue.total, c.mu.queue.totalBytes = &s.unfinished, &s.unfinishedBytes
	c.mu.auth = append([]jute.ID{{Scheme: znode.SchemeIP, ID: c.addr.String()}}, s.certified(nc)...)
	c.mu.stats.reset()
	return c
}

// run is the reader.
func (c *conn) run() {
	_ = c.net.SetReadDeadline(time.Now().Add(sessionlessTimeout))
	err := c.greet()
	c.limitFrames()
	if err != nil || !c.releaseMemory() {
		c.read(err)
	}
}

// read handles requests until there is an error, or until the connection rests.
func (c *conn) read(err error) {
	for err == nil {
		var frame []byte
		if frame, err = c.in.Next(c.idle); err == nil {
			err = c.take(frame)
		}
		if err == nil && c.current.op == jute.OpPing && c.releaseMemory() {
			return
		}
	}
	c.download.end()
	c.ended(err)
}

// releaseMemory gives up the memory that earlier requests have needed, unless there is more input. Clients send
// pings when they have nothing else to send. The largest part is the reader's stack, which does not shrink
// to its first size, so a new goroutine becomes the reader.
func (c *conn) releaseMemory() bool {
	if !c.in.Shrink() {
		return false
	}
	c.beforeRead()
	c.current.body = nil // a part of the old buffer
	c.mu.Lock()
	if c.mu.queue.Len() == 0 && len(c.mu.out) == 0 {
		c.mu.out, c.mu.spare, c.mu.queue.FIFO = nil, nil, queue.FIFO[request]{}
	}
	c.mu.Unlock()
	c.server.running.Go(func() {
		_, err := c.in.Peek(4)
		c.read(err)
	})
	return true
}

// errLeaderless ends a connection whose session the other members may have ended.
var errLeaderless = errors.New("no leader for longer than the session's timeout")

// errLast ends the reader if the connection closes once its output is written.
var errLast = errors.New("last reply given")

// ended closes the connection after an error of the reader or the writer. For fast expiry, it counts as
// lost only if the client ended it, never if the server did.
func (c *conn) ended(err error) {
	if errors.Is(err, errLast) {
		c.flush() // the goroutine that writes the last reply closes the connection
		return
	}
	c.mu.Lock()
	session, generation := c.mu.session, c.mu.generation
	byPeer := !c.mu.closed && !c.mu.last && isPeerEnd(err)
	fast := byPeer && c.mu.graceMs > 0 && session != 0 && !c.mu.ended
	c.mu.Unlock()
	if errors.Is(err, errRefused) || errors.Is(err, jute.ErrFrameLength) {
		c.server.warn("zookeeper client refused", "client", c.remote, "session", sessionText(session), "err", err)
	}
	c.close(err.Error())
	if fast {
		c.server.log.Info("connection of a session with fast expiry lost", "session", sessionText(session), "client", c.remote, "err", err)
		c.server.member.ConnectionLost(session, generation)
	}
}

// errRefused marks errors that are logged, so that the client's operator finds the reason. The
// protocol has no code for them: the connection just ends.
var errRefused = errors.New("refused")

func isPeerEnd(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		errors.Is(err, io.ErrClosedPipe) // the in-memory connection
}

// beforeRead is called when there is no more input. It sends the replies, and the next request
// counts as a heartbeat.
func (c *conn) beforeRead() {
	if c.readOnly.Load() { // no leader ends its session
		_ = c.net.SetDeadline(time.Now().Add(time.Duration(c.mu.timeoutMs) * time.Millisecond))
	}
	c.flush()
	c.touched = true
}

// take handles one frame.
func (c *conn) take(frame []byte) error {
	d := jute.NewDecoder(frame)
	var header jute.RequestHeader
	header.Decode(&d)
	if err := d.Err(); err != nil {
		return fmt.Errorf("%w: request without a header: %w", errRefused, err)
	}
	if err := c.admit(len(frame)); err != nil {
		return err
	}
	c.current = request{xid: header.Xid, op: header.Type, body: d.Rest(), auth: c.mu.auth, received: c.current.received}
	if c.touched {
		c.touched = false
		c.current.received = time.Now()
		if !c.readOnly.Load() && c.server.member.LeaderlessFor(time.Duration(c.mu.timeoutMs)*time.Millisecond) {
			return errLeaderless
		}
		if c.local != nil {
			c.local.heard.Store(int64(c.current.received.Sub(c.server.start)))
		} else {
			c.server.member.Touch(c.mu.session) // set once, before this goroutine continues
		}
	}
	return c.dispatch()
}

// admit waits until the connection may have one more request, of so many bytes.
func (c *conn) admit(bytes int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.stats.requested(bytes)
	if len(c.mu.out) > outputSoftBytes && !c.mu.writing {
		c.mu.Unlock()
		c.flush()
		c.mu.Lock()
	}
	for !c.mu.closed && c.backloggedLocked() {
		c.mu.moved.Wait()
	}
	if c.mu.closed {
		return net.ErrClosed
	}
	return nil
}

// backloggedLocked reports whether too many requests or responses wait to accept another request.
func (c *conn) backloggedLocked() bool {
	return c.mu.queue.full() || c.mu.queue.Len() > 0 && c.server.crowded() || c.mu.writing && len(c.mu.out) > outputSoftBytes
}

// close closes the connection, but not the session. Any goroutine may call it, also under the
// tree's lock.
func (c *conn) close(why string) {
	c.mu.Lock()
	if c.mu.closed {
		c.mu.Unlock()
		return
	}
	c.mu.closed = true
	session := c.mu.session
	c.mu.out, c.mu.spare = nil, nil
	c.mu.queue.drop()
	c.mu.moved.Broadcast()
	c.mu.Unlock()
	close(c.done)
	c.leave()
	c.server.forget(c, session) // first: a client that sees the end of the connection can rely on the removal of its watches
	c.net.Close()
	if session != 0 {
		c.server.log.Debug("zookeeper client connection closed", "session", sessionText(session), "client", c.remote, "why", why)
	}
}

// attached reports whether the handshake has succeeded.
func (c *conn) attached() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.session != 0
}

// flush writes until the output is empty. If another goroutine is writing, that one does it.
func (c *conn) flush() {
	c.mu.Lock()
	if c.mu.writing {
		c.mu.Unlock()
		return
	}
	c.mu.writing = true
	for len(c.mu.out) > 0 && !c.mu.closed {
		buf := c.mu.out
		c.mu.out, c.mu.spare = c.mu.spare[:0], nil
		c.server.stats.flushed(&c.mu.stats, len(buf), time.Now())
		c.mu.Unlock()
		_, err := c.net.Write(buf)
		if err != nil {
			c.ended(fmt.Errorf("writing to the client: %w", err))
		}
		c.mu.Lock()
		if cap(buf) <= outputBytesKept {
			c.mu.spare = buf
		}
		c.mu.moved.Broadcast()
	}
	c.mu.writing, c.mu.unsent = false, false // later output needs another wake-up
	last := c.mu.last
	c.mu.Unlock()
	if last {
		c.close("last reply given")
	}
}

// replyLocked appends a reply. body is encoded, or nil if the reply has only a header. Errors have
// no body, except that ZooKeeper adds a null token to that of a login.
func (c *conn) replyLocked(r *request, zxid jute.Zxid, code jute.Code, body []byte) {
	if c.mu.closed || c.mu.last {
		return
	}
	start := len(c.mu.out)
	out := jute.BeginFrame(c.mu.out)
	header := jute.ReplyHeader{Xid: r.xid, Zxid: zxid, Err: code}
	out = header.Append(out)
	if code == jute.OK || r.op == jute.OpSASL {
		out = append(out, body...)
	}
	c.mu.out = jute.EndFrame(out, start)
	c.mu.stats.replied(r, zxid, len(c.mu.out)-start-4)
}

// requestQueue are the requests that were read and not answered.
type requestQueue struct {
	queue.FIFO[request]
	bytes             int
	total, totalBytes *atomic.Int64 // of all connections' queues
}

func (q *requestQueue) full() bool { return q.Len() >= pendingMax || q.bytes >= pendingBytesMax }

func (q *requestQueue) first() *request { return q.At(0) }

func (q *requestQueue) push(r request) {
	q.bytes += r.bytes()
	q.total.Add(1)
	q.totalBytes.Add(int64(len(r.body)))
	q.Push(r)
}

func (q *requestQueue) pop() {
	q.bytes -= q.first().bytes()
	q.total.Add(-1)
	q.totalBytes.Add(-int64(len(q.first().body)))
	q.Pop()
}

// drop forgets all requests, because no client waits for the replies.
func (q *requestQueue) drop() {
	for q.Len() > 0 {
		q.pop()
	}
}

func sessionText(id jute.SessionID) string { return fmt.Sprintf("0x%x", uint64(id)) }
