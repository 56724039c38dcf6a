package wire

import (
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
)

// Request is a request as its handler receives it. Exactly one of Reply, ReplyRaw, NoReply and
// CloseConnection must be called, exactly once, from any goroutine. After that, the request and the
// byte fields of Body must not be used: their buffer is reused for other requests.
type Request struct {
	Key, Version   int16
	CorrelationID  int32
	ClientID       string // "" if none was given
	Body           kmsg.Request
	*access.Origin        // the client's principal, address and listener
	Connection     uint64 // the number of its connection, in the order of acceptance
	Size           int    // bytes of the frame
	Bare           bool   // the frame was only a token of a login, see bare.go
	// Exempt is set by the handler of a request to which no quota applies.
	Exempt bool
	// PausedUntil is set by a handler that has its own reason to let the client pause.
	PausedUntil time.Time
	// Amend changes the response before Reply sends it. Refuses returns an error for a partition that a Fetch must
	// not read. Both are nil, except for faults that a test provokes.
	Amend   func(kmsg.Response)
	Refuses func(topic string, partition int32) error

	conn    *conn
	carried *carried // instead of conn, see Carrier
	dropped bool     // see DropResponse
	last    bool     // no later request had arrived when this one was read
	timing  timing
	rest    func() // see Hold

	inLineSince time.Time // set if it has waited so long for memory that its client may give up

	// Guarded by conn.mu.
	frame    *[]byte // the frame with Body's byte fields, if its buffer is pooled
	held     int     // bytes of the frame, then of the answer; see memory.go
	finished bool
	answer   answer
	onClose  func()

	unrepeatable bool
}

// Hold continues a handler with a function that may wait. The later requests of the connection are not
// handled until it has returned: they may have a producer's next batches. It is the last thing that a
// handler does, or such a function.
func (r *Request) Hold(rest func()) { r.rest = rest }

// Alone keeps the connection from being read until the answer has been written, as Apache's broker does
// after every request. Only the goroutine that calls the handlers may call it.
func (r *Request) Alone() {
	if r.conn != nil {
		r.conn.alone = true
	}
}

// Urgent lets the next request be read even if memory is short. It is for tiny requests that must never be late: a
// connection that waits for memory also closes the slow ones. Only the goroutine that calls the handlers may call it.
func (r *Request) Urgent() {
	if r.conn != nil {
		r.conn.urgent = true
	}
}

// resume runs what the handler has passed to Hold.
func (r *Request) resume() {
	for r.rest != nil {
		rest := r.rest
		r.rest = nil
		rest()
	}
}

// RawResponse is a response body that writes itself, so that records can go from the page
// cache to the socket.
type RawResponse interface {
	// Size is the number of bytes that WriteTo will write after the prefix.
	Size() int
	// Memory returns those of the bytes that are held in memory until they are written. If these are
	// all, the server may send them instead of calling WriteTo.
	Memory() []byte
	// WriteTo writes the prefix (the frame's size, header and throttle time), then the body. The
	// connection's writing goroutine calls it at most once. An error, or a size other than
	// announced, ends the connection.
	WriteTo(conn net.Conn, prefix []byte) (int64, error)
	// Release is called exactly once, when the response has been written or never will be.
	Release()
}

// answer is the data to send for a request: an encoded response, or a frame's prefix and a raw
// body, or nothing.
type answer struct {
	encoded *[]byte
	raw     RawResponse
	timing  *timing // of the request
}

func (a answer) memory() int {
	if a.encoded == nil {
		return 0
	}
	size := len(*a.encoded)
	if a.raw != nil {
		size += len(a.raw.Memory())
	}
	return size
}

// Reply answers with a message. Its version is set to the request's.
func (r *Request) Reply(response kmsg.Response) {
	if r.Amend != nil {
		r.Amend(response)
	}
	if r.Bare {
		r.replyBare(response.(*kmsg.SASLAuthenticateResponse))
		return
	}
	response.SetVersion(r.Version)
	r.replyAs(r.throttled(response))
}

