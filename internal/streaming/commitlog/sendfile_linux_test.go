package commitlog

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/streaming/record"
)

func TestSendToCopiesWhereSendfileIsRefused(t *testing.T) {
	l := openLog(t, openManager(t, testConfig(nil, t.TempDir())), DefaultLogConfig())
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, strings.Repeat("x", 4*sendfileMin)))
	slice, err := l.Read(0, 1<<20, 1, true)
	must.NoError(t, err)
	defer slice.Close()
	want, err := slice.ReadAll()
	must.NoError(t, err)

	listener := porttest.Listen(t)
	client, err := net.Dial("tcp", listener.Addr().String())
	must.NoError(t, err)
	defer client.Close()
	server, err := listener.Accept()
	must.NoError(t, err)
	raw, err := server.(*net.TCPConn).SyscallConn()
	must.NoError(t, err)
	must.NoError(t, raw.Control(func(fd uintptr) { // sendfile answers EINVAL for such a target
		_, err = unix.FcntlInt(fd, unix.F_SETFL, unix.O_APPEND|unix.O_NONBLOCK)
	}))
	must.NoError(t, err)

	received := make(chan []byte, 1)
	go func() {
		data, _ := io.ReadAll(client)
		received <- data
	}()
	n, err := slice.SendTo(server)
	must.NoError(t, server.Close())
	if got := <-received; err != nil || n != int64(len(want)) || !bytes.Equal(got, want) {
		t.Errorf("sent %d and received %d of %d bytes: %v", n, len(got), len(want), err)
	}
	if n, err := slice.SendTo(server); err == nil {
		t.Errorf("a closed connection takes %d bytes", n)
	}
}
