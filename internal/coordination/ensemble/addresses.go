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

// SpareAddresses returns where else a member may be, if a reconfig and the configuration disagree about it. Either can
// be the later one.
func (m *membership) SpareAddresses(id znode.MemberID, first string) (addresses []string) {
	r := m.roster()
	if r.Order == 0 {
		return nil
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

// listenAtAll opens this member's addresses. One is enough, because the network of another may be down. A
// port that is taken is an error all the same: another process would answer for this member.
func (m *Member) listenAtAll() (net.Listener, error) {
	var tried []string
	var open listeners
	var failed error
	for _, addr := range m.members.Addresses(m.config.ID, m.config.Peers[m.config.ID]) {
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
