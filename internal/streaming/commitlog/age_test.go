package commitlog

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

const (
	dayMs    = 24 * hourMs
	someTime = 1000 * dayMs
)

// closeSegment makes all records committed and cleanable.
func closeSegment(t *testing.T, l *Log) {
	t.Helper()
	l.SetHighWatermark(l.EndOffset())
	must.NoError(t, l.closeActiveSegment())
	must.NoError(t, l.Flush())
}

// clusterAhead is a Config.Clocks for a cluster whose time differs from the broker's.
func clusterAhead(by time.Duration) func(time.Time) (earliest, latest time.Time) {
	return func(now time.Time) (time.Time, time.Time) { return now.Add(min(by, 0)), now.Add(max(by, 0)) }
}

func unknownClocks(time.Time) (earliest, latest time.Time) { return time.Time{}, time.Time{} }

func TestOnlyWhatIsOldByBothClocksIsDeleted(t *testing.T) {
	const month = 30 * 24 * time.Hour
	for name, test := range map[string]struct {
		clocks  func(time.Time) (earliest, latest time.Time)
		deletes bool
	}{
		"unknown":         {unknownClocks, false},
		"a month behind":  {clusterAhead(-month), false},
		"minutes behind":  {clusterAhead(-11 * time.Minute), true},
		"minutes ahead":   {clusterAhead(11 * time.Minute), true},
		"two years ahead": {clusterAhead(24 * month), true},
	} {
		now := newClock(someTime)
		m := steppedCleaner(t, vfs.NewMem(), now)
		config := DefaultLogConfig()
		config.Compact = true
		l := openLog(t, m, config)
		keyed(t, l, someTime, "deleted", "")
		must.NoError(t, m.CompactNow(t.Context(), l))
		mustAppend(t, l, batchOf(t, idempotent(7, 0, 0), someTime, "v"))
		closeSegment(t, l)
		m.Background()

		m.config.Clocks = test.clocks
		now.Add(30 * dayMs)
		must.NoError(t, m.CompactNow(t.Context(), l))
		m.Background()
		want := []string{"0=", "1=v"}
		if test.deletes {
			want = nil
		}
		if got := allValues(t, l); !slices.Equal(got, want) || l.Producers().Knows(7) == test.deletes {
			t.Errorf("%s: records %q, producers %v", name, got, l.Producers().List())
		}
	}
}

func TestATombstoneOutlastsTheCorrectionOfAClock(t *testing.T) {
	now := newClock(someTime)
	m := steppedCleaner(t, vfs.NewMem(), now)
	m.config.Clocks = clusterAhead(30 * 24 * time.Hour)
	config := DefaultLogConfig()
	config.Compact = true
	config.Delete = false
	l := openLog(t, m, config)
	keyed(t, l, someTime, "deleted", "")
	must.NoError(t, m.CompactNow(t.Context(), l))

	m.config.Clocks = clusterAhead(0)
	for _, step := range []struct {
		days int64
		kept bool
	}{{30, true}, {2, false}} {
		now.Add(step.days * dayMs)
		keyed(t, l, now.Load(), "other", "v")
		must.NoError(t, m.CompactNow(t.Context(), l))
		if got := allValues(t, l); slices.Contains(got, "0=") != step.kept {
			t.Errorf("after %d more days: %q", step.days, got)
		}
	}
}

func TestRetentionFirstRunsAfterTheInitialDelay(t *testing.T) {
	for name, test := range map[string]struct {
		interval, withoutClock, want time.Duration
	}{
		"the default interval": {interval: 5 * time.Minute, want: 30 * time.Second},
		"a short interval":     {interval: time.Second, want: 30 * time.Second},
		"a late clock":         {interval: 5 * time.Minute, withoutClock: 42 * time.Second, want: 45 * time.Second},
	} {
		now := newClock(someTime)
		m := steppedCleaner(t, vfs.NewMem(), now)
		m.config.Periods.RetentionCheck = test.interval
		l := openLog(t, m, DefaultLogConfig())
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), someTime-30*dayMs, "v"))
		closeSegment(t, l)
		for passed := time.Duration(0); passed <= test.want; passed += time.Second {
			m.config.Clocks = clusterAhead(0)
			if passed < test.withoutClock {
				m.config.Clocks = unknownClocks
			}
			m.Background()
			if deleted := l.StartOffset() == 1; deleted != (passed == test.want) {
				t.Fatalf("%s: deleted %t after %v", name, deleted, passed)
			}
			now.Add(1000)
		}
	}
}

func TestAStartMakesNoProducerYounger(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(someTime)
	for day := range int64(5) {
		m := steppedCleaner(t, mem, now)
		l := openLog(t, m, DefaultLogConfig())
		l.producers.table.Expire(now.Load()+60_000, dayMs)
		if day > 0 && !l.Producers().Knows(day-1) {
			t.Errorf("day %d: no time for retries", day)
		}
		_, err := l.AppendLeader(batchOf(t, idempotent(day, 0, 0), 5, "an old record"), AppendOptions{LeaderEpoch: 1, NowMs: now.Load()})
		must.NoError(t, err)
		m.Background()
		now.Add(8 * hourMs)
		m.Background()
		if known := l.Producers().List(); len(known) != 1 || known[0].ProducerID != day {
			t.Errorf("day %d: %v", day, known)
		}
		must.NoError(t, m.Close(day%2 == 0))
		now.Add(16 * hourMs)
	}
}

