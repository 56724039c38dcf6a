package replication

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

func TestDiskThatHangsWithoutAppendsIsFound(t *testing.T) {
	longtest.Slow(t)
	remove := func(b *testBroker) {
		effects := takeEffects()
		defer effects.run()
		_ = b.manager.stopOne(t0, cluster.EpochDuringDelete, true, effects)
		_ = b.manager.syncDeletions()
	}
	retain := func(b *testBroker) {
		_ = b.logs.Get(t0).AdvanceStart(1)
		b.logs.RunRetention()
	}
	checkpoint := func(b *testBroker) { _ = b.logs.Directories().Find(b.second).StartOffsets.Write(true) }
	for name, test := range map[string]struct {
		op         vfs.Operation // hangs for paths with the suffix
		suffix     string
		work       func(*testBroker)
		thenElect  bool
		background bool
	}{
		"deletion":                 {vfs.OpRename, "t-0", remove, false, false},
		"fsync of a deletion":      {vfs.OpSyncDir, "", remove, false, false},
		"other topic's folder":     {vfs.OpRename, "t-0", func(b *testBroker) { _ = b.manager.setAside(t0, 1, func() error { return b.logs.SetAside(t0) }) }, false, false},
		"move":                     {vfs.OpMkdir, "-future", func(b *testBroker) { _ = b.manager.MoveLog(t0, b.second) }, false, false},
		"election after retention": {vfs.OpOpen, "1.log", retain, true, false},
		"retention":                {vfs.OpOpen, "1.log", retain, false, true},
		"checkpoint":               {vfs.OpSyncDir, "", checkpoint, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t, 1, nil)
			b := c.brokers[1]
			var frozen atomic.Bool
			var hung atomic.Pointer[string]
			thawed := make(chan struct{})
			c.fs = vfs.WithFaults(vfs.OS(), func(op vfs.Operation, path string) error {
				if frozen.Load() && op == test.op && strings.HasSuffix(path, test.suffix) {
					hung.Store(&path)
					<-thawed
				}
				return nil
			})
			c.elect(t0, 1, ids(1))
			c.kill(1)
			b.second = t.TempDir()
			c.restart(1)
			c.elect(t0, 1, ids(1))
			c.mustProduce(1, t0, "a")

			var working sync.WaitGroup
			defer working.Wait()
			thaw := sync.OnceFunc(func() { close(thawed) })
			defer thaw()
			defer time.AfterFunc(20*time.Second, thaw).Stop() // the report of a failure waits for the partition
			frozen.Store(true)
			working.Go(func() { test.work(b) })
			c.eventually("the disk hangs", func() bool { return hung.Load() != nil })
			if test.thenElect {
				working.Go(func() { c.elect(t0, 1, ids(1)) })
			}
			if test.background {
				for range backgroundGrace {
					if _, calls := b.manager.LongestWrite(); calls > 0 {
						t.Fatal("slow background work counts as a write that hangs")
					}
				}
			}
			polls := 0
			c.eventually("its directory is named", func() bool {
				polls++
				directory, calls := b.manager.LongestWrite()
				onlyBackground := calls <= polls-backgroundGrace
				return calls >= 3 && !onlyBackground && strings.HasPrefix(*hung.Load(), directory)
			})
		})
	}
}

func TestAnFsyncThatProducersAwaitIsFound(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.topic.FlushMessages = 1
	var frozen atomic.Bool
	thawed := make(chan struct{})
	defer close(thawed)
	c.fs = vfs.WithFaults(vfs.OS(), func(op vfs.Operation, path string) error {
		if op == vfs.OpSync && strings.HasSuffix(path, ".log") && frozen.Load() {
			<-thawed
		}
		return nil
	})
	c.kill(1)
	c.restart(1)
	c.elect(t0, 1, ids(1))
	c.mustProduce(1, t0, "a")
	frozen.Store(true)
	c.produce(1, t0, AcksAll, "b")
	c.eventually("its directory is named", func() bool {
		directory, calls := c.brokers[1].manager.LongestWrite()
		return calls >= 3 && directory == c.brokers[1].logs.Get(t0).Dir()
	})
}

func TestOnlyALongSystemCallIsAHungDisk(t *testing.T) {
	b := newTestCluster(t, 1, nil).brokers[1]
	calls := &b.logs.Directories().Calls
	must.NoError(t, b.logs.Close(false)) // so that it makes no calls itself
	defer b.manager.disks.of(b.dir).Begin().Add(-1)
	ageAfter := func(ticks int) (age int) {
		for range ticks {
			_, age = b.manager.LongestWrite()
		}
		return age
	}
	if age := ageAfter(20); age != 0 {
		t.Errorf("a write that computes has the age %d", age)
	}
	slow := calls.Begin()
	for range 20 {
		if age := ageAfter(2); age > 1 {
			t.Fatalf("a write behind many short calls has the age %d", age)
		}
		slow.Add(-1)
		slow = calls.Begin()
	}
	ageAfter(1)
	defer calls.Begin().Add(-1)
	ageAfter(5)
	slow.Add(-1)
	if age := ageAfter(6); age != 10 {
		t.Errorf("a call has hung for 10 ticks, and the write has the age %d", age)
	}
}
