// Package gate accepts the connections to a member, from clients and from other members.
// Everything that must happen to each connection before its protocol begins belongs here.
package gate

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/processor"
	"understudy/internal/platform/socket"
)

// Config of a Gate.
type Config struct {
	// CannotAccept is logged when accepting fails. The gate tries again.
	CannotAccept string
	// Total and PerAddress limit the connections at the same time; 0 is no limit.
	Total, PerAddress int
	// Displace lets a connection over Total in: it closes the oldest one that is not settled, see
	// Settle. So silent connections keep nobody out.
	Displace bool
	// Essential connections are accepted even if file descriptors are scarce.
	Essential bool
	// Refused is called after a connection over a limit was closed. It may be nil.
	Refused func(from netip.Addr, reason Reason)
	// HandshakeFailed is called after a connection was closed because of its TLS handshake. It may
	// be nil.
	HandshakeFailed func(from net.Addr, err error)
	Logger          *slog.Logger
}

// Reason is the limit that refuses a connection.
type Reason uint8

// The reasons.
const (
	TooManyFromAddress Reason = iota + 1
	TooMany
)

// Gate accepts connections and bounds their number.
type Gate struct {
	config Config
	open   context.Context // ends when the gate closes
	close  context.CancelFunc
	mu     struct {
		sync.Mutex
		closed     bool
		listeners  map[net.Listener]struct{}
		total      int
		perAddress map[netip.Addr]int
		unsettled  []net.Conn // with Displace, the oldest first
	}
}

// New makes a gate.
func New(config Config) *Gate {
	g := &Gate{config: config}
	g.open, g.close = context.WithCancel(context.Background())
	g.mu.listeners = make(map[net.Listener]struct{})
	g.mu.perAddress = make(map[netip.Addr]int)
	return g
}

// Serve accepts connections until the listener or the gate is closed. With security, serve gets them
// after the TLS handshake, from several goroutines. serve must not wait. It calls leave when the
// connection has ended; more than once does no harm.
func (g *Gate) Serve(listener net.Listener, security *Security, serve func(conn net.Conn, leave func())) {
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	if !g.add(listener) {
		_ = listener.Close()
		return
	}
	var intake processor.Intake
	for pause := time.Duration(0); ; {
		conn, err := g.accept(listener)
		switch {
		case err == nil:
			pause = 0
			leave, ok := g.admit(conn)
			switch {
			case !ok:
			case security == nil:
				serve(conn, leave)
			default:
				handshakes.Go(func() { g.secure(security, conn, leave, serve) })
			}
			intake.Accepted()
		case errors.Is(err, net.ErrClosed):
			return
		default: // usually out of file descriptors, which is temporary
			pause = min(max(2*pause, 5*time.Millisecond), time.Second)
			g.config.Logger.Warn(g.config.CannotAccept, "addr", listener.Addr(), "err", err, "again", pause)
			time.Sleep(pause)
		}
	}
}

func (g *Gate) add(listener net.Listener) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.mu.closed {
		g.mu.listeners[listener] = struct{}{}
	}
	return !g.mu.closed
}

func (g *Gate) accept(listener net.Listener) (conn net.Conn, err error) {
	if g.config.Essential {
		conn, err = listener.Accept()
	} else {
		conn, err = descriptors.Accept(listener)
	}
	return socket.Quiet(conn), err
}

// admit counts a connection, or closes it if there are too many.
func (g *Gate) admit(conn net.Conn) (leave func(), ok bool) {
	from := Address(conn)
	if reason := g.enter(conn, from); reason != 0 {
		_ = conn.Close()
		if g.config.Refused != nil {
			g.config.Refused(from, reason)
		}
		return nil, false
	}
	return sync.OnceFunc(func() { g.Settle(conn); g.leave(from) }), true
}

func (g *Gate) enter(conn net.Conn, from netip.Addr) (refused Reason) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.config.PerAddress > 0 && g.mu.perAddress[from] >= g.config.PerAddress:
		return TooManyFromAddress
	case g.config.Total == 0 || g.mu.total < g.config.Total:
	case len(g.mu.unsettled) == 0:
		return TooMany
	default:
		_ = g.mu.unsettled[0].Close()
		g.mu.unsettled = g.mu.unsettled[1:]
	}
	if g.config.Displace {
		g.mu.unsettled = append(g.mu.unsettled, conn)
	}
	g.mu.total++
	g.mu.perAddress[from]++
	return 0
}

// Settle notes that the other end of a connection is known. No new connection displaces this one.
func (g *Gate) Settle(conn net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	from := conn.RemoteAddr().String() // conn may be the TLS connection over the accepted one
	g.mu.unsettled = slices.DeleteFunc(g.mu.unsettled, func(c net.Conn) bool { return c.RemoteAddr().String() == from })
}

func (g *Gate) leave(from netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.total--
	if g.mu.perAddress[from]--; g.mu.perAddress[from] == 0 {
		delete(g.mu.perAddress, from)
	}
}

// Close closes the listeners, and connections in a handshake. Others stay open.
func (g *Gate) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.closed = true
	g.close()
	for listener := range g.mu.listeners {
		_ = listener.Close()
	}
}

// Address is the address of a connection's other end, without the port. It is not valid if the
// connection has none.
func Address(conn net.Conn) netip.Addr {
	from, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
	return from.Addr().Unmap()
}
