package ensemble

import (
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

// Addresses returns first, which identifies a member, and the other addresses in the member's line.
func (m *membership) Addresses(id znode.MemberID, first string) []string {
	line, reason := memberlist.ParseMember(m.describe(m.roster(), id).Line)
	if reason != "" {
		return []string{first}
	}
	return append([]string{first}, line.QuorumAddresses()[1:]...)
}

// secondAddresses have the second port of a member's line, if another line has the same first port and another second
// one. The two may be on one machine, whatever their hosts are called: of Apache's servers only the leader opens the first
// port. Here the member that starts first gets it, and the others listen on their second.
func (m *membership) secondAddresses(id znode.MemberID) (addresses []string) {
	r := m.roster()
	line, _ := memberlist.ParseMember(m.describe(r, id).Line)
	shares := slices.ContainsFunc(slices.Concat(m.configured, r.Peers), func(p roster.Peer) bool {
		other, _ := memberlist.ParseMember(p.Line)
		return p.ID != id && other.QuorumPort == line.QuorumPort && other.ElectionPort != line.ElectionPort
	})
	if !shares || line.ElectionPort == 0 {
		return nil
	}
	for _, one := range line.Addresses() {
		addresses = append(addresses, one.ElectionAddress())
	}
	return addresses
}

// SpareAddresses returns where else a member may be: at its second port, or where a reconfig and the configuration disagree
// about it. Either can be the later one.
func (m *membership) SpareAddresses(id znode.MemberID, first string) []string {
	r, addresses := m.roster(), m.secondAddresses(id)
	if r.Order == 0 {
		return addresses
	}
	for _, p := range slices.Concat(m.configured, r.Members()) {
		if p.ID == id && p.Address != first && transport.Reachable(p.Address) && !r.Ended(id, p.Address) {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// OwnAddress is where a member has said that it listens; "" if it has named no address that others can use.
func (m *membership) OwnAddress(id znode.MemberID) string {
	stored, _ := m.announced.Load(id)
	if address, _ := stored.(string); transport.Reachable(address) {
		return address
	}
	return ""
}

// VouchedAddresses are those that the operator has given a member: in the configuration, or in a reconfig.
func (m *membership) VouchedAddresses(id znode.MemberID) []string {
	first := m.address(id)
	addresses := slices.Concat(m.Addresses(id, first), m.SpareAddresses(id, first))
	for _, r := range []*roster.Roster{{Peers: m.configured}, m.invited.Load()} {
		if p, found := r.Find(id); found && (first == "" || !m.roster().Ended(id, p.Address)) {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// IsHost reports whether a member of the list, of the configuration or of a reconfig is on a host.
func (m *membership) IsHost(host string) bool {
	return slices.ContainsFunc(slices.Concat(m.configured, m.roster().Peers, m.invited.Load().Peers), func(p roster.Peer) bool {
		return slices.ContainsFunc(m.VouchedAddresses(p.ID), func(addr string) bool {
			return strings.EqualFold(transport.HostOf(addr), host)
		})
	})
}

// listeners are those of a member, one for each address. The first one represents them.
type listeners struct {
	net.Listener
	all []net.Listener
}

func (l listeners) Close() (err error) {
	for _, listener := range l.all {
		err = errors.Join(err, listener.Close())
	}
	return err
}

// eachListener returns the listeners that one represents; none for nil.
func eachListener(listener net.Listener) []net.Listener {
	switch l := listener.(type) {
	case nil:
		return nil
	case listeners:
		return l.all
	}
	return []net.Listener{listener}
}

// listenAtAll opens this member's port for the others.
func (m *Member) listenAtAll() (net.Listener, error) {
	listener, err := m.listenAt(m.members.Addresses(m.config.ID, m.config.Peers[m.config.ID]))
	if second := m.members.secondAddresses(m.config.ID); errors.Is(err, syscall.EADDRINUSE) && second != nil {
		m.logger.Info("the first port of this member's line is taken; using the second", "address", second[0])
		return m.listenAt(second)
	}
	return listener, err
}

// listenAt opens addresses. One is enough, because the network of another may be down. A
// port that is taken is an error all the same: another process would answer for this member.
func (m *Member) listenAt(addresses []string) (net.Listener, error) {
	var tried []string
	var open listeners
	var failed error
	for _, addr := range addresses {
		if m.config.OnAllInterfaces {
			addr = ":" + portOf(addr)
		}
		if slices.Contains(tried, addr) {
			continue
		}
		tried = append(tried, addr)
		if listener, err := net.Listen("tcp", addr); err == nil {
			open.all = append(open.all, listener)
		} else {
			failed = errors.Join(failed, err)
		}
	}
	if len(open.all) == 0 || errors.Is(failed, syscall.EADDRINUSE) {
		return nil, errors.Join(failed, open.Close())
	}
	if failed != nil {
		m.logger.Warn("this member does not listen on all of its addresses until its next start", "error", failed)
	}
	open.Listener = open.all[0]
	return open, nil
}
