package ensemble

import (
	"testing"
	"time"

	"understudy/internal/coordination/znode"
)

// TestFrozenEnsemble stands still for longer than a session whose time was nearly over.
func TestFrozenEnsemble(t *testing.T) {
	c := newSteppedCluster(t)
	leader := c.awaitLeader(t)
	const timeout = 3 * time.Second
	leader.Submit(znode.Request{
		Kind: znode.KindCreateSession, Session: 1, Password: testPassword, TimeoutMs: int32(timeout.Milliseconds()), Owner: leader.config.ID,
	}, nil)
	frozenAt := c.now.Add(timeout * 2 / 3)
	if c.run(t, func() bool { return c.now.After(frozenAt) }); !hasSession(leader, 1) {
		t.Fatal("the session has ended before the pause")
	}
	c.now = c.now.Add(time.Minute)
	wokeAt := c.now
	if !c.run(t, func() bool { return !hasSession(leader, 1) }) || c.now.Sub(wokeAt) < timeout {
		t.Errorf("the session lasts for %v after the pause", c.now.Sub(wokeAt))
	}
}
