package zkserver

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// megabyte is nearly as much data as a znode can have.
var megabyte = strings.Repeat("x", 1<<20-1000)

// limits are those of docs/limits.md that concern clients of a member.
var limits = []struct {
	name   string
	config Config
	adjust func(*Server)
	exceed func(*limitTest)
}{
	{name: "frame", exceed: func(l *limitTest) {
		_, _ = l.conn.Write(binary.BigEndian.AppendUint32(nil, jute.DefaultMaxBuffer+1))
		l.eof()
	}},
	{name: "first frame", exceed: func(l *limitTest) {
		another := dialRaw(l.t, l.addr)
		_, _ = another.conn.Write(binary.BigEndian.AppendUint32(nil, greetingBytesMax+1))
		another.eof()
	}},
	{name: "frame, lowered", config: Config{MaxFrameBytes: 2000}, exceed: func(l *limitTest) {
		l.send(l.request(jute.OpCreate, create("/a", strings.Repeat("x", 2000), 0)))
		l.eof()
	}},
	{name: "frame, raised", config: Config{MaxFrameBytes: 3 << 20}, exceed: func(l *limitTest) {
		l.expect(jute.OK, jute.OpCreate, create("/a", megabyte+megabyte, 0))
		l.sendMany(l.request(jute.OpCreate, create("/b", megabyte+megabyte+megabyte+megabyte, 0)), 1)
		l.eof()
	}},
	{name: "connections of one address", config: Config{MaxClientConnections: 2}, exceed: func(l *limitTest) { dialRaw(l.t, l.addr).eof() }},
	{name: "connections in total", config: Config{MaxConnections: 2}, exceed: func(l *limitTest) { dialRaw(l.t, l.addr).eof() }},
	{name: "sessions", adjust: func(s *Server) { s.sessionsMax = 2 }, exceed: func(l *limitTest) {
		third := dialRaw(l.t, l.addr)
		request := jute.ConnectRequest{TimeoutMs: 8000, Password: make([]byte, 16)}
		third.send(request.Append(nil))
		third.eof()
	}},
	{name: "identities", exceed: func(l *limitTest) {
		for i := range identitiesMax - 1 { // the address is one, too
			l.claim(jute.OK, fmt.Sprint("user", i))
		}
		l.claim(jute.AuthFailed, "one more")
		l.eof()
	}},
	{name: "bytes of identities", exceed: func(l *limitTest) {
		l.claim(jute.AuthFailed, strings.Repeat("u", identityBytesMax))
		l.eof()
	}},
	{name: "ACL entries", exceed: func(l *limitTest) {
		list := ipACL(znode.ACLEntriesMax + 1)
		l.expect(jute.InvalidACL, jute.OpCreate, createWithACL("/a", list))
		l.expect(jute.OK, jute.OpCreate, createWithACL("/a", list[1:]))
		l.expect(jute.InvalidACL, jute.OpSetACL, func(b []byte) []byte {
			r := jute.SetACLRequest{Path: "/a", ACL: list, Version: -1}
			return r.Append(b)
		})
	}},
	{name: "ACL entries made of auth", exceed: func(l *limitTest) {
		for i := range 20 {
			l.claim(jute.OK, fmt.Sprint("user", i))
		}
		l.expect(jute.InvalidACL, jute.OpCreate, createWithACL("/a", authACL(znode.ACLEntriesMax/20)))
		l.expect(jute.InvalidACL, jute.OpMulti, func(b []byte) []byte {
			header := jute.MultiHeader{Type: jute.OpCreate}
			return jute.MultiEnd.Append(createWithACL("/a", authACL(znode.ACLEntriesMax/20))(header.Append(b)))
		})
	}},
	{name: "ACL bytes made of auth", exceed: func(l *limitTest) {
		l.claim(jute.OK, strings.Repeat("u", identityBytesMax/2))
		l.expect(jute.InvalidACL, jute.OpCreate, createWithACL("/a", authACL(znode.ACLEntriesMax/4)))
	}},
	{name: "path", exceed: func(l *limitTest) {
		l.expect(jute.BadArguments, jute.OpCreate, create("/"+strings.Repeat("a", znode.PathBytesMax), "", 0))
	}},
	{name: "watches", adjust: func(s *Server) { s.watchBytesMax = 10_000 }, exceed: func(l *limitTest) {
		l.expect(jute.NoNode, jute.OpExists, read("/"+strings.Repeat("a", 10_000), true))
		l.expect(jute.ThrottledOp, jute.OpGetData, read("/", true))
		l.expect(jute.OK, jute.OpGetData, read("/", false))
		add := jute.AddWatchRequest{Path: "/", Mode: jute.AddWatchPersistent}
		l.expect(jute.ThrottledOp, jute.OpAddWatch, add.Append)
		restore := jute.SetWatches{Data: []string{"/"}}
		l.expect(jute.ThrottledOp, jute.OpSetWatches2, restore.Append)
	}},
	{name: "reply of a multiRead", exceed: func(l *limitTest) {
		l.expect(jute.OK, jute.OpCreate, create("/big", megabyte, 0))
		reply := l.expect(jute.OK, jute.OpMultiRead, func(b []byte) []byte {
			for range 100 {
				header := jute.MultiHeader{Type: jute.OpGetData}
				b = read("/big", false)(header.Append(b))
			}
			return jute.MultiEnd.Append(b)
		})
		throttled := jute.ErrorResponse{Err: jute.ThrottledOp}
		if len(reply.body) > 20<<20 || !bytes.HasSuffix(reply.body, jute.MultiEnd.Append(throttled.Append(nil))) {
			l.t.Errorf("the reply has %d bytes", len(reply.body))
		}
	}},
	{name: "unfinished requests", exceed: func(l *limitTest) {
		l.member.hold(true)
		go l.sendMany(l.request(jute.OpSetData, setData("/", "", -1)), 2*pendingMax)
		l.until(func(c *conn) bool { return c.mu.queue.full() })
		l.member.hold(false)
		l.replies(2 * pendingMax)
	}},
	{name: "unfinished requests of all clients", config: Config{MaxUnfinished: 5}, exceed: func(l *limitTest) {
		second := open(l.t, l.addr)
		l.member.hold(true)
		go l.sendMany(l.request(jute.OpSetData, setData("/", "", -1)), 100)
		l.until(func(c *conn) bool { return c.mu.queue.Len() > 5 })
		for range 100 { // one request at a time is served
			second.do(jute.OpExists, read("/", false))
		}
		l.until(func(c *conn) bool {
			if n := c.mu.queue.Len(); n != 6 {
				l.t.Errorf("%d unfinished requests, want 6", n)
			}
			return true
		})
		l.member.hold(false)
		l.replies(100)
	}},
	{name: "replies to reads after an unfinished write", exceed: func(l *limitTest) {
		l.expect(jute.OK, jute.OpCreate, create("/big", megabyte, 0))
		l.member.hold(true)
		l.send(l.request(jute.OpSetData, setData("/", "", -1)))
		l.sendMany(l.request(jute.OpGetData, read("/big", false)), 100)
		l.until(func(c *conn) bool { return c.mu.queue.full() })
		l.member.hold(false)
		l.replies(101)
	}},
	{name: "replies that nobody reads", exceed: func(l *limitTest) {
		l.expect(jute.OK, jute.OpCreate, create("/big", megabyte, 0))
		l.sendMany(l.request(jute.OpGetData, read("/big", false)), 100)
		l.until(func(c *conn) bool { return c.mu.writing })
		l.replies(100)
	}},
}

