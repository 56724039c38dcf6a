package commitlog

import (
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// partsOfLog returns a log that no loader has filled, to test its parts one at a time.
func partsOfLog(t *testing.T, fsys vfs.FS, bases ...cluster.Offset) *Log {
	t.Helper()
	m := openManager(t, testConfig(fsys, testDir))
	l := m.newLog(m.dirs.Find(testDir), testPartition)
	must.NoError(t, fsys.MkdirAll(l.Path()))
	for i, base := range bases {
		s := newSegment(l.location, base)
		must.NoError(t, s.createFiles())
		s.size.Store(int64(100 * (i + 1)))
		l.published.segments = append(l.published.segments, s)
	}
	return l
}

// The view finds the segment of an offset, even if the offset is missing or below the first
// segment.
func TestSegmentSetView(t *testing.T) {
	l := partsOfLog(t, vfs.NewMem(), 10, 20, 40)
	l.published.activeSize, l.published.end = 7, 45
	now := l.published.view()
	for offset, want := range map[cluster.Offset]int{5: 0, 10: 0, 19: 0, 20: 1, 39: 1, 40: 2, 100: 2} {
		if got := now.floor(offset); got != want {
			t.Errorf("offset %d is in segment %d, want %d", offset, got, want)
		}
	}
	if now.endOf(0) != 20 || now.endOf(2) != 45 || now.limit(1) != 200 || now.limit(2) != 7 {
		t.Errorf("segments end at %d and %d, with %d and %d bytes", now.endOf(0), now.endOf(2), now.limit(1), now.limit(2))
	}
}

// A reader that still uses a deleted segment keeps its aborted transactions.
func TestDroppedSegmentKeepsItsAbortedTransactions(t *testing.T) {
	l := partsOfLog(t, vfs.NewMem(), 0, 20)
	first := l.published.segments[0]
	entry := abortedEntry{7, 3, 9, 10}
	must.NoError(t, first.appendTxnIndex(entry))
	must.NoError(t, l.location.dropSegments([]*segment{first}))
	if entries, err := first.abortedEntries(); err != nil || !slices.Equal(entries, []abortedEntry{entry}) {
		t.Errorf("%v, %v", entries, err)
	}
	if _, err := l.location.files.acquire(&first.log); !isSegmentDeleted(err) {
		t.Errorf("the file can still be opened: %v", err)
	}
}

// Snapshots stay at the segments' bases, above the recovery point on disk, and at the end.
func TestProducerStateTrimsSnapshots(t *testing.T) {
	mem := vfs.NewMem()
	l := partsOfLog(t, mem, 0, 20, 40)
	l.location.dir().RecoveryPoints.Set(testPartition, 30)
	must.NoError(t, l.location.dir().RecoveryPoints.Write(false))
	state := &l.producers
	for _, offset := range []cluster.Offset{10, 20, 25, 35, 45} {
		must.NoError(t, state.takeSnapshot(offset, false))
	}
	state.trimSnapshots(func(offset cluster.Offset) bool { return offset == 35 })
	if want := []cluster.Offset{20, 45}; !slices.Equal(state.snapshots, want) {
		t.Errorf("snapshots %v are left, want %v", state.snapshots, want)
	}
	if _, err := mem.Stat("/data/songs-0/00000000000000000025.snapshot"); err == nil {
		t.Error("the file of a trimmed snapshot is left")
	}
}

// An fsync that began before a truncation does not prove that the batches after it are synced.
func TestSyncerForgetsTruncatedBatches(t *testing.T) {
	l := partsOfLog(t, vfs.NewMem(), 0)
	l.synced.raise(50, l.writer.truncations)
	before := l.writer.truncations
	l.writer.truncations++
	l.synced.lower(20)
	l.synced.raise(50, before)
	if got := l.SyncedOffset(); got != 20 {
		t.Errorf("synced up to %d, want 20", got)
	}
}
