package zkserver

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/gate"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/watch"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/queue"
	"understudy/internal/security/kerberos"
)

// Member is the part of an ensemble member that the server needs. *ensemble.Member is one.
type Member interface {
	Submit(req znode.Request, token any)
	View(f func(*znode.Machine))
	Barrier(token any, f func(ok bool))
	Touch(session jute.SessionID)
	ConnectionLost(session jute.SessionID, generation uint64)
	SetSubscriber(o ensemble.Subscriber)
	Status() ensemble.Status
	Serving() bool
	HasLeader() bool
	LeaderlessFor(timeout time.Duration) bool
	LacksRoom() bool
	Stalled() bool
	CanApply(entryVersion int) bool
	OnServing(f func(bool))
	Freeze() *znode.Snapshot
	Members() ensemble.Members
	Reconfigure(from ensemble.Members, to []roster.Peer, done func(error))
}

var _ Member = (*ensemble.Member)(nil)

// crowded reports whether a connection with an unfinished request has to wait with the next
// (ZooKeeperServer.shouldThrottle).
func (s *Server) crowded() bool {
	return s.config.MaxUnfinished > 0 && s.unfinished.Load() > int64(s.config.MaxUnfinished)
}

// DefaultVersion is the version in srvr. Tools read it as ZooKeeper 3.9.
const DefaultVersion = "3.9.5-understudy, built on 2026-02-11 20:15 UTC"

// Config of a server. A zero value means ZooKeeper's default, if there is one.
type Config struct {
	Member Member
	// ClientAddr and SecureClientAddr are the addresses of the listeners that are given to Serve, or
	// "". conf shows them.
	ClientAddr, SecureClientAddr string
	TickTime                     time.Duration // default 2 s
	InitLimit, SyncLimit         int           // conf shows them
	// MinSessionTimeout and MaxSessionTimeout bound the timeouts of sessions; default 2 and 20
	// ticks.
	MinSessionTimeout, MaxSessionTimeout time.Duration
	// MaxClientConnections per client address; 0 means 60, negative no limit.
	MaxClientConnections int
	// MaxConnections of all addresses together; 0 means no limit.
	MaxConnections int
	// MaxUnfinished is globalOutstandingLimit: while more requests of all clients are unfinished,
	// each connection has one. 0 means no limit.
	MaxUnfinished int
	// MaxFrameBytes is jute.maxbuffer; default 1 MiB - 1.
	MaxFrameBytes int
	// FourLetterWhitelist has the words that are answered; "*" is all. srvr and disk are always answered.
	FourLetterWhitelist []string
	Authentication
	// Schemes are valid in ACLs besides those that always are.
	Schemes znode.Schemes
	// Options hold for all writes.
	Options znode.Options
	// ReadOnlyMode serves reads without a quorum, to clients that allow it.
	ReadOnlyMode bool
	// LocalSessions are not for a Stepped.
	LocalSessions LocalSessions
	// Audit logs who changes what.
	Audit      bool
	Version    string // default DefaultVersion
	DataDir    string // shown by conf and dirs
	DataLogDir string // likewise; default DataDir
	Reconfig   Reconfig
	Logger     *slog.Logger
}

const (
	// sessionlessTimeout ends a connection without a session (ZooKeeper: 10 to 20 s).
	sessionlessTimeout = 15 * time.Second
	defaultHoldServing = 500 * time.Millisecond
	defaultHoldZxid    = 500 * time.Millisecond

	defaultMaxClientConnections = 60
	defaultWatchBytesMax        = 256 << 20 // about a million watches
	defaultTraceMask            = 306
	defaultSessionsMax          = 500_000
)

// Server serves clients of one ensemble member.
type Server struct {
	newSessions     queue.Turns  // see attachInTurn
	unfinishedBytes atomic.Int64 // of the requests in all queues

	config Config
	log    *slog.Logger
	member Member
	self   znode.MemberID
	start  time.Time
	gate   *gate.Gate
	// kerberos knows the clients that log in by SASL; nil: they have passwords.
	kerberos *kerberos.Service

	// How long a handshake waits if this member has no leader yet, or if the client has seen a
	// newer state. A client that is refused waits up to a second before it tries again.
	holdServing, holdZxid time.Duration
	// watchBytesMax limits the watches of one connection, and sessionsMax the sessions of the
	// ensemble, and the local ones of this member.
	watchBytesMax, sessionsMax int

	watches struct {
		sync.Mutex
		table *watch.Table[*conn]
		fired []*conn // reused by Applied
	}
	// Owned by the apply loop: the connections with output from Applied that the writers have
	// not got yet, and the frame of an event, which Applied reuses.
	unsent []*conn
	event  []byte

	writers writers
	send    func([]*conn) // writers.add, except in a Stepped

	sessionID    atomic.Int64     // the last new one
	now          func() time.Time // the wall clock of new session ids
	random       io.Reader        // of session ids and passwords
	accepted     atomic.Uint64
	unfinished   atomic.Int64 // requests in the queues of all connections
	backups      atomic.Int32 // in progress
	clientAddr   atomic.Value // of SetClientAddr
	refusedWords sync.Map     // the four-letter words whose refusal has been logged
	traceMask    atomic.Int64 // tools set and read it; it selects nothing in this server's log
	stats        serverStats
	local        localTable

	mu struct {
		sync.Mutex
		conns    map[*conn]struct{}
		sessions map[jute.SessionID]*conn // attached here
		warned   map[string]time.Time     // last time of each message of warn
		closed   bool
		serving  bool
		changed  chan struct{} // closed and replaced when serving changes or the server closes
	}
	closing chan struct{} // closed by Close
	running sync.WaitGroup
}

