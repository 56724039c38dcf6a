package ensemble

import (
	"errors"
	"maps"
	"net"
	"syscall"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/port/porttest"
)

// Members 1 and 2 know a first address of member 3 at which it does not listen, and so does 3 of them.
func TestMembersUseTheirSecondAddresses(t *testing.T) {
	second := map[znode.MemberID]string{1: porttest.Address(t), 2: porttest.Address(t), 3: porttest.Address(t)}
	unused := map[znode.MemberID]string{1: porttest.Address(t), 2: porttest.Address(t), 3: porttest.Address(t)}
	c := newCluster(t, 3, func(config *Config) {
		peers := map[znode.MemberID]string{}
		config.Lines = map[znode.MemberID]string{}
		for id, first := range config.Peers {
			if peers[id] = first; (id == 3) != (config.ID == 3) {
				peers[id] = unused[id]
			}
			config.Lines[id] = peers[id] + ":1|" + second[id] + ":1"
		}
		config.Peers = peers
	})
	c.agree()

	from := c.members[1].transport
	conn, _, err := from.Dial(3, unused[3], transport.PurposeWho)
	must.NoError(t, err)
	conn.Close()
	c.kill(3)
	if _, _, err := from.Dial(3, unused[3], transport.PurposeWho); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("both addresses refuse: %v", err)
	}
	for _, addr := range []string{unused[3], second[3]} {
		silent, err := net.Listen("tcp", addr)
		must.NoError(t, err)
		go func() {
			for conn, err := silent.Accept(); err == nil; conn, err = silent.Accept() {
				conn.Close()
			}
		}()
		if _, _, err := from.Dial(3, unused[3], transport.PurposeWho); err == nil || errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("only one address refuses: %v", err)
		}
		silent.Close()
	}
}

// TestMovedMemberRestartsFirst: the others still have its old address. It moves with its data, without, and back.
func TestMovedMemberRestartsFirst(t *testing.T) {
	longtest.Slow(t)
	c := newCluster(t, 3)
	c.agree()
	config := c.configs[3]
	for i, address := range []string{porttest.Address(t), porttest.Address(t), config.Peers[3]} {
		c.kill(3)
		config.Peers = maps.Clone(config.Peers)
		config.Peers[3] = address
		if i == 1 {
			config.Dir = t.TempDir()
		}
		c.configs[3] = config
		c.start(3)
		c.agree()
	}
}
