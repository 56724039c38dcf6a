package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// internal/checks/folders enumerates what can happen to a folder while its broker is down. These tests are about the rest.

// tornFollower returns the disk of a follower of a compacted log after a power loss, before any periodic checkpoint. The first
// segment has lost the batch at offset 5. The second one has reached the disk, with the offsets 6 and 7.
func tornFollower(t *testing.T) *vfs.Mem {
	disk, config := vfs.NewMem(), DefaultLogConfig()
	size := int64(len(batchOf(t, record.DefaultOptions(), 1, "v0")))
	config.SegmentBytes = 4 * size
	l := openLog(t, steppedCleaner(t, disk, newClock(1)), config)
	copyBatches(t, l, 1, 0, 2, 3, 5)
	copyBatches(t, l, 1, 6, 7)
	disk = disk.Clone()
	first := l.location.filePath(offsetName(0, logSuffix))
	must.NoError(t, vfs.WriteFile(disk, first, content(t, disk, first)[:3*size], true))
	return disk
}

func TestAGapAfterAPowerLossIsAHoleUntilItsRepair(t *testing.T) {
	disk, watching := tornFollower(t), true
	var killed []*vfs.Mem
	m := steppedCleaner(t, vfs.WithFaults(disk, func(op vfs.Operation, _ string) error {
		if watching && op != vfs.OpRead {
			killed = append(killed, disk.Clone())
		}
		return nil
	}), newClock(1))
	must.NoError(t, m.Get(testPartition).Flush())
	must.NoError(t, m.Close(true))
	watching = false
	for i, disk := range append(killed, disk) {
		l := reopened(t, disk)
		holes := l.Damages()
		if l.EndOffset() != 8 || !l.LostTail() || len(holes) != 1 || holes[0].First != 4 || holes[0].Next != 6 {
			t.Fatalf("kill %d: the log ends at %d, with the damages %v", i, l.EndOffset(), holes)
		}
	}
}

// The truncated batches are shorter than those that replace them. If they came back, only a gap would separate two histories.
func TestATruncationIsDurableBeforeTheNextSegmentExists(t *testing.T) {
	disk, config := vfs.NewMem(), DefaultLogConfig()
	config.SegmentBytes = 4 * int64(len(batchOf(t, record.DefaultOptions(), 1, "v0")))
	l := openLog(t, steppedCleaner(t, disk, newClock(1)), config)
	copyBatches(t, l, 1, 0, 1, 2)
	must.NoError(t, syncCached(l.location.files, &l.published.active().log)) // the kernel writes it by itself
	must.NoError(t, l.TruncateTo(1))
	copyBatches(t, l, 2, 1, 2, 3)
	copyBatches(t, l, 2, 4)
	must.NoError(t, syncCached(l.location.files, &l.published.active().log))
	must.NoError(t, errors.Join(disk.SyncDir(l.Path()), disk.SyncDir(testDir)))
	if l = reopened(t, disk.Crash(nil)); l.EndOffset() != 5 || l.EpochForOffset(1) != 2 || len(l.Damages()) > 0 {
		t.Errorf("the log ends at %d, has the epochs %v, and the damages %v", l.EndOffset(), l.Epochs(), l.Damages())
	}
}

// The checkpoints were copied early, and the folder later, without the files that end with .deleted.
func TestACopyOfARunningBrokerKeepsItsCompactedLog(t *testing.T) {
	disk := vfs.NewMem()
	m := steppedCleaner(t, disk, newClock(1))
	l := openLog(t, m, smallSegments())
	for i := range 100 {
		keyed(t, l, 1, fmt.Sprint("customer", i), "v")
		keyed(t, l, 1, "busy", "v")
		keyed(t, l, 1, "busy", "v")
	}
	m.Background()
	m.Compact()
	m.Background()
	want := allValues(t, l)
	disk = disk.Clone()
	must.NoError(t, errors.Join(disk.Remove(l.location.filePath(segmentListName)), disk.Remove(testDir+"/"+cleanedName)))
	must.NoError(t, vfs.WriteFile(disk, testDir+"/"+recoveryPointName, []byte("0\n1\nsongs 0 3\n"), true))
	l = openLog(t, steppedCleaner(t, disk, newClock(1)), smallSegments())
	if got, _ := readAround(t, l); !slices.Equal(got, want) || l.EndOffset() != 300 {
		t.Errorf("%d of %d records are served, and the log ends at %d", len(got), len(want), l.EndOffset())
	}
}

func TestACleanStartReadsNoSegment(t *testing.T) {
	disk := vfs.NewMem()
	m, l := listedLog(t, disk)
	closed, err := cleanableSegments(l)
	must.NoError(t, err)
	must.NoError(t, replaceSegments(l, closed[1:2], func(record.Batch) bool { return false })) // the list has no empty segment
	keyed(t, l, someTime, "last", "v")
	must.NoError(t, m.Close(true))
	metered := &meteredFS{FS: disk}
	if l = steppedCleaner(t, metered, newClock(someTime)).Get(testPartition); metered.reads.Load() > 0 || !l.StoppedCleanly() {
		t.Errorf("%d reads; stopped cleanly: %v", metered.reads.Load(), l.StoppedCleanly())
	}
}

