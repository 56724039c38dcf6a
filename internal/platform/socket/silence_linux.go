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
	control(conn, func(fd uintptr) { // without the option, the system's longer limit holds
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(after.Milliseconds()))
	})
}

// ClosedByPeer reports whether the other end is known to have closed or reset the connection, although bytes may be left to read.
func ClosedByPeer(conn net.Conn) (closed bool) {
	control(conn, func(fd uintptr) {
		polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		_, err := unix.Poll(polled, 0)
		closed = err == nil && polled[0].Revents&unix.POLLRDHUP != 0
	})
	return closed
}

// control calls f with the descriptor of a connection, if it has one that is open.
func control(conn net.Conn, f func(fd uintptr)) {
	tcp, ok := Innermost(conn).(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(f) // fails if the connection is closed already
	}
}
