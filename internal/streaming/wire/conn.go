package wire

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/platform/socket"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/cluster"
)

var (
	errHandlerClosed = errors.New("closed by a handler")
	errServerClosed  = errors.New("server closed")
	errIdle          = errors.New("idle for too long")
)

// readBufferBytes is the size of a connection's read buffer. Large requests bypass it: they are
// read directly into their own buffer.
const readBufferBytes = 16 << 10

// pooledFrameBytes is the size from which the frames of Produce and Fetch get a pooled buffer.
const pooledFrameBytes = 1 << smallestClass

// conn is one connection of a server: a reading goroutine that decodes and calls handlers,
// and a writing goroutine that sends the answers in the order of the requests. A small
// answer usually needs no writer: see offerLocked.
type conn struct {
	server    *Server
	socket    net.Conn
	listener  string
	ip        string
	number    uint64
	own       bool           // see ConnectOwn
	essential bool           // between brokers: it does not wait for memory, which clients may use up
	origin    *access.Origin // of the next request; owned by the reader
	alone     bool           // see Request.Alone; owned by the reader
	urgent    bool           // see Request.Urgent; owned by the reader
	bare      bool           // see bare.go; owned by the reader
	incoming  incoming       // the socket as the reader uses it
	outgoing  transfer       // the writer's current transfer
	wake      queue.Signal   // the head of the queue has its answer, or the state changed
	muted     atomic.Int32   // pauses of the client that are not over
	state     any            // see Request.State
	use       atomic.Int32   // see noteUse
	refusals  atomic.Int64   // see Request.CountRefusal
	asked     atomic.Int64   // requests after the handshake and the login

	reading     context.Context // ends when the connection drains or is closed
	stopReading context.CancelFunc
	readerGone  chan struct{}

	lastTimer  atomic.Pointer[time.Timer]             // see Request.DisconnectIfLast
	tied       atomic.Pointer[cluster.TopicPartition] // see Request.Tie
	interests  interests
	ending     atomic.Bool // see Request.Drain; no later request gets an answer
	halfClosed atomic.Bool // nothing can be written any more; implies ending
	drainable  atomic.Bool // see Request.Drainable
	spared     atomic.Bool // others were disconnected since its last records
	doubles    atomic.Bool // it has had an unrepeatable request
	seesClose  bool        // the client reads even if it expects no answer; owned by the reader
	librdkafka atomic.Bool
	understudy atomic.Bool // see Request.FromUnderstudy

	mu struct {
		sync.Mutex
		room     sync.Cond  // signalled when the queue shrinks, a pause is over or the connection ends
		queue    []*Request // requests whose answer is not written yet, in order, from head on
		head     int
		held     int   // bytes of frames and answers, see memory.go
		err      error // why the connection ended
		writing  bool  // the writer has taken answers from the queue, and not written them yet
		draining bool  // reading has stopped; the connection ends when the queue is empty

		unrepeatable   int       // such requests without an answer
		window         int       // how many requests may be read beyond one of them
		unrepeatableAt time.Time // when one last got its answer
	}
}

func newConn(server *Server, socket net.Conn, listener, ip string) *conn {
	c := &conn{server: server, socket: socket, listener: listener, ip: ip, wake: queue.NewSignal()}
	c.reading, c.stopReading = context.WithCancel(context.Background())
	c.readerGone = make(chan struct{})
	c.incoming.Conn = socket
	c.mu.room.L = &c.mu
	return c
}

// close ends the connection immediately. It calls the OnClose functions of unanswered requests.
func (c *conn) close(err error) { c.closeBy(c.socket, err) }

func (c *conn) closeBy(socket net.Conn, err error) {
	c.mu.Lock()
	if c.mu.err != nil {
		c.mu.Unlock()
		return
	}
	c.mu.err = err
	var told []func()
	for _, request := range c.mu.queue[c.mu.head:] {
		if request.onClose != nil {
			told = append(told, request.onClose)
			request.onClose = nil
		}
	}
	c.mu.room.Broadcast()
	c.mu.Unlock()
	c.stopReading()
	_ = socket.Close()
	c.wake.Wake()
	for _, f := range told {
		f()
	}
}

