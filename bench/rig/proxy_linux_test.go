package rig

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"understudy/internal/checks/must"
)

func TestProxyPassesOnHowAServerEnds(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) { checkEndsThroughProxy(t, delay) })
	}
}

func checkEndsThroughProxy(t *testing.T, delay time.Duration) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer server.Close()
	proxy := &Proxy{Addr: "127.0.0.1:0", server: server.Addr().String(), delay: delay}
	must.NoError(t, proxy.listen(t.Context()))
	expect := func(what string, want error, serve func()) {
		client, err := net.Dial("tcp", proxy.Addr)
		if err == nil {
			defer client.Close()
			serve()
			_, err = client.Read(make([]byte, 1))
		}
		if !errors.Is(err, want) {
			t.Errorf("after %s, the client gets %v, want %v", what, err, want)
		}
	}
	accept := func() net.Conn {
		conn, err := server.Accept()
		must.NoError(t, err)
		return conn
	}
	expect("an orderly end", io.EOF, func() { accept().Close() })
	expect("a reset", syscall.ECONNRESET, func() {
		conn := accept()
		resetAtClose(conn)
		conn.Close()
	})
	server.Close()
	expect("a refusal", syscall.ECONNRESET, func() {})
}