var _ ensemble.Subscriber = (*Server)(nil)

// New makes a server, which subscribes to the member. It accepts no connections before Serve or
// Pipe.
func New(config Config) (*Server, error) {
	if config.Member == nil {
		return nil, errors.New("zkserver: no ensemble member given")
	}
	if err := config.complete(); err != nil {
		return nil, err
	}
	s := &Server{config: config, log: config.Logger, member: config.Member, start: time.Now(),
		holdServing: defaultHoldServing, holdZxid: defaultHoldZxid,
		watchBytesMax: defaultWatchBytesMax, sessionsMax: defaultSessionsMax, now: time.Now, random: crand.Reader}
	if config.Kerberos != nil {
		var err error
		if s.kerberos, err = kerberos.New(*config.Kerberos); err != nil {
			return nil, err
		}
	}
	s.self = max(config.Member.Status().ID, 1)
	s.gate = gate.New(gate.Config{
		CannotAccept: "cannot accept a zookeeper client; retrying", Total: config.MaxConnections, PerAddress: config.MaxClientConnections,
		Refused: s.refused, Logger: config.Logger,
		HandshakeFailed: func(from net.Addr, err error) {
			s.stats.authFailed.Add(1)
			s.warn("zookeeper client refused", "client", from, "err", err)
		},
	})
	s.newSessions.Limit = newSessionsMax
	s.watches.table = watch.New[*conn]()
	s.mu.conns = make(map[*conn]struct{})
	s.mu.sessions = make(map[jute.SessionID]*conn)
	s.mu.warned = make(map[string]time.Time)
	s.mu.changed = make(chan struct{})
	s.local.mu.sessions = make(map[jute.SessionID]*localSession)
	s.traceMask.Store(defaultTraceMask)
	s.writers.running, s.send = &s.running, s.writers.add
	s.closing = make(chan struct{})
	if config.LocalSessions.Enabled {
		s.running.Go(s.tendLocalSessions)
	}
	s.member.SetSubscriber(s)
	s.member.OnServing(s.servingChanged)
	return s, nil
}

func (c *Config) complete() error {
	if c.TickTime <= 0 {
		c.TickTime = 2 * time.Second
	}
	if c.MinSessionTimeout <= 0 {
		c.MinSessionTimeout = 2 * c.TickTime
	}
	if c.MaxSessionTimeout <= 0 {
		c.MaxSessionTimeout = 20 * c.TickTime
	}
	if c.MinSessionTimeout > c.MaxSessionTimeout {
		return fmt.Errorf("zkserver: minSessionTimeout %v is more than maxSessionTimeout %v", c.MinSessionTimeout, c.MaxSessionTimeout)
	}
	c.MaxClientConnections = cmp.Or(c.MaxClientConnections, defaultMaxClientConnections)
	if c.MaxFrameBytes <= 0 {
		c.MaxFrameBytes = jute.DefaultMaxBuffer
	}
	c.DataLogDir = cmp.Or(c.DataLogDir, c.DataDir)
	c.Version = cmp.Or(c.Version, DefaultVersion)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Serve accepts connections until the listener or the server is closed. Several listeners may be
// served, each with its own security; nil for none.
func (s *Server) Serve(ln net.Listener, security *gate.Security) {
	s.mu.Lock()
	if s.mu.closed {
		s.mu.Unlock()
		ln.Close()
		return
	}
	s.running.Add(1)
	s.mu.Unlock()
	defer s.running.Done()
	s.gate.Serve(ln, security, func(nc net.Conn, leave func()) { s.serve(nc, leave) })
}

// SetClientAddr replaces Config.ClientAddr.
func (s *Server) SetClientAddr(address string) { s.clientAddr.Store(address) }

func (s *Server) clientAddress() string {
	address, _ := s.clientAddr.Load().(string)
	return cmp.Or(address, s.config.ClientAddr)
}

// refused is called for each connection over a limit.
func (s *Server) refused(from netip.Addr, reason gate.Reason) {
	s.stats.rejected.Add(1)
	if reason == gate.TooManyFromAddress {
		s.warn("too many zookeeper clients from one address", "addr", from, "limit", s.config.MaxClientConnections)
	} else {
		s.warn("too many zookeeper clients", "addr", from, "limit", s.config.MaxConnections)
	}
}

// Pipe returns a client's end of a connection in memory. It is served like any other, but does not
// count for the limits.
func (s *Server) Pipe() (net.Conn, error) {
	client, server := newPipe()
	if !s.serve(server, func() {}) {
		return nil, net.ErrClosed
	}
	return client, nil
}

// serve starts a connection's reader; false and closed if the server is closed. leave is called
// when the connection has ended.
func (s *Server) serve(nc net.Conn, leave func()) bool {
	c := newConn(s, nc, leave)
	if !s.register(c, 1) {
		c.close("server shutdown")
		return false
	}
	go func() { defer s.running.Done(); c.run() }()
	return true
}

// register adds a connection and its goroutines; false if the server is closed.
func (s *Server) register(c *conn, goroutines int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return false
	}
	s.mu.conns[c] = struct{}{}
	s.running.Add(goroutines)
	return true
}

