package rig

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"syscall"
	"time"

	"understudy/internal/tools/fleet"
)

// Proxy passes connections on to a server, as a sidecar or a published port does. It runs in this process.
type Proxy struct {
	Addr   string
	server string
	delay  time.Duration // in each direction
	stop   func()        // nil before it listens
}

// StartProxy starts a proxy that all machines reach. It ends with the context.
func (n *Network) StartProxy(ctx context.Context, server *fleet.Node) (*Proxy, error) {
	p := &Proxy{Addr: n.clientHost() + ":0", server: server.Addr}
	return p, p.listen(ctx)
}

// Restart closes all connections, and refuses new ones for a time.
func (p *Proxy) Restart(ctx context.Context, away time.Duration) error {
	p.Shut()
	if err := fleet.Sleep(ctx, away); err != nil {
		return err
	}
	return p.listen(ctx)
}

// Shut closes all connections, and refuses new ones.
func (p *Proxy) Shut() {
	if p.stop != nil {
		p.stop()
	}
}

func (p *Proxy) listen(ctx context.Context) error {
	listener, err := net.Listen("tcp", p.Addr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	p.Addr, p.stop = listener.Addr().String(), func() {
		cancel()
		listener.Close() // the port is free when Shut returns
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	go func(server string) {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go p.pass(ctx, client, server)
		}
	}(p.server)
	return nil
}

// pass copies in both directions until one side, or the context, ends.
func (p *Proxy) pass(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		resetAtClose(client)
		return
	}
	defer server.Close()
	ctx, end := context.WithCancel(ctx)
	defer end()
	for to, from := range map[net.Conn]net.Conn{client: server, server: client} {
		go func() {
			if errors.Is(p.forward(to, from), syscall.ECONNRESET) {
				resetAtClose(to)
				resetAtClose(from)
			}
			end()
		}()
	}
	<-ctx.Done()
}

// resetAtClose passes on that a process is dead. franz-go takes an orderly end before the first answer for a missing TLS
// setting, and gives its records up.
func resetAtClose(conn net.Conn) { _ = conn.(*net.TCPConn).SetLinger(0) } // it fails only if conn is closed

// forward returns the first error.
func (p *Proxy) forward(to, from net.Conn) error {
	if p.delay == 0 {
		_, err := io.Copy(to, from)
		return err
	}
	var readErr, writeErr error
	travelling := make(chan packet, 1<<10)
	go func() {
		defer close(travelling)
		buffer := make([]byte, 64<<10)
		for readErr == nil {
			var length int
			if length, readErr = from.Read(buffer); length > 0 {
				travelling <- packet{slices.Clone(buffer[:length]), time.Now().Add(p.delay)}
			}
		}
	}()
	for next := range travelling {
		time.Sleep(time.Until(next.due))
		if _, err := to.Write(next.bytes); err != nil {
			writeErr = cmp.Or(writeErr, err)
			_ = from.SetReadDeadline(time.Now()) // ends the reader; it fails only if from is closed
		}
	}
	return cmp.Or(writeErr, readErr)
}

type packet struct {
	bytes []byte
	due   time.Time
}
