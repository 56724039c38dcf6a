package socket

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

// A filter drops all packets for the other end, as a firewall does that has forgotten the connection.
func TestADeadConnectionEnds(t *testing.T) {
	longtest.Require(t) // Linux lets only root filter a TCP socket
	for name, sent := range map[string]string{"idle": "", "with a request": "request"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			must.NoError(t, err)
			defer listener.Close()
			conn, err := Dial(t.Context(), "tcp", listener.Addr().String())
			must.NoError(t, err)
			defer conn.Close()
			other, err := listener.Accept()
			must.NoError(t, err)
			defer other.Close()
			raw, err := other.(*net.TCPConn).SyscallConn()
			must.NoError(t, err)
			must.NoError(t, raw.Control(func(descriptor uintptr) {
				dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
				err = unix.SetsockoptSockFprog(int(descriptor), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
			}))
			must.NoError(t, err)

			EndIfDead(conn, 100*time.Millisecond)
			must.NoError(t, conn.SetDeadline(time.Now().Add(time.Minute)))
			_, err = conn.Write([]byte(sent))
			must.NoError(t, err)
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ETIMEDOUT) {
				t.Errorf("got %v", err)
			}
		})
	}
}