// finish records a request's answer, and wakes the writer if this answer is the next one to write.
func (c *conn) finish(r *Request, a answer) {
	r.timing.answered = time.Since(r.timing.began)
	a.timing = &r.timing
	c.mu.Lock()
	if r.finished {
		c.mu.Unlock()
		panic(fmt.Sprintf("wire: %s answered twice", kmsg.NameForKey(r.Key)))
	}
	r.finished = true
	r.onClose = nil
	frame := r.frame
	r.frame = nil
	dead := c.mu.err != nil
	next := false
	if !dead {
		r.answer = a
		c.adaptWindowLocked(r)
		c.holdLocked(a.memory() - r.held)
		r.held = a.memory()
		next = c.mu.head < len(c.mu.queue) && c.mu.queue[c.mu.head] == r && !c.offerLocked(r)
	}
	c.mu.Unlock()
	putFrame(frame)
	if dead {
		discard(a)
	}
	if next {
		c.wake.Wake()
	}
}

// offerLocked reports whether it has sent the answer to the first request of the queue. That saves a
// client that waits for each answer the cost of waking the writer. It never waits: the writer sends
// the bytes that the socket does not take.
func (c *conn) offerLocked(r *Request) bool {
	offerer, ok := c.socket.(socket.Offerer)
	a, only := r.answer, r.last && len(c.mu.queue) == c.mu.head+1 && !c.mu.writing
	if !ok || !only || c.mu.draining || a.encoded == nil || a.raw != nil {
		return false
	}
	if r.timing.handled.Load() != 0 && !c.server.lateOffers.take(r.timing.began.Add(r.timing.answered)) {
		return false
	}
	if written := offerer.Offer(*a.encoded); written < len(*a.encoded) {
		*a.encoded = (*a.encoded)[written:]
		return false
	}
	r.timing.sent(r.timing.answered, time.Since(r.timing.began))
	c.mu.queue[c.mu.head] = nil
	c.mu.queue, c.mu.head = c.mu.queue[:0], 0
	c.holdLocked(-r.held)
	discard(a)
	return true
}

// lateOffers limits the answers that are offered after their handlers have returned. They come from a goroutine
// that may have hundreds to give, which the writers send in parallel.
type lateOffers struct{ millisecond, count atomic.Int64 }

const lateOffersPerMs = 8

func (o *lateOffers) take(now time.Time) bool {
	if ms := now.UnixMilli(); o.millisecond.Swap(ms) != ms {
		o.count.Store(0)
	}
	return o.count.Add(1) <= lateOffersPerMs
}

// releaseFrame releases a request's frame before the request is answered.
func (c *conn) releaseFrame(r *Request) {
	c.mu.Lock()
	frame := r.frame
	if !r.finished {
		c.holdLocked(-r.held)
		r.held = 0
	}
	r.frame = nil
	c.mu.Unlock()
	putFrame(frame)
}

// holdLocked counts memory that the connection takes or, if bytes is negative, releases.
func (c *conn) holdLocked(bytes int) {
	if c.mu.err != nil {
		return // release subtracts everything that the connection holds
	}
	c.mu.held += bytes
	c.server.memory.held.Add(int64(bytes))
	if bytes < 0 {
		c.mu.room.Signal()
	}
}

func discard(a answer) {
	if a.raw != nil {
		a.raw.Release()
	}
	putBuffer(a.encoded)
}

// readLoop reads and handles requests until the connection ends.
func (c *conn) readLoop() {
	defer close(c.readerGone)
	<-c.server.enabled
	err := c.serve()
	c.mu.Lock()
	draining := c.mu.draining
	c.mu.Unlock()
	if draining {
		return // the writer ends the connection
	}
	c.report(err)
	c.close(err)
}

func (c *conn) serve() error {
	var idle idleDeadline
	var clientID string
	_ = c.socket.SetReadDeadline(time.Now().Add(min(loginBound, c.server.options.MaxIdle)))
	authenticator := c.server.options.Authenticator
	if c.own {
		authenticator = anonymous{}
	}
	principal, err := authenticator.Authenticate(c.socket, c.listener)
	if err != nil {
		return err
	}
	c.origin = &access.Origin{Principal: principal, Listener: c.listener, Address: c.socket.RemoteAddr(), Host: access.HostOf(c.socket.RemoteAddr()), Own: c.own}
	reader := bufio.NewReaderSize(&c.incoming, readBufferBytes)
	for {
		if !c.waitForRoom() {
			return errServerClosed
		}
		if c.loggedIn() {
			idle.renew(c.socket.SetReadDeadline, c.server.options.MaxIdle)
		}
		if reader.Buffered() == 0 {
			if err := c.awaitFrame(reader, &idle); err != nil {
				return err
			}
			if c.muted.Load() > 0 || c.outsideWindow() {
				continue // because of an earlier request
			}
		}
		request, err := c.readRequest(reader, clientID)
		if err != nil {
			return err
		}
		clientID = request.ClientID
		if request.Body == nil {
			continue // already answered
		}
		request.last = reader.Buffered() == 0
		if c.abandoned(request) {
			return io.EOF
		}
		if err := c.dispatch(request); err != nil {
			return err
		}
	}
}

