package gate

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/security/keystore"
	"understudy/internal/security/keystore/testkeys"
)

// endpoint makes a server's end. Clients need a certificate.
func endpoint(t testing.TB, ca *testkeys.Authority) *keystore.Endpoint {
	t.Helper()
	keys := filepath.Join(t.TempDir(), "server.pem")
	ca.Issue(keys, "server")
	made, err := keystore.NewEndpoint(keystore.TLS{
		Keys: keystore.Files{KeyPath: keys, TrustPath: ca.Path}, ClientAuth: tls.RequireAndVerifyClientCert,
	}, slog.New(slog.DiscardHandler))
	must.NoError(t, err)
	return made
}

// secured serves an echo of four bytes over TLS.
func secured(t *testing.T, config Config, ca *testkeys.Authority, optional bool) (addr string) {
	t.Helper()
	listener := porttest.Listen(t)
	config.Logger = slog.New(slog.DiscardHandler)
	g, ended := New(config), make(chan struct{})
	go func() {
		defer close(ended)
		g.Serve(listener, &Security{Endpoint: endpoint(t, ca), Optional: optional}, func(conn net.Conn, leave func()) {
			go func() {
				defer leave()
				defer conn.Close()
				_, _ = io.CopyN(conn, conn, 4)
			}()
		})
	}()
	t.Cleanup(func() {
		g.Close()
		<-ended
	})
	return listener.Addr().String()
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	return conn
}

func echoes(conn net.Conn) error {
	if _, err := conn.Write([]byte("ruok")); err != nil {
		return err
	}
	answer := make([]byte, 4)
	if _, err := io.ReadFull(conn, answer); err != nil {
		return err
	}
	if string(answer) != "ruok" {
		return errors.New("another echo")
	}
	return nil
}

// TestSecurity: a port with TLS takes clients with a certificate of its authority, and a unified one
// also those without TLS.
func TestSecurity(t *testing.T) {
	ca := testkeys.New(t)
	for _, optional := range []bool{false, true} {
		failures := make(chan error, 10)
		addr := secured(t, Config{HandshakeFailed: func(_ net.Addr, err error) { failures <- err }}, ca, optional)
		if err := echoes(tls.Client(dial(t, addr), withName(ca.Client("alice")))); err != nil {
			t.Errorf("optional %t: %v", optional, err)
		}
		if err := echoes(dial(t, addr)); (err == nil) != optional {
			t.Errorf("optional %t, without TLS: %v", optional, err)
		}
		if !optional {
			if err := <-failures; err.Error() != "the client does not use TLS, which this port requires" {
				t.Error(err)
			}
		}
		for _, config := range []*tls.Config{{RootCAs: ca.Client("alice").RootCAs}, testkeys.New(t).Client("alice")} {
			config.InsecureSkipVerify = true
			if err := echoes(tls.Client(dial(t, addr), config)); err == nil {
				t.Errorf("optional %t: a stranger is served", optional)
			}
			<-failures
		}
	}
}

func withName(config *tls.Config) *tls.Config {
	config.ServerName = "127.0.0.1"
	return config
}

// TestSlowHandshakes: clients that begin a handshake and stop, or announce a long one, take little
// memory, and other clients are served.
func TestSlowHandshakes(t *testing.T) {
	ca := testkeys.New(t)
	addr := secured(t, Config{}, ca, false)
	before := heap()
	const slow = 300
	for i := range slow {
		// A record of 16 KiB with a ClientHello of 16 MiB, and the first bytes of it.
		_, _ = dial(t, addr).Write(append([]byte{0x16, 3, 1, 0x40, 0, 1, 0xff, 0xff, 0xff}, make([]byte, i*16)...))
	}
	if err := echoes(tls.Client(dial(t, addr), withName(ca.Client("alice")))); err != nil {
		t.Error(err)
	}
	if each := (heap() - before) / slow; each > 64<<10 {
		t.Errorf("a slow handshake takes %d bytes", each)
	}
}

// TestHandshakeTimeout: a client that stops in its handshake is disconnected.
func TestHandshakeTimeout(t *testing.T) {
	security := &Security{Endpoint: endpoint(t, testkeys.New(t))}
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		go func() { _, _ = client.Write([]byte{0x16, 3, 1, 0x40, 0}) }()
		began, left := time.Now(), false
		New(Config{}).secure(security, server, func() { left = true }, nil)
		if after := time.Since(began); !left || after != handshakeTimeout {
			t.Errorf("left %t after %v", left, after)
		}
		if _, err := client.Read(make([]byte, 1)); err == nil {
			t.Error("the connection is open")
		}
	})
}

func heap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc + stats.StackInuse)
}

// FuzzHandshake sends anything to a unified port. The connection ends, and the next client is
// served.
func FuzzHandshake(f *testing.F) {
	f.Add([]byte{0x16, 3, 1, 0, 5, 1, 0, 0, 1, 3})
	f.Add([]byte{0x16, 3, 1, 0x40, 0, 1, 0xff, 0xff, 0xff})
	f.Add([]byte("ruok"))
	security := &Security{Endpoint: endpoint(f, testkeys.New(f)), Optional: true}
	f.Fuzz(func(t *testing.T, input []byte) {
		client, server := net.Pipe()
		go func() {
			go io.Copy(io.Discard, client)
			_, _ = client.Write(input)
			_ = client.Close()
		}()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		conn, err := security.wrap(ctx, server)
		if ctx.Err() != nil {
			t.Fatal("the handshake does not end")
		}
		if err == nil {
			got, _ := io.ReadAll(conn)
			if len(input) == 0 || input[0] == handshakeByte || string(got) != string(input) {
				t.Fatalf("%q became %q", input, got)
			}
		}
	})
}