func (r *Request) replyAs(response kmsg.Response) {
	buffer := getBuffer()
	out := append((*buffer)[:0], 0, 0, 0, 0)
	out = appendResponseHeader(out, r.Key, response.IsFlexible(), r.CorrelationID)
	out = response.AppendTo(out)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	*buffer = out
	r.finish(answer{encoded: buffer})
}

// copiedBodyBytes is the size up to which copying a raw body costs less than a write of two buffers.
const copiedBodyBytes = 16 << 10

// ReplyRaw answers with a body that writes itself. Only the first field, the throttle time, is
// written by ReplyRaw.
func (r *Request) ReplyRaw(response RawResponse) {
	buffer := getBuffer()
	out := append((*buffer)[:0], 0, 0, 0, 0)
	out = appendResponseHeader(out, r.Key, r.Body.IsFlexible(), r.CorrelationID)
	pause := r.throttle(response.Size())
	if r.Version > 0 { // version 0 of Fetch has no throttle time
		out = binary.BigEndian.AppendUint32(out, uint32(pause))
	}
	binary.BigEndian.PutUint32(out, uint32(len(out)-4+response.Size()))
	if body := response.Memory(); len(body) == response.Size() && len(body) <= copiedBodyBytes {
		out = append(out, body...)
		response.Release()
		response = nil
	}
	*buffer = out
	r.finish(answer{encoded: buffer, raw: response})
}

// NoReply ends a request that gets no answer (Produce with acks=0).
func (r *Request) NoReply() {
	r.throttle(0)
	r.finish(answer{})
}

// ReleaseBytes releases the memory of Body's byte fields (records), which must not be used
// afterwards. A handler that answers later calls it as soon as it no longer needs them.
func (r *Request) ReleaseBytes() {
	if r.carried == nil {
		r.conn.releaseFrame(r)
	}
}

func (r *Request) finish(a answer) {
	switch {
	case r.carried != nil:
		r.carried.finish(r, a)
	case r.dropped:
		discard(a)
		go r.conn.close(errHandlerClosed) // this goroutine may hold locks that OnClose's functions take
	default:
		r.conn.finish(r, a)
	}
}

// DropResponse makes the connection close instead of sending the response. It must be called before
// the request is answered.
func (r *Request) DropResponse() { r.dropped = true }

// CountRefusal returns how often it has been called for the requests of this connection.
func (r *Request) CountRefusal() int64 {
	if r.conn == nil { // a Carrier has no connections
		return 1
	}
	return r.conn.refusals.Add(1)
}

// CloseConnection ends the request and its connection. Answers that have not been written yet are
// lost.
func (r *Request) CloseConnection() {
	if r.carried != nil {
		r.carried.close(r)
		return
	}
	r.conn.close(errHandlerClosed)
}

// OnClose registers f, to be called if the connection ends before the request is answered. If the
// connection has already ended, f is called immediately. The request must still be answered; f
// exists to make that happen sooner.
func (r *Request) OnClose(f func()) {
	if r.carried != nil {
		r.carried.onClose(r, f)
		return
	}
	c := r.conn
	c.mu.Lock()
	dead := c.mu.err != nil
	if !dead && !r.finished {
		r.onClose = f
	}
	c.mu.Unlock()
	if dead {
		f()
	}
}

// bufferPool holds buffers for responses.
var bufferPool = sync.Pool{New: func() any { return new([]byte) }}

// pooledBytesMax is the largest buffer that returns to the pool. A rare huge frame must not stay in
// memory.
const pooledBytesMax = 2 << 20

func getBuffer() *[]byte { return bufferPool.Get().(*[]byte) }

func putBuffer(buffer *[]byte) {
	if buffer != nil && cap(*buffer) <= pooledBytesMax {
		*buffer = (*buffer)[:0]
		bufferPool.Put(buffer)
	}
}
