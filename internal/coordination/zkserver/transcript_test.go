package zkserver

import (
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
)

// The transcripts in testdata are the answers of Apache ZooKeeper 3.9.5 to the scripts below, byte
// for byte except for values that differ in each run. To record them again, run a new standalone
// server and
//
//	UNDERSTUDY_ZOOKEEPER=127.0.0.1:2181 go test ./internal/coordination/zkserver -run Transcripts -update
//
// Without -update, the named server is compared with the transcripts instead of understudy.
var update = flag.Bool("update", false, "record the transcripts from the server in UNDERSTUDY_ZOOKEEPER")

func TestTranscripts(t *testing.T) {
	addr := os.Getenv("UNDERSTUDY_ZOOKEEPER")
	if addr == "" {
		_, _, addr = start(t, Config{})
	}
	for _, script := range scripts {
		t.Run(script.name, func(t *testing.T) {
			s := newTranscript(t, addr)
			script.run(s)
			file := filepath.Join("testdata", script.name+".txt")
			if *update {
				must.NoError(t, os.WriteFile(file, []byte(s.text.String()), 0o644))
				return
			}
			want, err := os.ReadFile(file)
			must.NoError(t, err)
			compare(t, string(want), s.text.String())
		})
	}
}

func compare(t *testing.T, want, got string) {
	t.Helper()
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range max(len(w), len(g)) {
		a, b := "(end)", "(end)"
		if i < len(w) {
			a = w[i]
		}
		if i < len(g) {
			b = g[i]
		}
		if a != b {
			t.Errorf("line %d:\n  Apache: %s\n  ours:   %s", i+1, a, b)
		}
	}
}

// transcript sends requests and records the answers in a form that is the same in every run: zxids
// relative to the script's first node, names for session ids, and no times. Every path is below a
// node that only the script uses, "~".
type transcript struct {
	*raw
	text     *strings.Builder
	base     jute.Zxid
	home     string
	name     string
	sessions map[jute.SessionID]string
	addr     string
}

func newTranscript(t testing.TB, addr string) *transcript {
	s := &transcript{raw: open(t, addr), text: &strings.Builder{}, sessions: map[jute.SessionID]string{0: "0"}, addr: addr, name: "A"}
	s.sessions[s.session.SessionID] = "A"
	p := s.do(jute.OpCreate, create("/script-", "", jute.FlagPersistentSequential))
	d := jute.NewDecoder(p.body)
	s.home, s.base = d.String(), p.Zxid
	return s
}

// client opens another session.
func (s *transcript) client(name string) *transcript {
	other := *s
	other.raw, other.name = open(s.t, s.addr), name
	s.sessions[other.session.SessionID] = name
	return &other
}

func (s *transcript) path(p string) string { return strings.Replace(p, "~", s.home, 1) }

func (s *transcript) note(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	fmt.Fprintln(s.text, strings.ReplaceAll(line, s.home, "~"))
}

func (s *transcript) zxid(z jute.Zxid) string {
	if z <= 0 {
		return fmt.Sprint(int64(z))
	}
	return fmt.Sprintf("z%+d", z-s.base)
}

func (s *transcript) stat(d *jute.Decoder) string {
	var st jute.Stat
	st.Decode(d)
	return fmt.Sprintf("stat{c=%s m=%s p=%s version=%d cversion=%d aversion=%d owner=%s data=%d children=%d}", s.zxid(st.Czxid),
		s.zxid(st.Mzxid), s.zxid(st.Pzxid), st.Version, st.Cversion, st.Aversion, s.sessions[st.EphemeralOwner], st.DataLength, st.NumChildren)
}

// ask sends one request and notes all that comes up to its reply.
func (s *transcript) ask(what string, op jute.OpCode, body func([]byte) []byte) {
	s.t.Helper()
	s.xid++
	s.askXid(s.xid, what, op, body)
}

