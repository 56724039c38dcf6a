package zkclient

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/platform/queue"
)

const (
	defaultSessionTimeout = 18 * time.Second
	defaultMaxInFlight    = 1000
	defaultMaxReplyBytes  = 64 << 20

	// writeBytesMax is where a burst of queued requests is cut into another write.
	writeBytesMax = 256 << 10
	// connectTimeoutMax is longer than a server without a leader holds a handshake, and short
	// enough not to lose a session because one server is paused.
	connectTimeoutMax = 3 * time.Second
	// closeWait bounds how long Close waits for the server to end the session.
	closeWait = 3 * time.Second
)

// Client is one session with an ensemble. Any goroutine may call its methods. But callbacks, which
// run on the event goroutine, may only call Start, Session, State, ServerAddr and Abandon.
//
// The goroutine run owns the connection: it dials, makes the handshake, reads and decodes. Each
// connection has a writer. keepalive sends pings and closes silent connections. deliver is the
// event goroutine. mu is the only lock. It is never held during I/O or a callback.
type Client struct {
	cfg     Config
	log     *slog.Logger
	servers []string
	chroot  string
	maxWait time.Duration // how long the caller of Connect could wait; 0 if that does not limit an attempt

	ctx             context.Context // ends when the client must close its connection
	cancel          context.CancelFunc
	mail            *queue.Mailbox[item]
	ended           chan struct{} // closed when run has returned
	timeoutsChanged chan struct{} // a token means that the timeouts changed; for keepalive

	// history, watches and addresses belong to the goroutine run.
	history   history
	watches   watchSet
	addresses addressBook
	absences  atomic.Int64
	// inCallback is true while the event goroutine is inside a callback.
	inCallback atomic.Bool

	mu struct {
		sync.Mutex
		state    State
		session  Session
		target   target        // of the present or last connection
		final    error         // if not nil, the client is finished, and Start fails with it
		link     *link         // nil while there is no connection
		queue    calls         // started, not sent
		inFlight int           // sent, and the result is not delivered yet; <= MaxInFlight
		lastZxid jute.Zxid     // the highest in a reply; a server with an older state must refuse the client
		changed  chan struct{} // closed and replaced at each change of state
		doubt    *time.Timer   // runs while disconnected; when it ends, the session is doubtful
		refused  error         // why the last attempt to connect failed
	}
}

// calls are requests in the order in which they were started.
type calls = queue.FIFO[*call]

// call is one started request.
type call struct {
	op     Op
	done   func(Result) // may be nil
	result Result
	sent   bool // counts in inFlight
	// abandoned: its caller no longer waits, so it is not sent. Guarded by Client.mu.
	abandoned bool
	xid       int32
	watches   *jute.SetWatches // if not nil, this is the client's own request, which MaxInFlight does not count
}

// Connect makes a client and waits until its session is attached. It tries the servers until ctx
// ends. With Config.Resume it fails with ErrSessionExpired if that session has expired.
func Connect(ctx context.Context, cfg Config) (*Client, error) {
	c, err := newClient(cfg)
	if err != nil {
		return nil, err
	}
	if deadline, ok := ctx.Deadline(); ok && cfg.ConnectTimeout <= 0 { // one silent server must not use up all the time
		c.maxWait = time.Until(deadline)
		c.cfg.ConnectTimeout = c.shareOfCallersTime(len(c.servers))
	}
	if cfg.SilenceTimeout > 0 && cfg.Dial == nil {
		c.addresses.prepare(c.ctx, c.servers)
	}
	go c.deliver()
	go c.run()
	go c.keepalive()
	if err := c.WaitConnected(ctx); err != nil {
		c.Abandon()
		return nil, err
	}
	return c, nil
}

// shareOfCallersTime returns how long one of several addresses may take.
func (c *Client) shareOfCallersTime(addresses int) time.Duration {
	if c.maxWait <= 0 {
		return c.cfg.ConnectTimeout
	}
	return min(c.cfg.ConnectTimeout, max(c.maxWait/time.Duration(addresses), time.Second))
}

