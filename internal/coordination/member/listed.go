package member

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/gate"
	"understudy/internal/coordination/memberlist"
)

const (
	wordTimeout  = 3 * time.Second
	wordBytesMax = 4 << 10
)

// listedHasData reports whether the server of a server.N line answers clients, and may have data. If the line has no
// client port, this member's own is the best guess, and the first one of the usual series 2181, 2182, …
func (c *Config) listedHasData(ctx context.Context, line string) bool {
	listed, reason := memberlist.ParseMember(line)
	if reason != "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, wordTimeout)
	defer cancel()
	host := listed.Host
	if ip, _ := netip.ParseAddr(listed.ClientHost); transport.Reachable(listed.ClientAddress()) && !ip.IsLoopback() && listed.ClientHost != "localhost" {
		host = listed.ClientHost
	}
	_, port, _ := net.SplitHostPort(cmp.Or(c.ClientAddr, c.SecureClientAddr))
	switch {
	case listed.ClientPort > 0:
		port = strconv.Itoa(listed.ClientPort)
	case port == "":
		return false
	case c.ClientAddr == "": // this member has no keys of a client
		return listensElsewhere(ctx, net.JoinHostPort(host, port))
	case len(port) == 4 && port > "2181" && port < "2190" && showsData(ctx, net.JoinHostPort(host, "2181")):
		return true
	}
	return showsData(ctx, net.JoinHostPort(host, port))
}

// showsData asks with the words that no whitelist can forbid.
func showsData(ctx context.Context, address string) bool {
	answer := askWord(ctx, address, "srvr")
	if strings.Contains(answer, "not currently serving") { // only our servers say more without a quorum
		return !strings.Contains(askWord(ctx, address, "disk"), "Data: none\n")
	}
	return strings.Contains(answer, "\nZxid: ") && !strings.Contains(answer, "\nZxid: 0x0\n")
}

// askWord returns as much of the answer to a four-letter word as arrives.
func askWord(ctx context.Context, address, word string) string {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return ""
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_, _ = io.WriteString(conn, word)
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