// TestLimits exceeds each limit, and checks that another client is served as before.
func TestLimits(t *testing.T) {
	longtest.Slow(t)
	for _, test := range limits {
		t.Run(test.name, func(t *testing.T) {
			s, m, addr := start(t, test.config)
			if test.adjust != nil {
				test.adjust(s)
			}
			other := open(t, addr)
			l := &limitTest{raw: open(t, addr), addr: addr, member: m}
			l.server = s.bySession(l.session.SessionID)
			test.exceed(l)
			if p := other.do(jute.OpSetData, setData("/", "y", -1)); p.Err != jute.OK {
				t.Errorf("another client's write: %v", p.Err)
			}
		})
	}
}

// limitTest is a client that exceeds a limit.
type limitTest struct {
	*raw
	addr   string
	member *fakeMember
	server *conn
}

func (l *limitTest) expect(code jute.Code, op jute.OpCode, body func([]byte) []byte) reply {
	l.t.Helper()
	p := l.do(op, body)
	if p.Err != code {
		l.t.Errorf("%v: %v, want %v", op, p.Err, code)
	}
	return p
}

// claim adds an identity.
func (l *limitTest) claim(code jute.Code, user string) {
	l.t.Helper()
	packet := jute.AuthPacket{Scheme: znode.SchemeDigest, Auth: []byte(user + ":password")}
	l.send(requestXid(jute.XidAuth, jute.OpAuth, packet.Append))
	if p := l.reply(); p.Err != code {
		l.t.Fatalf("identity: %v, want %v", p.Err, code)
	}
}

// sendMany sends a request n times, or until the server ends the connection.
func (l *limitTest) sendMany(request []byte, n int) {
	frame := jute.EndFrame(append(jute.BeginFrame(nil), request...), 0)
	_, _ = l.conn.Write(bytes.Repeat(frame, n))
}

// until waits until the server has to stop reading from this client, and checks that its memory is
// bounded.
func (l *limitTest) until(waits func(*conn) bool) {
	l.t.Helper()
	c, began := l.server, time.Now()
	for done := false; !done; runtime.Gosched() {
		if time.Since(began) > 30*time.Second {
			l.t.Fatal("the server does not stop reading")
		}
		c.mu.Lock()
		done = waits(c)
		if c.mu.closed || c.mu.queue.bytes+len(c.mu.out) > pendingBytesMax+2*outputSoftBytes {
			done = true
			l.t.Errorf("closed %v, with %d bytes queued and %d unsent", c.mu.closed, c.mu.queue.bytes, len(c.mu.out))
		}
		c.mu.Unlock()
	}
}

func (l *limitTest) replies(n int) {
	l.t.Helper()
	for range n {
		if p := l.reply(); p.Err != jute.OK {
			l.t.Fatal(p.Err)
		}
	}
}

func createWithACL(path string, list []jute.ACL) func([]byte) []byte {
	r := jute.CreateRequest{Path: path, ACL: list}
	return r.Append
}

// ipACL and authACL make lists of n different entries.
func ipACL(n int) (list []jute.ACL) {
	for i := range n {
		list = append(list, jute.ACL{Perms: jute.PermAll, ID: jute.ID{Scheme: znode.SchemeIP, ID: fmt.Sprintf("10.0.%d.%d", i/256, i%256)}})
	}
	return append(list[:n-1:n-1], jute.ACL{Perms: jute.PermAll, ID: jute.ID{Scheme: znode.SchemeIP, ID: "127.0.0.1"}})
}

func authACL(n int) (list []jute.ACL) {
	for i := range n {
		list = append(list, jute.ACL{Perms: int32(i), ID: jute.ID{Scheme: znode.SchemeAuth}})
	}
	return list
}
