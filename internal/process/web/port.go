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

// handshakeBound is how long a new connection may take until its first request can be read.
const handshakeBound = 5 * time.Second

// unified is a port for HTTP and HTTPS. Programs that read metrics keep their addresses, and passwords are encrypted.
type unified struct {
	net.Listener
	endpoint *keystore.Endpoint
	ready    chan net.Conn
	ctx      context.Context
	stop     context.CancelFunc
	opening  sync.WaitGroup
}

func unify(listener net.Listener, endpoint *keystore.Endpoint) *unified {
	u := &unified{Listener: listener, endpoint: endpoint, ready: make(chan net.Conn)}
	u.ctx, u.stop = context.WithCancel(context.Background())
	u.opening.Go(u.accept)
	return u
}

func (u *unified) accept() {
	for u.ctx.Err() == nil {
		socket, err := u.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(10 * time.Millisecond) // too many files are open; http.Server waits, too
			continue
		}
		u.opening.Go(func() { u.open(socket) })
	}
}

// open finds out which protocol a client speaks. A handshake of TLS begins with the byte 22.
func (u *unified) open(socket net.Conn) {
	_ = socket.SetDeadline(time.Now().Add(handshakeBound)) // a broken connection fails at the next read
	end := context.AfterFunc(u.ctx, func() { _ = socket.Close() })
	defer end()
	begun := &begun{Conn: socket, in: bufio.NewReaderSize(socket, 16)}
	first, err := begun.in.Peek(1)
	if err != nil {
		_ = socket.Close()
		return
	}
	var connection net.Conn = begun
	if first[0] == 22 {
		encrypted := u.endpoint.Server(begun)
		if err := keystore.Handshake(u.ctx, encrypted); err != nil {
			_ = socket.Close()
			return
		}
		connection = encrypted
	}
	_ = socket.SetDeadline(time.Time{})
	select {
	case u.ready <- connection:
	case <-u.ctx.Done():
		_ = socket.Close()
	}
}

// Accept returns the next client that has said how it speaks.
func (u *unified) Accept() (net.Conn, error) {
	select {
	case connection := <-u.ready:
		return connection, nil
	case <-u.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (u *unified) Close() error {
	u.stop()
	err := u.Listener.Close()
	u.opening.Wait()
	return err
}

// begun is a connection of which some bytes have been read ahead.
type begun struct {
	net.Conn
	in *bufio.Reader
}

func (b *begun) Read(data []byte) (int, error) { return b.in.Read(data) }
