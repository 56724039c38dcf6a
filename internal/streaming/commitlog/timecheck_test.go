package commitlog

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// agedConfig gives each batch an index entry. Everything by age happens after a day.
func agedConfig() LogConfig {
	config := DefaultLogConfig()
	config.IndexIntervalBytes = 1
	config.RetentionMs = dayMs
	config.LocalRetentionMs = dayMs
	config.Compaction.MinLagMs = dayMs
	config.Compaction.MinDirtyRatio = 0
	config.SegmentMs = someTime
	return config
}

// agedLog returns the disk of a stopped log. Its first segment has one key, in batches that are so many days old. Its file
// was written at writtenMs.
func agedLog(t *testing.T, config LogConfig, writtenMs int64, closed bool, days ...int64) *vfs.Mem {
	disk := vfs.NewMem()
	disk.Now = newClock(writtenMs).now
	m := steppedCleaner(t, disk, newClock(someTime))
	l := openLog(t, m, config)
	for _, age := range days {
		timestamp := someTime - age*dayMs
		_, err := l.AppendLeader(batchOf(t, record.DefaultOptions(), timestamp, "v"), AppendOptions{LeaderEpoch: 1, NowMs: timestamp})
		must.NoError(t, err)
	}
	l.SetHighWatermark(l.EndOffset())
	if closed {
		closeSegment(t, l)
	}
	must.NoError(t, m.Close(true))
	return disk
}

const firstTimeIndex = testDir + "/songs-0/00000000000000000000.timeindex"

// eachShortIndex calls a function with a copy of a disk for each length of the first time index.
func eachShortIndex(t *testing.T, stopped *vfs.Mem, do func(entries int, disk *vfs.Mem)) {
	index := content(t, stopped, firstTimeIndex)
	for entries := range len(index)/timeEntrySize + 1 {
		disk := stopped.Clone()
		must.NoError(t, vfs.WriteFile(disk, firstTimeIndex, index[:entries*timeEntrySize], true))
		do(entries, disk)
	}
}

func TestNothingIsDeletedOnTheWordOfATimeIndex(t *testing.T) {
	for name, deletion := range map[string]struct {
		configure func(*LogConfig)
		deletes   func(*Manager, *Log) bool
	}{
		"retention": {func(*LogConfig) {}, func(m *Manager, l *Log) bool {
			m.RunRetention()
			return l.StartOffset() > 0
		}},
		"a full disk": {func(*LogConfig) {}, func(_ *Manager, l *Log) bool { return l.pastRetention(l.location.nowMs()) }},
		"compaction": {func(c *LogConfig) { c.Compact, c.Delete = true, false }, func(m *Manager, l *Log) bool {
			before := l.Size()
			m.Compact()
			return l.Size() < before
		}},
		"local retention": {func(c *LogConfig) { c.Tiered = true }, func(_ *Manager, l *Log) bool {
			must.NoError(t, l.DropCopied(l.EndOffset(), 1))
			return l.LocalStartOffset() > 0
		}},
		"retention without a copy": {func(c *LogConfig) { c.Tiered = true }, func(_ *Manager, l *Log) bool {
			start, err := RetainedFrom(l)
			must.NoError(t, err)
			return start > 0
		}},
		"retention of the copy": {func(c *LogConfig) { c.Tiered, c.TimestampType = true, record.LogAppendTime }, func(_ *Manager, l *Log) bool {
			sealed, err := l.Seal(0, func(file io.ReaderAt) io.ReaderAt { return file })
			must.NoError(t, err)
			defer sealed.Close()
			return sealed.MaxTimestampMs < l.location.nowMs()-dayMs
		}},
	} {
		config := agedConfig()
		deletion.configure(&config)
		for _, days := range [][]int64{{6, 5, 4, 3, 0}, {6, 5, 4, 0, 7, 7, 7}} {
			for _, writtenMs := range []int64{someTime, someTime - 3*dayMs} { // the producer's clock can be ahead
				eachShortIndex(t, agedLog(t, config, writtenMs, true, days...), func(entries int, disk *vfs.Mem) {
					now := newClock(someTime)
					m := steppedCleaner(t, disk, now)
					l := openLog(t, m, config)
					if deletion.deletes(m, l) {
						t.Errorf("%s, days %v, %d entries: it deletes the record of today", name, days, entries)
					}
					now.Add(2 * dayMs)
					if !deletion.deletes(m, l) {
						t.Errorf("%s, days %v, %d entries: it keeps old records", name, days, entries)
					}
				})
			}
		}
	}
}

