package commitlog

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

// slowRemovals is a disk whose removals end with a channel.
type slowRemovals struct {
	vfs.FS
	end chan struct{}
}

func (s slowRemovals) RemoveAll(path string) error {
	<-s.end
	return s.FS.RemoveAll(path)
}

func TestSlowRemovalDelaysNoFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := slowRemovals{vfs.NewMem(), make(chan struct{})}
		defer close(disk.end)
		config := movedConfig()
		config.FlushMs = 100
		l := openLog(t, openManager(t, testConfig(disk, testDir)), config)
		l.SetConfig(config)
		l.location.dir().Remover.Schedule(l.location.filePath("old"), 0)
		time.Sleep(2 * tickInterval)
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 5, "v"))
		time.Sleep(2 * tickInterval)
		l.writer.Lock()
		defer l.writer.Unlock()
		if flushed := l.writer.recoveryPoint; flushed != 1 {
			t.Errorf("flushed up to %d", flushed)
		}
	})
}

// snapshotRemovals is a disk that calls a function before it removes a producer snapshot.
type snapshotRemovals struct {
	vfs.FS
	before func()
}

func (s *snapshotRemovals) Remove(path string) error {
	if strings.HasSuffix(path, snapshotSuffix) {
		s.before()
	}
	return s.FS.Remove(path)
}

func TestRemovalOfSnapshotsDelaysNoAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, config, removed := &snapshotRemovals{FS: vfs.NewMem()}, DefaultLogConfig(), 0
		config.SegmentBytes, config.RetentionBytes = 500, 1
		m := openManager(t, testConfig(disk, testDir))
		l := openLog(t, m, config)
		disk.before = func() {
			if removed++; l.writer.TryLock() {
				l.writer.Unlock()
			} else {
				t.Error("a snapshot is removed under the writer lock")
			}
		}
		for range 20 {
			mustAppend(t, l, batchOf(t, record.DefaultOptions(), time.Now().UnixMilli(), "value"))
			synctest.Wait()
			must.NoError(t, l.Flush())
			must.NoError(t, l.location.dir().RecoveryPoints.Write(false))
		}
		byFlushes := removed
		l.SetHighWatermark(20)
		if m.RunRetention(); byFlushes == 0 || removed == byFlushes {
			t.Errorf("%d snapshots were removed, %d of them by flushes", removed, byFlushes)
		}
	})
}
