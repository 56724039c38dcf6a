package ensemble

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/vfs"
)

func TestFramesComeBack(t *testing.T) {
	batch := znode.Batch{Origin: 2, Incarnation: 9, FirstSequence: 5, Requests: []znode.Request{{Kind: znode.KindExpire, Session: 1, Generation: 2}}}
	touches := []touch{{1, 250 * time.Millisecond}, {-2, 0}}
	stream := appendForward(nil, 7, batch.Append(nil))
	stream = appendRefused(stream, 8)
	stream = appendTouches(stream, touches)
	in := bytes.NewReader(stream)

	kind, payload, err := transport.ReadFrame(in)
	if err != nil || kind != transport.FrameForward {
		t.Fatal(kind, err)
	}
	f, err := parseForward(payload, 2)
	if err != nil || f.term != 7 || !reflect.DeepEqual(f.batch, batch) {
		t.Errorf("forward: %+v, %v", f, err)
	}
	if _, err := parseForward(payload, 3); err == nil {
		t.Error("a forward of another member's requests was taken")
	}
	_, payload, _ = transport.ReadFrame(in)
	if term, err := parseRefused(payload); term != 8 || err != nil {
		t.Errorf("refused: %d, %v", term, err)
	}
	_, payload, _ = transport.ReadFrame(in)
	if got, err := parseTouches(payload); err != nil || !reflect.DeepEqual(got, touches) {
		t.Errorf("touches: %v, %v", got, err)
	}
	if _, _, err := transport.ReadFrame(in); !errors.Is(err, io.EOF) {
		t.Errorf("at the end: %v", err)
	}
}

