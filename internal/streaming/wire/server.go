package wire

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/processor"
	"understudy/internal/platform/socket"
)

// ServerOptions tune a Server; zero values get Kafka's defaults.
type ServerOptions struct {
	MaxRequestBytes    int32         // socket.request.max.bytes, 100 MiB
	MaxLoginBytes      int32         // sasl.server.max.receive.size, 512 KiB: of a request before the client has a principal
	MaxIdle            time.Duration // connections.max.idle.ms, 10 min
	SendBufferBytes    int           // socket.send.buffer.bytes; -1 or 0: the system's default
	ReceiveBufferBytes int           // socket.receive.buffer.bytes; -1 or 0: the system's default
	// MaxInFlight limits the requests in flight on one connection, and MaxInFlightBytes the memory
	// that they and their answers hold. The connection is not read while it is at a limit. The
	// defaults are 128 and 32 MiB.
	MaxInFlight      int
	MaxInFlightBytes int
	MaxMemoryBytes   int64         // queued.max.request.bytes, for all connections; 1 GiB. See memory.go
	QuotaSamples     int           // quota.window.num, 11: for the rates of new connections
	QuotaSample      time.Duration // quota.window.size.seconds, 1 s
	Authenticator    Authenticator // nil: all clients are anonymous
	Quotas           Quotas        // nil: none
	Logger           *slog.Logger
}

// API is a range of versions that a Server serves.
type API struct{ Key, Min, Max int16 }

// Server accepts connections and calls handlers. Register every handler before Enable.
type Server struct {
	options ServerOptions
	logger  *slog.Logger
	peers   *peerLog
	apis    map[int16]*handler
	enabled chan struct{} // closed by Enable: requests are read from then on
	memory  memory
	rates   *creationRates
	idle    idleness
	// largeLogins has an element for each such request that is being read.
	largeLogins chan struct{}
	lateOffers  lateOffers

	accepting     context.Context // ends with StopAccepting
	stopAccepting context.CancelFunc
	lingering     context.Context // ends when Close waits no longer; see linger
	stopLingering context.CancelFunc

	mu struct {
		sync.Mutex
		listeners []net.Listener
		conns     map[*conn]struct{}
		perIP     map[string]int
		limits    ConnectionLimits
		accepted  uint64 // connections so far
		closing   bool
	}
	wait      sync.WaitGroup // accept loops and connections
	lingerers sync.WaitGroup // see linger
}

type handler struct {
	API
	*figures
	handle func(*Request)
	body   func(version int16) kmsg.Request
	// elementBytes is the most memory that a decoded element of its arrays takes.
	elementBytes int
}

// NewServer returns a server without handlers. It accepts connections after Serve, and reads
// requests after Enable.
func NewServer(options ServerOptions) *Server {
	if options.MaxRequestBytes <= 0 {
		options.MaxRequestBytes = 100 << 20
	}
	if options.MaxLoginBytes <= 0 {
		options.MaxLoginBytes = 512 << 10
	}
	if options.MaxIdle <= 0 {
		options.MaxIdle = 10 * time.Minute
	}
	if options.MaxInFlight <= 0 {
		options.MaxInFlight = 128
	}
	if options.MaxInFlightBytes <= 0 {
		options.MaxInFlightBytes = 32 << 20
	}
	if options.MaxMemoryBytes <= 0 {
		options.MaxMemoryBytes = defaultMemoryBytes
	}
	if options.QuotaSamples <= 0 {
		options.QuotaSamples = 11
	}
	if options.QuotaSample <= 0 {
		options.QuotaSample = time.Second
	}
	if options.Authenticator == nil {
		options.Authenticator = anonymous{}
	}
	if options.Quotas == nil {
		options.Quotas = unlimited{}
	}
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{
		options: options,
		logger:  options.Logger,
		peers:   newPeerLog(options.Logger),
		apis:    map[int16]*handler{},
		enabled: make(chan struct{}),
		rates:   newCreationRates(options.QuotaSamples, options.QuotaSample),

		largeLogins: make(chan struct{}, largeLoginsMax),
	}
	s.accepting, s.stopAccepting = context.WithCancel(context.Background())
	s.lingering, s.stopLingering = context.WithCancel(context.Background())
	s.SetLimits(ConnectionLimits{Connections: math.MaxInt32, PerIP: math.MaxInt32, CreationRate: -1})
	s.memory.limit, s.memory.line.Limit = options.MaxMemoryBytes, 1
	s.idle = idleness{until: time.Now(), share: 1}
	s.mu.conns = map[*conn]struct{}{}
	s.mu.perIP = map[string]int{}
	return s
}

