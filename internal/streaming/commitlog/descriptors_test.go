//go:build unix

package commitlog

import (
	"net"
	"os"
	"syscall"
	"testing"

	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

func TestIdleFilesMakeRoomForConnections(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener := porttest.Listen(t)
	var before syscall.Rlimit
	must(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	lowered := before
	lowered.Cur = 256
	must(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &lowered))
	defer func() { must(syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before)) }()

	cache, dir := newFileCache(vfs.OS(), defaultOpenFilesMax), t.TempDir()
	defer cache.closeIdle()
	for base, last := cluster.Offset(0), (*os.File)(nil); last == nil || last.Fd() < 200; base++ { // above three quarters
		f := &cachedFile{dir: dir, base: base, suffix: logSuffix}
		file, err := cache.acquire(f)
		must(err)
		last = file.OSFile()
		cache.release(f)
	}
	for range 20 {
		client, err := net.Dial("tcp", listener.Addr().String())
		must(err)
		defer func() { _ = client.Close() }()
		accepted, err := descriptors.Accept(listener)
		must(err)
		defer func() { _ = accepted.Close() }()
	}
}
