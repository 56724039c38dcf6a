package socket

import (
	"net"
	"time"
)

// EndIfDead lets reads and writes fail when the other machine has confirmed nothing for about limit. An idle connection
// is probed every second. Only Linux also limits the wait for bytes that were sent. A connection without TCP stays as it is.
func EndIfDead(conn net.Conn, limit time.Duration) {
	tcp, ok := Innermost(conn).(*net.TCPConn)
	if !ok {
		return
	}
	probes := net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: min(max(int(limit/time.Second)-1, 1), 100)}
	_ = tcp.SetKeepAliveConfig(probes) // without that, the requests' own timeouts remain
	BreakWhenSilent(tcp, limit)
}