func newClient(cfg Config) (*Client, error) {
	servers, chroot, err := parseServers(cfg.Servers)
	if err != nil {
		return nil, err
	}
	if cfg.SessionTimeout <= 0 {
		cfg.SessionTimeout = defaultSessionTimeout
	}
	if cfg.ConnectTimeout <= 0 {
		cfg.ConnectTimeout = min(max(cfg.SessionTimeout/time.Duration(len(servers)), time.Second), connectTimeoutMax)
	}
	if cfg.MaxInFlight <= 0 {
		cfg.MaxInFlight = defaultMaxInFlight
	}
	if cfg.MaxReplyBytes <= 0 {
		cfg.MaxReplyBytes = defaultMaxReplyBytes
	}
	if cfg.ACL == nil {
		cfg.ACL = openACL
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	// Each client starts with another server, so that clients with the same list do not all use the
	// first one.
	rand.Shuffle(len(servers), func(i, j int) { servers[i], servers[j] = servers[j], servers[i] })
	c := &Client{
		cfg: cfg, log: cfg.Logger, servers: servers, chroot: chroot,
		mail: queue.NewMailbox[item](), ended: make(chan struct{}), timeoutsChanged: make(chan struct{}, 1),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.watches.init()
	c.addresses = addressBook{lookup: lookUp, timeout: cfg.ConnectTimeout, lastTry: map[string]map[string]int{}}
	if cfg.lookup != nil {
		c.addresses.lookup = cfg.lookup
	}
	c.mu.changed = make(chan struct{})
	if cfg.Resume != nil {
		c.mu.session = *cfg.Resume
	}
	return c, nil
}

// Session returns the present session. Its id and password never change. Its timeout may
// change with each server that the client attaches to.
func (c *Client) Session() Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.session
}

// State returns the present state. OnState receives all changes in order.
func (c *Client) State() State {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.state
}

// ServerAddr is the address of the server that the client is attached to, or was last.
func (c *Client) ServerAddr() string { return c.target().server }

func (c *Client) target() target {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.target
}

// Absences counts how often no server at all could be reached. While it is the same, at least one
// member of the ensemble has been running all the time.
func (c *Client) Absences() int64 { return c.absences.Load() }

// WaitConnected returns nil once the session is attached. Otherwise it returns ErrSessionExpired,
// ErrClosed, or ctx's error together with the last failure to connect.
func (c *Client) WaitConnected(ctx context.Context) error {
	for {
		c.mu.Lock()
		state, final, changed := c.mu.state, c.mu.final, c.mu.changed
		c.mu.Unlock()
		switch {
		case state == Connected:
			return nil
		case final != nil:
			return final
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return c.unanswered(ctx.Err())
		}
	}
}

func (c *Client) unanswered(cause error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.refused != nil {
		cause = fmt.Errorf("%w (last attempt: %w)", cause, c.mu.refused)
	}
	return fmt.Errorf("no zookeeper server of %q answers: %w", c.cfg.Servers, cause)
}

// Start queues op and returns. The event goroutine calls done once, with the result. Requests are
// sent in the order in which they were started.
func (c *Client) Start(op Op, done func(Result)) {
	c.start(&call{op: op, done: done})
}

// Do executes op and waits for the result. If ctx ends first, the result has ctx's error, and op
// may or may not be applied.
func (c *Client) Do(ctx context.Context, op Op) Result {
	return c.DoAll(ctx, []Op{op})[0]
}

// DoAll executes ops, pipelined in this order, and waits for all results. If the connection is
// lost, every op that was not answered has the result ErrConnectionLoss, even if it was not sent.
// None is sent again.
func (c *Client) DoAll(ctx context.Context, ops []Op) []Result {
	c.mustNotBeInCallback("DoAll")
	results := make([]Result, len(ops))
	if len(ops) == 0 {
		return results
	}
	calls := make([]call, len(ops))
	finished := make(chan struct{})
	left := len(ops)
	last := func(Result) { // called only by the event goroutine
		if left--; left == 0 {
			close(finished)
		}
	}
	refs := make([]*call, len(ops))
	for i := range calls {
		calls[i] = call{op: ops[i], done: last}
		refs[i] = &calls[i]
	}
	c.start(refs...)
	select {
	case <-finished:
		for i := range calls {
			results[i] = calls[i].result
		}
	case <-ctx.Done():
		c.mu.Lock()
		for i := range calls {
			calls[i].abandoned = true
		}
		c.mu.Unlock()
		for i := range results {
			results[i].Err = ctx.Err()
		}
	}
	return results
}

func (c *Client) start(calls ...*call) {
	c.mu.Lock()
	if err := c.mu.final; err != nil {
		c.mu.Unlock()
		for _, call := range calls {
			call.result.Err = err
		}
		if !c.putCalls(calls) { // the event goroutine has ended
			go func() {
				for _, call := range calls {
					call.finish()
				}
			}()
		}
		return
	}
	for _, call := range calls {
		c.mu.queue.Push(call)
	}
	l := c.mu.link
	c.mu.Unlock()
	if l != nil {
		l.wakeWriter()
	}
}

func (k *call) finish() {
	if k.done != nil {
		k.done(k.result)
	}
}

// Close ends the session on the server, which deletes its ephemeral znodes, and finishes the
// client. An error means that the server did not confirm that within a few seconds. The session
// then ends by its timeout.
func (c *Client) Close() error {
	c.mustNotBeInCallback("Close")
	ctx, cancel := context.WithTimeout(context.Background(), closeWait)
	defer cancel()
	return c.closeSession(ctx)
}

func (c *Client) closeSession(ctx context.Context) error {
	result := c.Do(ctx, Op{Code: jute.OpCloseSession})
	for errors.Is(result.Err, ErrConnectionLoss) && ctx.Err() == nil {
		// A session that was closed already is reported as expired.
		result = c.Do(ctx, Op{Code: jute.OpCloseSession})
	}
	c.finish(Closed, ErrClosed)
	<-c.ended
	if result.Err == nil || errors.Is(result.Err, ErrSessionExpired) || errors.Is(result.Err, ErrClosed) {
		return nil
	}
	return fmt.Errorf("closing zookeeper session 0x%x: %w", uint64(c.Session().ID), result.Err)
}

// Abandon closes the connection and finishes the client, but does not end the session: it can be
// resumed until it expires.
func (c *Client) Abandon() { c.finish(Closed, ErrClosed) }

// CloseSession re-attaches to an old session and closes it. An expired session is no error.
func CloseSession(ctx context.Context, cfg Config, session Session) error {
	cfg.Resume = &session
	cfg.OnEvent, cfg.OnState = nil, nil
	c, err := Connect(ctx, cfg)
	if errors.Is(err, ErrSessionExpired) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("closing zookeeper session 0x%x: %w", uint64(session.ID), err)
	}
	return c.closeSession(ctx)
}

