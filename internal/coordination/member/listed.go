package member

import (
	"cmp"
	"context"
	"io"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/gate"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
)

const (
	wordTimeout  = 3 * time.Second
	wordBytesMax = 4 << 10
)

// usualClientPort is the one of ZooKeeper's sample configuration.
const usualClientPort = 2181

// listedHasData reports whether the server of a server.N line runs without being a member, and may have data.
func (c *Config) listedHasData(ctx context.Context, peer roster.Peer) bool {
	listed, reason := memberlist.ParseMember(peer.Line)
	if reason != "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wordTimeout)
	defer cancel()
	host := listed.Host
	if ip, _ := netip.ParseAddr(listed.ClientHost); transport.Reachable(listed.ClientAddress()) && !ip.IsLoopback() && listed.ClientHost != "localhost" {
		host = listed.ClientHost
	}
	ask := showsData
	if listed.ClientPort <= 0 && c.ClientAddr == "" { // this member has no keys of a client
		ask = listensElsewhere
	}
	// All at the same time: a firewall can swallow the attempts at some ports.
	ports := c.clientPortsOf(peer.ID, listed)
	answers := make([]bool, len(ports))
	var asking sync.WaitGroup
	for i, port := range ports {
		asking.Go(func() { answers[i] = ask(ctx, net.JoinHostPort(host, strconv.Itoa(port))) })
	}
	noticed := givesNotice(ctx, listed)
	asking.Wait()
	return noticed || slices.Contains(answers, true)
}

// clientPortsOf returns the likely client ports of a listed server. Unless its line has one, they follow from this
// member's own: all have the same, or they form a series such as 2181, 2182, … or 12181, 22181, …
func (c *Config) clientPortsOf(id znode.MemberID, listed memberlist.Member) []int {
	if listed.ClientPort > 0 {
		return []int{listed.ClientPort}
	}
	_, text, _ := net.SplitHostPort(cmp.Or(c.ClientAddr, c.SecureClientAddr))
	own, err := strconv.Atoi(text)
	if err != nil {
		return nil
	}
	ports := []int{own}
	if own/10 == usualClientPort/10 || own%1000 == usualClientPort%1000 {
		ports = append(ports, usualClientPort)
	}
	self, _ := memberlist.ParseMember(c.MemberLines[c.ID])
	distance, shift := int(roster.NumberOf(id))-int(roster.NumberOf(c.ID)), listed.QuorumPort-self.QuorumPort
	inSeries := func(step int) bool { return shift == step*distance || shift == -step*distance }
	if slices.ContainsFunc([]int{1, 10, 100, 1000, 10_000}, inSeries) || shift == 0 && own != usualClientPort {
		ports = append(ports, own+distance, own+shift)
	}
	slices.Sort(ports)
	return slices.DeleteFunc(slices.Compact(ports), func(port int) bool { return port < 1 || port > math.MaxUint16 })
}

// showsData asks with the words that no whitelist can forbid.
func showsData(ctx context.Context, address string) bool {
	answer := askWord(ctx, address, "srvr")
	if strings.Contains(answer, "not currently serving") { // only our servers say more without a quorum
		return !strings.Contains(askWord(ctx, address, "disk"), "Data: none\n")
	}
	return strings.Contains(answer, "\nZxid: ") && !strings.Contains(answer, "\nZxid: 0x0\n")
}

// askWord returns as much of the answer to a four-letter word as arrives. Without a word, it only listens.
func askWord(ctx context.Context, address, word string) string {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return ""
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, _ = io.WriteString(conn, word)
	if tcp, ok := conn.(*net.TCPConn); ok && word == "" {
		_ = tcp.CloseWrite() // a server of another protocol need not wait
	}
	answer, _ := io.ReadAll(io.LimitReader(conn, wordBytesMax))
	return strings.ReplaceAll(string(answer), "\r", "")
}

// listensElsewhere reports whether another machine takes connections at an address.
func listensElsewhere(ctx context.Context, address string) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close()
	other := gate.Address(conn)
	return !other.IsLoopback() && other.String() != transport.HostOf(conn.LocalAddr().String())
}
