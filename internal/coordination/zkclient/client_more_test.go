package zkclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

func TestParseServers(t *testing.T) {
	for _, test := range []struct {
		text, chroot string
		servers      []string
		fails        bool
	}{
		{text: "a:1,b:2", servers: []string{"a:1", "b:2"}},
		{text: "a, b:2 /chroot", servers: []string{"a:2181", "b:2"}, chroot: "/chroot"},
		{text: "a/x/y/", servers: []string{"a:2181"}, chroot: "/x/y"},
		{text: "a/", servers: []string{"a:2181"}},
		{text: "[::1]:2182,[::1],::1", servers: []string{"[::1]:2182", "[::1]:2181", "[::1]:2181"}},
		{text: "fe80::1%eth0", servers: []string{"[fe80::1%eth0]:2181"}},
		{text: "", fails: true},
		{text: "/chroot", fails: true},
		{text: "a//b", fails: true},
		{text: "[::1:2181", fails: true},
	} {
		servers, chroot, err := parseServers(test.text)
		if (err != nil) != test.fails || !slices.Equal(servers, test.servers) || (!test.fails && chroot != test.chroot) {
			t.Errorf("%q: %v %q %v", test.text, servers, chroot, err)
		}
	}
}

func TestChroot(t *testing.T) {
	for _, test := range []struct{ chroot, path, full string }{
		{"", "/", "/"}, {"", "/a", "/a"}, {"/c", "/", "/c"}, {"/c", "/a/b", "/c/a/b"},
	} {
		if full := fullPath(test.chroot, test.path); full != test.full {
			t.Errorf("%+v: %s", test, full)
		}
		if path, err := stripChroot(test.chroot, test.full); err != nil || path != test.path {
			t.Errorf("%+v: %s %v", test, path, err)
		}
	}
	for _, outside := range []string{"/", "/d", "/cc"} {
		if _, err := stripChroot("/c", outside); err == nil {
			t.Errorf("%s is not below /c", outside)
		}
	}
}

func TestInMemoryConnection(t *testing.T) {
	s := startServer(t)
	dial := func(context.Context, string) (net.Conn, error) { return s.Pipe() }
	c := connect(t, root(t, Config{Servers: "memory", Dial: dial, FastExpiry: true}))
	if !c.Session().FastExpiry {
		t.Error("no fast expiry")
	}
	ops := []Op{Create("/big", make([]byte, 700_000), Persistent)} // larger than what the pipe holds
	for range 10 {
		ops = append(ops, GetData("/big", false))
	}
	for _, r := range c.DoAll(context.Background(), ops) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
}

// Another client with fast expiry and the right to delete its znode can end a session that has lost its connection.
func TestFastExpiry(t *testing.T) {
	s := startServer(t)
	config := Config{Servers: s.addr, SessionTimeout: 30 * time.Second}
	ordinary := connect(t, config)
	config.FastExpiry = true
	victim, watcher := connect(t, config), connect(t, config)
	guarded := Create("/guarded", nil, Persistent)
	guarded.ACL = []jute.ACL{{Perms: jute.PermCreate | jute.PermRead, ID: jute.ID{Scheme: "world", ID: "anyone"}}}
	for _, op := range []Op{guarded, CreateEphemeral("/guarded/victim", nil), CreateEphemeral("/victim", nil)} {
		mustDo(t, victim, op)
	}
	end := func(by *Client, path string, want jute.Code) {
		t.Helper()
		if err := by.Do(t.Context(), Delete(path, jute.VersionOfLostOwner)).Err; !errors.Is(err, want) {
			t.Fatalf("%s: %v, want %v", path, err, want)
		}
	}
	end(watcher, "/victim", jute.BadVersion)
	victim.Abandon()
	for mustDo(t, watcher, Exists("/victim", false)).Owner != jute.OwnerDisconnected {
		mustDo(t, watcher, Sync("/"))
	}
	end(watcher, "/guarded/victim", jute.NoAuth)
	end(ordinary, "/victim", jute.BadVersion)
	end(watcher, "/victim", jute.NoNode)
	if err := watcher.Do(t.Context(), Exists("/guarded/victim", false)).Err; !errors.Is(err, jute.NoNode) {
		t.Errorf("the session's other znode: %v", err)
	}
}

// A client that reconnects keeps its session.
func TestFastExpiryIsCalledOffByAReattach(t *testing.T) {
	longtest.Slow(t)
	s := startServer(t)
	var p proxy
	c := connect(t, Config{Servers: s.addr, SessionTimeout: 30 * time.Second, FastExpiry: true, Dial: p.dial})
	id := c.Session().ID
	mustDo(t, c, CreateEphemeral("/mine", nil))
	for range 5 {
		p.cut()
		for r := (Result{Err: ErrConnectionLoss}); r.Err != nil; {
			if r = c.Do(context.Background(), Exists("/mine", false)); r.Err != nil && !errors.Is(r.Err, ErrConnectionLoss) {
				t.Fatal(r.Err)
			}
		}
	}
	if c.Session().ID != id {
		t.Error("another session")
	}
}

