package gate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"understudy/internal/security/keystore"
)

// Security encrypts the connections of a listener. A nil Security does not.
type Security struct {
	Endpoint *keystore.Endpoint
	// Optional also accepts connections without TLS. The first byte decides.
	Optional bool
}

// handshakeByte is the first byte of a TLS connection. In ZooKeeper's protocol and between members,
// it would begin a frame that is too long.
const handshakeByte = 0x16

// handshakeTimeout is how long a client may take for the TLS handshake.
const handshakeTimeout = 10 * time.Second

// secure makes the handshake of an admitted connection and then serves it. The handshake has a
// goroutine, because the client decides how long it takes.
func (g *Gate) secure(security *Security, conn net.Conn, leave func(), serve func(net.Conn, func())) {
	ctx, cancel := context.WithTimeout(g.open, handshakeTimeout)
	defer cancel()
	secured, err := security.wrap(ctx, conn)
	if err != nil {
		_ = conn.Close()
		leave()
		probe := errors.Is(err, io.EOF) // a monitor that only connects
		if g.config.HandshakeFailed != nil && !probe && g.open.Err() == nil {
			g.config.HandshakeFailed(conn.RemoteAddr(), err)
		}
		return
	}
	serve(secured, leave)
}

func (s *Security) wrap(ctx context.Context, conn net.Conn) (net.Conn, error) {
	peeked, err := peek(ctx, conn)
	if err != nil {
		return nil, err
	}
	if peeked.first[0] != handshakeByte {
		if !s.Optional {
			return nil, errors.New("the client does not use TLS, which this port requires")
		}
		return peeked, nil
	}
	secured := s.Endpoint.Server(peeked)
	if err := keystore.Handshake(ctx, secured); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return secured, nil
}

// peekedConn is a connection whose first byte was read before.
type peekedConn struct {
	net.Conn
	first []byte // until it is read again
}

func peek(ctx context.Context, conn net.Conn) (*peekedConn, error) {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	first := make([]byte, 1)
	_, err := io.ReadFull(conn, first)
	return &peekedConn{conn, first}, err
}

// NetConn returns the socket, so that a handshake can tell whether its client has left.
func (c *peekedConn) NetConn() net.Conn { return c.Conn }

func (c *peekedConn) Read(b []byte) (int, error) {
	if len(c.first) == 0 || len(b) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = nil
	return n, nil
}
