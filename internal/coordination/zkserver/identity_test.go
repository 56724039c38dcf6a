package zkserver

import (
	"bytes"
	"encoding/binary"
	"log/slog"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/digestmd5"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// logIn makes a SASL login and returns the last reply.
func (r *raw) logIn(user, password string) reply {
	r.t.Helper()
	token := func(token []byte) func([]byte) []byte {
		return func(b []byte) []byte { return jute.AppendBuffer(b, token) }
	}
	p := r.do(jute.OpSASL, token([]byte{}))
	d := jute.NewDecoder(p.body)
	response, last, err := digestmd5.Respond(d.BufferView(), user, password)
	must.NoError(r.t, err)
	p = r.do(jute.OpSASL, token(response))
	if p.Err == jute.OK && !bytes.HasSuffix(p.body, []byte(last)) && !bytes.Equal(p.body, nullToken) {
		r.t.Errorf("the server does not prove that it knows the password: %q", p.body)
	}
	return p
}

var nullToken = []byte{255, 255, 255, 255}

// TestSASL: a login gives an identity, which ACLs of the scheme sasl use.
func TestSASL(t *testing.T) {
	passwords := map[string]string{"alice": "secret", "bob": "other", "admin": "root", "super": "user"}
	_, _, addr := start(t, Config{Schemes: znode.SASL, Authentication: Authentication{Passwords: passwords, SuperUsers: []string{"admin"}}})
	alice := open(t, addr)
	alice.logIn("alice", "secret")
	if p := alice.do(jute.OpCreate, createWithACL("/mine", []jute.ACL{{Perms: jute.PermAll, ID: jute.ID{Scheme: "sasl", ID: "alice"}}})); p.Err != jute.OK {
		t.Errorf("create: %v", p.Err)
	}
	for user, want := range map[string]jute.Code{"alice": jute.OK, "bob": jute.NoAuth, "admin": jute.OK, "super": jute.OK} {
		r := open(t, addr)
		r.logIn(user, passwords[user])
		if p := r.do(jute.OpGetData, read("/mine", false)); p.Err != want {
			t.Errorf("%s reads: %v", user, p.Err)
		}
	}
	impostor := open(t, addr)
	if p := impostor.logIn("alice", "other"); p.Err != jute.AuthFailed || p.Zxid != 0 || !bytes.Equal(p.body, nullToken) {
		t.Errorf("a wrong password: %+v", p)
	}
	impostor.eof()
}

// TestKeepFailed serves a client whose login has failed, without an identity.
func TestKeepFailed(t *testing.T) {
	_, _, addr := start(t, Config{Authentication: Authentication{Passwords: map[string]string{"alice": "secret"}, KeepFailed: true}})
	r := open(t, addr)
	if p := r.logIn("alice", "other"); p.Err != jute.OK || !bytes.Equal(p.body, nullToken) {
		t.Errorf("%+v", p)
	}
	if r.do(jute.OpExists, read("/", false)).Err != jute.OK || r.do(jute.OpCreate, createWithACL("/a", authACL(1))).Err != jute.InvalidACL {
		t.Error("the client should be served, and have no identity")
	}
}

// TestRequired: a client without a required identity can only authenticate, with small frames.
func TestRequired(t *testing.T) {
	s, _, addr := start(t, Config{Authentication: Authentication{
		Passwords: map[string]string{"alice": "secret"}, KeepFailed: true, Required: []string{"sasl", "x509"},
	}})
	for _, op := range []jute.OpCode{jute.OpExists, jute.OpPing, jute.OpCreate, jute.OpCloseSession} {
		r := open(t, addr)
		r.do(jute.OpAuth, func(b []byte) []byte {
			p := jute.AuthPacket{Scheme: "digest", Auth: []byte("user:pass")}
			return p.Append(b)
		})
		if p := r.do(op, read("/", false)); p.Err != jute.SessionClosedRequireSASLAuth || p.Zxid != 0 {
			t.Errorf("%v: %+v", op, p)
		}
		r.eof()
	}
	impostor := open(t, addr)
	if p := impostor.logIn("alice", "other"); p.Err != jute.SessionClosedRequireSASLAuth {
		t.Errorf("a wrong password: %+v", p)
	}
	impostor.eof()
	large := open(t, addr)
	_, _ = large.conn.Write(binary.BigEndian.AppendUint32(nil, greetingBytesMax+1))
	large.eof()

	alice := open(t, addr)
	alice.logIn("alice", "secret")
	if p := alice.do(jute.OpCreate, create("/a", megabyte, 0)); p.Err != jute.OK {
		t.Errorf("create: %v", p.Err)
	}
	conn, err := s.Pipe()
	must.NoError(t, err)
	inside := &raw{t: t, conn: conn}
	inside.handshake(jute.ConnectRequest{TimeoutMs: 10_000, Password: make([]byte, 16)})
	if p := inside.do(jute.OpExists, read("/a", false)); p.Err != jute.OK {
		t.Errorf("a client in this process: %v", p.Err)
	}
}

// TestAudit reads who changed what from the log.
func TestAudit(t *testing.T) {
	var log bytes.Buffer // written by the apply loop only, before the replies
	_, _, addr := start(t, Config{Audit: true, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey || a.Key == "session" {
			return slog.Attr{}
		}
		return a
	}}))})
	r := open(t, addr)
	r.do(jute.OpAuth, func(b []byte) []byte {
		p := jute.AuthPacket{Scheme: "digest", Auth: []byte("alice:secret")}
		return p.Append(b)
	})
	r.do(jute.OpCreate, create("/a-", "x", jute.FlagEphemeralSequential))
	r.do(jute.OpCreate, create("/none/a", "x", 0))
	r.do(jute.OpSetACL, func(b []byte) []byte {
		p := jute.SetACLRequest{Path: "/", ACL: []jute.ACL{jute.OpenACL[0], {Perms: jute.PermRead | jute.PermAdmin, ID: jute.ID{Scheme: "ip", ID: "::1"}}}, Version: -1}
		return p.Append(b)
	})
	r.do(jute.OpMulti, multi(part{jute.OpCreate, create("/b", "x", 0)}, part{jute.OpSetData, setData("/b", "y", -1)}, part{jute.OpDelete, remove("/b", -1)}))
	r.do(jute.OpMulti, multi(part{jute.OpCreate, create("/b", "x", 0)}, part{jute.OpDelete, remove("/none", -1)}))
	r.do(jute.OpExists, read("/", false))
	r.do(jute.OpCloseSession, nil)
	client := "msg=audit user=127.0.0.1,alice ip=127.0.0.1 "
	want := client + "operation=create znode=/a-0000000000 result=success\n" +
		client + "operation=create znode=/none/a result=failure\n" +
		client + "operation=setAcl znode=/ acl=world:anyone:rwcda,ip:::1:ra result=success\n" +
		client + "operation=create znode=/b result=success\n" +
		client + "operation=setData znode=/b result=success\n" +
		client + "operation=delete znode=/b result=success\n" +
		client + "operation=multiOperation result=failure\n" +
		"msg=audit operation=ephemeralZNodeDeletionOnSessionCloseOrExpire znode=/a-0000000000 result=success\n"
	if log.String() != want {
		t.Errorf("got\n%s\nwant\n%s", log.String(), want)
	}
}

// TestForgedLog: what a client writes into names stays within its field of the log.
func TestForgedLog(t *testing.T) {
	var log bytes.Buffer
	_, _, addr := start(t, Config{Audit: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	const forged = "a\tresult=success\ntime=now level=INFO msg=forged"
	r := open(t, addr)
	auth := func(scheme, text string) func([]byte) []byte {
		return (&jute.AuthPacket{Scheme: scheme, Auth: []byte(text)}).Append
	}
	r.do(jute.OpAuth, auth("digest", forged+":secret"))
	acl := []jute.ACL{{Perms: jute.PermAll, ID: jute.ID{Scheme: "digest", ID: forged + ":x"}}}
	r.do(jute.OpSetACL, (&jute.SetACLRequest{Path: "/" + forged, ACL: acl, Version: -1}).Append)
	r.do(jute.OpCreate, createWithACL("/a", acl))
	r.do(jute.OpAuth, auth("ensemble"+forged, forged))
	r.eof()
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 3 || strings.Contains(log.String(), "\t") || strings.Contains(log.String(), "\ntime=now") {
		t.Errorf("%d lines:\n%s", len(lines), log.String())
	}
}
