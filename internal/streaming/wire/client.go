package wire

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/platform/socket"
)

// ErrClientClosed is the error of requests on a client that its owner has closed.
var ErrClientClosed = errors.New("connection closed by us")

// ErrTooManyInFlight refuses a request because too many on this connection have no response yet.
var ErrTooManyInFlight = errors.New("too many requests in flight on one connection")

// ErrNotServed means that the broker is too old for a request.
var ErrNotServed = errors.New("the request is not served")

const (
	defaultMaxInFlight      = 4096
	defaultMaxResponseBytes = 512 << 20
)

// ClientOptions configure a Client. The zero value has the defaults.
type ClientOptions struct {
	ClientID string
	// Broker is the id for Expect, which package peers calls after the login; nil: any.
	Broker *int32
	// DialContext opens the connection; nil means TCP. It resolves the address each time.
	DialContext func(ctx context.Context, network, addr string) (net.Conn, error)
	// MaxInFlight limits the requests without a response; 0 means 4096. Further ones get
	// ErrTooManyInFlight.
	MaxInFlight int
	// MaxResponseBytes limits the size of a response; 0 means 512 MiB. A larger one ends the
	// connection.
	MaxResponseBytes int32
	// ReuseBuffer saves memory for a client that has one request in flight at a time. The byte
	// fields of a response are then valid only until the next request starts.
	ReuseBuffer bool
	// PoisonBuffer overwrites the old bytes of a reused buffer before the next response. Tests set it
	// to find code that reads a response for too long.
	PoisonBuffer bool
}

// A reused buffer is kept if it can hold a follower's largest response
// (replica.fetch.response.max.bytes is 10 MiB). It is dropped if it is larger, or if most of it
// stays unused for some time.
const (
	reusedBytesMax   = 16 << 20
	reusedBytesSmall = 64 << 10 // always kept
	reusedIdleFrames = 64       // this many frames in a row that fill less than a quarter of the buffer
)

// reusedBuffer decides after each response whether to keep the buffer.
type reusedBuffer struct {
	buffer []byte
	idle   int
}

func (r *reusedBuffer) put(frame []byte) {
	if r.idle++; 4*len(frame) >= cap(frame) {
		r.idle = 0
	}
	r.buffer = frame
	if cap(frame) > reusedBytesMax || cap(frame) > reusedBytesSmall && r.idle >= reusedIdleFrames {
		r.buffer, r.idle = nil, 0
	}
}

func (r *reusedBuffer) poison() {
	for i := range r.buffer {
		r.buffer[i] = 0xDB
	}
}

// Client is one connection to a broker. All methods may be called concurrently.
type Client struct {
	conn             net.Conn
	maxInFlight      int
	maxResponseBytes int32
	reuseBuffer      bool
	poisonBuffer     bool
	closed           chan struct{} // closed when the connection has ended
	wake             queue.Signal  // there are frames to write
	received         atomic.Int64  // bytes

	mu struct {
		sync.Mutex
		clientID      string
		correlationID int32
		out           []byte    // frames to write, in order
		pending       []pending // requests without a response, in order, from head on
		head          int
		writing       bool // the writer has taken frames, and not written them yet
		renewal       renewal
		err           error // why the connection ended; set before closed is closed
	}
	versions struct {
		sync.Mutex
		table map[int16]VersionRange
	}
}

// VersionRange is the range of versions that a broker serves for one API key.
type VersionRange struct{ Min, Max int16 }

type pending struct {
	correlationID int32
	response      kmsg.Response // nil if the request gets none (acks=0)
	done          func(kmsg.Response, error)
}

// Dial connects to a broker. ctx limits only the dialling. To reach a broker of the same cluster,
// use package peers.
func Dial(ctx context.Context, addr string, options ClientOptions) (*Client, error) {
	dial := options.DialContext
	if dial == nil {
		dial = socket.Dial
	}
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return NewClient(socket.Quiet(conn), options), nil
}

// NewClient returns a client of an open connection, and owns the connection.
func NewClient(conn net.Conn, options ClientOptions) *Client {
	c := &Client{
		conn:             conn,
		maxInFlight:      cmp.Or(options.MaxInFlight, defaultMaxInFlight),
		maxResponseBytes: cmp.Or(options.MaxResponseBytes, defaultMaxResponseBytes),
		reuseBuffer:      options.ReuseBuffer,
		poisonBuffer:     options.PoisonBuffer,
		closed:           make(chan struct{}),
		wake:             queue.NewSignal(),
	}
	c.mu.clientID = options.ClientID
	go c.writeLoop()
	go c.readLoop()
	return c
}

