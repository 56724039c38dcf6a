package faults

import (
	"context"
	"net"
	"sync"

	"understudy/internal/platform/socket"
)

// Network is all connections of a broker. While it is paused, nothing that the broker does reaches
// others, and nothing that arrives reaches the broker. The connections remain open, as after SIGSTOP:
// one that the broker closes in the meantime closes afterwards.
type Network struct {
	mu      sync.Mutex
	resumed chan struct{} // nil: not paused
	closing []net.Conn    // when the pause ends
	cut     bool
}

// Pause pauses the broker. It returns false if the broker is paused already.
func (n *Network) Pause() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.resumed != nil {
		return false
	}
	n.resumed = make(chan struct{})
	return true
}

// Resume ends a pause. It returns false if there is none.
func (n *Network) Resume() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.resumed == nil {
		return false
	}
	for _, conn := range n.closing {
		_ = conn.Close()
	}
	close(n.resumed)
	n.resumed, n.closing = nil, nil
	return true
}

// Resumed returns a channel that is closed when the present pause ends; nil without one.
func (n *Network) Resumed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.resumed
}

// Paused reports whether the broker is paused.
func (n *Network) Paused() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.resumed != nil
}

// Cut is called before the broker is killed. It ends a pause, but nothing leaves or arrives any
// more: reads and writes fail.
func (n *Network) Cut() {
	n.mu.Lock()
	n.cut = true
	n.mu.Unlock()
	n.Resume()
}

// pass waits until the network is not paused, or closed is closed.
func (n *Network) pass(closed <-chan struct{}) error {
	for {
		n.mu.Lock()
		resumed, cut := n.resumed, n.cut
		n.mu.Unlock()
		if cut {
			return net.ErrClosed
		}
		if resumed == nil {
			return nil
		}
		select {
		case <-resumed:
		case <-closed:
			return net.ErrClosed
		}
	}
}

// Dialer opens a connection.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Dial returns a dialer whose connections belong to the network; nil: TCP.
func (n *Network) Dial(dial Dialer) Dialer {
	if dial == nil {
		dial = socket.Dial
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := n.pass(ctx.Done()); err != nil {
			return nil, err
		}
		return n.adopt(dial(ctx, network, address))
	}
}

// Listen returns a listener whose connections belong to the network.
func (n *Network) Listen(listener net.Listener) net.Listener { return &pausable{listener, n} }

type pausable struct {
	net.Listener
	network *Network
}

func (p *pausable) Accept() (net.Conn, error) { return p.network.adopt(p.Listener.Accept()) }

func (n *Network) adopt(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return &connection{Conn: conn, network: n, closed: make(chan struct{})}, nil
}

type connection struct {
	net.Conn
	network *Network
	closing sync.Once
	closed  chan struct{}
}

// NetConn returns the socket.
func (c *connection) NetConn() net.Conn { return c.Conn }

func (c *connection) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if cut := c.network.pass(c.closed); cut != nil {
		return 0, cut
	}
	return n, err
}

func (c *connection) Write(p []byte) (int, error) {
	if err := c.network.pass(c.closed); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

func (c *connection) Close() error {
	c.closing.Do(func() { close(c.closed) })
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.network.resumed != nil {
		c.network.closing = append(c.network.closing, c.Conn)
		return nil
	}
	return c.Conn.Close()
}
