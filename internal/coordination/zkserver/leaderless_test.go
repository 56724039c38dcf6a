package zkserver

import (
	"testing"

	"understudy/internal/coordination/jute"
)

func TestSyncWithoutALeaderIsNotAnswered(t *testing.T) {
	_, m, addr := start(t, Config{})
	r := open(t, addr)
	m.leaderless.Store(true)
	r.send(r.request(jute.OpSync, onlyPath("/")))
	r.eof()
}
