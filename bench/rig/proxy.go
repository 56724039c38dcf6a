package rig

import (
	"context"
	"io"
	"net"
	"time"

	"understudy/internal/tools/fleet"
)

// Proxy passes connections on to a server, as a sidecar or a published port does. It runs in this process.
type Proxy struct {
	Addr   string
	server string
	stop   func()
}

// StartProxy starts a proxy that all machines reach. It ends with the context.
func (n *Network) StartProxy(ctx context.Context, server *fleet.Node) (*Proxy, error) {
	p := &Proxy{Addr: n.clientHost() + ":0", server: server.Addr}
	return p, p.listen(ctx)
}

// Restart closes all connections, and refuses new ones for a time.
func (p *Proxy) Restart(ctx context.Context, away time.Duration) error {
	p.stop()
	if err := fleet.Sleep(ctx, away); err != nil {
		return err
	}
	return p.listen(ctx)
}

func (p *Proxy) listen(ctx context.Context) error {
	listener, err := net.Listen("tcp", p.Addr)
	if err != nil {
		return err
	}
	ctx, p.stop = context.WithCancel(ctx)
	p.Addr = listener.Addr().String()
	context.AfterFunc(ctx, func() { listener.Close() })
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go p.pass(ctx, client)
		}
	}()
	return nil
}

// pass copies in both directions until one side, or the context, ends.
func (p *Proxy) pass(ctx context.Context, client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", p.server)
	if err != nil {
		return
	}
	defer server.Close()
	ctx, end := context.WithCancel(ctx)
	defer end()
	for to, from := range map[net.Conn]net.Conn{client: server, server: client} {
		go func() {
			_, _ = io.Copy(to, from) // an error ends the connection, too
			end()
		}()
	}
	<-ctx.Done()
}
