package zookeeper

import (
	"math/rand/v2"
	"testing"
	"time"

	"understudy/internal/tools/verify"
)

// The connection may break during the last readings, right before the session is to be closed.
func TestSessionIsLeftToItsTimeoutWithoutAConnection(t *testing.T) {
	c := newClient(0, verify.NewClock(0), rand.New(rand.NewPCG(1, 1)), nil, "/run", time.Second)
	c.id = 7
	c.closeSession()
	if last := c.entries[len(c.entries)-1]; last.Kind != kindAbandoned || last.Session != 7 {
		t.Errorf("recorded %+v", last)
	}
}