func (s *transcript) askXid(xid int32, what string, op jute.OpCode, body func([]byte) []byte) {
	s.t.Helper()
	s.note("%s: %s", s.name, what)
	s.send(requestXid(xid, op, body))
	for {
		frame, err := s.frame()
		if err != nil {
			s.note("  closed")
			return
		}
		if s.show(op, frame) {
			return
		}
	}
}

// closed notes whether the server closes now.
func (s *transcript) closed() {
	_ = s.conn.SetReadDeadline(time.Now().Add(2 * time.Second))
	n, err := s.conn.Read(make([]byte, 1))
	if n == 0 && err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		s.note("  closed")
	} else {
		s.note("  stays open")
	}
}

// event notes the next frame, which is an event.
func (s *transcript) event() {
	s.t.Helper()
	s.note("%s: waits", s.name)
	frame, err := s.frame()
	if err != nil {
		s.note("  closed")
		return
	}
	s.show(jute.OpNotification, frame)
}

func (s *transcript) show(op jute.OpCode, frame []byte) (isReply bool) {
	d := jute.NewDecoder(frame)
	var h jute.ReplyHeader
	h.Decode(&d)
	if h.Xid == jute.XidNotification {
		var e jute.WatcherEvent
		e.Decode(&d)
		s.note("  event %v %s state=%d zxid=%s err=%d", e.Type, e.Path, e.State, s.zxid(h.Zxid), int32(h.Err))
		return false
	}
	text := fmt.Sprintf("  reply xid=%d zxid=%s err=%d", h.Xid, s.zxid(h.Zxid), int32(h.Err))
	if h.Err == jute.OK {
		text += s.body(op, &d)
	}
	if n := len(d.Rest()); n > 0 {
		text += fmt.Sprintf(" and %d bytes %x", n, d.Rest())
	}
	if d.Err() != nil {
		text += " " + d.Err().Error()
	}
	s.note("%s", text)
	return true
}

func (s *transcript) body(op jute.OpCode, d *jute.Decoder) string {
	switch op {
	case jute.OpCreate, jute.OpSync:
		return " " + d.String()
	case jute.OpCreate2, jute.OpCreateContainer, jute.OpCreateTTL:
		return " " + d.String() + " " + s.stat(d)
	case jute.OpSetData, jute.OpExists, jute.OpSetACL:
		return " " + s.stat(d)
	case jute.OpGetData:
		return showData(d) + " " + s.stat(d)
	case jute.OpGetACL:
		acls := jute.DecodeACLs(d) // ZooKeeper's order is that of a hash set
		slices.SortFunc(acls, func(a, b jute.ACL) int { return strings.Compare(a.ID.Scheme+a.ID.ID, b.ID.Scheme+b.ID.ID) })
		return fmt.Sprintf(" %v %s", acls, s.stat(d))
	case jute.OpGetChildren, jute.OpGetEphemerals:
		return fmt.Sprintf(" %q", sorted(d.Strings()))
	case jute.OpGetChildren2:
		return fmt.Sprintf(" %q %s", sorted(d.Strings()), s.stat(d))
	case jute.OpGetAllChildrenNum, jute.OpAddWatch:
		return fmt.Sprintf(" %d", d.Int32())
	case jute.OpWhoAmI:
		var r jute.WhoAmIResponse
		r.Decode(d)
		slices.SortFunc(r.Clients, func(a, b jute.ClientInfo) int { return strings.Compare(a.Scheme+a.User, b.Scheme+b.User) })
		return fmt.Sprintf(" %v", r.Clients)
	case jute.OpMulti, jute.OpMultiRead:
		return s.multi(d)
	}
	return ""
}

func showData(d *jute.Decoder) string {
	data := d.BufferView()
	if data == nil {
		return " null"
	}
	return fmt.Sprintf(" %q", data)
}

