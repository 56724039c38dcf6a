package transport

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/socket"
)

func TestSilenceIsLimitedBelowAllLayers(t *testing.T) {
	listener := porttest.Listen(t)
	conn, err := net.Dial("tcp", listener.Addr().String())
	must.NoError(t, err)
	defer func() { _ = conn.Close() }()
	socket.BreakWhenSilent(tls.Client(tls.Client(socket.Quiet(conn), nil), nil), 7*time.Second)
	if limit := silenceLimit(t, conn); limit != 7*time.Second {
		t.Errorf("the limit is %v", limit)
	}
}

func silenceLimit(t *testing.T, conn net.Conn) time.Duration {
	t.Helper()
	raw, err := socket.Innermost(conn).(syscall.Conn).SyscallConn()
	must.NoError(t, err)
	var limit int
	unread := raw.Control(func(fd uintptr) { limit, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) })
	must.NoError(t, errors.Join(unread, err))
	return time.Duration(limit) * time.Millisecond
}

// firstMember says hello, and knows nothing else.
type firstMember struct{ Ensemble }

func (firstMember) Hello(to znode.MemberID, why Purpose, status HelloStatus) Hello {
	return Hello{Version: HelloVersion, Purpose: why, Status: status, From: 1, To: to, Incarnation: 1}
}

func (firstMember) IsCopy(uint64) bool { return false }

func TestSilentStreamsEndSoonerThanSnapshots(t *testing.T) {
	listener := porttest.Listen(t)
	transport := &Transport{ctx: t.Context(), members: firstMember{}, stallAfter: time.Hour}
	for _, why := range []Purpose{PurposeStream, PurposeSnapshot} {
		go func() {
			if conn, err := listener.Accept(); err == nil {
				_, _ = conn.Write(Hello{Version: HelloVersion, Purpose: why, From: 2, To: 1, Incarnation: 2}.Append(nil))
				_, _ = io.Copy(io.Discard, conn)
				_ = conn.Close()
			}
		}()
		conn, _, err := transport.dialAt(2, listener.Addr().String(), why)
		must.NoError(t, err)
		if limit := silenceLimit(t, conn); limit < streamSilenceMin || limit < time.Hour != (why == PurposeStream) {
			t.Errorf("purpose %v has the limit %v", why, limit)
		}
		_ = conn.Close()
	}
}