// A client that is disconnected for longer than its timeout becomes doubtful, keeps trying, and
// learns whether its session has expired.
func TestDoubtfulThenConnectedOrExpired(t *testing.T) {
	longtest.Slow(t)
	s := startServer(t)
	for _, test := range []struct {
		name string
		end  State
	}{{"kept", Connected}, {"expired", Expired}} {
		t.Run(test.name, func(t *testing.T) {
			var p proxy
			states := make(chan State, 100)
			c := connect(t, Config{Servers: s.addr, SessionTimeout: time.Second,
				Dial: p.dial, OnState: func(s State) { states <- s }})
			other := connect(t, Config{Servers: s.addr})
			await := func(want ...State) {
				t.Helper()
				for _, w := range want {
					if got := <-states; got != w {
						t.Fatalf("state %v, expected %v", got, w)
					}
				}
			}
			await(Connected)
			p.off.Store(true)
			if test.end == Connected {
				// A second client holds the session in the meantime, so that it does not expire.
				session := c.Session()
				p.cut()
				connect(t, Config{Servers: s.addr, SessionTimeout: 30 * time.Second, Resume: &session})
			} else {
				p.cut()
			}
			await(Disconnected, Doubtful)
			if test.end == Expired { // the server decides when the session expires
				for {
					if r := other.Do(context.Background(), Sync("/")); r.Err != nil {
						t.Fatal(r.Err)
					}
					gone := true
					for _, id := range sessions(s) {
						gone = gone && id != c.Session().ID
					}
					if gone {
						break
					}
				}
			}
			p.off.Store(false)
			await(test.end)
		})
	}
}

// The ensemble's data are replaced by older data while the client is connected. The servers refuse its
// session for ever, so it must begin a new one.
func TestOlderEnsemble(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	var target atomic.Pointer[string]
	target.Store(&startServer(t).addr)
	c := connect(t, Config{
		Servers: "ensemble", SessionTimeout: time.Second,
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", *target.Load())
		},
	})
	for range 20 {
		mustDo(t, c, CreateSequential("/n", nil))
	}
	target.Store(&startServer(t).addr)
	c.mu.Lock()
	c.mu.link.conn.Close()
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if result := c.Do(ctx, Exists("/", false)); !errors.Is(result.Err, ErrConnectionLoss) && !errors.Is(result.Err, ErrSessionExpired) {
		t.Error(result.Err)
	}
	if err := c.WaitConnected(ctx); !errors.Is(err, ErrSessionExpired) {
		t.Error(err)
	}
	if c.Absences() == 0 {
		t.Error("no absence was counted")
	}
}

// Servers also turn a client away during an election, or if they have too many connections.
func TestAnEnsembleWithAllChangesIsNotTakenForAnOlderOne(t *testing.T) {
	c := connect(t, Config{Servers: startServer(t).addr})
	mustDo(t, c, CreateSequential("/n", nil))
	if c.isAheadOfEnsemble(t.Context()) {
		t.Error("the client is ahead of its own ensemble")
	}
}

// lateConn delays the first answer.
type lateConn struct {
	net.Conn
	delay time.Duration
}

func (c *lateConn) Read(p []byte) (int, error) {
	time.Sleep(c.delay)
	c.delay = 0
	return c.Conn.Read(p)
}

func TestHandshakesThatAreAlwaysSlowGetMoreTime(t *testing.T) {
	server := startServer(t)
	c := connect(t, Config{
		Servers: "a,b,c", ConnectTimeout: 20 * time.Millisecond,
		Dial: func(context.Context, string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", server.addr)
			return &lateConn{conn, 100 * time.Millisecond}, err
		},
	})
	mustDo(t, c, Exists("/", false))
}

func TestStartFromCallbackAndPanicOfDo(t *testing.T) {
	c := connect(t, Config{Servers: liveServers(t)})
	panicked := make(chan any, 1)
	nested := make(chan Result, 1)
	c.Start(Exists("/", false), func(Result) {
		defer func() { panicked <- recover() }()
		c.Start(Exists("/zookeeper", false), func(r Result) { nested <- r })
		c.Do(context.Background(), Exists("/", false))
	})
	if <-panicked == nil {
		t.Error("Do in a callback should panic")
	}
	if r := <-nested; r.Err != nil {
		t.Error(r.Err)
	}
}

// An event is delivered before the replies that follow it on the wire.
func TestEventsAreDeliveredInOrderWithReplies(t *testing.T) {
	var events atomic.Int32
	cfg := root(t, Config{Servers: liveServers(t), OnEvent: func(Event) { events.Add(1) }})
	c := connect(t, cfg)
	mustDo(t, c, Create("/x", nil, Persistent))
	for i := range int32(200) {
		r := c.DoAll(context.Background(), []Op{GetData("/x", true), SetData("/x", nil, i)})
		if r[1].Err != nil || events.Load() != i+1 {
			t.Fatalf("round %d: %v, %d events", i, r[1].Err, events.Load())
		}
	}
}