// Do sends a request in its version, and waits for the response. If ctx ends first, the connection
// stays open, and the response is dropped when it arrives.
func (c *Client) Do(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return c.Await(ctx, request, c.Start)
}

// Await is Do with a function that leads to Start.
func (c *Client) Await(ctx context.Context, request kmsg.Request, start func(kmsg.Request, func(kmsg.Response, error))) (kmsg.Response, error) {
	type outcome struct {
		response kmsg.Response
		err      error
	}
	answered := make(chan outcome, 1)
	start(request, func(response kmsg.Response, err error) { answered <- outcome{response, err} })
	select {
	case o := <-answered:
		c.noteSession(o.response)
		return o.response, o.err
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for %s to answer %s: %w", c.conn.RemoteAddr(), kmsg.NameForKey(request.Key()), context.Cause(ctx))
	}
}

// Start sends a request. It calls done once, with the response or an error. The connection's
// reading goroutine calls done in the order of the requests, so it must not block. If the
// connection has ended already, done runs before Start returns. Start has encoded the request when
// it returns. The byte fields of the response are slices of a buffer that only this response uses,
// unless ReuseBuffer is set.
func (c *Client) Start(request kmsg.Request, done func(kmsg.Response, error)) {
	entry := pending{done: done}
	if produce, ok := request.(*kmsg.ProduceRequest); !ok || produce.Acks != 0 {
		entry.response = request.ResponseKind()
	}

	c.mu.Lock()
	err := c.mu.err
	if err == nil && len(c.mu.pending)-c.mu.head+len(c.mu.renewal.pending) >= c.maxInFlight {
		err = ErrTooManyInFlight
	}
	if err != nil {
		c.mu.Unlock()
		done(nil, err)
		return
	}
	c.mu.correlationID++
	entry.correlationID = c.mu.correlationID
	if c.holdLocked(request, entry) {
		c.mu.Unlock()
		return
	}
	c.mu.out = appendRequest(c.mu.out, request, entry.correlationID, c.mu.clientID)
	if entry.response != nil {
		if c.mu.head > 0 && len(c.mu.pending) == cap(c.mu.pending) {
			kept := copy(c.mu.pending, c.mu.pending[c.mu.head:])
			clear(c.mu.pending[kept:])
			c.mu.pending, c.mu.head = c.mu.pending[:kept], 0
		}
		c.mu.pending = append(c.mu.pending, entry)
	}
	sent := c.offerLocked()
	c.mu.Unlock()

	if !sent {
		c.wake.Wake()
	}
	if entry.response == nil {
		done(nil, nil)
	}
}

// offerLocked reports whether it has sent the only request in flight, which saves waking the writer. It never waits.
func (c *Client) offerLocked() bool {
	offerer, ok := c.conn.(socket.Offerer)
	if !ok || c.mu.writing || len(c.mu.pending)-c.mu.head != 1 {
		return false
	}
	c.mu.out = slices.Delete(c.mu.out, 0, offerer.Offer(c.mu.out))
	return len(c.mu.out) == 0
}

// Versions returns the versions that the broker serves, by API key. It asks the broker once.
func (c *Client) Versions(ctx context.Context) (map[int16]VersionRange, error) {
	c.versions.Lock()
	defer c.versions.Unlock()
	if c.versions.table != nil {
		return c.versions.table, nil
	}
	response, err := c.Do(ctx, versionsRequest())
	if err != nil {
		return nil, err
	}
	versions := response.(*kmsg.ApiVersionsResponse)
	if versions.ErrorCode != 0 {
		return nil, fmt.Errorf("%s refused ApiVersions with error code %d", c.conn.RemoteAddr(), versions.ErrorCode)
	}
	table := make(map[int16]VersionRange, len(versions.ApiKeys))
	for _, api := range versions.ApiKeys {
		table[api.ApiKey] = VersionRange{Min: api.MinVersion, Max: api.MaxVersion}
	}
	c.versions.table = table
	return table, nil
}

func versionsRequest() *kmsg.ApiVersionsRequest {
	return &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: SoftwareName, ClientSoftwareVersion: "1"}
}

