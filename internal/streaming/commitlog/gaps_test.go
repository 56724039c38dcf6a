package commitlog

import (
	"fmt"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// copyBatches appends batches as a follower does, with one record at each of the offsets.
func copyBatches(t *testing.T, l *Log, epoch cluster.LeaderEpoch, offsets ...cluster.Offset) (values []string) {
	t.Helper()
	var data []byte
	for _, offset := range offsets {
		batch := batchOf(t, record.DefaultOptions(), 1, fmt.Sprint("v", offset))
		batch.SetBaseOffset(offset)
		batch.SetLeaderEpoch(epoch)
		data = append(data, batch...)
		values = append(values, fmt.Sprintf("%d=v%d", offset, offset))
	}
	if _, err := l.AppendFollower(data); err != nil {
		t.Fatal(err)
	}
	return values
}

// TestKillAfterAGap kills a follower of a compacted log whose last batch follows a gap. The restart
// keeps the batch, which is committed.
func TestKillAfterAGap(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, openManager(t, testConfig(mem, testDir)), DefaultLogConfig())
	want := copyBatches(t, l, 1, 0, 1, 9)
	l = openManager(t, testConfig(mem.Clone(), testDir)).Get(testPartition)
	if got := readValues(t, l, 0, l.EndOffset(), 1000); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestEpochThatBeginsAfterAGap asks where an epoch ends if a gap follows it. The missing batches
// may have been of the next epoch. So a follower with other batches in the gap must truncate them.
func TestEpochThatBeginsAfterAGap(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, openManager(t, testConfig(mem, testDir)), DefaultLogConfig())
	copyBatches(t, l, 1, 0, 1)
	copyBatches(t, l, 2, 9)
	check := func(l *Log) {
		t.Helper()
		if epoch, end := l.EndOffsetForEpoch(1); epoch != 1 || end != 2 {
			t.Errorf("epoch %d ends at %d, want 2", epoch, end)
		}
	}
	check(l)
	must.NoError(t, l.checker.rebuildEpochs())
	check(l)
	check(openManager(t, testConfig(mem.Clone(), testDir)).Get(testPartition))
}

// TestGapTooLargeForASegment copies a log whose cleaner has removed more than 2^31 offsets in a
// row. An index entry has no room for such a distance.
func TestGapTooLargeForASegment(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, smallSegments())
	want := copyBatches(t, l, 1, 3, 5, 1<<32, 1<<32+1, 1<<40)
	for i, mem := range []*vfs.Mem{mem, mem.Clone()} {
		l := l
		if i > 0 {
			l = openManager(t, testConfig(mem, testDir)).Get(testPartition)
		}
		if got := readValues(t, l, 0, l.EndOffset(), 100); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

// TestSearchByTimeAfterCleaning searches by time after the record with the largest timestamp was
// removed. An empty batch still has that timestamp.
func TestSearchByTimeAfterCleaning(t *testing.T) {
	l := openLog(t, openManager(t, testConfig(vfs.NewMem(), testDir)), smallSegments())
	fillForCleaning(t, l) // timestamps are like offsets
	segments, err := cleanableSegments(l)
	must.NoError(t, err)
	end := segments[len(segments)-1].Next
	must.NoError(t, l.TruncateTo(end))
	if segments, err = cleanableSegments(l); err != nil {
		t.Fatal(err)
	}
	must.NoError(t, replaceSegments(l, segments, func(batch record.Batch) bool { return batch.BaseOffset()%10 == 0 }))
	last := (segments[len(segments)-1].Next - 1) / 10 * 10
	if found, ok, err := waiting(l).MaxTimestampOffset(); err != nil || !ok || found.Offset != last {
		t.Errorf("largest timestamp: %+v, %v, %v; want offset %d", found, ok, err, last)
	}
	if found, ok, err := waiting(l).OffsetForTimestamp(11); err != nil || !ok || found.Offset != 20 {
		t.Errorf("timestamp 11: %+v, %v, %v; want offset 20", found, ok, err)
	}
}

// Checkpoints only spare work: the cleaner's gaps between segments are no torn writes without them.
func TestACompactedLogNeedsNoCheckpoint(t *testing.T) {
	mem := vfs.NewMem()
	m := steppedCleaner(t, mem, newClock(1))
	l := openLog(t, m, smallSegments())
	for i := range 200 {
		keyed(t, l, 1, fmt.Sprint("customer", i), "v")
		keyed(t, l, 1, "busy", "v")
		keyed(t, l, 1, "busy", "v")
	}
	m.Background()
	m.Compact()
	want := readValues(t, l, 0, l.EndOffset(), 1000)
	must.NoError(t, m.Close(true))
	for _, listed := range []bool{true, false} {
		disk := mem.Clone()
		if !listed { // as after Apache's broker
			must.NoError(t, disk.Remove(l.location.filePath(segmentListName)))
			must.NoError(t, disk.Remove(l.location.filePath(offsetGapsName)))
		}
		must.NoError(t, disk.MkdirAll("/new"))
		must.NoError(t, disk.Rename(l.Path(), "/new/"+testPartition.String()))
		config := testConfig(disk, testDir)
		config.Dirs = append(config.Dirs, "/new")
		moved := openLog(t, openManager(t, config), smallSegments())
		if got := readValues(t, moved, 0, moved.EndOffset(), 1000); !slices.Equal(got, want) {
			t.Errorf("with a list: %v; %d of %d records are left", listed, len(got), len(want))
		}
	}
}
