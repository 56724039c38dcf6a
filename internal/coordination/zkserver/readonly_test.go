package zkserver

import (
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/jute"
)

func TestReadOnlyMode(t *testing.T) {
	longtest.Slow(t)
	s, m, addr := start(t, Config{ReadOnlyMode: true})
	s.mu.Lock() // orders this before the connections
	s.holdServing = 20 * time.Millisecond
	s.mu.Unlock()
	reader, owner := open(t, addr), open(t, addr)
	owner.do(jute.OpCreate, create("/lock", "", jute.FlagEphemeral))
	m.leaderless.Store(true)
	m.setServing(false)
	hello := func(of, password *raw) jute.ConnectRequest {
		return jute.ConnectRequest{TimeoutMs: 40_000, SessionID: of.session.SessionID, Password: password.session.Password, HasReadOnly: true, ReadOnly: true}
	}
	ahead := hello(reader, reader)
	ahead.LastZxidSeen = 1 << 40
	for _, refused := range []jute.ConnectRequest{{HasReadOnly: true}, hello(owner, owner), hello(reader, owner), ahead} {
		r := dialRaw(t, addr)
		r.send(refused.Append(nil))
		r.eof()
	}

	resumed, fresh := dialRaw(t, addr), dialRaw(t, addr)
	resumed.handshake(hello(reader, reader))
	fresh.handshake(hello(fresh, fresh))
	for _, r := range []*raw{resumed, fresh} {
		got, set := r.do(jute.OpGetData, read("/lock", true)), r.do(jute.OpSetData, setData("/lock", "x", -1))
		if !r.session.ReadOnly || got.Err != jute.OK || set.Err != jute.NotReadOnly {
			t.Errorf("%+v reads with %v, and writes with %v", r.session, got.Err, set.Err)
		}
	}
	fresh.do(jute.OpCloseSession, nil)
	fresh.eof()
	m.setServing(true)
	resumed.eof()
}
