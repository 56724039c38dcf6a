package commitlog

import (
	"testing"
	"testing/synctest"
	"time"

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
