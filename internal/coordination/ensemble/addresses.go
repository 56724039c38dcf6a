package ensemble

import (
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

// addresses returns first, which identifies a member, and the other addresses in the member's line.
func (m *membership) addresses(id znode.MemberID, first string) []string {
	line, reason := memberlist.ParseMember(m.describe(m.roster(), id).Line)
	if reason != "" {
		return []string{first}
	}
	return append([]string{first}, line.QuorumAddresses()[1:]...)
}

// spare returns where else a member may be, if a reconfig and the configuration disagree about it. Either can
// be the later one.
func (m *membership) spare(id znode.MemberID, first string) (addresses []string) {
	r := m.roster()
	if r.Order == 0 {
		return nil
	}
	for _, p := range slices.Concat(m.configured, r.Members()) {
		if p.ID == id && p.Address != first && reachable(p.Address) && !r.Ended(id, p.Address) {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// ownAddress is where a member has said that it listens; "" if it has named no address that others can use.
func (m *membership) ownAddress(id znode.MemberID) string {
	stored, _ := m.announced.Load(id)
	if address, _ := stored.(string); reachable(address) {
		return address
	}
	return ""
}

// vouchedAddresses are those that the operator has given a member: in the configuration, or in a reconfig.
func (m *membership) vouchedAddresses(id znode.MemberID) []string {
	first := m.address(id)
	addresses := slices.Concat(m.addresses(id, first), m.spare(id, first))
	for _, r := range []*roster.Roster{{Peers: m.configured}, m.invited.Load()} {
		if p, found := r.Find(id); found && (first == "" || !m.roster().Ended(id, p.Address)) {
			addresses = append(addresses, p.Address)
		}
	}
	return addresses
}

// isHost reports whether a member of the list, of the configuration or of a reconfig is on a host.
func (m *membership) isHost(host string) bool {
	return slices.ContainsFunc(slices.Concat(m.configured, m.roster().Peers, m.invited.Load().Peers), func(p roster.Peer) bool {
		return slices.ContainsFunc(m.vouchedAddresses(p.ID), func(addr string) bool { return strings.EqualFold(hostOf(addr), host) })
	})
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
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
	for _, addr := range m.members.addresses(m.config.ID, m.config.Peers[m.config.ID]) {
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

// dial opens a connection to the first address of a member that answers, and exchanges hellos. A refusal
// is evidence that the process is dead, so dial reports one only if all addresses refuse.
func (t *transport) dial(to znode.MemberID, first string, why purpose) (conn net.Conn, answer hello, failed error) {
	addresses := t.members.addresses(to, first)
	for _, addr := range addresses {
		conn, answer, err := t.dialAt(to, addr, why)
		if err == nil {
			if len(addresses) > 1 {
				breakWhenSilent(conn, t.stallAfter)
			}
			return conn, answer, nil
		}
		if failed == nil || errors.Is(failed, syscall.ECONNREFUSED) {
			failed = err
		}
	}
	for _, addr := range t.members.spare(to, first) {
		if conn, answer, err := t.dialAt(to, addr, why); err == nil {
			return conn, answer, nil
		}
	}
	return nil, hello{}, failed
}

// search looks for a member that dials this one, and does not answer at the address at which it is dialled. The
// operator may have moved it, and restarted it before the others. It reports whether the member has another address
// now. A member without a stream to this one is not searched, so that nothing delays the evidence of its death.
func (p *peer) search() bool {
	if !p.t.hasStreamFrom(p.id) {
		return false
	}
	p.mu.Lock()
	listed := p.mu.addr
	p.mu.Unlock()
	for _, address := range []string{listed, p.t.members.ownAddress(p.id)} {
		if address == "" || address == p.address() {
			continue
		}
		probe, _, err := p.t.dialAt(p.id, address, purposeWho)
		if err != nil {
			continue
		}
		_ = probe.Close()
		p.mu.Lock()
		p.mu.foundAt = address
		p.mu.Unlock()
		if address != listed {
			p.t.logger.Warn("a member has another address than its server.N line here; using that of its own zoo.cfg",
				"member", roster.NumberOf(p.id), "listed", listed, "address", address)
		}
		return true
	}
	return false
}

func (t *transport) hasStreamFrom(id znode.MemberID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.mu.streams {
		if h.from == id {
			return true
		}
	}
	return false
}