// waitForRoom blocks the reader while too much is in flight or the client has to pause. It returns
// false when the connection must not be read any further.
func (c *conn) waitForRoom() bool {
	for {
		c.mu.Lock()
		for c.mu.err == nil && !c.mu.draining && c.fullLocked() {
			c.mu.room.Wait()
		}
		ended, idle := c.mu.err != nil || c.mu.draining, c.mu.held == 0
		c.mu.Unlock()
		urgent := c.urgent
		c.alone, c.urgent = false, false
		if ended || idle || urgent || c.essential || !c.server.memory.short() {
			return !ended
		}
		c.server.closeSlowAndWait()
	}
}

func (c *conn) fullLocked() bool {
	options, inFlight := &c.server.options, len(c.mu.queue)-c.mu.head
	return inFlight >= options.MaxInFlight || c.mu.held >= options.MaxInFlightBytes || c.muted.Load() > 0 ||
		c.alone && (inFlight > 0 || c.mu.held > 0) || c.outsideWindowLocked()
}

// idleDeadline renews a connection's deadline. It does so when a quarter of the time has passed, not
// for each request.
type idleDeadline struct{ set time.Time }

func (d *idleDeadline) renew(setDeadline func(time.Time) error, limit time.Duration) {
	if time.Since(d.set) > limit/4 {
		d.set = time.Now()
		_ = setDeadline(d.set.Add(limit))
	}
}

// awaitFrame waits for the first byte of the next frame. A connection that waits for an
// answer is not idle.
func (c *conn) awaitFrame(reader *bufio.Reader, idle *idleDeadline) error {
	for {
		_, err := reader.Peek(1)
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		c.mu.Lock()
		busy, draining := len(c.mu.queue) > c.mu.head, c.mu.draining
		c.mu.Unlock()
		if !busy || draining {
			return errIdle
		}
		idle.renew(c.socket.SetReadDeadline, c.server.options.MaxIdle)
	}
}

// readRequest reads one frame and decodes it. The request has no body if decode has already
// answered it.
func (c *conn) readRequest(reader *bufio.Reader, clientID string) (*Request, error) {
	request := &Request{Origin: c.origin, Connection: c.number, conn: c}
	frame, err := c.requestFrame(reader, request)
	if err != nil {
		return nil, err
	}
	request.Size = len(frame)
	if c.decodeBare(request, frame) {
		request.ClientID = clientID
		return request, nil
	}
	if err := c.decode(request, frame, clientID); err != nil {
		return nil, &requestError{key: request.Key, version: request.Version, err: err}
	}
	return request, nil
}

// loggedIn reports whether the client has a principal. Only the reader may call it.
func (c *conn) loggedIn() bool { return c.origin.Principal != (access.Principal{}) }

// requestFrame reads a request's frame. Those of Produce and Fetch get their buffer from the pool,
// because no handler keeps parts of them.
func (c *conn) requestFrame(reader *bufio.Reader, request *Request) ([]byte, error) {
	limit := c.server.options.MaxRequestBytes
	if !c.loggedIn() {
		limit = min(limit, c.server.options.MaxLoginBytes)
	}
	size, err := peekFrameSize(reader, limit)
	if err != nil {
		return nil, err
	}
	if !c.loggedIn() && size > largeLoginBytes {
		select {
		case c.server.largeLogins <- struct{}{}:
			defer func() { <-c.server.largeLogins }()
		default:
			return nil, errLargeLogins
		}
	}
	pooled := false
	if size >= pooledFrameBytes {
		start, err := reader.Peek(6)
		if err != nil {
			return nil, err
		}
		key := binary.BigEndian.Uint16(start[4:])
		pooled = key == keyProduce || key == keyFetch
	}
	if size > firstAllocation {
		c.incoming.expect(0, time.Now())
		defer c.incoming.end()
	}
	frame, err := readFrame(reader, limit, nil, func(have []byte, capacity int) ([]byte, error) {
		counted := capacity
		if size > partBytes && len(have) > 0 { // all of it, so that it does not wait again
			counted = int(size)
		}
		if err := c.awaitMemory(request, counted); err != nil {
			return nil, err
		}
		if !pooled {
			return append(make([]byte, 0, capacity), have...), nil
		}
		smaller := request.frame
		request.frame = getFrame(capacity)
		larger := append(*request.frame, have...)
		putFrame(smaller)
		return larger, nil
	})
	if err != nil {
		putFrame(request.frame)
		if !request.inLineSince.IsZero() {
			c.server.memory.line.TooLate(request.inLineSince)
		}
	}
	return frame, err
}

