package zkclient

import (
	"context"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
)

// relay is one more address of a server. While it is frozen, it accepts connections and passes nothing on.
type relay struct {
	net.Listener
	frozen atomic.Bool
}

func startRelay(t *testing.T, address string, s *server) *relay {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	must.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	r := &relay{Listener: listener}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			member, err := s.Pipe()
			if err != nil {
				client.Close()
				return
			}
			go func() { defer member.Close(); io.Copy(thawed{member, r}, client) }()
			go func() {
				io.Copy(thawed{client, r}, member)
				if !r.frozen.Load() {
					client.Close()
				}
			}()
		}
	}()
	return r
}

type thawed struct {
	io.Writer
	relay *relay
}

func (w thawed) Write(data []byte) (int, error) {
	if w.relay.frozen.Load() {
		return len(data), nil
	}
	return w.Writer.Write(data)
}

func TestSessionLeavesASilentServer(t *testing.T) {
	longtest.Slow(t)
	for _, name := range []string{"two servers", "one name with two addresses"} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t)
			config := Config{SessionTimeout: 40 * time.Second, SilenceTimeout: 60 * time.Millisecond, FastExpiry: true}
			first := startRelay(t, "127.0.0.1:0", s)
			_, port, _ := net.SplitHostPort(first.Addr().String())
			var second *relay
			if name == "two servers" {
				second = startRelay(t, "127.0.0.1:0", s)
				config.Servers = first.Addr().String() + "," + second.Addr().String()
			} else {
				if runtime.GOOS != "linux" {
					t.Skip("needs the address 127.0.0.2")
				}
				second = startRelay(t, "127.0.0.2:"+port, s)
				config.Servers = "ensemble:" + port
				config.lookup = func(context.Context, string, string) ([]netip.Addr, error) {
					return []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")}, nil
				}
			}
			states := make(chan State, 1000)
			config.OnState = func(state State) { states <- state }
			c := connect(t, config)
			mustDo(t, c, CreateEphemeral("/owned", nil))
			if c.target().address != first.Addr().String() {
				first, second = second, first
			}
			first.frozen.Store(true)
			for state := range states {
				if state == Expired {
					t.Fatal("the session has expired")
				}
				if state == Connected && c.target().address == second.Addr().String() {
					break
				}
			}
			result := Result{Err: ErrConnectionLoss}
			for result.Err == ErrConnectionLoss { //nolint:errorlint // it is never wrapped
				result = c.Do(t.Context(), Exists("/owned", false))
			}
			if result.Err != nil || result.Stat.EphemeralOwner != c.Session().ID {
				t.Errorf("after the move: %+v", result)
			}
			first.frozen.Store(false)
		})
	}
}

// A client without another server has nothing to gain by leaving.
func TestSessionLeavesAStalledServerIfThereIsAnother(t *testing.T) {
	s := startServer(t)
	config := Config{Servers: s.addr, SessionTimeout: 40 * time.Second, SilenceTimeout: 60 * time.Millisecond, FastExpiry: true}
	var left atomic.Bool
	config.OnState = func(state State) { left.CompareAndSwap(false, state == Disconnected) }
	connect(t, config)
	states := make(chan State, 1000)
	config.OnState = func(state State) { states <- state }
	config.Servers += "," + startRelay(t, "127.0.0.1:0", s).Addr().String()
	connect(t, config)
	s.stalled.Store(true)
	for moves := 0; moves < 2; {
		if <-states == Disconnected {
			moves++
		}
	}
	if left.Load() {
		t.Error("a client has left its only server")
	}
}

func TestEveryServerGetsAShareOfTheCallersTime(t *testing.T) {
	s := startServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	c, err := Connect(ctx, Config{Servers: s.addr + strings.Repeat(","+s.addr, 9), SessionTimeout: time.Minute})
	must.NoError(t, err)
	defer c.Abandon()
	if c.cfg.ConnectTimeout > 2*time.Second {
		t.Errorf("each of ten servers gets %v", c.cfg.ConnectTimeout)
	}
}

func TestLongerTimeoutIsReported(t *testing.T) {
	s := startServer(t) // it grants a second at least
	for asked, want := range map[time.Duration]bool{900 * time.Millisecond: true, 30 * time.Second: false} {
		var log strings.Builder
		c, err := Connect(t.Context(), Config{
			Servers: s.addr, SessionTimeout: asked, FastExpiry: true, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		must.NoError(t, err)
		c.Abandon()
		<-c.ended
		if warned := strings.Contains(log.String(), "requested=900ms granted=1s"); warned != want {
			t.Errorf("for %v, the log is %s", asked, &log)
		}
	}
}

func TestASilentServerIsKeptWhileNoOtherTakesTLS(t *testing.T) {
	s := startServer(t)
	var expired atomic.Bool
	c, err := newClient(Config{Servers: s.addr + "," + s.addr, Secure: func(_ context.Context, conn net.Conn, _ string) (net.Conn, error) {
		if expired.Load() {
			conn.Close()
			return nil, x509.CertificateInvalidError{Reason: x509.Expired}
		}
		return conn, nil
	}})
	must.NoError(t, err)
	defer c.cancel()
	for _, shutOut := range []bool{false, true} {
		expired.Store(shutOut)
		watch, l, left := silenceWatch{}, &link{}, false
		watch.tryTLS = func() *tlsTrial {
			trial := c.tryTLS()
			for !trial.failed.Load() && !trial.worked.Load() {
				runtime.Gosched()
			}
			return trial
		}
		for range 3 * pingsPerSilence {
			left = left || watch.tick(l)
		}
		if left == shutOut {
			t.Errorf("expired: %v, left: %v", shutOut, left)
		}
	}
}

// The time until the session is doubtful counts from the last reply.
func TestTheEndOfAConnectionIsNoReply(t *testing.T) {
	l := &link{in: jute.NewFrameReader(strings.NewReader(""), 1024)}
	c := connect(t, Config{Servers: startServer(t).addr})
	if err := c.readLoop(l); err == nil || l.lastRecv.Load() != 0 {
		t.Errorf("after the error %v, the last reply was at %d", err, l.lastRecv.Load())
	}
}

// tappedConn reports each write.
type tappedConn struct {
	net.Conn
	written chan struct{}
}

func (c tappedConn) Write(data []byte) (int, error) {
	select {
	case c.written <- struct{}{}:
	default:
	}
	return c.Conn.Write(data)
}

func TestAClientThatWatchesSilencePingsItsOnlyServerMoreOften(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	s := startServer(t)
	writes := func(silence time.Duration) chan struct{} {
		written := make(chan struct{}, 100)
		connect(t, Config{Servers: s.addr, SessionTimeout: 3 * time.Second, SilenceTimeout: silence, Dial: func(context.Context, string) (net.Conn, error) {
			conn, err := s.Pipe()
			return tappedConn{conn, written}, err
		}})
		return written
	}
	watching, ordinary := writes(300*time.Millisecond), writes(0)
	for range 5 {
		<-ordinary
	}
	if len(watching) < 8 {
		t.Errorf("%d writes, against 5 of an ordinary client", len(watching))
	}
}
