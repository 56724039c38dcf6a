package ensemble

import (
	"maps"
	"os"
	"sync/atomic"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/port/porttest"
)

// restartUnreachable starts a member with an empty directory, and a port that no line has.
func (c *cluster) restartUnreachable(id znode.MemberID) *node {
	c.kill(id)
	config := c.configs[id]
	must.NoError(c.t, os.RemoveAll(config.Dir))
	config.Listener = porttest.Listen(c.t)
	c.configs[id] = config
	return c.start(id)
}

func (n *node) awaitLogged(t *testing.T, message string, times int) {
	t.Helper()
	n.until(t, message, func() bool { return n.logged[message] >= times })
}

// TestRollingRestartWithoutVolumes: each pod can be dialled only after it has the data, which need a snapshot.
func TestRollingRestartWithoutVolumes(t *testing.T) {
	longtest.Slow(t)
	c := newCluster(t, 3, func(config *Config) { config.SnapshotEntries, config.KeepEntries = 5, 1 })
	generation := c.leader().session(t, 1, longTimeout, 0)
	snapshots := func() (count int) {
		leader := c.leader()
		leader.note(func() { count = leader.logged["snapshot saved"] })
		return count
	}
	c.agree() // the leader keeps its log for a member that lags
	for i, earlier := 0, snapshots(); i < 30 || snapshots() < earlier+3; i++ {
		c.write(c.leader(), generation, i, i+1)
	}
	nodes := func() (count int) {
		c.leader().View(func(machine *znode.Machine) { count = machine.NodeCount() })
		return count
	}
	before := nodes()
	for id := range znode.MemberID(3) {
		m := c.restartUnreachable(id + 1)
		m.awaitLogged(t, "recovered; this member votes again", 1)
		m.until(t, "a snapshot", func() bool { return m.resets > 0 })
		listener, err := m.listenAtAll()
		must.NoError(t, err)
		m.transport.ServeAt(eachListener(listener)...)
		c.agree()
	}
	if after := nodes(); after != before {
		t.Errorf("%d of %d znodes are left", after, before)
	}
}

// TestOneConnectionIsEnough: the address of member 2 takes connections, and never answers.
func TestOneConnectionIsEnough(t *testing.T) {
	silent := porttest.Listen(t).Addr().String()
	c := newCluster(t, 2, func(config *Config) {
		if config.Peers[2] = silent; config.ID == 2 {
			config.Listener = porttest.Listen(t)
		}
	})
	c.follower().session(t, 1, longTimeout, 0)
	c.agree()
}

// TestSecondUnreachableProcessIsRefused: two processes with one number must not take turns.
func TestSecondUnreachableProcessIsRefused(t *testing.T) {
	c := newCluster(t, 2, func(config *Config) {
		if config.ID == 2 {
			config.Listener = porttest.Listen(t)
		}
	})
	c.agree()
	second := &greeter{membership: c.members[2].members, m: c.members[2].Member, incarnation: 7}
	_, _, err := dialer(t, transport.Options{Ensemble: second}).Dial(1, c.members[1].Addr(), transport.PurposeStream)
	if err == nil || err.Error() != transport.HelloImpostor.String() {
		t.Errorf("it gets %v", err)
	}
}

// TestMemberWithoutItsOwnName joins before it can listen.
func TestMemberWithoutItsOwnName(t *testing.T) {
	longtest.Slow(t)
	var known atomic.Bool
	known.Store(true)
	resolveWith(t, known.Load)
	c := newCluster(t, 3, func(config *Config) {
		config.Peers = maps.Clone(config.Peers)
		config.Peers[3] = "member.test.:" + portOf(config.Peers[3])
	})
	c.agree()
	c.kill(3)
	known.Store(false)
	c.start(3)
	c.agree()
}
