package web

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"understudy/internal/security/keystore"
)

// handshakeTimeout is how long a new connection may take until its first request can be read.
const handshakeTimeout = 5 * time.Second

// dualListener is a port for HTTP and HTTPS. Programs that read metrics keep their addresses, and passwords are encrypted.
type dualListener struct {
	net.Listener
	endpoint *keystore.Endpoint
	ready    chan net.Conn
	ctx      context.Context
	stop     context.CancelFunc
	opening  sync.WaitGroup
}

func newDualListener(listener net.Listener, endpoint *keystore.Endpoint) *dualListener {
	l := &dualListener{Listener: listener, endpoint: endpoint, ready: make(chan net.Conn)}
	l.ctx, l.stop = context.WithCancel(context.Background())
	l.opening.Go(l.accept)
	return l
}

func (l *dualListener) accept() {
	for l.ctx.Err() == nil {
		socket, err := l.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(10 * time.Millisecond) // too many files are open; http.Server waits, too
			continue
		}
		l.opening.Go(func() { l.open(socket) })
	}
}

// open finds out which protocol a client speaks. A handshake of TLS begins with the byte 22.
func (l *dualListener) open(socket net.Conn) {
	_ = socket.SetDeadline(time.Now().Add(handshakeTimeout)) // a broken connection fails at the next read
	end := context.AfterFunc(l.ctx, func() { _ = socket.Close() })
	defer end()
	peeked := &peekedConn{Conn: socket, in: bufio.NewReaderSize(socket, 16)}
	first, err := peeked.in.Peek(1)
	if err != nil {
		_ = socket.Close()
		return
	}
	var connection net.Conn = peeked
	if first[0] == 22 {
		encrypted := l.endpoint.Server(peeked)
		if err := keystore.Handshake(l.ctx, encrypted); err != nil {
			_ = socket.Close()
			return
		}
		connection = encrypted
	}
	_ = socket.SetDeadline(time.Time{})
	select {
	case l.ready <- connection:
	case <-l.ctx.Done():
		_ = socket.Close()
	}
}

// Accept returns the next client that has said how it speaks.
func (l *dualListener) Accept() (net.Conn, error) {
	select {
	case connection := <-l.ready:
		return connection, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l *dualListener) Close() error {
	l.stop()
	err := l.Listener.Close()
	l.opening.Wait()
	return err
}

// peekedConn is a connection of which some bytes have been read ahead.
type peekedConn struct {
	net.Conn
	in *bufio.Reader
}

func (b *peekedConn) Read(data []byte) (int, error) { return b.in.Read(data) }
