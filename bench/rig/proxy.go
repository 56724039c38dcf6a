package rig

import (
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
			p.forward(to, from)
			end()
		}()
	}
	<-ctx.Done()
}

// resetAtClose passes on that a process is dead. franz-go takes an orderly end before the first answer for a missing TLS
// setting, and gives its records up.
func resetAtClose(conn net.Conn) { _ = conn.(*net.TCPConn).SetLinger(0) } // it fails only if conn is closed

// forward returns at the first error.
func (p *Proxy) forward(to, from net.Conn) {
	if p.delay == 0 {
		if _, err := io.Copy(to, from); errors.Is(err, syscall.ECONNRESET) {
			resetAtClose(to)
			resetAtClose(from)
		}
		return
	}
	travelling := make(chan packet, 1<<10)
	go func() {
		defer close(travelling)
		buffer := make([]byte, 64<<10)
		for length, err := from.Read(buffer); err == nil; length, err = from.Read(buffer) {
			travelling <- packet{slices.Clone(buffer[:length]), time.Now().Add(p.delay)}
		}
	}()
	for next := range travelling {
		time.Sleep(time.Until(next.due))
		if _, err := to.Write(next.bytes); err != nil {
			from.Close()
		}
	}
}

type packet struct {
	bytes []byte
	due   time.Time
}
