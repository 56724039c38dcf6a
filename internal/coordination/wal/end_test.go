package wal

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

func oneSegment(o *Options) { o.SegmentBytes = 1 << 20 }

// withEnd returns a disk on which a file has only so many bytes, and with zeroed, zeros in place of the others.
func withEnd(t *testing.T, disk *vfs.Mem, path string, bytes int64, zeroed bool) *vfs.Mem {
	t.Helper()
	disk = disk.Clone()
	data, err := vfs.ReadFile(disk, path)
	must.NoError(t, err)
	if clear(data[bytes:]); !zeroed {
		data = data[:bytes]
	}
	must.NoError(t, vfs.WriteFile(disk, path, data, true))
	return disk
}

func wantDamage(t *testing.T, disk *vfs.Mem, path string) {
	t.Helper()
	before, _ := vfs.ReadFile(disk, path)
	if _, err := OpenCopy(disk, testDir); err == nil {
		t.Errorf("%d bytes pass for a copy", len(before))
	}
	if _, err := tryOpen(disk); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a start with %d bytes returns %v", len(before), err)
	}
	if after, _ := vfs.ReadFile(disk, path); !bytes.Equal(before, after) {
		t.Errorf("a start has left %d of %d bytes", len(after), len(before))
	}
}

func TestTheLogMustHaveWhatItHadAtAStartOrStop(t *testing.T) {
	for name, end := range map[string]func(*Log, *vfs.Mem) *vfs.Mem{
		"stop": func(l *Log, disk *vfs.Mem) *vfs.Mem {
			must.NoError(t, l.Close())
			return disk
		},
		"start": func(_ *Log, disk *vfs.Mem) *vfs.Mem {
			disk = disk.Clone()
			fill(t, openLog(t, disk), 6, 7, 1)
			return disk
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			l := openLog(t, disk)
			fill(t, l, 1, 5, 1)
			path, size := l.active.path, l.active.size
			disk = end(l, disk).Crash(nil)
			for at := range size - 8 { // the last bytes are zeros
				wantDamage(t, withEnd(t, disk, path, at, false), path)
				wantDamage(t, withEnd(t, disk, path, at, true), path)
			}
		})
	}
}

func TestAMissingNewestSegmentIsDamage(t *testing.T) {
	disk := vfs.NewMem()
	l := openLog(t, disk)
	fill(t, l, 1, 55, 1)
	must.NoError(t, errors.Join(l.Close(), disk.Remove(l.active.path)))
	wantDamage(t, disk, l.active.path)

	_, err := tryOpen(disk)
	if !strings.Contains(err.Error(), "delete "+l.endPath()) {
		t.Fatalf("no remedy in %q", err)
	}
	must.NoError(t, disk.Remove(l.endPath()))
	if last := lastOf(openLog(t, disk)); last == 0 || last >= 55 {
		t.Errorf("after the remedy, the log ends at %d", last)
	}
}

// The process is killed, so only the writes themselves have said how far the log goes.
func TestZerosInPlaceOfManyWritesAreDamage(t *testing.T) {
	disk := vfs.NewMem()
	l := openLog(t, disk, oneSegment)
	fill(t, l, 1, 3, 1)
	path, size := l.active.path, l.active.size
	fill(t, l, 4, 100, 1)
	for at := size; at < size+2*frameHeader; at++ {
		wantDamage(t, withEnd(t, disk, path, at, true), path)
	}

	// A copy of the running member has read the segment before endFile.
	for at := size; at < size+2*frameHeader; at++ {
		copied := withEnd(t, disk, path, at, false)
		_, err := OpenCopy(copied, testDir)
		must.NoError(t, err)
		if last := lastOf(openLog(t, copied)); last != 3 {
			t.Errorf("a copy of %d bytes ends at entry %d", at, last)
		}
	}
}

func TestZerosInPlaceOfOneLargeWriteAreTorn(t *testing.T) {
	disk := vfs.NewMem()
	var beforeSync []*vfs.Mem
	l := openLog(t, vfs.WithFaults(disk, func(op vfs.Operation, _ string) error {
		if op == vfs.OpSync {
			beforeSync = append(beforeSync, disk.Clone())
		}
		return nil
	}), oneSegment, func(o *Options) { o.Stepped = true })
	fill(t, l, 1, 100, 1)
	size := l.active.size
	beforeSync = nil
	must.NoError(t, l.Append([]Write{{Entries: []*pb.Entry{entry(101, 1, string(slices.Repeat([]byte("x"), 100_000)))}}}))
	if len(beforeSync) != 1 {
		t.Fatalf("%d syncs for one write", len(beforeSync))
	}
	if last := lastOf(openLog(t, withEnd(t, beforeSync[0], l.active.path, size, true))); last != 100 {
		t.Errorf("the log ends at %d", last)
	}
}
