package ensemble

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/memberlist"
)

// A reconfig can give a member other ports than its configuration has. zoo.cfg is not rewritten, so the
// roster names what has ended (retire). A configured port that is among those gives way to the one in
// the list, also after a restart. Any other configured port is the operator's later choice, and counts.

// portRetry is the pause between the attempts to open a port that another process has.
const portRetry = time.Second

// retire returns what a new list ends: the members' addresses, and the lines whose client port changes.
func retire(from, to []roster.Peer) (retired []roster.Peer) {
	for _, p := range from {
		next, _ := (&roster.Roster{Peers: to}).Find(p.ID)
		if next.Address != p.Address {
			retired = append(retired, roster.Peer{ID: p.ID, Address: p.Address})
		}
		if p.Line != "" && clientPortOf(next.Line) != clientPortOf(p.Line) {
			retired = append(retired, roster.Peer{ID: p.ID, Line: p.Line})
		}
	}
	return retired
}

// clientPortOf is "" if the line has none.
func clientPortOf(line string) string {
	if parsed, reason := memberlist.ParseMember(line); reason == "" {
		return portOf(parsed.ClientAddress())
	}
	return ""
}

func portOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// replacedLine returns this member's line in the list, if a reconfig has ended something of this member
// for which ended is true.
func (m *membership) replacedLine(ended func(roster.Peer) bool) (line memberlist.Member, replaced bool) {
	r := m.roster()
	own, _ := r.Find(m.self)
	line, reason := memberlist.ParseMember(own.Line)
	return line, reason == "" && slices.ContainsFunc(r.Retired, func(p roster.Peer) bool { return p.ID == m.self && ended(p) })
}

// ClientAddress returns where a member with this configured address is to serve clients now.
func (m *Member) ClientAddress(configured string) string {
	line, replaced := m.members.replacedLine(func(p roster.Peer) bool {
		return p.Line != "" && (clientPortOf(p.Line) == "" || clientPortOf(p.Line) == portOf(configured))
	})
	if !replaced || line.ClientPort <= 0 || portOf(line.ClientAddress()) == portOf(configured) {
		return configured
	}
	return line.ClientAddress()
}

// FollowList calls open now, after each change of the list of members, and again while it fails. It
// returns when the member stops.
func (m *Member) FollowList(open func() error) {
	for failed := false; ; {
		changed := *m.listChanged.Load()
		var again <-chan time.Time
		err := open()
		if err != nil {
			again = time.After(portRetry)
			if !failed {
				m.logger.Error("cannot open the port that a reconfig has given this member; trying again", "error", err)
			}
		}
		failed = err != nil
		select {
		case <-changed:
		case <-again:
		case <-m.stopping:
			return
		}
	}
}

// announceList wakes each FollowList.
func (m *Member) announceList() {
	next := make(chan struct{})
	if last := m.listChanged.Swap(&next); last != nil {
		close(*last)
	}
}

// followQuorumPorts listens for other members at the ports and hosts that reconfigs give this one. Earlier ones stay
// open: a member that was away knows only those.
func (m *Member) followQuorumPorts() {
	configured := m.config.Peers[m.config.ID]
	var open []string
	m.FollowList(func() error {
		line, replaced := m.members.replacedLine(func(p roster.Peer) bool { return p.Address != "" && portOf(p.Address) == portOf(configured) })
		if !replaced {
			return nil
		}
		for _, address := range line.QuorumAddresses() {
			if m.config.OnAllInterfaces || !transport.Reachable(configured) {
				address = ":" + portOf(address)
			}
			samePort := portOf(address) == portOf(configured)
			if slices.Contains(open, address) || address == configured || samePort && !transport.Reachable(address) {
				continue
			}
			listener, err := net.Listen("tcp", address)
			if samePort && errors.Is(err, syscall.EADDRINUSE) { // another name of the configured host
				continue
			}
			if err != nil {
				return fmt.Errorf("the other members dial %s from their next connection on; move this member there, "+
					"or correct its line with reconfig before any member restarts: %w", address, err)
			}
			open = append(open, address)
			m.transport.ServeAt(listener)
			m.logger.Info("listening for other members, as the list says", "address", listener.Addr())
		}
		return nil
	})
}
