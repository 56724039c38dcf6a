package member

import (
	"io"
	"slices"
	"strings"
	"testing"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/memberlist"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/port/porttest"
)

func TestListedServerHasData(t *testing.T) {
	const leaderless = "This ZooKeeper instance is not currently serving requests\n"
	for name, test := range map[string]struct {
		srvr, disk string
		want       bool
	}{
		"a used server":             {"Sent: 1\nZxid: 0x2\nMode: standalone\n", "", true},
		"an unused one":             {"Sent: 1\r\nZxid: 0x0\r\nMode: standalone\r\n", "", false},
		"Apache's without a quorum": {leaderless, "", true},
		"ours without a quorum":     {leaderless, "Full: false\n", true},
		"an empty one of ours":      {leaderless, "Full: false\nData: none\n", false},
		"a proxy without a server":  {},
	} {
		listener := porttest.Listen(t)
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				word, _ := io.ReadAll(io.LimitReader(conn, 4))
				io.WriteString(conn, map[string]string{"srvr": test.srvr, "disk": test.disk}[string(word)])
				conn.Close()
			}
		}()
		address := listener.Addr().String()
		line := porttest.Address(t) + ":" + strings.Split(porttest.Address(t), ":")[1]
		byLine := (&Config{}).listedHasData(t.Context(), roster.Peer{Line: line + ";" + address})
		byOwnPort := (&Config{ClientAddr: address}).listedHasData(t.Context(), roster.Peer{Line: line})
		if byLine != test.want || byOwnPort != test.want {
			t.Errorf("%s: %v at the port of its line, %v at this member's", name, byLine, byOwnPort)
		}
	}
}

// Member 3 looks for server 1.
func TestClientPortsOfAListedServer(t *testing.T) {
	for _, test := range []struct {
		client, own, listed string
		want                []int
	}{
		{":2181", "c:2888:3888", "a:2888:3888", []int{2181}},
		{":2181", "c:2888:3888", "a:2888:3888;7000", []int{7000}},
		{":2183", "c:2888:3888", "a:2888:3888", []int{2181, 2183}},
		{":7003", "c:2888:3888", "a:2888:3888", []int{7001, 7003}},
		{":25103", "a:25113:25123", "a:25111:25121", []int{25101, 25103}},
		{":32181", "a:32888:33888", "a:12888:13888", []int{2181, 12181, 32179, 32181}},
		{":7000", "a:4711:4712", "a:5813:5814", []int{7000}},
		{"", "c:2888:3888", "a:2888:3888", nil},
	} {
		config := Config{ID: 3, ClientAddr: test.client, MemberLines: map[znode.MemberID]string{3: test.own}}
		listed, _ := memberlist.ParseMember(test.listed)
		if got := config.clientPortsOf(1, listed); !slices.Equal(got, test.want) {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