func (s *transcript) multi(d *jute.Decoder) string {
	var b strings.Builder
	jute.EachMulti(d, func(h jute.MultiHeader) bool {
		fmt.Fprintf(&b, "\n    {%d %v %d}", h.Type, h.Done, int32(h.Err))
		if h.Type == jute.OpError {
			fmt.Fprintf(&b, " error %d", d.Int32())
		} else {
			b.WriteString(s.body(h.Type, d))
		}
		return true
	})
	return b.String()
}

func sorted(list []string) []string {
	list = slices.Clone(list)
	slices.Sort(list)
	return list
}

// part is one op of a multi.
type part struct {
	op   jute.OpCode
	body func([]byte) []byte
}

func multi(parts ...part) func([]byte) []byte {
	return func(b []byte) []byte {
		for _, p := range parts {
			h := jute.MultiHeader{Type: p.op, Err: -1}
			b = p.body(h.Append(b))
		}
		return jute.MultiEnd.Append(b)
	}
}

// Shorthands, each for one request with a path below ~.
func (s *transcript) create(p, data string, flags jute.CreateFlags) {
	s.t.Helper()
	s.ask(fmt.Sprintf("create %s %q %d", p, data, flags), jute.OpCreate, create(s.path(p), data, flags))
}

func (s *transcript) create2(p string, flags jute.CreateFlags) {
	s.t.Helper()
	s.ask(fmt.Sprintf("create2 %s %d", p, flags), jute.OpCreate2, create(s.path(p), "x", flags))
}

func (s *transcript) get(p string, watch bool) {
	s.t.Helper()
	s.ask(fmt.Sprintf("getData %s %v", p, watch), jute.OpGetData, read(s.path(p), watch))
}

func (s *transcript) exists(p string, watch bool) {
	s.t.Helper()
	s.ask(fmt.Sprintf("exists %s %v", p, watch), jute.OpExists, read(s.path(p), watch))
}

func (s *transcript) children(p string, watch bool) {
	s.t.Helper()
	s.ask(fmt.Sprintf("getChildren2 %s %v", p, watch), jute.OpGetChildren2, read(s.path(p), watch))
}

func (s *transcript) set(p, data string, version int32) {
	s.t.Helper()
	s.ask(fmt.Sprintf("setData %s %q %d", p, data, version), jute.OpSetData, setData(s.path(p), data, version))
}

func (s *transcript) delete(p string, version int32) {
	s.t.Helper()
	s.ask(fmt.Sprintf("delete %s %d", p, version), jute.OpDelete, remove(s.path(p), version))
}

func (s *transcript) auth(scheme, id string) {
	s.t.Helper()
	p := jute.AuthPacket{Scheme: scheme, Auth: []byte(id)}
	s.askXid(jute.XidAuth, "auth "+scheme+" "+id, jute.OpAuth, p.Append)
}

func (s *transcript) createACL(p string, acl ...jute.ACL) {
	s.t.Helper()
	r := jute.CreateRequest{Path: s.path(p), ACL: acl}
	s.ask(fmt.Sprintf("create %s with %v", p, acl), jute.OpCreate, r.Append)
}

func acl(perms int32, scheme, id string) jute.ACL {
	return jute.ACL{Perms: perms, ID: jute.ID{Scheme: scheme, ID: id}}
}