// NegotiateMax returns the highest version of an API key that the broker serves, and that is not
// above limit.
func (c *Client) NegotiateMax(ctx context.Context, key, limit int16) (int16, error) {
	table, err := c.Versions(ctx)
	if err != nil {
		return 0, err
	}
	served, ok := table[key]
	if !ok || served.Min > limit {
		return 0, fmt.Errorf("%w: %s has no version of %s up to %d", ErrNotServed, c.conn.RemoteAddr(), kmsg.NameForKey(key), limit)
	}
	return min(limit, served.Max), nil
}

// Closed returns a channel that is closed when the connection ends for any reason.
func (c *Client) Closed() <-chan struct{} { return c.closed }

// Err returns why the connection ended, nil while it is open.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.err
}

// Close ends the connection. Requests without a response get ErrClientClosed.
func (c *Client) Close() { c.fail(ErrClientClosed) }

// fail ends the connection once. The read loop then fails the pending requests.
func (c *Client) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.err != nil {
		return
	}
	c.mu.err = err
	c.releaseLocked()
	c.mu.out = nil
	close(c.closed)
	_ = c.conn.Close()
}

// writeLoop writes all frames that were added during the last write in one call.
func (c *Client) writeLoop() {
	var spare []byte
	for {
		select {
		case <-c.wake.Ready():
		case <-c.closed:
			return
		}
		c.mu.Lock()
		out := c.mu.out
		c.mu.out, c.mu.writing = spare[:0], len(out) > 0
		c.mu.Unlock()
		if len(out) == 0 {
			spare = out
			continue
		}
		if _, err := c.conn.Write(out); err != nil {
			c.fail(err)
			return
		}
		c.mu.Lock()
		c.mu.writing = false
		c.mu.Unlock()
		spare = nil
		if cap(out) <= 64<<10 {
			spare = out
		}
	}
}

// readLoop reads responses until the connection ends. Then it fails the pending requests.
func (c *Client) readLoop() {
	reader := bufio.NewReaderSize(countingReader{c.conn, &c.received}, 32<<10)
	var reused reusedBuffer
	for {
		if c.poisonBuffer {
			if _, err := reader.Peek(1); err == nil { // the end of a connection leaves the last response valid
				reused.poison()
			}
		}
		frame, err := readFrame(reader, c.maxResponseBytes, reused.buffer, allocate)
		if err == nil {
			err = c.deliver(frame)
		}
		if err == nil {
			err = c.Err() // after Expect has failed, the buffer can have more responses
		}
		if c.reuseBuffer {
			reused.put(frame)
		}
		if err != nil {
			c.fail(err)
			c.failPending()
			return
		}
	}
}

// Received returns how many bytes have arrived, also of a response that is not complete.
func (c *Client) Received() int64 { return c.received.Load() }

type countingReader struct {
	conn  net.Conn
	count *atomic.Int64
}

func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.conn.Read(p)
	r.count.Add(int64(n))
	return n, err
}

// deliver passes a response to the oldest pending request.
func (c *Client) deliver(frame []byte) error {
	if len(frame) < 4 {
		return errShort
	}
	correlationID := int32(binary.BigEndian.Uint32(frame))
	entry, ok := c.popPending()
	if !ok {
		return fmt.Errorf("response %d without a request", correlationID)
	}
	if entry.correlationID != correlationID {
		err := fmt.Errorf("response %d out of order, expected %d", correlationID, entry.correlationID)
		entry.done(nil, err)
		return err
	}
	if err := readResponse(entry.response, frame[4:]); err != nil {
		err = fmt.Errorf("decoding the answer to %s: %w", kmsg.NameForKey(entry.response.Key()), err)
		entry.done(nil, err)
		return err
	}
	entry.done(entry.response, nil)
	return nil
}

func (c *Client) popPending() (pending, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.head == len(c.mu.pending) {
		return pending{}, false
	}
	entry := c.mu.pending[c.mu.head]
	c.mu.pending[c.mu.head] = pending{}
	c.mu.head++
	if c.mu.head == len(c.mu.pending) {
		c.mu.pending, c.mu.head = c.mu.pending[:0], 0
	}
	return entry, true
}

// failPending fails all pending requests. There can be no new ones, because mu.err is set.
func (c *Client) failPending() {
	err := c.Err()
	for {
		entry, ok := c.popPending()
		if !ok {
			return
		}
		entry.done(nil, err)
	}
}