// An append continues the index, so that it ends with the last batch again.
func TestAnAppendDoesNotHideAShortTimeIndex(t *testing.T) {
	eachShortIndex(t, agedLog(t, agedConfig(), someTime, false, 6, 5, 4, 0, 7, 7, 7), func(entries int, disk *vfs.Mem) {
		m := steppedCleaner(t, disk, newClock(someTime))
		keyed(t, openLog(t, m, agedConfig()), someTime-2*dayMs, "k", "v")
		must.NoError(t, m.Close(true))
		m = steppedCleaner(t, disk, newClock(someTime))
		l := openLog(t, m, agedConfig())
		m.RunRetention()
		if l.StartOffset() > 0 {
			t.Errorf("%d entries: retention deletes the record of today", entries)
		}
	})
}

func TestAShortTimeIndexHidesNoLargestTimestamp(t *testing.T) {
	eachShortIndex(t, agedLog(t, agedConfig(), someTime, true, 6, 5, 4, 0), func(entries int, disk *vfs.Mem) {
		if found, _, err := waiting(reopened(t, disk)).MaxTimestampOffset(); found.Offset != 3 || err != nil {
			t.Errorf("%d entries: %+v, %v", entries, found, err)
		}
	})
}

// The mark of a clean stop outlasts a start that is killed, so the next one reads no segment.
func TestAStartIsKilledWhileItRebuildsIndexes(t *testing.T) {
	disk := agedLog(t, agedConfig(), someTime, false)
	m := steppedCleaner(t, disk, newClock(someTime))
	l := openLog(t, m, agedConfig())
	const batches = 2 * indexTailBytes / timeEntrySize
	for age := range int64(batches) {
		keyed(t, l, someTime-(batches-age)*hourMs, "k", strings.Repeat("v", int(DefaultLogConfig().IndexIntervalBytes)))
	}
	must.NoError(t, m.Close(true))
	must.NoError(t, disk.Remove(firstTimeIndex))
	var killed []*vfs.Mem
	must.NoError(t, steppedCleaner(t, vfs.WithFaults(disk, func(op vfs.Operation, path string) error {
		if op != vfs.OpRead && strings.HasSuffix(path, "index") {
			killed = append(killed, disk.Clone())
		}
		return nil
	}), newClock(someTime)).Close(false))
	withinAWrite := killed[len(killed)-1].Clone()
	must.NoError(t, vfs.WriteFile(withinAWrite, firstTimeIndex, content(t, disk, firstTimeIndex)[:pageBytes], false))
	for i, disk := range append(killed, withinAWrite) {
		m := steppedCleaner(t, disk, newClock(someTime))
		l := openLog(t, m, agedConfig())
		m.RunRetention()
		if l.StartOffset() > 0 {
			t.Errorf("kill %d: retention deletes the records of today", i)
		}
	}
}

func TestARepairedBatchCountsForRetention(t *testing.T) {
	disk := agedLog(t, agedConfig(), someTime, true, 6, 5, 0)
	path := testDir + "/songs-0/" + offsetName(0, logSuffix)
	data := content(t, disk, path)
	flip(t, disk, path, int64(len(data)-1), 0)
	m := steppedCleaner(t, disk, newClock(someTime))
	l := openLog(t, m, agedConfig())
	m.Scrub()
	damage := l.Damages()[0]
	must.NoError(t, l.Repairer().Repair(damage, bytes.Clone(data[damage.From:])))
	m.RunRetention()
	var want []string
	for offset := range cluster.Offset(3) {
		want = append(want, fmt.Sprint(offset, "=v"))
	}
	if got := allValues(t, l); !slices.Equal(got, want) {
		t.Errorf("the log has %v", got)
	}
}