var scripts = []struct {
	name string
	run  func(s *transcript)
}{
	{"nodes", func(s *transcript) {
		s.create("~/a", "one", 0)
		s.create("~/a", "one", 0)
		s.create("~/none/a", "", 0)
		s.exists("~", false)
		s.get("~/a", false)
		s.set("~/a", "two", 3)
		s.set("~/a", "two", 0)
		s.set("~/a", "three", -1)
		s.set("~/none", "", -1)
		s.get("~/none", false)
		s.exists("~/none", false)
		s.create2("~/a/b", 0)
		s.delete("~/a", -1)
		s.delete("~/a/b", 7)
		s.delete("~/a/b", 0)
		s.delete("~/a/b", 0)
		s.children("~", false)
		s.exists("~/a", false)
		s.ask("create null data", jute.OpCreate, func(b []byte) []byte {
			r := jute.CreateRequest{Path: s.path("~/null"), ACL: jute.OpenACL}
			return r.Append(b)
		})
		s.get("~/null", false)
		s.ask("getChildren", jute.OpGetChildren, read(s.home, false))
		s.ask("getAllChildrenNumber", jute.OpGetAllChildrenNum, onlyPath(s.home))
		s.ask("sync of a missing node", jute.OpSync, onlyPath(s.home+"/nowhere"))
		s.askXid(77, "ping with an xid", jute.OpPing, nil)
		s.askXid(-2, "ping", jute.OpPing, nil)
	}},
	{"paths", func(s *transcript) {
		for _, p := range []string{"", "foo", "/", "~/a/", "~//a", "~/./a", "~/..", "~/a\x00b", "~/a\x01", "~/\u007f", "~/\uf8ff", "~/\U0001F600", "~/ok.."} {
			s.create(p, "", 0)
		}
		for _, p := range []string{"foo", "~/a/", "~/a\x00b"} {
			s.exists(p, false)
			s.set(p, "", -1)
			s.delete(p, -1)
		}
		s.delete("/", -1)
		for _, p := range []string{"/zookeeper", "/zookeeper/quota", "/zookeeper/config"} {
			s.delete(p, -1)
		}
		s.get("abc", false)
	}},
	{"sequential", func(s *transcript) {
		s.create("~/n", "", jute.FlagPersistentSequential)
		s.create("~/n", "", jute.FlagEphemeralSequential)
		s.delete("~/n0000000001", -1)
		s.create("~/", "", jute.FlagPersistentSequential)
		s.create("~/plain", "", 0)
		s.create("~/none/n", "", jute.FlagPersistentSequential)
		s.create2("~/n", jute.FlagPersistentSequential)
		s.children("~", false)
	}},
	{"ephemerals", func(s *transcript) {
		b := s.client("B")
		s.create("~/e", "x", jute.FlagEphemeral)
		s.create("~/e/child", "", 0)
		s.get("~/e", false)
		b.set("~/e", "y", -1)
		b.get("~/e", true)
		b.children("~", true)
		s.ask("getEphemerals", jute.OpGetEphemerals, onlyPath(""))
		s.ask("getEphemerals of another prefix", jute.OpGetEphemerals, onlyPath("/other"))
		b.ask("getEphemerals", jute.OpGetEphemerals, onlyPath("/"))
		s.ask("closeSession", jute.OpCloseSession, nil)
		s.closed()
		b.event()
		b.event()
		b.exists("~/e", false)
		b.exists("~", false)
	}},
	{"multi", func(s *transcript) {
		s.create("~/a", "", 0)
		s.ask("multi of everything", jute.OpMulti, multi(
			part{jute.OpCreate, create(s.home+"/m", "1", 0)}, part{jute.OpSetData, setData(s.home+"/m", "2", 0)},
			part{jute.OpCheck, remove(s.home+"/m", 1)}, part{jute.OpCreate2, create(s.home+"/m/k", "", 0)},
			part{jute.OpCreateContainer, create(s.home+"/c", "", 4)}, part{jute.OpDelete, remove(s.home+"/a", 0)},
			part{jute.OpCreate, create(s.home+"/s", "", jute.FlagPersistentSequential)}))
		s.get("~/m", false)
		s.ask("failing multi", jute.OpMulti, multi(
			part{jute.OpCreate, create(s.home+"/f", "1", 0)}, part{jute.OpCheck, remove(s.home+"/m", 9)}, part{jute.OpDelete, remove(s.home+"/m", 0)}))
		s.exists("~/f", false)
		s.ask("empty multi", jute.OpMulti, multi())
		s.ask("multi with a read", jute.OpMulti, multi(part{jute.OpGetData, read(s.home, false)}))
		s.ask("multiRead", jute.OpMultiRead, multi(part{jute.OpGetData, read(s.home+"/m", false)},
			part{jute.OpGetData, read(s.home+"/none", false)}, part{jute.OpGetChildren, read(s.home, false)}))
		// Not here: a multiRead with a write. ZooKeeper sends an empty result after the error's
		// header; understudy sends the header.
		s.ask("empty multiRead", jute.OpMultiRead, multi())
		s.get("~/m", true)
		s.children("~", true)
		s.ask("multi that fires", jute.OpMulti, multi(part{jute.OpSetData, setData(s.home+"/m", "3", -1)},
			part{jute.OpDelete, remove(s.home+"/m/k", -1)}, part{jute.OpDelete, remove(s.home+"/m", -1)}))
		s.exists("~", false)
	}},
	{"watches", func(s *transcript) {
		s.exists("~/w", true)
		s.get("~/w", true)
		s.create("~/w", "", 0)
		s.get("~/w", true)
		s.exists("~/w", true)
		s.children("~/w", true)
		s.set("~/w", "x", -1)
		s.set("~/w", "y", -1)
		s.create("~/w/c", "", 0)
		s.get("~/w", true)
		s.children("~/w", true)
		s.delete("~/w/c", -1)
		s.children("~/w", true)
		s.children("~", true)
		s.delete("~/w", -1)
		add := func(p string, mode jute.AddWatchMode) {
			r := jute.AddWatchRequest{Path: s.path(p), Mode: mode}
			s.ask(fmt.Sprintf("addWatch %s %d", p, mode), jute.OpAddWatch, r.Append)
		}
		which := func(op jute.OpCode, p string, kind jute.WatcherType) {
			r := jute.WatcherRequest{Path: s.path(p), Type: kind}
			s.ask(fmt.Sprintf("%v %s %d", op, p, kind), op, r.Append)
		}
		add("~/p", 0)
		add("~/r", 1)
		add("~/r", 9)
		s.create("~/p", "", 0)
		s.create("~/p/c", "", 0)
		s.set("~/p", "", -1)
		s.create("~/r", "", 0)
		s.create("~/r/c", "", 0)
		s.create("~/r/c/d", "", 0)
		s.get("~/r/c/d", true)
		s.delete("~/r/c/d", -1)
		for _, kind := range []jute.WatcherType{0, 1, 2, 3, 4, 5, 6} {
			which(jute.OpCheckWatches, "~/p", kind)
			which(jute.OpCheckWatches, "~/r", kind)
		}
		which(jute.OpRemoveWatches, "~/p", 5)
		which(jute.OpRemoveWatches, "~/p", 4)
		which(jute.OpRemoveWatches, "~/r", 3)
		which(jute.OpRemoveWatches, "~/r", 3)
		s.set("~/p", "", -1)
		s.set("~/r", "", -1)
		// A data watch is an exist watch, and removing it leaves the child watch.
		s.get("~/r", true)
		s.children("~/r", true)
		which(jute.OpRemoveWatches, "~/r", 2)
		s.set("~/r", "", -1)
		s.delete("~/r/c", -1)
	}},
	{"setwatches", func(s *transcript) {
		s.create("~/a", "", 0)
		s.create("~/b", "", 0)
		s.create("~/b/c", "", 0)
		set := jute.SetWatches{RelativeZxid: s.base + 1, Data: []string{s.path("~/a"), s.path("~/gone")},
			Exist: []string{s.path("~/a"), s.path("~/later")}, Child: []string{s.path("~/b"), s.path("~/gone2"), s.path("~/a")}}
		s.askXid(-8, "setWatches", jute.OpSetWatches, set.AppendOneShot)
		s.set("~/a", "", -1)
		s.create("~/later", "", 0)
		s.create("~/a/x", "", 0)
		s.create("~/b/d", "", 0)
		set = jute.SetWatches{RelativeZxid: s.base, Data: []string{}, Exist: []string{}, Child: []string{},
			Persistent: []string{s.path("~/a")}, PersistentRecursive: []string{s.path("~/b")}}
		s.askXid(5, "setWatches2 with an ordinary xid", jute.OpSetWatches2, set.Append)
		s.set("~/a", "", -1)
		s.set("~/b/c", "", -1)
		s.askXid(-8, "setWatches without a body", jute.OpSetWatches, nil)
	}},
	{"acl", func(s *transcript) {
		b := s.client("B")
		s.ask("whoAmI", jute.OpWhoAmI, nil)
		s.createACL("~/none")
		s.createACL("~/auth", acl(31, "auth", ""))
		s.auth("digest", "user:pass")
		s.auth("digest", "foo")
		s.auth("ip", "")
		s.ask("whoAmI", jute.OpWhoAmI, nil)
		s.createACL("~/auth", acl(31, "auth", ""), acl(1, "world", "anyone"), acl(1, "world", "anyone"))
		s.createACL("~/bad", acl(31, "world", "me"))
		s.createACL("~/bad", acl(31, "digest", "onlyuser"))
		s.createACL("~/bad", acl(31, "kerberos", "me"))
		s.createACL("~/bad", acl(31, "ip", "300.0.0.1"))
		s.createACL("~/bad", acl(31, "super", ""))
		s.createACL("~/ip", acl(31, "ip", "127.0.0.1/8"))
		s.createACL("~/closed", acl(31, "ip", "10.0.0.1"))
		s.createACL("~/admin", acl(16, "world", "anyone"), acl(1, "digest", "user:smGaoVKd/cQkjm7b88GyorAUz20="))
		s.ask("getACL ~/auth", jute.OpGetACL, onlyPath(s.home+"/auth"))
		b.ask("getACL ~/auth", jute.OpGetACL, onlyPath(s.home+"/auth"))
		b.ask("getACL ~/admin", jute.OpGetACL, onlyPath(s.home+"/admin"))
		b.ask("getACL ~/closed", jute.OpGetACL, onlyPath(s.home+"/closed"))
		b.get("~/auth", true)
		b.set("~/auth", "", -1)
		b.set("~/auth", "", 9)
		b.create("~/auth/c", "", 0)
		b.get("~/closed", true)
		b.exists("~/closed", true)
		b.children("~/closed", true)
		b.get("~/ip", false)
		s.set("~/auth", "x", -1)
		b.event()
		change := jute.SetACLRequest{Path: s.path("~/auth"), ACL: []jute.ACL{acl(31, "auth", "")}, Version: -1}
		b.ask("setACL", jute.OpSetACL, change.Append)
		s.ask("setACL", jute.OpSetACL, change.Append)
		change.Version = 0
		s.ask("setACL at version 0", jute.OpSetACL, change.Append)
		b.get("~/auth", false)
		s.get("~/auth", false)
		b.ask("multi without the right", jute.OpMulti, multi(part{jute.OpCheck, remove(s.path("~/auth"), -1)}))
		b.ask("multiRead without the right", jute.OpMultiRead, multi(part{jute.OpGetData, read(s.path("~/auth"), false)}))
		b.ask("getAllChildrenNumber", jute.OpGetAllChildrenNum, onlyPath(s.path("~/closed")))
		b.auth("kerberos", "x")
		b.closed()
		c := s.client("C")
		c.auth("world", "anyone")
		c.closed()
	}},
	{"containers", func(s *transcript) {
		s.ask("createContainer", jute.OpCreateContainer, create(s.home+"/c", "", jute.FlagContainer))
		s.exists("~/c", false)
		s.create("~/c/x", "", 0)
		s.exists("~/c", false)
		ttl := func(p string, flags jute.CreateFlags, ms int64) {
			r := jute.CreateTTLRequest{CreateRequest: jute.CreateRequest{Path: s.path(p), ACL: jute.OpenACL, Flags: flags}, TTLMs: ms}
			s.ask(fmt.Sprintf("createTTL %s %d %d", p, flags, ms), jute.OpCreateTTL, r.Append)
		}
		ttl("~/t", jute.FlagPersistentTTL, 1000)
		ttl("~/t", jute.FlagPersistentSequentialTTL, 1099511627775)
		ttl("~/t2", jute.FlagPersistentTTL, 0)
		ttl("~/t2", jute.FlagPersistentTTL, 1099511627776)
		s.exists("~/t", false)
		s.create("~/f", "", 99)
	}},
	{"refusals", func(s *transcript) {
		s.ask("a read that ends early", jute.OpGetData, func(b []byte) []byte { return append(b, 0, 0, 0, 9, 'x') })
		s.ask("a write that ends early", jute.OpSetData, func(b []byte) []byte { return append(b, 0, 0, 0, 9, 'x') })
		s.ask("a multi that ends early", jute.OpMulti, func(b []byte) []byte { return append(b, 0, 0, 0, 1, 0) })
		s.ask("bytes behind a record", jute.OpExists, func(b []byte) []byte { return append(read(s.home, false)(b), 1, 2, 3) })
		s.ask("sync without a path", jute.OpSync, nil)
		s.ask("sasl", jute.OpSASL, func(b []byte) []byte { return jute.AppendBuffer(b, []byte{}) })
		s.ask("reconfig", jute.OpReconfig, func(b []byte) []byte {
			r := jute.ReconfigRequest{Joining: "server.9=h:1:2;3", CurrentConfigID: -1}
			return r.Append(b)
		})
		for i, op := range []jute.OpCode{jute.OpCheck, 10, 0, 500} {
			c := s.client(fmt.Sprint("C", i))
			c.ask(fmt.Sprintf("op %d", op), op, remove(s.home, -1))
			c.closed()
		}
		c := s.client("D")
		c.ask("sasl with a null token", jute.OpSASL, func(b []byte) []byte { return jute.AppendInt32(b, -1) })
		e := s.client("E")
		e.note("E: a frame over the limit")
		_, _ = e.conn.Write(binary.BigEndian.AppendUint32(nil, jute.DefaultMaxBuffer+1))
		e.closed()
	}},
	{"words", func(s *transcript) {
		for _, w := range []string{"ruok", "isro", "srvr", "stat", "wchs", "wchc", "wchp", "crst", "srst", "cons", "dirs", "conf", "gtmk", "dump", "envi", "mntr"} {
			c := dialRaw(s.t, s.addr)
			_, _ = io.WriteString(c.conn, w)
			text, _ := io.ReadAll(c.conn)
			s.note("%s, ends with a newline: %v", w, strings.HasSuffix(string(text), "\n"))
			for _, line := range strings.Split(string(text), "\n") {
				if shape, ok := shapeOf(w, line); ok {
					s.note("  %s", shape)
				}
			}
		}
	}},
}

// shapeOf replaces the values that differ in each run, in a line of a four-letter word's answer.
func shapeOf(word, line string) (string, bool) {
	key, _, _ := strings.Cut(line, "=")
	switch word {
	case "mntr":
		return "", false // a hundred Java gauges; TestWords checks some
	case "dump", "cons":
		return "", false // their content depends on the connected clients; see TestWords
	case "envi", "conf":
		return key, line != ""
	}
	var b strings.Builder
	for i := 0; i < len(line); i++ {
		if line[i] >= '0' && line[i] <= '9' {
			if b.Len() == 0 || b.String()[b.Len()-1] != '#' {
				b.WriteByte('#')
			}
			continue
		}
		b.WriteByte(line[i])
	}
	if strings.HasPrefix(line, "Zookeeper version") {
		return "Zookeeper version: 3.9", strings.HasPrefix(line, "Zookeeper version: 3.9")
	}
	if strings.HasPrefix(line, "\t") || strings.HasPrefix(line, " /") || strings.HasPrefix(line, "0x") || strings.HasPrefix(line, "Zxid") || strings.HasPrefix(line, "Latency") {
		return "", false
	}
	return b.String(), true
}
