package zkserver

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
)

// FuzzConnection sends any input, as a handshake and in a session. The server continues to work.
func FuzzConnection(f *testing.F) {
	request := jute.ConnectRequest{TimeoutMs: 4000, Password: make([]byte, 16), HasReadOnly: true, HasFastExpiry: true, GraceMs: 50}
	handshake := request.Append(nil)
	framed := func(b []byte) []byte { return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...) }
	f.Add(framed(handshake), false)
	for _, op := range []jute.OpCode{1, 2, 3, 4, 5, 6, 7, 8, 9, 11, 12, 14, 15, 17, 18, 19, 21, 22, 100, 101, 102, 103, 104, 105, 106, 107, -11} {
		f.Add(framed(requestXid(1, op, create("/a", "x", 0))), true)
		f.Add(framed(requestXid(1, op, multi(part{jute.OpCreate, create("/a", "x", 0)}))), true)
	}
	s, _, _ := start(f, Config{Authentication: Authentication{SuperDigest: "x", Passwords: map[string]string{"alice": "secret"}}})
	f.Fuzz(func(t *testing.T, data []byte, session bool) {
		conn, err := s.Pipe()
		must.NoError(t, err)
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		if session {
			_, _ = conn.Write(framed(handshake))
		}
		go func() {
			_, _ = conn.Write(data)
			_ = conn.(*pipeEnd).closeWrite()
		}()
		if _, err := io.Copy(io.Discard, conn); err != nil {
			t.Fatalf("the server did not close: %v", err)
		}
		good, err := s.Pipe()
		must.NoError(t, err)
		defer good.Close()
		r := &raw{t: t, conn: good}
		r.handshake(jute.ConnectRequest{TimeoutMs: 4000, Password: make([]byte, 16)})
		if p := r.do(jute.OpExists, read("/", false)); p.Err != jute.OK {
			t.Fatalf("%+v", p)
		}
		if p := r.do(jute.OpCloseSession, nil); p.Err != jute.OK {
			t.Fatalf("%+v", p)
		}
	})
}

// closeWrite ends one direction, as a TCP client's FIN does.
func (p *pipeEnd) closeWrite() error {
	p.out.close(false)
	return nil
}

func TestPipe(t *testing.T) {
	a, b := newPipe()
	_ = a.SetReadDeadline(time.Now().Add(-time.Second))
	if _, err := a.Read(make([]byte, 1)); err == nil {
		t.Error("the deadline has passed")
	}
	_ = a.SetReadDeadline(time.Time{})
	sent := bytes.Repeat([]byte("0123456789abcdef"), 100_000)
	go func() {
		_, _ = b.Write(sent)
		b.Close()
	}()
	got, err := io.ReadAll(a)
	if err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes, %v", len(got), len(sent), err)
	}
	if _, err := a.Write([]byte("x")); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("writing to a closed peer: %v", err)
	}
	a.Close()
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("reading from a closed end: %v", err)
	}
}
