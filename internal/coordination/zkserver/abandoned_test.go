package zkserver

import (
	"io"
	"net"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

func withFastExpiry() jute.ConnectRequest {
	return jute.ConnectRequest{TimeoutMs: 8000, Password: make([]byte, 16), HasReadOnly: true, HasFastExpiry: true, GraceMs: 100}
}

// TestEndOfAConnectionAsEvidence: a client that had to wait may have closed its connection to try another member.
func TestEndOfAConnectionAsEvidence(t *testing.T) {
	for _, test := range []struct {
		name                string
		waited              time.Duration
		pings, paused, dead bool
		again               bool // the session exists
	}{
		{name: "answered at once", dead: true},
		{name: "answered late", waited: time.Second},
		{name: "answered late, and used", waited: time.Second, pings: true, dead: true},
		{name: "the answer to a client that moves was lost", again: true},
		{name: "a client has moved", again: true, pings: true, dead: true},
		{name: "the member was paused", pings: true, paused: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newFakeMember()
			defer m.stop()
			s, err := NewStepped(Config{Member: m}, time.Now, zeros{})
			must.NoError(t, err)
			connect, now := withFastExpiry(), time.Now()
			attach := func() *SteppedConn {
				c := s.Connect(func([]byte) error { return nil }, func() {})
				m.hold(true)
				c.Input(connect.Append(nil))
				c.Read(now)
				m.hold(false)
				<-c.c.ready
				return c
			}
			c := attach()
			if test.again { // the password is zeros
				connect.SessionID = c.c.mu.session
				c = attach()
			}
			if test.pings {
				c.Input((&jute.RequestHeader{Xid: jute.XidPing, Type: jute.OpPing}).Append(nil))
			}
			m.paused.Store(test.paused)
			c.PeerEnds(io.EOF)
			c.Read(now.Add(test.waited))
			if dead := len(m.lost) > 0; dead != test.dead || !c.Closed() {
				t.Errorf("closed: %v; fast expiry begins: %v", c.Closed(), dead)
			}
		})
	}
}

// TestAbandonedHandshake has waited in the socket of a paused member. It must not take the session from the
// connection that the client has made since.
func TestAbandonedHandshake(t *testing.T) {
	_, m, addr := start(t, Config{})
	present, again := dialRaw(t, addr), withFastExpiry()
	present.handshake(again)
	again.SessionID, again.Password = present.session.SessionID, present.session.Password
	m.paused.Store(true)

	abandoned := dialRaw(t, addr)
	m.tree.Lock() // the server gets no further until the end has arrived
	abandoned.send(again.Append(nil))
	err := abandoned.conn.(*net.TCPConn).CloseWrite()
	m.tree.Unlock()
	must.NoError(t, err)
	abandoned.eof()
	m.View(func(machine *znode.Machine) {
		if info, _ := machine.Session(again.SessionID); info.Generation != 1 {
			t.Errorf("the session is at generation %d", info.Generation)
		}
	})

	waiting := dialRaw(t, addr)
	if waiting.handshake(again); waiting.session.SessionID != again.SessionID {
		t.Errorf("a client that waits gets %+v", waiting.session)
	}
}