func TestContextEndsWait(t *testing.T) {
	s := startServer(t)
	var p proxy
	c := connect(t, Config{Servers: s.addr, Dial: p.dial})
	p.off.Store(true)
	p.cut()
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	for r := c.Do(ctx, Create("/never", nil, Persistent)); !errors.Is(r.Err, context.DeadlineExceeded); {
		if r = c.Do(ctx, Create("/never", nil, Persistent)); r.Err == nil {
			t.Fatal("executed without a connection")
		}
	}
	p.off.Store(false)
	if r := c.Do(context.Background(), Exists("/never", false)); !errors.Is(r.Err, jute.NoNode) {
		t.Errorf("a request was sent although its caller no longer waited: %v", r.Err)
	}
	if _, err := Connect(ctx, Config{Servers: "127.0.0.1:1"}); err == nil || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("connected to nothing: %v", err)
	}
}

func TestManyWatchesAreRestoredInSeveralRequests(t *testing.T) {
	var w watchSet
	w.init()
	for i := range 10_000 {
		w.answered(&Op{Code: jute.OpGetData, Path: fmt.Sprintf("/some/quite/long/path/number/%d", i), Watch: true}, "", jute.OK)
	}
	calls := w.restore(7)
	total := 0
	for _, call := range calls {
		body := call.watches.AppendOneShot(nil)
		if len(body) > setWatchesBytesMax+1000 || call.watches.RelativeZxid != 7 {
			t.Errorf("%d bytes", len(body))
		}
		total += len(call.watches.Data)
	}
	if total != 10_000 || len(calls) < 3 {
		t.Errorf("%d watches in %d requests", total, len(calls))
	}
}

// serveBytes answers a handshake and then sends data.
func serveBytes(data []byte) func(context.Context, string) (net.Conn, error) {
	return func(context.Context, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			var size [4]byte
			if _, err := io.ReadFull(server, size[:]); err != nil {
				return
			}
			if _, err := io.CopyN(io.Discard, server, int64(binary.BigEndian.Uint32(size[:]))); err != nil {
				return
			}
			response := jute.ConnectResponse{TimeoutMs: 4000, SessionID: 1, Password: make([]byte, 16), HasReadOnly: true}
			_, _ = server.Write(frame(nil, response.Append))
			go func() { _, _ = io.Copy(io.Discard, server) }()
			_, _ = server.Write(data)
		}()
		return client, nil
	}
}

// Whatever a server sends, the client neither panics nor hangs, and every call has a result.
func FuzzReplies(f *testing.F) {
	header := jute.ReplyHeader{Xid: 1, Zxid: 5}
	var stat jute.Stat
	f.Add(frame(nil, func(b []byte) []byte { return stat.Append(header.Append(b)) }))
	f.Add(frame(nil, func(b []byte) []byte { return stat.Append(jute.AppendBuffer(header.Append(b), []byte("data"))) }))
	event := jute.WatcherEvent{Type: 1, State: 3, Path: "/a"}
	notification := jute.ReplyHeader{Xid: -1, Zxid: 5}
	f.Add(frame(nil, func(b []byte) []byte { return event.Append(notification.Append(b)) }))
	f.Add([]byte{0x7f, 0xff, 0xff, 0xff, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := newClient(Config{Servers: "fuzz/chroot", Dial: serveBytes(data)})
		must.NoError(t, err)
		go c.deliver()
		go c.run()
		results := make(chan Result, 10)
		for _, op := range []Op{GetData("/a", true), Children("/", true), Multi(Create("/a", nil, 0), Check("/b", 1)), Create("/a", nil, 0), Exists("/", true)} {
			c.Start(op, func(r Result) { results <- r })
		}
		for range 5 {
			select {
			case <-results:
			case <-time.After(10 * time.Second):
				t.Fatal("a call has no result")
			}
		}
		c.Abandon()
		<-c.ended
	})
}

// decodeResult must not panic, whatever the reply contains.
func FuzzDecodeResult(f *testing.F) {
	var stat jute.Stat
	f.Add(uint8(0), stat.Append(jute.AppendBuffer(nil, []byte("x"))))
	f.Add(uint8(1), stat.Append(jute.AppendStrings(nil, []string{"a", "b"})))
	f.Add(uint8(2), jute.MultiEnd.Append(nil))
	ops := []Op{GetData("/", false), Children("/", false), Multi(Create("/a", nil, 0), SetData("/b", nil, 0)), Create("/a", nil, 0), Sync("/")}
	f.Fuzz(func(_ *testing.T, which uint8, body []byte) {
		var r Result
		d := jute.NewDecoder(body)
		_ = decodeResult(&d, jute.OK, &ops[int(which)%len(ops)], "/chroot", &r)
	})
}

func sessions(s *server) (ids []jute.SessionID) {
	s.member.View(func(m *znode.Machine) {
		m.Sessions(func(info znode.SessionInfo) bool {
			ids = append(ids, info.ID)
			return true
		})
	})
	return ids
}
