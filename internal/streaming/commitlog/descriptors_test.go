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
	"understudy/internal/streaming/record"
)

func limitDescriptors(t *testing.T) {
	var before syscall.Rlimit
	must.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	lowered := before
	lowered.Cur = 256
	must.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &lowered))
	t.Cleanup(func() { must.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before)) })
}

func TestAResponseLeavesDescriptors(t *testing.T) {
	limitDescriptors(t)
	config := testConfig(vfs.OS(), t.TempDir())
	config.Stepped = true
	m, held := openManager(t, config), 0
	for number := range int32(140) {
		l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: number}, cluster.TopicID{1}, DefaultLogConfig(), true)
		must.NoError(t, err)
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "x"))
	}
	m.files.closeIdle()
	for _, l := range m.All() {
		slice, err := l.Read(0, 1000, 1, held == 0)
		must.NoError(t, err)
		defer slice.Close()
		held += min(slice.Size(), 1)
	}
	if held != 128 {
		t.Errorf("a response holds %d of 256 descriptors", held)
	}
	if len(readValues(t, m.All()[139], 0, 1, 1000)) != 1 {
		t.Error("another response has no records")
	}
}

func TestIdleFilesMakeRoomForConnections(t *testing.T) {
	listener := porttest.Listen(t)
	limitDescriptors(t)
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