// setStateLocked changes the state and announces it. A final state never changes.
func (c *Client) setStateLocked(state State) {
	if c.mu.state == state || c.mu.final != nil {
		return
	}
	c.mu.state = state
	close(c.mu.changed)
	c.mu.changed = make(chan struct{})
	c.mail.Put(item{state: state})
}

// finish ends the client with a final state. All requests that have no result fail with err.
func (c *Client) finish(state State, err error) {
	c.mu.Lock()
	if c.mu.final == nil {
		c.setStateLocked(state)
		c.mu.final = err
		if c.mu.doubt != nil {
			c.mu.doubt.Stop()
		}
		if c.mu.link == nil { // otherwise run does it, with the requests that were sent
			c.failLocked(nil, err)
		}
	}
	c.mu.Unlock()
	c.cancel()
}

// failLocked makes err the result of the sent calls and then of the queued ones.
func (c *Client) failLocked(sent *calls, err error) {
	var lost []*call
	for _, q := range []*calls{sent, &c.mu.queue} {
		for q != nil && q.Len() > 0 {
			call := q.Pop()
			call.result = Result{Err: err}
			lost = append(lost, call)
		}
	}
	c.putCalls(lost)
}

// mustNotBeInCallback panics if the caller is the event goroutine. It would wait forever, because
// it would have to deliver the result itself.
func (c *Client) mustNotBeInCallback(method string) {
	if !c.inCallback.Load() {
		return
	}
	var pcs [64]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(2, pcs[:])])
	for {
		frame, more := frames.Next()
		if strings.HasSuffix(frame.Function, "zkclient.(*Client).deliver") {
			panic("zkclient: " + method + " called from a callback of the client would wait for itself; use Start or another goroutine")
		}
		if !more {
			return
		}
	}
}
