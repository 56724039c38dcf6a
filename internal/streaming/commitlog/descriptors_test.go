//go:build unix

package commitlog

import (
	"net"
	"os"
	"syscall"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

func TestIdleFilesMakeRoomForConnections(t *testing.T) {
	listener := porttest.Listen(t)
	var before syscall.Rlimit
	must.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	lowered := before
	lowered.Cur = 256
	must.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &lowered))
	defer func() { must.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before)) }()

	cache, dir := newFileCache(vfs.OS(), defaultOpenFilesMax()), t.TempDir()
	defer cache.closeIdle()
	for base, last := cluster.Offset(0), (*os.File)(nil); last == nil || last.Fd() < 200; base++ { // above three quarters
		f := &cachedFile{dir: dir, base: base, suffix: logSuffix}
		file, err := cache.acquire(f)
		must.NoError(t, err)
		last = file.OSFile()
		cache.release(f)
	}
	for range 20 {
		client, err := net.Dial("tcp", listener.Addr().String())
		must.NoError(t, err)
		defer func() { _ = client.Close() }()
		accepted, err := descriptors.Accept(listener)
		must.NoError(t, err)
		defer func() { _ = accepted.Close() }()
	}
}
