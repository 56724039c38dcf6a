package gate

import (
	"log/slog"
	"net"
	"net/netip"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
)

func TestLimits(t *testing.T) {
	refusals := make(chan Reason, 10)
	refused := func(_ netip.Addr, reason Reason) { refusals <- reason }
	for _, test := range []struct {
		config Config
		want   Reason
	}{
		{Config{PerAddress: 2, Total: 9}, TooManyFromAddress},
		{Config{PerAddress: 9, Total: 2}, TooMany},
	} {
		test.config.Refused, test.config.Logger = refused, slog.New(slog.DiscardHandler)
		g := New(test.config)
		listener := porttest.Listen(t)
		leaves := make(chan func(), 10)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			g.Serve(listener, nil, func(conn net.Conn, leave func()) {
				leaves <- func() { _ = conn.Close(); leave() }
			})
		}()
		dial := func() net.Conn {
			conn, err := net.Dial("tcp", listener.Addr().String())
			must.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			return conn
		}
		dial()
		dial()
		first, second := <-leaves, <-leaves
		third := dial()
		if reason := <-refusals; reason != test.want {
			t.Errorf("refused for reason %d, not %d", reason, test.want)
		}
		if _, err := third.Read(make([]byte, 1)); err == nil {
			t.Error("a refused connection is open")
		}
		first()
		first() // counts once
		dial()
		again := <-leaves
		dial()
		if reason := <-refusals; reason != test.want {
			t.Errorf("refused for reason %d, not %d", reason, test.want)
		}
		second()
		again()
		g.Close()
		<-ended
		if g.mu.total != 0 || len(g.mu.perAddress) != 0 {
			t.Errorf("%d connections are left, of %d addresses", g.mu.total, len(g.mu.perAddress))
		}
		late := porttest.Listen(t)
		g.Serve(late, nil, nil)
		if _, err := late.Accept(); err == nil {
			t.Error("a closed gate serves another listener")
		}
	}
}

// Connections that say nothing make room for new ones. Settled ones stay.
func TestDisplace(t *testing.T) {
	refusals := make(chan Reason, 1)
	g := New(Config{Total: 2, Displace: true, Refused: func(_ netip.Addr, reason Reason) { refusals <- reason }, Logger: slog.New(slog.DiscardHandler)})
	listener := porttest.Listen(t)
	served, ended := make(chan net.Conn, 10), make(chan struct{})
	go func() {
		defer close(ended)
		g.Serve(listener, nil, func(conn net.Conn, _ func()) { served <- conn })
	}()
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", listener.Addr().String())
		must.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	dial()
	known := <-served
	g.Settle(known)
	silent := dial()
	<-served
	dial()
	next := <-served
	if _, err := silent.Read(make([]byte, 1)); err == nil {
		t.Error("the silent connection is open")
	}
	for _, conn := range []net.Conn{known, next} {
		if _, err := conn.Write([]byte{1}); err != nil {
			t.Errorf("another one was closed: %v", err)
		}
	}
	g.Settle(next)
	dial()
	if reason := <-refusals; reason != TooMany {
		t.Errorf("refused for reason %d", reason)
	}
	g.Close()
	<-ended
}