// FuzzFrame: every input of a stream is decoded or refused, without a panic, and without memory for
// bytes that were only announced.
func FuzzFrame(f *testing.F) {
	batch := znode.Batch{Origin: 2, Incarnation: 9, FirstSequence: 5, Requests: []znode.Request{{Kind: znode.KindOp}}}
	f.Add(appendForward(nil, 7, batch.Append(nil)))
	f.Add(appendTouches(nil, []touch{{1, time.Second}}))
	message, _ := proto.Marshal(&pb.Message{Type: pb.MsgApp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Entries: []*pb.Entry{{Index: new(uint64(1))}}})
	f.Add(transport.EndFrame(append(transport.BeginFrame(nil, transport.FrameRaft), message...), 0))
	f.Add([]byte{0xff, 0xff, 0xff, 0x03, 0, 0, 0, 0, 1})
	f.Add(appendTermAsk(nil, 5))
	f.Add(appendTermReport(nil, 5, termAnswer{term: 6, ensemble: 7, state: stateVoter, offer: offer{8, true, 9, 10}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		// Correct the checksum, so that the decoders are reached.
		if len(data) > transport.FrameHeaderBytes {
			data = transport.EndFrame(bytes.Clone(data), 0)
		}
		kind, payload, err := transport.ReadFrame(bytes.NewReader(data))
		if err != nil {
			return
		}
		switch kind {
		case transport.FrameRaft:
			_, _ = parseRaft(payload, 2, 1)
		case transport.FrameForward:
			if f, err := parseForward(payload, 2); err == nil {
				again := appendForward(nil, f.term, f.batch.Append(nil))
				_, payload, _ := transport.ReadFrame(bytes.NewReader(again))
				if g, err := parseForward(payload, 2); err != nil || !reflect.DeepEqual(g.batch, f.batch) {
					t.Errorf("%+v came back as %+v, %v", f.batch, g.batch, err)
				}
			}
		case transport.FrameTouches:
			if touches, err := parseTouches(payload); err == nil && !bytes.Equal(appendTouches(nil, touches), data) {
				t.Errorf("touches %v", touches)
			}
		case transport.FrameRefused:
			_, _ = parseRefused(payload)
		case transport.FrameTermAsk:
			if incarnation, err := parseTermAsk(payload); err == nil && !bytes.Equal(appendTermAsk(nil, incarnation), data) {
				t.Errorf("asked by %d", incarnation)
			}
		case transport.FrameTermReport:
			if incarnation, answer, err := parseTermReport(payload); err == nil && !bytes.Equal(appendTermReport(nil, incarnation, answer), data) {
				t.Errorf("%+v said to %d", answer, incarnation)
			}
		case transport.FrameSnapshot:
			_, _ = parseSnapshotFrame(payload, 2, 1)
		}
	})
}

// TestGarbageClosesTheConnection sends invalid input to the raft port. Each connection is closed,
// and the ensemble continues.
func TestGarbageClosesTheConnection(t *testing.T) {
	c := newCluster(t, 3)
	m := c.leader()
	generation := m.session(t, 1, longTimeout, 0)
	good := c.follower().greeter.Hello(m.config.ID, transport.PurposeStream, transport.HelloWelcome)
	change := func(f func(*transport.Hello)) []byte { h := good; f(&h); return h.Append(nil) }
	tests := map[string][]byte{
		"http":             []byte("GET / HTTP/1.1\r\nHost: x\r\nUser-Agent: somebody who is lost here\r\n\r\n"),
		"zeros":            make([]byte, 200),
		"flipped":          func() []byte { b := good.Append(nil); b[20] ^= 1; return b }(),
		"version":          change(func(h *transport.Hello) { h.Version = 9 }),
		"other members":    change(func(h *transport.Hello) { h.Members++ }),
		"other ensemble":   change(func(h *transport.Hello) { h.Ensemble++ }),
		"an impostor":      change(func(h *transport.Hello) { h.Incarnation++ }),
		"unknown member":   change(func(h *transport.Hello) { h.From = 77 }),
		"for another":      change(func(h *transport.Hello) { h.To = 99 }),
		"from ourselves":   change(func(h *transport.Hello) { h.From = m.config.ID }),
		"huge frame":       append(good.Append(nil), 0xff, 0xff, 0xff, 0xff, 1, 2, 3, 4, 1),
		"wrong checksum":   append(good.Append(nil), 2, 0, 0, 0, 1, 2, 3, 4, 1, 1),
		"unknown frame":    append(good.Append(nil), transport.EndFrame(transport.BeginFrame(nil, 99), 0)...),
		"not protobuf":     append(good.Append(nil), transport.EndFrame(append(transport.BeginFrame(nil, transport.FrameRaft), 0xff, 0xff), 0)...),
		"forged sender":    append(good.Append(nil), rawMessage(&pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(uint64(88)), To: new(uint64(m.config.ID))})...),
		"local message":    append(good.Append(nil), rawMessage(&pb.Message{Type: pb.MsgHup.Enum(), From: new(uint64(good.From)), To: new(uint64(m.config.ID))})...),
		"snapshot of none": append(change(func(h *transport.Hello) { h.Purpose = transport.PurposeSnapshot }), transport.EndFrame(transport.BeginFrame(nil, transport.FrameSnapshot), 0)...),
	}
	for name, bytes := range tests {
		t.Run(name, func(t *testing.T) {
			conn, err := net.Dial("tcp", m.Addr())
			must.NoError(t, err)
			defer conn.Close()
			if _, err := conn.Write(bytes); err != nil {
				t.Fatal(err)
			}
			_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
			_, err = io.Copy(io.Discard, conn)
			if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
				t.Error("the connection stays open")
			}
		})
	}
	if o := await(t, m.submit(create(1, generation, "/after", "", 0))); o.Code != jute.OK {
		t.Errorf("a write after that: %v", o.Code)
	}
	c.agree()
}

// A process that does not belong to the ensemble learns why it is refused. A member is accepted.
func TestHelloFromOutside(t *testing.T) {
	c := newCluster(t, 3)
	m := c.leader()
	good := c.follower().greeter.Hello(m.config.ID, transport.PurposeStream, transport.HelloWelcome)
	for want, change := range map[transport.HelloStatus]func(*transport.Hello){
		transport.HelloWelcome:       func(*transport.Hello) {},
		transport.HelloOtherEnsemble: func(h *transport.Hello) { h.Ensemble++ },
		transport.HelloOtherMembers:  func(h *transport.Hello) { h.Members++ },
		transport.HelloImpostor:      func(h *transport.Hello) { h.Incarnation++ },
	} {
		h := good
		change(&h)
		conn, err := net.Dial("tcp", m.Addr())
		must.NoError(t, err)
		if _, err := conn.Write(h.Append(nil)); err != nil {
			t.Fatal(err)
		}
		if answer, err := transport.ReadHello(conn); err != nil || answer.Status != want {
			t.Errorf("a hello that should be answered %q gets %q, %v", want, answer.Status, err)
		} else if answer.Version != transport.HelloVersion || int(answer.Entries) != znode.BatchVersion {
			t.Errorf("the answer has version %d, and entries of version %d", answer.Version, answer.Entries)
		}
		_ = conn.Close()
	}
}

