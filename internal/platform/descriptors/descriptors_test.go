//go:build unix

package descriptors_test

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/vfs"
)

// leave lowers the limit of this process until the test ends, so that the given number of
// descriptors is free. It returns a function that takes one of them.
func leave(t *testing.T, free uint64) (take func() *os.File) {
	t.Helper()
	take = func() *os.File {
		file, err := os.Open(os.DevNull)
		must.NoError(t, err)
		t.Cleanup(func() { _ = file.Close() })
		return file
	}
	last := take()
	for range 100 { // the runtime, too, needs some now and then
		last = take()
	}
	var before syscall.Rlimit
	must.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	lowered := before
	lowered.Cur = uint64(last.Fd()) + 1 + free
	must.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &lowered))
	t.Cleanup(func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before) })
	return take
}

func TestConnectionsLeaveRoomForFiles(t *testing.T) {
	listener := porttest.Listen(t)
	connect := func() error {
		client, err := net.Dial("tcp", listener.Addr().String())
		must.NoError(t, err)
		defer func() { _ = client.Close() }()
		accepted, err := descriptors.Accept(listener)
		if err == nil {
			_ = accepted.Close()
		}
		return err
	}
	if err := connect(); err != nil {
		t.Errorf("while there are plenty: %v", err)
	}
	take := leave(t, 10)
	if err := connect(); !errors.Is(err, descriptors.ErrScarce) {
		t.Errorf("with ten left: %v", err)
	}
	if !descriptors.Scarce(take()) {
		t.Error("a file is not told that there are ten left")
	}
}

// The broker gives up a log directory after a disk error. A lack of descriptors is not a disk
// error: opening a file waits.
func TestFilesWaitForADescriptor(t *testing.T) {
	dir := t.TempDir()
	take := leave(t, 1)
	last := take()
	opened := make(chan error, 1)
	go func() {
		file, err := vfs.OS().OpenFile(dir + "/log")
		if err == nil {
			err = file.Close()
		}
		opened <- err
	}()
	select {
	case err := <-opened:
		t.Fatalf("opened without a descriptor: %v", err)
	case <-time.After(20 * time.Millisecond):
	}
	_ = last.Close()
	must.NoError(t, <-opened)
}
