package ensemble

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/znode"
)

// resolveWith replaces the name servers. All names have the address 127.0.0.1 if known returns true.
func resolveWith(t *testing.T, known func() bool) {
	before := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = before })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			var size uint16
			if binary.Read(server, binary.BigEndian, &size) != nil {
				return
			}
			query := make([]byte, size)
			if _, err := io.ReadFull(server, query); err != nil {
				return
			}
			answer := query[:12+bytes.IndexByte(query[12:], 0)+5]
			wantsIPv4 := answer[len(answer)-3] == 1
			copy(answer[2:], []byte{0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0})
			switch {
			case !known():
				answer[3] = 0x83
			case wantsIPv4:
				answer[7] = 1
				answer = append(answer, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, 127, 0, 0, 1)
			}
			_, _ = server.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(answer))), answer...))
		}()
		return client, nil
	}}
}

func byName(config *Config) {
	peers := map[znode.MemberID]string{}
	for id, address := range config.Peers {
		peers[id] = "member.test.:" + portOf(address)
	}
	config.Peers = peers
}

func TestOwnNameResolvesLate(t *testing.T) {
	longtest.Slow(t)
	var known atomic.Bool
	resolveWith(t, known.Load)
	c := newCluster(t, 2, byName)
	known.Store(true)
	c.agree()
}

// TestSlowNameServer: the look-up takes longer than a connection may.
func TestSlowNameServer(t *testing.T) {
	longtest.Slow(t)
	resolveWith(t, func() bool { time.Sleep(transport.DialTimeout + 200*time.Millisecond); return true })
	c := newCluster(t, 2)
	conn, _, err := c.members[1].transport.Dial(2, "member.test.:"+portOf(c.configs[2].Peers[2]), transport.PurposeWho)
	must.NoError(t, err)
	conn.Close()
}

// TestOwnNameIsLoopback takes each address of this machine for that of another member.
func TestOwnNameIsLoopback(t *testing.T) {
	resolveWith(t, func() bool { return true })
	addresses, err := net.InterfaceAddrs()
	must.NoError(t, err)
	for _, address := range addresses {
		network, ok := address.(*net.IPNet)
		if !ok || network.IP.To4() == nil {
			continue
		}
		other := []string{network.IP.String() + ":2888"}
		routes, err := BeyondLoopback(t.Context(), "member.test.:2888", other)
		if err == nil && (len(routes) == 0) != network.IP.IsLoopback() {
			t.Errorf("next to %s, it also listens on %v", other, routes)
		}
		if routes, _ := BeyondLoopback(t.Context(), "127.0.0.1:2888", other); len(routes) > 0 {
			t.Errorf("a loopback address that was asked for becomes %v", routes)
		}
	}
}
