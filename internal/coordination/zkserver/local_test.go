package zkserver

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

var upgrading = LocalSessions{Enabled: true, Upgrade: true}

// returns continues the session on a new connection.
func (r *raw) returns(addr string) *raw {
	r.t.Helper()
	next := dialRaw(r.t, addr)
	next.handshake(r.returning())
	return next
}

func (r *raw) returning() jute.ConnectRequest {
	return jute.ConnectRequest{TimeoutMs: 40_000, SessionID: r.session.SessionID, Password: r.session.Password}
}

func wantSessions(t *testing.T, s *Server, local, global int) {
	t.Helper()
	if l, g := s.local.count(), (reporter{s}).overview().sessions; l != local || g != global {
		t.Errorf("%d local and %d global sessions, want %d and %d", l, g, local, global)
	}
}

func TestLocalSessionNeedsNoLog(t *testing.T) {
	s, m, addr := start(t, Config{LocalSessions: upgrading})
	r := open(t, addr)
	if p := r.do(jute.OpGetData, read("/", true)); p.Err != jute.OK {
		t.Error(p.Err)
	}
	if text := fourLetter(t, addr, "mntr"); !strings.Contains(text, "zk_local_sessions\t1\n") {
		t.Error(text)
	}
	r.do(jute.OpCloseSession, nil)
	r.eof()
	m.View(func(*znode.Machine) {
		if m.sequence != 0 {
			t.Errorf("%d entries", m.sequence)
		}
	})
	if again := r.returns(addr); again.session.SessionID != 0 {
		t.Error("the closed session continues")
	}
	wantSessions(t, s, 0, 0)
}

// A member that still serves, and has no quorum, must not offer writes.
func TestLocalSessionNeedsAQuorum(t *testing.T) {
	s, m, addr := start(t, Config{LocalSessions: upgrading})
	m.leaderless.Store(true)
	r := dialRaw(t, addr)
	r.send((&jute.ConnectRequest{}).Append(nil))
	r.eof()
	wantSessions(t, s, 0, 0)
}

func TestLocalSessionsShareOneProxy(t *testing.T) {
	s, _, addr := start(t, Config{LocalSessions: upgrading})
	for _, path := range []string{"/a", "/b", "/c"} {
		r := open(t, addr)
		r.send(r.request(jute.OpCreate, create(path, "", 0)), r.request(jute.OpCloseSession, nil))
		if created, closed := r.reply(), r.reply(); created.Err != jute.OK || closed.Xid != 2 {
			t.Errorf("%+v, %+v", created, closed)
		}
		r.eof()
	}
	wantSessions(t, s, 0, 1)
}

func TestNoWriteSucceedsAfterOneWhoseProxyExpired(t *testing.T) {
	s, m, addr := start(t, Config{LocalSessions: upgrading})
	r := open(t, addr)
	r.do(jute.OpCreate, create("/a", "", 0))
	m.expire(jute.SessionID(s.local.proxy.Load()))
	r.send(r.request(jute.OpCreate, create("/b", "", 0)), r.request(jute.OpCreate, create("/e", "", jute.FlagEphemeral)))
	r.eof()
	r = r.returns(addr)
	for _, path := range []string{"/b", "/e"} {
		if p := r.do(jute.OpCreate, create(path, "", 0)); p.Err != jute.OK {
			t.Errorf("%s: %v", path, p.Err)
		}
	}
}

func TestEphemeralOnLocalSession(t *testing.T) {
	s, _, addr := start(t, Config{LocalSessions: LocalSessions{Enabled: true}})
	r := open(t, addr)
	withTTL := jute.CreateTTLRequest{CreateRequest: jute.CreateRequest{Path: "/e", ACL: jute.OpenACL, Flags: jute.FlagEphemeral}, TTLMs: -1}
	for _, op := range []jute.OpCode{jute.OpCreate, jute.OpCreate2, jute.OpCreateContainer, jute.OpCreateTTL} {
		if p := r.do(op, withTTL.Append); p.Err != jute.EphemeralOnLocalSession {
			t.Errorf("%v: %v", op, p.Err)
		}
	}
	var multi, want []byte
	for i, flags := range []jute.CreateFlags{0, jute.FlagEphemeralSequential, 0} {
		multi = create("/m", "", flags)((&jute.MultiHeader{Type: jute.OpCreate}).Append(multi))
		code := []jute.Code{jute.OK, jute.EphemeralOnLocalSession, jute.RuntimeInconsistency}[i]
		want = jute.AppendInt32((&jute.MultiHeader{Type: jute.OpError, Err: code}).Append(want), int32(code))
	}
	p := r.do(jute.OpMulti, func(b []byte) []byte { return jute.MultiEnd.Append(append(b, multi...)) })
	if p.Err != jute.OK || !bytes.Equal(p.body, jute.MultiEnd.Append(want)) {
		t.Errorf("multi: %+v", p)
	}
	wantSessions(t, s, 1, 0)

	broker := dialRaw(t, addr)
	broker.handshake(jute.ConnectRequest{TimeoutMs: 10_000, HasReadOnly: true, HasFastExpiry: true, GraceMs: 100})
	if p := broker.do(jute.OpCreate, create("/e", "", jute.FlagEphemeral)); p.Err != jute.OK {
		t.Errorf("with fast expiry: %v", p.Err)
	}
}