// Handle registers the handler of an API key for the versions from minVersion to maxVersion. A
// connection's reading goroutine calls the handlers one at a time, in the order of the requests. So
// a handler must not block: if it has to wait, it returns and answers later from another goroutine.
// If the later requests have to wait, too, it calls Request.Hold.
func (s *Server) Handle(key, minVersion, maxVersion int16, handle func(*Request)) {
	if s.apis[key] != nil {
		panic(fmt.Sprintf("wire: two handlers for %s", kmsg.NameForKey(key)))
	}
	template := kmsg.RequestForKey(key)
	if template == nil || template.MaxVersion() < maxVersion {
		panic(fmt.Sprintf("wire: %s version %d cannot be decoded", kmsg.NameForKey(key), maxVersion))
	}
	s.apis[key] = &handler{
		API:     API{Key: key, Min: minVersion, Max: maxVersion},
		figures: newFigures(maxVersion),
		handle:  handle,
		body: func(version int16) kmsg.Request {
			body := kmsg.RequestForKey(key)
			body.SetVersion(version)
			return body
		},
		elementBytes: largestElement(reflect.TypeOf(template)),
	}
}

// APIs returns the served APIs, sorted by key, for an ApiVersions response.
func (s *Server) APIs() []API {
	apis := make([]API, 0, len(s.apis))
	for _, h := range s.apis {
		apis = append(apis, h.API)
	}
	slices.SortFunc(apis, func(a, b API) int { return int(a.Key) - int(b.Key) })
	return apis
}

// SetLimits changes the limits. Existing connections stay open. A new server has no limits.
func (s *Server) SetLimits(limits ConnectionLimits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.limits = limits
	s.rates.setLimits(&limits)
}

// Enable starts reading requests. Until then, the server accepts connections but leaves their
// requests in the sockets' buffers. A broker binds its ports before it registers, and serves
// requests after that.
func (s *Server) Enable() {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.enabled:
	default:
		close(s.enabled)
	}
}

// Serve accepts connections on a listener in the background until Close. Requests carry the
// listener's name.
func (s *Server) Serve(listener net.Listener, listenerName string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closing {
		_ = listener.Close()
		return
	}
	s.mu.listeners = append(s.mu.listeners, listener)
	s.wait.Go(func() { s.acceptLoop(listener, listenerName) })
}

func (s *Server) acceptLoop(listener net.Listener, listenerName string) {
	var intake processor.Intake
	for {
		accept := descriptors.Accept
		if s.protected(listenerName) {
			accept = descriptors.AcceptPeer
		}
		accepted, err := accept(listener)
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			// The process is probably out of file descriptors. Connections that close make room.
			s.peers.warn("accept", "cannot accept a connection", "listener", listenerName, "error", err)
			time.Sleep(50 * time.Millisecond)
			continue
		}
		if s.inTime(accepted, listenerName) {
			s.adopt(accepted, listenerName)
		}
		intake.Accepted()
	}
}

// adopt starts serving a connection, or closes it if there are too many.
func (s *Server) adopt(accepted net.Conn, listenerName string) {
	ip := hostOf(accepted.RemoteAddr())
	s.mu.Lock()
	defer s.mu.Unlock()
	limits := &s.mu.limits
	switch {
	case s.mu.closing:
		_ = accepted.Close()
		return
	case listenerName == limits.Protected:
	case len(s.mu.conns) >= limits.Connections:
		_ = accepted.Close()
		s.peers.warn(ip, "connection refused", "peer", ip, "limit", "max.connections", "connections", len(s.mu.conns))
		return
	case s.mu.perIP[ip] >= limits.of(ip):
		_ = accepted.Close()
		s.peers.warn(ip, "connection refused", "peer", ip, "limit", "max.connections.per.ip", "connections", s.mu.perIP[ip])
		return
	}
	s.tune(accepted)
	c := newConn(s, s.options.Authenticator.Wrap(socket.Quiet(accepted), listenerName), listenerName, ip)
	c.essential = listenerName == limits.Protected
	s.startLocked(c)
}

func (s *Server) startLocked(c *conn) {
	s.mu.accepted++
	c.number = s.mu.accepted
	s.mu.conns[c] = struct{}{}
	s.mu.perIP[c.ip]++
	s.wait.Go(c.readLoop)
	s.wait.Go(func() {
		c.writeLoop()
		c.closeIfDrained()
		s.forget(c)
	})
}

func (s *Server) tune(accepted net.Conn) {
	tcp, ok := accepted.(*net.TCPConn)
	if !ok {
		return
	}
	_ = tcp.SetNoDelay(true)
	_ = tcp.SetKeepAlive(true)
	if s.options.SendBufferBytes > 0 {
		_ = tcp.SetWriteBuffer(s.options.SendBufferBytes)
	}
	if s.options.ReceiveBufferBytes > 0 {
		_ = tcp.SetReadBuffer(s.options.ReceiveBufferBytes)
	}
}

func (s *Server) forget(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.conns, c)
	if s.mu.perIP[c.ip]--; s.mu.perIP[c.ip] <= 0 {
		delete(s.mu.perIP, c.ip)
	}
}

// StopAccepting closes the listeners. Existing connections stay open.
func (s *Server) StopAccepting() {
	s.stopAccepting()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, listener := range s.mu.listeners {
		_ = listener.Close()
	}
	s.mu.listeners = nil
}

func hostOf(addr net.Addr) string {
	if addr == nil {
		return ""
	}
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return host
}
