// Package memberlist reads and writes ZooKeeper's lists of members: the server.N lines of zoo.cfg, of
// /zookeeper/config and of a reconfig. It resolves no names, and knows nothing of running members.
package memberlist

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Member is one server.N line.
type Member struct {
	Host         string
	QuorumPort   int    // raft uses it
	ElectionPort int    // raft uses it if another member has taken QuorumPort
	More         string // further addresses, each as host:quorumPort:electionPort, with bars between them
	Observer     bool
	ClientHost   string
	ClientPort   int // -1: not given in the line
	Seat             // from other lines
}

// Role is participant or observer.
func (m Member) Role() string {
	if m.Observer {
		return "observer"
	}
	return "participant"
}

// QuorumAddress is where the other members connect.
func (m Member) QuorumAddress() string { return net.JoinHostPort(m.Host, strconv.Itoa(m.QuorumPort)) }

// ElectionAddress is where Apache's servers would elect.
func (m Member) ElectionAddress() string {
	return net.JoinHostPort(m.Host, strconv.Itoa(m.ElectionPort))
}

// BothPorts is host:quorumPort:electionPort. No two members can have the same.
func (m Member) BothPorts() string { return fmt.Sprintf("%s:%d", m.QuorumAddress(), m.ElectionPort) }

// ClientAddress is "" if the line has none.
func (m Member) ClientAddress() string {
	if m.ClientPort < 0 {
		return ""
	}
	return net.JoinHostPort(cmp.Or(m.ClientHost, "0.0.0.0"), strconv.Itoa(m.ClientPort))
}

// Addresses returns the member once for each of its addresses, which is then its only one.
func (m Member) Addresses() []Member {
	more := m.More
	m.More = ""
	all := []Member{m}
	for text := range strings.SplitSeq(more, "|") {
		if other, reason := parseAddress(text); reason == "" {
			m.Host, m.QuorumPort, m.ElectionPort = other.Host, other.QuorumPort, other.ElectionPort
			all = append(all, m)
		}
	}
	return all
}

// QuorumAddresses are QuorumAddress and those in More.
func (m Member) QuorumAddresses() (all []string) {
	for _, one := range m.Addresses() {
		all = append(all, one.QuorumAddress())
	}
	return all
}

// addresses is the part of the line before the role.
func (m Member) addresses() string {
	return strings.TrimSuffix(m.BothPorts()+"|"+m.More, "|")
}

// String returns the line as /zookeeper/config has it, after "server.N=".
func (m Member) String() string {
	return strings.TrimSuffix(fmt.Sprintf("%s:%s;%s", m.addresses(), m.Role(), m.ClientAddress()), ";")
}

// addressesMax bounds the addresses of a member, which others try in turn.
const addressesMax = 8

// ParseMember reads host:quorumPort:electionPort[:role][;[host:]clientPort]. The part before the semicolon
// can be repeated after a bar. reason says what is wrong with the text, if anything.
func ParseMember(text string) (member Member, reason string) {
	servers, client, hasClient := strings.Cut(strings.TrimSuffix(strings.TrimSpace(text), ";"), ";")
	if member, reason = parseAddresses(servers); reason != "" {
		return member, reason
	}
	member.ClientPort = -1
	if hasClient {
		separator := strings.LastIndexByte(client, ':')
		if separator >= 0 {
			member.ClientHost = strings.Trim(client[:separator], "[]")
		}
		var ok bool
		if member.ClientPort, ok = parsePort(client[separator+1:]); !ok {
			return member, "has no client port from 0 to 65535"
		}
	}
	return member, ""
}

// parseAddresses sorts the addresses by their hosts, as ZooKeeper does.
func parseAddresses(servers string) (member Member, reason string) {
	if strings.Count(servers, "|") >= addressesMax {
		return member, fmt.Sprintf("has more than %d addresses", addressesMax)
	}
	var all []Member
	observer, participant := false, false
	for text := range strings.SplitSeq(servers, "|") {
		one, reason := parseAddress(text)
		if reason != "" {
			return member, reason
		}
		all = append(all, one)
		observer, participant = observer || one.Observer, participant || strings.HasSuffix(strings.ToLower(text), ":participant")
	}
	if observer && participant {
		return member, "has both roles"
	}
	slices.SortStableFunc(all, func(a, b Member) int { return strings.Compare(a.Host, b.Host) })
	var more []string
	for _, other := range all[1:] {
		more = append(more, other.addresses())
	}
	member = all[0]
	member.Observer, member.More = observer, strings.Join(more, "|")
	return member, ""
}

func parseAddress(servers string) (member Member, reason string) {
	var host, rest string
	if strings.HasPrefix(servers, "[") {
		end := strings.IndexByte(servers, ']')
		if end < 0 {
			return member, "has unbalanced brackets"
		}
		host, rest = servers[1:end], strings.TrimPrefix(servers[end+1:], ":")
	} else {
		host, rest, _ = strings.Cut(servers, ":")
	}
	fields := strings.Split(rest, ":")
	if host == "" || len(fields) < 2 || len(fields) > 3 {
		return member, "is not host:quorumPort:electionPort"
	}
	member.Host = host
	var ok bool
	if member.QuorumPort, ok = parsePort(fields[0]); !ok || member.QuorumPort == 0 {
		return member, "has no quorum port from 1 to 65535"
	}
	if member.ElectionPort, ok = parsePort(fields[1]); !ok {
		return member, "has no election port from 0 to 65535"
	}
	if len(fields) == 3 {
		switch strings.ToLower(fields[2]) {
		case "participant":
		case "observer":
			member.Observer = true
		default:
			return member, "has a role that is neither participant nor observer"
		}
	}
	return member, ""
}

func parsePort(text string) (int, bool) {
	port, err := strconv.ParseUint(strings.TrimSpace(text), 10, 16)
	return int(port), err == nil
}
