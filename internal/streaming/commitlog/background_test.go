package commitlog

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// giveWork creates logs in a directory that need a flush, retention and a compaction.
func giveWork(t *testing.T, m *Manager, dir string) (flushed, retained, compacted *Log) {
	t.Helper()
	create := func(topic string, change func(*LogConfig)) *Log {
		tp, config := cluster.TopicPartition{Topic: topic + dir[1:]}, smallSegments()
		config.Compact, config.FileDeleteDelayMs = false, 0
		change(&config)
		_ = m.Move(tp, dir) // it remembers the directory for the creation
		l, err := m.GetOrCreate(tp, cluster.TopicID{1}, config, true)
		must.NoError(t, err)
		for i := range 100 {
			keyed(t, l, time.Now().UnixMilli(), "key", fmt.Sprint(i))
		}
		return l
	}
	return create("flushed", func(c *LogConfig) { c.FlushMs = 1000 }),
		create("retained", func(c *LogConfig) { c.Delete, c.RetentionMs = true, 1000 }),
		create("compacted", func(c *LogConfig) { c.Compact = true })
}

func TestADirectoryThatHangsStopsNoWorkInAnother(t *testing.T) {
	for name, hangs := range map[string]struct {
		op   vfs.Operation
		path string
	}{
		"flush":      {vfs.OpSync, "flushed"},
		"checkpoint": {vfs.OpSync, highWatermarkName},
		"removal":    {vfs.OpRemove, droppedSuffix},
		"compaction": {vfs.OpWrite, cleanedSuffix},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var hung atomic.Bool
				mem, thawed := vfs.NewMem(), make(chan struct{})
				defer close(thawed)
				config := testConfig(vfs.WithFaults(mem, func(op vfs.Operation, path string) error {
					if op == hangs.op && strings.HasPrefix(path, "/a/") && strings.Contains(path, hangs.path) {
						hung.Store(true)
						<-thawed
					}
					return nil
				}), "/a")
				config.Dirs, config.Compact, config.Periods.RetentionCheck = []string{"/a", "/b"}, true, time.Second
				config.Periods.InitialDelay = time.Second
				m := openManager(t, config)
				synctest.Wait() // the cleaner pauses; a flush that waits for its lock would stop the clock
				giveWork(t, m, "/a")
				if time.Sleep(stalledAfter / 2); !hung.Load() {
					t.Fatal("nothing hangs")
				}
				flushed, retained, compacted := giveWork(t, m, "/b")
				dirty := compacted.Size()
				time.Sleep(stalledAfter)

				d, tp := m.dirs.Find("/b"), flushed.TopicPartition()
				if point, committed := d.RecoveryPoints.OnDisk(tp), d.HighWatermarks.OnDisk(tp); flushed.SyncedOffset() != 100 ||
					point < flushed.published.view().active().base || committed != 100 {
					t.Errorf("synced to %d, recovery point %d, high watermark %d", flushed.SyncedOffset(), point, committed)
				}
				files := filesIn(t, mem, retained)
				if retained.StartOffset() != 100 || slices.ContainsFunc(files, func(name string) bool { return strings.HasSuffix(name, droppedSuffix) }) {
					t.Errorf("after retention: start %d, files %v", retained.StartOffset(), files)
				}
				if compacted.Size() > dirty/2 {
					t.Errorf("compaction has left %d of %d bytes", compacted.Size(), dirty)
				}
			})
		})
	}
}

func TestTheFlushOfManySegmentsIsNotOneLongWrite(t *testing.T) {
	tick, ticks, longest := func() {}, 0, 0
	m := steppedCleaner(t, vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) error {
		if op == vfs.OpSync && strings.HasSuffix(path, logSuffix) {
			tick()
		}
		return nil
	}), newClock(1000))
	l := openLog(t, m, smallSegments())
	for range 100 {
		keyed(t, l, 1000, "key", "value")
	}
	tick = func() { ticks, longest = ticks+1, max(longest, l.location.dir().Background.Tick()) }
	if m.Background(); ticks < 10 || longest > 0 {
		t.Errorf("a write has lasted for %d of %d fsyncs", longest, ticks)
	}
}

func TestSlowDeletionsOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var removed atomic.Int32
		m := openManager(t, testConfig(vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) error {
			if op == vfs.OpRemove && strings.HasSuffix(path, droppedSuffix) {
				time.Sleep(time.Second)
				removed.Add(1)
			}
			return nil
		}), "/a"))
		for i := range 100 {
			m.dirs.Find("/a").Remover.Schedule(fmt.Sprint("/a/", i, droppedSuffix), 0)
		}
		if time.Sleep(10 * time.Second); removed.Load() != 100 {
			t.Errorf("%d files are removed", removed.Load())
		}
	})
}

func TestDirectoriesShareTheThreadsOfTheCleaner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := testConfig(vfs.NewMem(), "/a")
		config.Dirs, config.Compact = []string{"/a", "/b"}, true
		m := openManager(t, config)
		synctest.Wait()
		_, _, a := giveWork(t, m, "/a")
		_, _, b := giveWork(t, m, "/b")
		dirty, slow := a.Size(), DefaultCleanerConfig()
		slow.BytesPerSecond = 10
		m.SetCleaner(slow)
		began := time.Now()
		for a.Size() > dirty/2 && b.Size() > dirty/2 {
			time.Sleep(time.Second)
		}
		if took := time.Since(began); took < 2*stalledAfter || max(a.Size(), b.Size()) != dirty {
			t.Errorf("after %v, the logs have %d and %d of %d bytes", took, a.Size(), b.Size(), dirty)
		}
	})
}

func TestTheFirstCleaningFollowsTheConfiguredBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := testConfig(vfs.NewMem(), "/a")
		config.Compact = true
		m := openManager(t, config)
		synctest.Wait()
		quick := DefaultCleanerConfig()
		quick.Backoff = 100 * time.Millisecond
		_, _, l := giveWork(t, m, "/a")
		dirty := l.Size()
		m.SetCleaner(quick)
		time.Sleep(2 * quick.Backoff)
		synctest.Wait()
		if l.Size() >= dirty {
			t.Errorf("the log still has its %d bytes", dirty)
		}
	})
}
