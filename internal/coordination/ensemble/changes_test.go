package ensemble

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/port/porttest"
)

// configure gives members a new list. It counts from their next start.
func (c *cluster) configure(list []znode.MemberID, observers ...znode.MemberID) {
	peers := make(map[znode.MemberID]string)
	var dir string
	for _, config := range c.configs {
		dir = filepath.Dir(config.Dir)
		for id, address := range config.Peers {
			if slices.Contains(list, id) {
				peers[id] = address
			}
		}
	}
	for _, id := range list {
		if peers[id] == "" {
			peers[id] = porttest.Address(c.t)
		}
	}
	for _, id := range list {
		config, known := c.configs[id]
		if !known {
			config = Config{ID: id, Dir: filepath.Join(dir, fmt.Sprint(id)), TickTime: 100 * time.Millisecond, Logger: testLogger(c.t, id)}
		}
		config.Peers, config.Observers = peers, observers
		c.configs[id] = config
	}
}

// restart restarts a member with its present configuration, as an operator does.
func (c *cluster) restart(id znode.MemberID) {
	c.t.Helper()
	must.NoError(c.t, c.members[id].Stop(c.t.Context()))
	c.start(id)
}

// agreed waits until all running members have the same list, with these voters, and no change is in progress.
func (c *cluster) agreed(voters ...znode.MemberID) {
	c.t.Helper()
	for _, m := range c.members {
		m.until(c.t, fmt.Sprintf("the voters are %v", voters), func() bool {
			r := m.Member.members.roster()
			return slices.Equal(r.Voters(), voters) && !r.Changing()
		})
	}
}

// TestGrowAndShrink restarts one member after the other with a new list, while a client writes.
func TestGrowAndShrink(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newCluster(t, 1)
	first := c.leader()
	generation := first.session(t, 1, longTimeout, 0)
	written := 0
	write := func() {
		t.Helper()
		m := c.leader()
		o := await(t, m.submit(create(1, generation, fmt.Sprintf("/n%d", written), "x", 0)))
		if o.Code != jute.OK || o.dropped {
			t.Fatalf("write %d: %+v", written, o)
		}
		written++
	}
	write()

	c.configure([]znode.MemberID{1, 2, 3})
	must.NoError(t, first.Stop(t.Context()))
	for id := range c.configs {
		c.start(id)
	}
	c.agreed(1, 2, 3)
	write()

	c.configure([]znode.MemberID{1, 2, 3, 4, 5})
	c.start(4)
	c.start(5)
	for id := znode.MemberID(1); id <= 3; id++ {
		write()
		c.restart(id)
	}
	c.agreed(1, 2, 3, 4, 5)
	write()
	c.agree()

	c.configure([]znode.MemberID{3, 4, 5})
	for id := znode.MemberID(3); id <= 5; id++ {
		write()
		c.restart(id)
	}
	c.agreed(3, 4, 5)
	write()
	c.agree()

	// Without the two that are not members any longer, which come back with their old list.
	for id := znode.MemberID(1); id <= 2; id++ {
		c.kill(id)
		c.start(id)
	}
	c.agreed(3, 4, 5)
	c.kill(3)
	write()
	c.agree()
	c.members[4].View(func(m *znode.Machine) {
		if n := m.NodeCount(); n != 5+written {
			t.Errorf("%d nodes after %d writes", n, written)
		}
	})
}