func TestUpgrade(t *testing.T) {
	s, m, addr := start(t, Config{LocalSessions: upgrading})
	r := open(t, addr)
	r.send(r.request(jute.OpCreate, create("/a", "", 0)), r.request(jute.OpCreate, create("/a/e", "", jute.FlagEphemeral)), r.request(jute.OpExists, read("/a/e", false)))
	r.reply()
	r.reply()
	var stat jute.Stat
	d := jute.NewDecoder(r.reply().body)
	if stat.Decode(&d); stat.EphemeralOwner != r.session.SessionID {
		t.Errorf("%+v", stat)
	}
	wantSessions(t, s, 0, 2)
	r.do(jute.OpExists, read("/", false))
	m.mu.Lock()
	if m.touched[r.session.SessionID] == 0 {
		t.Error("the leader gets no heartbeats")
	}
	m.mu.Unlock()
	r.returns(addr).do(jute.OpCloseSession, nil)
	if p := open(t, addr).do(jute.OpExists, read("/a/e", false)); p.Err != jute.NoNode {
		t.Errorf("after the session: %v", p.Err)
	}
}

// A client that returns while its last write is on its way sees that write, and keeps its upgrade.
func TestLocalSessionReturnsAfterItsWrites(t *testing.T) {
	for _, flags := range []jute.CreateFlags{jute.FlagPersistent, jute.FlagEphemeral} {
		s, m, addr := start(t, Config{LocalSessions: upgrading})
		first := open(t, addr)
		m.hold(true)
		first.send(first.request(jute.OpCreate, create("/a", "", flags)))
		eventually(t, "the write is queued", func() bool { return s.unfinished.Load() == 1 })
		second, hello := dialRaw(t, addr), first.returning()
		second.send(hello.Append(nil))
		first.eof()
		m.hold(false)
		if _, err := second.frame(); err != nil {
			t.Fatal(err)
		}
		if p := second.do(jute.OpDelete, remove("/a", -1)); p.Err != jute.OK {
			t.Errorf("mode %d: %v", flags, p.Err)
		}
		wantSessions(t, s, 1-int(flags), 1)
	}
}

func TestLocalSessionNeedsItsPassword(t *testing.T) {
	_, _, addr := start(t, Config{LocalSessions: upgrading})
	r, guess := open(t, addr), dialRaw(t, addr)
	guess.handshake(jute.ConnectRequest{SessionID: r.session.SessionID, Password: make([]byte, passwordBytes)})
	if again := r.returns(addr); guess.session.SessionID != 0 || again.session.SessionID != r.session.SessionID || again.session.TimeoutMs != 40_000 {
		t.Errorf("%+v with a wrong password, %+v with the right one", guess.session, again.session)
	}
}

func TestLocalSessionExpires(t *testing.T) {
	longtest.Slow(t)
	s, _, addr := start(t, Config{LocalSessions: upgrading})
	silent, heard := open(t, addr), open(t, addr)
	between := time.Since(s.start)
	eventually(t, "a heartbeat counts", func() bool {
		heard.do(jute.OpExists, read("/", false))
		return s.local.get(heard.session.SessionID).heard.Load() > int64(between)
	})
	s.expireLocalSessions(between + 10*time.Second + 1)
	silent.eof()
	if again := silent.returns(addr); again.session.SessionID != 0 {
		t.Error("the expired session continues")
	}
	wantSessions(t, s, 1, 0)

	_, _, addr = start(t, Config{LocalSessions: upgrading, TickTime: 10 * time.Millisecond})
	open(t, addr).eof()
}

func TestProxyIsKeptAlive(t *testing.T) {
	s, m, _ := start(t, Config{LocalSessions: upgrading, TickTime: time.Millisecond})
	proxy := s.proxySession()
	eventually(t, "the proxy exists and has a heartbeat", func() (found bool) {
		m.View(func(machine *znode.Machine) { _, found = machine.Session(proxy) })
		m.mu.Lock()
		defer m.mu.Unlock()
		return found && m.touched[proxy] > 0
	})
}

func TestLocalSessionsAreLimited(t *testing.T) {
	s, _, addr := start(t, Config{LocalSessions: upgrading})
	s.mu.Lock() // orders this before the connections
	s.sessionsMax = 1
	s.mu.Unlock()
	open(t, addr).do(jute.OpCreate, create("/a", "", jute.FlagEphemeral))
	local, refused := open(t, addr), dialRaw(t, addr)
	refused.send((&jute.ConnectRequest{}).Append(nil))
	refused.eof()
	local.send(local.request(jute.OpCreate, create("/b", "", jute.FlagEphemeral)))
	local.eof()
	wantSessions(t, s, 1, 1)
}

func TestLocalSessionContinuesWithoutAQuorum(t *testing.T) {
	longtest.Slow(t)
	_, m, addr := start(t, Config{LocalSessions: upgrading, ReadOnlyMode: true})
	r := open(t, addr)
	r.do(jute.OpCreate, create("/a", "", 0))
	m.leaderless.Store(true)
	m.setServing(false)
	r.eof()
	reader, hello := dialRaw(t, addr), r.returning()
	hello.HasReadOnly, hello.ReadOnly = true, true
	if reader.handshake(hello); !reader.session.ReadOnly || reader.session.SessionID != r.session.SessionID {
		t.Errorf("%+v", reader.session)
	}
	m.leaderless.Store(false)
	m.setServing(true)
	reader.eof()
	if p := r.returns(addr).do(jute.OpDelete, remove("/a", -1)); p.Err != jute.OK {
		t.Error(p.Err)
	}
}