// The mark of a clean stop is the directory's, and says nothing of a folder that comes from a broker that was killed.
func TestAForeignFolderIsRecoveredAfterACleanStop(t *testing.T) {
	killed := vfs.NewMem()
	l := openLog(t, steppedCleaner(t, killed, newClock(1)), DefaultLogConfig())
	want := copyBatches(t, l, 1, 0, 1, 2)
	want = append(want, copyBatches(t, l, 2, 3)...)
	disk := killed.Clone()
	must.NoError(t, vfs.WriteFile(disk, testDir+"/"+cleanShutdownName, nil, true))
	l = reopened(t, disk)
	if got := readValues(t, l, 0, l.EndOffset(), 1000); !slices.Equal(got, want) || l.StoppedCleanly() || l.ProvenOffset() != 0 {
		t.Errorf("it serves %v; stopped cleanly: %v; proven below %d", got, l.StoppedCleanly(), l.ProvenOffset())
	}
}

// A kill has kept the new leader epochs and the high watermark, but not the new log start: the disk was full.
func TestALogStartThatMovesBackHasItsEpochs(t *testing.T) {
	_, disk := electedOften(t, 3)
	must.NoError(t, vfs.WriteFile(disk, testDir+"/songs-0/"+epochCheckpointName, encodeEpochs([]epochEntry{{4, 250}}), true))
	if epoch := reopened(t, disk).EpochForOffset(150); epoch != 2 {
		t.Errorf("offset 150 is of epoch %d", epoch)
	}
}

// A value can have batches, as in a topic that backs up other topics. They are no batches of this log.
func TestBatchesInATornValueAreNotServed(t *testing.T) {
	var value []byte
	for offset := range cluster.Offset(3) {
		inner := batchOf(t, record.DefaultOptions(), 1, "foreign")
		inner.SetBaseOffset(500 + offset)
		inner.SetLeaderEpoch(7)
		value = append(value, inner...)
	}
	for _, zeros := range []int{0, 20} { // the file has its new size, or not
		killed := vfs.NewMem()
		l := openLog(t, steppedCleaner(t, killed, newClock(1)), DefaultLogConfig())
		copyBatches(t, l, 1, 0, 1)
		mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, string(value)))
		disk, path := killed.Clone(), l.published.active().log.path()
		data := content(t, disk, path)
		must.NoError(t, vfs.WriteFile(disk, path, slices.Concat(data[:len(data)-20], make([]byte, zeros)), true))
		if l = reopened(t, disk); l.EndOffset() != 2 || l.LatestEpoch() != 1 || len(l.Damages()) > 0 {
			t.Errorf("%d zeros: the log ends at %d in epoch %d, with the damages %v", zeros, l.EndOffset(), l.LatestEpoch(), l.Damages())
		}
	}
}

// After a clean stop, retention takes the age of a segment from the last entry of its time index.
func TestARebuiltTimeIndexKeepsTheNewestRecord(t *testing.T) {
	disk, config := vfs.NewMem(), DefaultLogConfig()
	config.RetentionMs = 1000
	disk.Now = newClock(someTime).now
	m := steppedCleaner(t, disk, newClock(someTime))
	l := openLog(t, m, config)
	keyed(t, l, someTime-5000, "old", strings.Repeat("x", int(config.IndexIntervalBytes)))
	keyed(t, l, someTime-5000, "indexed", "v")
	keyed(t, l, someTime, "new", "v")
	l.SetHighWatermark(l.EndOffset())
	must.NoError(t, m.Close(true))
	must.NoError(t, disk.Remove(l.location.filePath(offsetName(0, indexSuffix))))
	must.NoError(t, steppedCleaner(t, disk, newClock(someTime)).Close(true))
	l = openLog(t, steppedCleaner(t, disk, newClock(someTime)), config)
	must.NoError(t, l.deleteOld(someTime))
	if l.StartOffset() != 0 {
		t.Errorf("retention has deleted the records below %d", l.StartOffset())
	}
}

// unreadableMark fails to look up the mark of a clean stop.
type unreadableMark struct{ vfs.FS }

func (u unreadableMark) Stat(path string) (fs.FileInfo, error) {
	if strings.HasSuffix(path, cleanShutdownName) {
		return nil, syscall.EIO
	}
	return u.FS.Stat(path)
}

// A mark that outlasts a start would make the next crash look like a clean stop.
func TestNoLogRunsWithTheMarkOfACleanStop(t *testing.T) {
	disk, _ := damageLog(t)
	m, err := Open(testConfig(unreadableMark{disk}, testDir))
	if err == nil {
		_, missing := disk.Stat(testDir + "/" + cleanShutdownName)
		t.Errorf("the start has ignored the error; the mark is still there: %v", missing == nil)
		must.NoError(t, m.Close(false))
	}
}

// The broker was killed after it had renamed a new segment to .swap, and before it had synced that name.
func TestAStartDeletesReplacedSegmentsOnlyWhenTheNewOneIsDurable(t *testing.T) {
	disk, want := damageLog(t)
	swap := firstSegment + swapSuffix
	must.NoError(t, vfs.WriteFile(disk, swap, content(t, disk, firstSegment), true))
	deleted := false
	m := steppedCleaner(t, vfs.WithFaults(disk, func(op vfs.Operation, path string) error {
		if op != vfs.OpRemove || path != firstSegment {
			return nil
		}
		deleted = true
		_, err := disk.Crash(nil).Stat(swap)
		return err
	}), newClock(1))
	if got := allValues(t, m.Get(testPartition)); !deleted || !slices.Equal(got, want) {
		t.Errorf("the old segment is deleted: %t; %d of %d records", deleted, len(got), len(want))
	}
}