// warn logs a message that clients can cause at any rate, at most once a second.
func (s *Server) warn(msg string, args ...any) {
	now := time.Now()
	s.mu.Lock()
	often := now.Sub(s.mu.warned[msg]) < time.Second
	if !often {
		s.mu.warned[msg] = now
	}
	s.mu.Unlock()
	if !often {
		s.log.Warn(msg, args...)
	}
}

// forget removes a closed connection from the tables.
func (s *Server) forget(c *conn, session jute.SessionID) {
	s.mu.Lock()
	delete(s.mu.conns, c)
	if session != 0 && s.mu.sessions[session] == c {
		delete(s.mu.sessions, session)
	}
	s.mu.Unlock()
	s.watches.Lock()
	c.unwatched = true
	s.watches.table.RemoveAll(c)
	s.watches.Unlock()
}

// Close closes the listeners and all connections. The sessions continue. Close returns when all
// goroutines have ended, or when ctx ends.
func (s *Server) Close(ctx context.Context) error {
	s.mu.Lock()
	if !s.mu.closed {
		close(s.closing)
	}
	s.mu.closed = true
	s.announceLocked()
	s.mu.Unlock()
	s.gate.Close()
	s.writers.close()
	s.closeAll("server shutdown", func(*conn) bool { return true })
	ended := make(chan struct{})
	go func() { s.running.Wait(); close(ended) }()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("zkserver: connections are still busy: %w", ctx.Err())
	}
}

// servingChanged closes the connections when the member has no quorum, so that clients find another
// member.
func (s *Server) servingChanged(serving bool) {
	s.mu.Lock()
	s.mu.serving = serving
	s.announceLocked()
	s.mu.Unlock()
	if !serving {
		s.closeAll("no quorum", (*conn).attached)
	} else if s.config.ReadOnlyMode {
		s.closeAll("the quorum is back", func(c *conn) bool { return c.readOnly.Load() })
	}
}

func (s *Server) announceLocked() {
	close(s.mu.changed)
	s.mu.changed = make(chan struct{})
}

// waitServing waits until there is a leader; false if that takes too long.
func (s *Server) waitServing(closed <-chan struct{}) bool {
	var timeout <-chan time.Time
	for {
		s.mu.Lock()
		serving, over, changed := s.mu.serving, s.mu.closed, s.mu.changed
		s.mu.Unlock()
		if serving || over {
			return serving && !over
		}
		if timeout == nil {
			timeout = time.After(s.holdServing)
		}
		select {
		case <-changed:
		case <-timeout:
			return false
		case <-closed:
			return false
		}
	}
}

func (s *Server) closeAll(why string, which func(*conn) bool) {
	for _, c := range s.connections() {
		if which(c) {
			c.close(why)
		}
	}
}

// connections lists all connections, the oldest first.
func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(s.mu.conns), func(a, b *conn) int { return cmp.Compare(a.number, b.number) })
}

// bySession is the connection of a session to this server, or nil.
func (s *Server) bySession(id jute.SessionID) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.sessions[id]
}

// mustRandom fills b with random bytes.
func (s *Server) mustRandom(b []byte) {
	if _, err := io.ReadFull(s.random, b); err != nil {
		panic(fmt.Sprintf("zkserver: cannot read random bytes: %v", err))
	}
}

func (s *Server) newPassword() []byte {
	password := make([]byte, passwordBytes)
	s.mustRandom(password)
	return password
}

// newSessionID makes an id that no session has had. The top byte is the member's number. 40 bits of
// the wall clock in milliseconds (35 years) follow, and 16 random bits. The id is always larger
// than the last one. ZooKeeper uses a clock that starts again with the machine, so its ids can
// repeat. Kafka, Curator and Patroni compare ephemeral owners with session ids, and rely on unique
// ones.
func (s *Server) newSessionID() jute.SessionID {
	for {
		last := s.sessionID.Load()
		var random [2]byte
		s.mustRandom(random[:])
		low := s.now().UnixMilli()&(1<<40-1)<<16 | int64(binary.BigEndian.Uint16(random[:]))
		next := low | int64(s.self)<<56
		if last&(1<<56-1) >= low {
			next = last + 1
		}
		if next != -1<<63 && s.sessionID.CompareAndSwap(last, next) {
			return jute.SessionID(next)
		}
		runtime.Gosched()
	}
}