func TestRetentionPassesOverAnEmptiedSegment(t *testing.T) {
	now := newClock(someTime) // all files are newer
	m := steppedCleaner(t, vfs.NewMem(), now)
	config := DefaultLogConfig()
	config.Compact, config.SegmentBytes = true, 100
	l := openLog(t, m, config)
	for i, key := range []string{"busy", "old", "busy"} {
		keyed(t, l, someTime+int64(i)*dayMs, key, key)
	}
	must.NoError(t, m.CompactNow(t.Context(), l))
	now.Add(8*dayMs + 1)
	m.RunRetention()
	if got := allValues(t, l); !slices.Equal(got, []string{"2=busy"}) {
		t.Errorf("%q", got)
	}
}

func TestRetentionReadsLittle(t *testing.T) {
	const batches = 100
	for name, test := range map[string]struct {
		writtenMs       int64
		restarts, pages int
	}{
		"a moved replica":                 {someTime, 0, 0},
		"an old log after a restart":      {batches, 1, 6},
		"a moved replica after a restart": {someTime, 1, batches + 10}, // only its headers show that its index is right
	} {
		mem, now := vfs.NewMem(), newClock(someTime)
		mem.Now = newClock(test.writtenMs).now
		disk := &meteredFS{FS: mem}
		m := steppedCleaner(t, disk, now)
		l := openLog(t, m, DefaultLogConfig())
		for i := range int64(batches) {
			copyIn(t, l, batchOf(t, record.DefaultOptions(), i, strings.Repeat("v", 10*pageBytes)))
		}
		for range test.restarts {
			must.NoError(t, m.Close(true))
			m = steppedCleaner(t, disk, now)
			l = openLog(t, m, DefaultLogConfig())
		}
		disk.bytes.Store(0)
		m.RunRetention()
		lastBatch := test.restarts * 10 * pageBytes // see hasUnderstated
		if read := int(disk.bytes.Load()); l.StartOffset() != batches || read > test.pages*pageBytes+lastBatch {
			t.Errorf("%s: it starts at %d after a read of %d bytes", name, l.StartOffset(), read)
		}
	}
}

func TestHeadersFromBeforeTheStartDoNotShortenRetention(t *testing.T) {
	for _, stated := range []int64{record.NoTimestamp, 5} {
		mem, now := vfs.NewMem(), newClock(someTime)
		m := steppedCleaner(t, mem, now)
		l := openLog(t, m, DefaultLogConfig())
		copyIn(t, l, misstated(t, record.None, 5, 5))
		copyIn(t, l, misstated(t, record.None, stated, 5, someTime))
		must.NoError(t, m.Close(true))
		m = steppedCleaner(t, mem, now)
		l = openLog(t, m, DefaultLogConfig())
		m.RunRetention()
		if l.StartOffset() != 0 {
			t.Errorf("%d in the header: the records are deleted", stated)
		}
	}
}

func TestNoCheckpointIsBelievedBeyondItsLog(t *testing.T) {
	for _, name := range []string{cleanedName, recoveryPointName, logStartName} {
		mem, now := vfs.NewMem(), newClock(someTime)
		m := steppedCleaner(t, mem, now)
		keyed(t, openLog(t, m, smallSegments()), someTime, "k", "first")
		must.NoError(t, m.Close(true))
		must.NoError(t, vfs.ReplaceFile(mem, testDir+"/"+name, []byte("0\n1\nsongs 0 3\n"), true))
		l := openLog(t, steppedCleaner(t, mem, now), smallSegments())
		for _, key := range []string{"k", "a", "b"} {
			keyed(t, l, someTime, key, key)
		}
		m = steppedCleaner(t, mem.Clone(), now)
		l = openLog(t, m, smallSegments())
		l.SetHighWatermark(l.EndOffset())
		must.NoError(t, m.CompactNow(t.Context(), l))
		if got := allValues(t, l); !slices.Equal(got, []string{"1=k", "2=a", "3=b"}) || l.ProvenOffset() > 1 {
			t.Errorf("%s: %q, proven up to %d", name, got, l.ProvenOffset())
		}
	}
}

func TestAFreeCleanerThreadTakesASmallLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := testConfig(vfs.NewMem(), testDir)
		settings.Compact = true
		m := openManager(t, settings)
		m.SetCleaner(CleanerConfig{Threads: 2, KeyMapBytes: 1 << 20, BytesPerSecond: 500, Backoff: time.Second})
		fill := func(topic string, records int) *Log {
			l, err := m.GetOrCreate(cluster.TopicPartition{Topic: topic}, cluster.TopicID{1}, smallSegments(), true)
			must.NoError(t, err)
			for range records {
				keyed(t, l, time.Now().UnixMilli(), "k", "v")
			}
			closeSegment(t, l)
			time.Sleep(30 * time.Second)
			return l
		}
		large, small := fill("large", 1000), fill("small", 2)
		if many, few := allValues(t, large), allValues(t, small); len(many) == 1 || len(few) != 1 {
			t.Errorf("the logs have %d and %d records", len(many), len(few))
		}
	})
}
