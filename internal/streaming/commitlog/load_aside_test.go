package commitlog

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

const firstSegment = testDir + "/songs-0/00000000000000000000.log"

// withUnwrittenPage returns a disk after a power loss, whose log has zeros in the second page of its only segment. It also
// returns the content of that segment.
func withUnwrittenPage(t *testing.T) (*vfs.Mem, []byte) {
	data := tinyBatches(t, 250, unchanged)
	clear(data[pageBytes : 2*pageBytes])
	return folderWith(t, map[string][]byte{offsetName(0, logSuffix): data}), data
}

// segmentsIn returns the content of the segments in a folder, and in its folders.
func segmentsIn(t *testing.T, disk vfs.FS, folder string) (data []byte) {
	entries, err := disk.List(folder)
	must.NoError(t, err)
	for _, entry := range entries {
		if path := folder + "/" + entry.Name(); entry.IsDir() {
			data = append(data, segmentsIn(t, disk, path)...)
		} else if strings.HasSuffix(path, logSuffix) {
			data = append(data, content(t, disk, path)...)
		}
	}
	return data
}

// lacksBatches reports whether a batch after the zeros of withUnwrittenPage is not in a file of the folder.
func lacksBatches(t *testing.T, disk vfs.FS, original []byte) bool {
	size := len(tinyBatches(t, 1, unchanged))
	present := segmentsIn(t, disk, testDir+"/songs-0")
	for batch := range record.All(original[(2*pageBytes+size)/size*size:]) {
		if !bytes.Contains(present, batch) {
			return true
		}
	}
	return false
}

func TestAFullDiskKeepsWhatGoesAside(t *testing.T) {
	disk, original := withUnwrittenPage(t)
	disk.SetCapacity(testDir, 1<<20)
	disk.Fill(testDir, 3000)
	var crashed []*vfs.Mem
	l := steppedCleaner(t, vfs.WithFaults(disk, func(op vfs.Operation, _ string) error {
		if op == vfs.OpSync || op == vfs.OpSyncDir {
			crashed = append(crashed, disk.Clone())
		}
		return nil
	}), newClock(1)).Get(testPartition)
	if len(segmentsIn(t, disk, l.Path())) != len(original) || lacksBatches(t, disk, original) || len(l.Truncations()) != 1 {
		t.Errorf("the log and its folders %v do not have the bytes of the segment", l.Truncations())
	}
	for i, disk := range slices.Clone(crashed) {
		again := steppedCleaner(t, disk, newClock(1)).Get(testPartition)
		if again.EndOffset() != l.EndOffset() || lacksBatches(t, disk, original) {
			t.Fatalf("after kill %d, the log ends at %d instead of %d, or batches are deleted", i, again.EndOffset(), l.EndOffset())
		}
	}
}

func TestAStartWithoutAnyRoomDeletesNothing(t *testing.T) {
	for _, refused := range []vfs.Operation{vfs.OpMkdir, vfs.OpWrite} {
		disk, original := withUnwrittenPage(t)
		_, err := Open(testConfig(vfs.WithFaults(disk, func(op vfs.Operation, path string) error {
			if op == refused && strings.Contains(path, "truncated") {
				return syscall.ENOSPC
			}
			return nil
		}), testDir))
		if err == nil || !strings.Contains(err.Error(), "make room") || !bytes.Equal(content(t, disk, firstSegment), original) {
			t.Errorf("without room to %s: the segment is changed, or the start returns %v", refused, err)
		}
		if kept := reopened(t, disk).Truncations(); len(kept) != 1 || lacksBatches(t, disk, original) {
			t.Errorf("with room to %s: %v", refused, kept)
		}
	}
}

// DeleteRecords is answered when the checkpoints are durable. The records that it has deleted need not be.
func TestAPowerLossAfterDeleteRecordsKeepsNothingAside(t *testing.T) {
	disk := vfs.NewMem()
	l := openLog(t, steppedCleaner(t, disk, newClock(1)), damageConfig())
	for range 40 {
		keyed(t, l, 1, "k", "fsynced")
	}
	must.NoError(t, l.Flush())
	keyed(t, l, 1, "k", "lost")
	must.NoError(t, l.AdvanceStart(41))
	must.NoError(t, SaveStarts(l)[0])
	disk = disk.Crash(nil)
	l = reopened(t, disk)
	if left := segmentsIn(t, disk, l.Path()); l.StartOffset() != 41 || l.EndOffset() != 41 || len(left) > 0 || len(l.Truncations()) > 0 {
		t.Errorf("the log has the offsets %d to %d, %d bytes, and the folders %v", l.StartOffset(), l.EndOffset(), len(left), l.Truncations())
	}
}

func TestOnlyRecordsFromTheLogStartOnAreKeptAside(t *testing.T) {
	const start = 200 // after the zeros, at which the log ends
	disk, original := withUnwrittenPage(t)
	for _, name := range []string{logStartName, highWatermarkName} {
		must.NoError(t, vfs.WriteFile(disk, testDir+"/"+name, fmt.Appendf(nil, "0\n1\nsongs 0 %d\n", start), true))
	}
	l := reopened(t, disk)
	aside := l.Truncations()
	if l.EndOffset() != start || len(aside) != 1 || aside[0].From != start || aside[0].End != 250 {
		t.Fatalf("the log ends at %d, and has kept aside %+v", l.EndOffset(), aside)
	}
	if kept, want := segmentsIn(t, disk, l.Path()), original[len(original)/250*start:]; !bytes.Equal(kept, want) {
		t.Errorf("%d bytes are left instead of %d", len(kept), len(want))
	}
}