// Strangers who connect and say nothing keep no member out.
func TestSilentConnectionsMakeRoom(t *testing.T) {
	c := newCluster(t, 3)
	m := c.leader()
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", m.Addr())
		must.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	for range transport.AcceptedMax {
		dial()
	}
	member := dial()
	if _, err := member.Write(c.follower().greeter.Hello(m.config.ID, transport.PurposeStream, transport.HelloWelcome).Append(nil)); err != nil {
		t.Fatal(err)
	}
	if answer, err := transport.ReadHello(member); err != nil || answer.Status != transport.HelloWelcome {
		t.Errorf("a member is answered %q, %v", answer.Status, err)
	}
}

func rawMessage(m *pb.Message) []byte {
	data, _ := proto.Marshal(m)
	return transport.EndFrame(append(transport.BeginFrame(nil, transport.FrameRaft), data...), 0)
}

// TestFailedSyncStopsTheMember: nothing is acknowledged after a failed fsync. The other members
// continue without this one.
func TestFailedSyncStopsTheMember(t *testing.T) {
	var broken atomic.Bool
	c := newCluster(t, 3, func(config *Config) {
		if config.ID == 1 {
			config.FS = vfs.WithFaults(vfs.OS(), func(op vfs.Operation, path string) error {
				if broken.Load() && op == vfs.OpSync && strings.HasSuffix(path, ".wal") {
					return errors.New("input/output error")
				}
				return nil
			})
		}
	})
	c.leader()
	m := c.members[1]
	generation := m.session(t, 1, longTimeout, 0)
	broken.Store(true)
	o := await(t, m.submit(create(1, generation, "/x", "", 0)))
	<-m.Done()
	if err := m.Err(); err == nil || !strings.Contains(err.Error(), "input/output error") {
		t.Errorf("stopped for %v", err)
	}
	if m.Serving() {
		t.Error("it still serves")
	}
	if after := await(t, m.submit(create(1, generation, "/y", "", 0))); !after.dropped {
		t.Errorf("a write afterwards: %+v", after)
	}
	delete(c.members, 1)
	c.agree()
	c.leader().View(func(machine *znode.Machine) {
		if _, ok := machine.Exists("/x"); !ok && !o.dropped {
			t.Error("the write was acknowledged and is not there")
		}
	})
}

func TestStartIsRefused(t *testing.T) {
	busy := porttest.Listen(t)
	dir := t.TempDir()
	running, err := Start(context.Background(), Config{Dir: filepath.Join(dir, "taken")})
	must.NoError(t, err)
	defer running.kill()
	pair := map[znode.MemberID]string{1: "127.0.0.1:0", 2: "127.0.0.1:0"}
	first, err := Start(context.Background(), Config{ID: 1, Dir: filepath.Join(dir, "first"), Peers: pair})
	must.NoError(t, err)
	first.kill()
	tests := []struct {
		name, message string
		config        Config
	}{
		{"no directory", "no data directory", Config{}},
		{"not a member", "check myid", Config{ID: 4, Dir: dir, Peers: map[znode.MemberID]string{1: "a:1", 2: "b:1"}}},
		{"port in use", "free the port", Config{ID: 1, Dir: dir, Peers: map[znode.MemberID]string{1: busy.Addr().String(), 2: "127.0.0.1:1"}}},
		{"another member's data", "check dataDir, myid", Config{ID: 2, Dir: filepath.Join(dir, "first"), Peers: pair}},
		{"directory in use", "in use by another process", Config{Dir: filepath.Join(dir, "taken")}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if m, err := Start(context.Background(), test.config); err == nil || !strings.Contains(err.Error(), test.message) {
				t.Errorf("got %v, want something about %q", err, test.message)
				if m != nil {
					m.kill()
				}
			}
		})
	}
}

// TestStopHandsOver stops a leader cleanly. Another member takes over before it exits, without a
// second election.
func TestStopHandsOver(t *testing.T) {
	c := newCluster(t, 3)
	old := c.leader()
	term := old.Status().Term
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	must.NoError(t, old.Stop(ctx))
	delete(c.members, old.config.ID)
	if got := c.leader().Status().Term; got != term+1 {
		t.Errorf("the term went from %d to %d: there was another election than that of the handover", term, got)
	}
	if o := await(t, old.submit(znode.Request{Kind: znode.KindExpire})); !o.dropped {
		t.Errorf("a stopped member took a request: %+v", o)
	}
	done := make(chan bool, 1)
	old.Barrier(nil, func(ok bool) { done <- ok })
	if <-done {
		t.Error("a stopped member passed a barrier")
	}
}