func (c *conn) ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.err != nil
}

// decode fills in a request from its frame.
func (c *conn) decode(request *Request, frame []byte, clientID string) (err error) {
	defer func() {
		if cause := recover(); cause != nil { // kmsg met something that it did not expect
			err = fmt.Errorf("decoding panicked: %v", cause)
		}
	}()
	head, rest, err := readFixedHeader(frame)
	if err != nil {
		return err
	}
	request.Key, request.Version, request.CorrelationID = head.key, head.version, head.correlationID
	api := c.server.apis[head.key]
	if api == nil {
		return errors.New("unknown API key")
	}
	if head.version < api.Min || head.version > api.Max {
		if head.key == keyApiVersions {
			request.ClientID = clientID
			if !c.enqueue(request) {
				return errServerClosed
			}
			request.refuseApiVersions(api.API)
			return nil
		}
		return errors.New("version not supported")
	}
	body := api.body(head.version)
	if head.key != keyControlledShutdown || head.version > 0 {
		if request.ClientID, rest, err = readClientID(rest, clientID); err != nil {
			return err
		}
		if body.IsFlexible() {
			if rest, err = skipTags(rest); err != nil {
				return err
			}
		}
	}
	found, err := checkRequest(body, rest)
	if err != nil {
		return err
	}
	if err := c.admitElements(request, api, found.elements); err != nil {
		return err
	}
	if err := decodeBody(body, rest, found); err != nil {
		return err
	}
	request.Body = body
	return nil
}

// refuseApiVersions answers an ApiVersions request whose version is not supported. The response has
// version 0, which every client can read, and the supported versions of ApiVersions (KIP-511).
func (r *Request) refuseApiVersions(served API) {
	response := kmsg.NewPtrApiVersionsResponse()
	response.ErrorCode = kerr.UnsupportedVersion.Code
	response.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: served.Key, MinVersion: served.Min, MaxVersion: served.Max}}
	r.replyAs(response)
}

// enqueue reports whether the request has come in time. Otherwise the writer may have ended.
func (c *conn) enqueue(request *Request) (inTime bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.draining {
		return false
	}
	if c.mu.head > 0 && len(c.mu.queue) == cap(c.mu.queue) {
		kept := copy(c.mu.queue, c.mu.queue[c.mu.head:])
		clear(c.mu.queue[kept:])
		c.mu.queue, c.mu.head = c.mu.queue[:kept], 0
	}
	c.mu.queue = append(c.mu.queue, request)
	return true
}

// dispatch calls the handler. If the handler panics, only its connection is closed.
func (c *conn) dispatch(request *Request) (err error) {
	api := c.server.apis[request.Key]
	request.timing.begin(api, request.Version)
	if !c.enqueue(request) {
		return errServerClosed
	}
	c.noteUse(request.Body)
	defer func() {
		if cause := recover(); cause != nil {
			c.server.peers.log(slog.LevelError, "panic of "+c.ip, "a request handler panicked", "api", kmsg.NameForKey(request.Key), "version", request.Version,
				"peer", c.ip, "cause", fmt.Sprint(cause), "stack", string(debug.Stack()))
			err = errHandlerClosed
		}
	}()
	if c.cannotAnswer(request.Body) {
		request.NoReply()
	} else {
		api.handle(request)
		request.resume()
	}
	request.timing.returned()
	return nil
}

// writeLoop sends answers in order until the connection ends. Then it releases the answers that
// will not be sent.
func (c *conn) writeLoop() {
	var batch []answer
	var deadline idleDeadline
	for range c.wake.Ready() {
		for {
			var held int
			var ended bool
			batch, held, ended = c.takeReady(batch[:0])
			if ended {
				c.release()
				return
			}
			if len(batch) == 0 {
				break
			}
			began := time.Now()
			deadline.renew(c.socket.SetWriteDeadline, c.server.options.MaxIdle)
			if err := c.write(batch); err != nil && !c.halfClosed.Load() {
				c.close(err)
			}
			written := time.Now()
			for _, a := range batch {
				a.timing.sent(began.Sub(a.timing.began), written.Sub(a.timing.began))
			}
			clear(batch)
			c.mu.Lock()
			c.holdLocked(-held)
			c.mu.Unlock()
		}
	}
}

