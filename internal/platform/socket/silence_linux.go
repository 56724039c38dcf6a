package socket

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// BreakWhenSilent ends a connection whose bytes the other machine does not acknowledge for so long.
// Small messages take hours to fill a socket's buffer, so no write would fail on a network that is down.
func BreakWhenSilent(conn net.Conn, after time.Duration) {
	tcp, ok := Innermost(conn).(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // without the option, the system's longer limit holds
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(after.Milliseconds()))
		})
	}
}
