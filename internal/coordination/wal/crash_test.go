package wal

import (
	"errors"
	"math/rand"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

var errKilled = errors.New("killed")

// killBefore is a disk whose process dies before the n-th operation of that kind on a path that
// contains part: nothing works from then on.
func killBefore(fs vfs.FS, op vfs.Operation, part string, n int) vfs.FS {
	var mu sync.Mutex // a start uses several files at the same time
	dead := false
	return vfs.WithFaults(fs, func(o vfs.Operation, path string) error {
		mu.Lock()
		defer mu.Unlock()
		if o == op && strings.Contains(path, part) {
			n--
		}
		dead = dead || n <= 0
		if dead {
			return errKilled
		}
		return nil
	})
}

// TestCrashBetweenRollAndFrame: the new segment must not know the commit index of entries that
// come only with the next frame.
func TestCrashBetweenRollAndFrame(t *testing.T) {
	mem := vfs.NewMem()
	small := func(o *Options) { o.SegmentBytes = 100 }
	l := openLog(t, mem, small)
	fill(t, l, 1, 1, 1)
	want := content(t, l)
	_ = l.Abandon()
	// The roll writes header and frame of a segment; the entries' own frame is the third write.
	l = openLog(t, killBefore(mem.Clone(), vfs.OpWrite, "/log/", 1<<30), small)
	_ = l.Abandon()
	clone := mem.Clone()
	l = openLog(t, killBefore(clone, vfs.OpWrite, "/log/", 3), small)
	err := l.Append([]Write{{HardState: state(1, 1, 3), Entries: []*pb.Entry{entry(2, 1, "b"), entry(3, 1, "c")}}})
	if !errors.Is(err, errKilled) {
		t.Fatalf("the append gave %v", err)
	}
	l, err = tryOpen(clone.Crash(nil), small)
	if err != nil {
		t.Fatalf("a crash after the roll: %v", err)
	}
	if got := content(t, l); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestKilledBeforeSyncThenPowerLoss: a restarted process relies on data that is only in the page
// cache. That data must survive a later power failure.
func TestKilledBeforeSyncThenPowerLoss(t *testing.T) {
	mem := vfs.NewMem()
	small := func(o *Options) { o.SegmentBytes = 100 }
	l := openLog(t, mem, small)
	fill(t, l, 1, 1, 1)
	_ = l.Abandon()
	clone := mem.Clone()
	l = openLog(t, killBefore(clone, vfs.OpSync, ".wal", 2), func(o *Options) { o.SegmentBytes = 1000 })
	if err := l.Append([]Write{{HardState: state(1, 1, 1), Entries: []*pb.Entry{entry(2, 1, "b")}}}); !errors.Is(err, errKilled) {
		t.Fatalf("the append gave %v", err)
	}
	clone = clone.Clone() // kill -9
	l = openLog(t, clone, small)
	if lastOf(l) != 2 {
		t.Fatalf("the last entry is %d", lastOf(l))
	}
	fill(t, l, 3, 3, 1) // in a segment of its own
	want := content(t, l)
	l, err := tryOpen(clone.Crash(nil), small)
	if err != nil {
		t.Fatalf("without power: %v", err)
	}
	if got := content(t, l); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// TestKilledBeforeNamesAreDurable: wherever the first start dies, a second one that works makes
// all names durable.
func TestKilledBeforeNamesAreDurable(t *testing.T) {
	for n := 1; n < 20; n++ {
		mem := vfs.NewMem()
		l, err := tryOpen(killBefore(mem, vfs.OpSyncDir, "", n))
		if err == nil {
			_ = l.Abandon()
		}
		mem = mem.Clone()
		l = openLog(t, mem)
		fill(t, l, 1, 3, 1)
		l, err = tryOpen(mem.Crash(nil))
		if err != nil {
			t.Fatalf("killed before the %d. sync of a directory, then without power: %v", n, err)
		}
		if lastOf(l) != 3 {
			t.Errorf("killed before the %d. sync of a directory, then without power: entries up to %d", n, lastOf(l))
		}
	}
}

// TestNoCrashLeavesAnUnfinishedSegment: the process dies, or the power fails, before each operation of a roll.
func TestNoCrashLeavesAnUnfinishedSegment(t *testing.T) {
	mem, random := vfs.NewMem(), rand.New(rand.NewSource(1))
	var disks []*vfs.Mem
	rolling := false
	l := openLog(t, vfs.WithFaults(mem, func(vfs.Operation, string) error {
		if rolling {
			disks = append(disks, mem.Clone(), mem.Crash(nil), mem.Crash(random))
		}
		return nil
	}), func(o *Options) { o.SegmentBytes, o.Stepped = 100, true })
	fill(t, l, 1, 1, 1)
	want, before := content(t, l), l.active.number
	rolling = true
	fill(t, l, 2, 2, 1)
	if l.active.number == before {
		t.Fatal("the append has not begun a segment")
	}
	for i, disk := range disks {
		if got := content(t, openLog(t, disk)); !strings.HasPrefix(got, want) {
			t.Errorf("disk %d has %s", i, got)
		}
	}
}

// TestMisdirectedLastFrame: an acknowledged frame that was written to a wrong place after the end
// is no torn write.
func TestMisdirectedLastFrame(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, mem)
	fill(t, l, 1, 3, 1)
	path, before := l.active.path, l.active.size
	fill(t, l, 4, 4, 1)
	_ = l.Abandon()
	f, err := mem.OpenFile(path)
	must.NoError(t, err)
	data, err := vfs.ReadAll(f)
	must.NoError(t, err)
	frame := append([]byte(nil), data[before:]...)
	must.NoError(t, f.Truncate(before))
	if _, err := f.WriteAt(frame, before+1000); err != nil {
		t.Fatal(err)
	}
	if _, err := tryOpen(mem.Clone()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a frame at a wrong place gave %v", err)
	}
}

// TestFlippedSnapshotVersionIsDamage: a flipped bit in the version is damage, not the file of a
// newer program.
func TestFlippedSnapshotVersionIsDamage(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, mem)
	fill(t, l, 1, 10, 1)
	saveSnapshot(t, l, 10)
	path := l.snapshotPath(10)
	_ = l.Abandon()
	f, err := mem.OpenFile(path)
	must.NoError(t, err)
	if _, err := f.WriteAt([]byte{snapshotVersion ^ 0x20}, 8); err != nil {
		t.Fatal(err)
	}
	if _, err := verifySnapshot(f, path); !errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v", err)
	}
}