// takeReady removes the answered requests from the front of the queue. held is the memory that they
// occupy until they are written.
func (c *conn) takeReady(batch []answer) (_ []answer, held int, ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.err != nil {
		return batch, 0, true
	}
	for c.mu.head < len(c.mu.queue) && c.mu.queue[c.mu.head].finished {
		request := c.mu.queue[c.mu.head]
		c.mu.queue[c.mu.head] = nil
		c.mu.head++
		held += request.held
		if request.answer.encoded != nil {
			batch = append(batch, request.answer)
		} else {
			now := time.Since(request.timing.began)
			request.timing.sent(now, now)
		}
	}
	if c.mu.head == len(c.mu.queue) {
		c.mu.queue, c.mu.head = c.mu.queue[:0], 0
		if c.mu.draining && len(batch) == 0 {
			c.mu.err = errDrained
			return batch, 0, true
		}
	}
	c.mu.writing = len(batch) > 0
	c.mu.room.Signal()
	return batch, held, false
}

// write sends answers. Consecutive encoded answers share a write; each raw answer has its own.
// write releases all answers, even if sending them fails.
func (c *conn) write(batch []answer) error {
	defer c.outgoing.end()
	var err error
	for len(batch) > 0 {
		run := 0
		for run < len(batch) && batch[run].raw == nil {
			run++
		}
		if run == 0 {
			if err == nil {
				err = c.writeRaw(batch[0])
			}
			discard(batch[0])
			batch = batch[1:]
			continue
		}
		if err == nil {
			err = c.writeEncoded(batch[:run])
		}
		for _, a := range batch[:run] {
			discard(a)
		}
		batch = batch[run:]
	}
	return err
}

func (c *conn) writeEncoded(run []answer) error {
	if len(run) == 1 {
		return c.writeParts(*run[0].encoded)
	}
	buffers, size := make(net.Buffers, len(run)), 0
	for i, a := range run {
		buffers[i] = *a.encoded
		size += len(*a.encoded)
	}
	if size > partBytes {
		for _, buffer := range buffers {
			if err := c.writeParts(buffer); err != nil {
				return err
			}
		}
		return nil
	}
	c.outgoing.expect(size, time.Now())
	_, err := buffers.WriteTo(c.socket)
	return err
}

func (c *conn) writeParts(encoded []byte) error {
	for part := range slices.Chunk(encoded, partBytes) {
		c.outgoing.expect(len(part), time.Now())
		if _, err := c.socket.Write(part); err != nil {
			return err
		}
	}
	return nil
}

func (c *conn) writeRaw(a answer) error {
	want := int64(len(*a.encoded) + a.raw.Size())
	c.outgoing.expect(int(want), time.Now())
	sent, err := a.raw.WriteTo(c.socket, *a.encoded)
	if err == nil && sent != want {
		err = fmt.Errorf("sent only %d bytes of a response of %d", sent, want)
	}
	return err
}

// release releases the answers that will not be sent, and the memory that the connection holds.
func (c *conn) release() {
	c.mu.Lock()
	c.server.memory.held.Add(int64(-c.mu.held))
	c.mu.held = 0
	queue := c.mu.queue[c.mu.head:]
	c.mu.queue, c.mu.head = nil, 0
	var answers []answer
	for _, request := range queue {
		if request.finished {
			answers = append(answers, request.answer)
			request.answer = answer{}
		}
	}
	c.mu.Unlock()
	for _, a := range answers {
		discard(a)
	}
}

// requestError reports a frame that could not be decoded.
type requestError struct {
	key, version int16
	err          error
}

func (e *requestError) Error() string {
	return fmt.Sprintf("request with API key %d version %d: %v", e.key, e.version, e.err)
}

// report logs why a connection ended. It is a warning if the peer did something wrong, and a debug
// line if the peer just left.
func (c *conn) report(err error) {
	var size *frameSizeError
	var request *requestError
	switch {
	case errors.As(err, &size) && size.size == srvrWord:
		c.server.logger.Debug("connection closed: a tool looks for ZooKeeper", "peer", c.socket.RemoteAddr().String(), "listener", c.listener)
	case errors.As(err, &size), errors.As(err, &request):
		c.server.peers.warn(c.ip, "connection closed: invalid request", "peer", c.socket.RemoteAddr().String(), "listener", c.listener, "error", err)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrClosedPipe), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed),
		errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE),
		errors.Is(err, errHandlerClosed), errors.Is(err, errServerClosed), errors.Is(err, errIdle):
		c.server.logger.Debug("connection closed", "peer", c.socket.RemoteAddr().String(), "listener", c.listener, "reason", err)
	default:
		c.server.peers.warn(c.ip, "connection closed", "peer", c.socket.RemoteAddr().String(), "listener", c.listener, "error", err)
	}
}
