package commitlog

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func TestAPowerLossCostsLessThanASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fsyncs atomic.Int32
		mem := vfs.NewMem()
		m := openManager(t, testConfig(vfs.WithFaults(mem, func(op vfs.Operation, path string) error {
			if op == vfs.OpSync && strings.HasSuffix(path, logSuffix) {
				fsyncs.Add(1)
			}
			return nil
		}), testDir))
		l := openLog(t, m, DefaultLogConfig())
		for range 40 {
			mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "value"))
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			lost := l.EndOffset()
			if after := openManager(t, testConfig(mem.Crash(nil), testDir)).Get(testPartition); after != nil {
				lost -= after.EndOffset()
			}
			if age := m.Metrics()[0]; lost >= 10 || age.Value != float64(lost)/10 {
				t.Fatalf("%d tenths of a second are lost; %s is %v", lost, age.Name, age.Value)
			}
		}
		if time.Sleep(time.Minute); fsyncs.Load() != 6 {
			t.Errorf("%d fsyncs", fsyncs.Load())
		}
	})
}

func TestRecordsThatCannotWaitForTheRound(t *testing.T) {
	for _, cause := range []string{"none", "flush.ms", "flush.messages", "the log", "the manager", "after a kill"} {
		synctest.Test(t, func(t *testing.T) {
			mem, config := vfs.NewMem(), DefaultLogConfig()
			switch cause {
			case "flush.ms":
				config.FlushMs = 10
			case "flush.messages":
				config.FlushMessages = 2
			}
			m := openManager(t, testConfig(mem, testDir))
			l := openLog(t, m, config)
			for range 2 {
				if synctest.Wait(); l.SyncedOffset() != 0 {
					t.Errorf("%s: too early", cause)
				}
				mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "value"))
			}
			switch cause {
			case "the log":
				l.SyncSoon()
				if time.Sleep(failoverTime - time.Millisecond); l.SyncedOffset() != 0 {
					t.Error("the fsync competes with the failover")
				}
			case "after a kill":
				must.NoError(t, m.Close(false))
				m = openManager(t, testConfig(mem, testDir))
				l = m.Get(testPartition)
				fallthrough
			case "the manager":
				m.SyncSoon()
			}
			if time.Sleep(11 * time.Millisecond); (l.SyncedOffset() == 2) != (cause != "none") {
				t.Errorf("%s: synced to %d", cause, l.SyncedOffset())
			}
		})
	}
}

// Fast fsyncs run one at a time, and leave the other processors to requests. Slow ones do not add up.
func TestOnlySlowFsyncsRunTogether(t *testing.T) {
	for lasts, together := range map[time.Duration]bool{200 * time.Microsecond: false, 40 * time.Millisecond: true} {
		synctest.Test(t, func(t *testing.T) {
			var running atomic.Int32
			var overlapped atomic.Bool
			m := openManager(t, testConfig(vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) error {
				if op == vfs.OpSync && strings.HasSuffix(path, logSuffix) {
					overlapped.CompareAndSwap(false, running.Add(1) > 1)
					time.Sleep(lasts)
					running.Add(-1)
				}
				return nil
			}), testDir))
			for number := range int32(2 * syncsTogether) {
				l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: number}, cluster.TopicID{1}, DefaultLogConfig(), true)
				must.NoError(t, err)
				mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "value"))
			}
			time.Sleep(time.Second)
			if late := slices.ContainsFunc(m.All(), func(l *Log) bool { return l.SyncedOffset() == 0 }); late || overlapped.Load() != together {
				t.Errorf("fsyncs of %v: some are late: %v; together: %v", lasts, late, overlapped.Load())
			}
		})
	}
}
