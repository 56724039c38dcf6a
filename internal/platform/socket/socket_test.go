package socket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
)

func pair(t *testing.T) (dialled, accepted net.Conn) {
	listener := porttest.Listen(t)
	dialled, err := net.Dial("tcp", listener.Addr().String())
	must.NoError(t, err)
	if accepted, err = listener.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = dialled.Close(), accepted.Close() })
	return Quiet(dialled), Quiet(accepted)
}

// More is written than the kernel holds, so some writes are partial.
func TestBytesArriveInOrder(t *testing.T) {
	writer, reader := pair(t)
	want := bytes.Repeat([]byte("a length that is a prime"[:23]), 1<<19)
	go func() {
		for part := range slices.Chunk(want, 60_001) {
			if n, err := writer.Write(part); n != len(part) || err != nil {
				t.Errorf("wrote %d of %d: %v", n, len(part), err)
			}
		}
		_ = writer.Close()
	}()
	if got, err := io.ReadAll(reader); err != nil || !bytes.Equal(got, want) {
		t.Errorf("read %d of %d bytes: %v", len(got), len(want), err)
	}
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	conn, other := pair(t)
	_ = conn.SetReadDeadline(time.Now().Add(time.Millisecond))
	var failure *net.OpError
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || !errors.As(err, &failure) || !failure.Timeout() || failure.Op != "read" {
		t.Errorf("after the deadline: %v", err)
	}
	_ = conn.SetReadDeadline(time.Time{})
	_ = other.(interface{ SetLinger(int) error }).SetLinger(0)
	_ = other.Close()
	if n, err := conn.Read(make([]byte, 1)); n != 0 || !errors.As(err, new(*os.SyscallError)) {
		t.Errorf("after a reset: %d, %v", n, err)
	}
	if _, err := other.Write([]byte{1}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}
