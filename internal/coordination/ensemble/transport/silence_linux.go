package transport

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// breakWhenSilent ends a connection whose bytes the other machine does not acknowledge for so long.
// Heartbeats take hours to fill a socket's buffer, so no write would fail on a network that is down.
func breakWhenSilent(conn net.Conn, after time.Duration) {
	if secured, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = secured.NetConn()
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // without the option, the system's longer limit holds
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(after.Milliseconds()))
		})
	}
}
