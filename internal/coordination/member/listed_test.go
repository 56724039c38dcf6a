package member

import (
	"io"
	"testing"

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
		byLine := (&Config{}).listedHasData(t.Context(), address+":1;"+address)
		byOwnPort := (&Config{ClientAddr: address}).listedHasData(t.Context(), address+":1")
		if byLine != test.want || byOwnPort != test.want {
			t.Errorf("%s: %v at the port of its line, %v at this member's", name, byLine, byOwnPort)
		}
	}
}
