package commitlog

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// The leader acknowledges records, and is killed before it has checkpointed that. An unclean election follows.
func TestRecordsFromBeforeTheStartAreKeptAside(t *testing.T) {
	mem, at := vfs.NewMem(), newClock(1000)
	open := func() (*Manager, *Log) {
		config := testConfig(mem, testDir)
		config.Stepped, config.Now = true, at.now
		m := openManager(t, config)
		return m, openLog(t, m, movedConfig())
	}
	m, l := open()
	grow(t, l, 2, "old")
	must.NoError(t, m.CheckpointHighWatermarks())
	grow(t, l, 3, "acknowledged")
	mem = mem.Clone()
	m, l = open()
	for _, copies := range []int{1, 1} { // the second time, the records are of this process
		must.NoError(t, l.BeforeTruncation(2, 2, 0))
		must.NoError(t, l.TruncateTo(2))
		if paths, _ := mem.List(l.Path()); countDirs(paths) != copies {
			t.Fatalf("entries %v", paths)
		}
		at.Add(1)
		grow(t, l, 1, "uncommitted")
	}
	kept := l.Truncations()[0]
	if next, _ := WholeBatches(content(t, mem, kept.Path+"/"+offsetName(2, logSuffix))); next != 5 {
		t.Errorf("the copy ends at %d", next)
	}
	for _, copies := range []int{1, 0} {
		m.RunRetention()
		if paths, _ := mem.List(l.Path()); countDirs(paths) != copies {
			t.Errorf("at %d ms: entries %v", at.Load(), paths)
		}
		at.Add(doubtfulCopyLife.Milliseconds())
	}

	// After a gap in the epochs, the leader may lack committed records. Then the copy stays, also of this process's records.
	last, _ := l.LastEpoch()
	must.NoError(t, l.BeforeTruncation(2, 2, last+1+cluster.EpochReserve))
	at.Add(2 * doubtfulCopyLife.Milliseconds())
	mem = mem.Clone()
	m, l = open()
	m.RunRetention()
	if got := l.Truncations(); len(got) != 1 || !got[0].Permanent() || got[0].Path == "" {
		t.Errorf("after a gap: %+v", got)
	}

	// The controller's proof holds until the next gap.
	cleared := last + 1 + cluster.EpochReserve
	l.NoteUncommitted(cleared)
	for _, epoch := range []cluster.LeaderEpoch{cleared, cleared + 1, cleared + 1 + cluster.EpochReserve} {
		at.Add(1)
		must.NoError(t, l.BeforeTruncation(2, 2, epoch))
		all := l.Truncations()
		if got := all[len(all)-1]; got.Path == "" || got.Unproven != (epoch > cleared+1) {
			t.Errorf("in epoch %d: %+v", epoch, got)
		}
	}
}

// The names are a stored format.
func TestStoredFoldersOfTruncatedRecords(t *testing.T) {
	for name, stays := range map[string]bool{"truncated-1000-2-2-5-unproven": true, "truncated-1000-2-4-5": true, "truncated-1000-2-2-5": false} {
		mem, at := vfs.NewMem(), newClock(1000+2*doubtfulCopyLife.Milliseconds())
		l := openLog(t, openManager(t, testConfig(mem, testDir)), movedConfig())
		grow(t, l, 2, "v")
		path := l.Path() + "/" + name
		must.NoError(t, mem.MkdirAll(path))
		config := testConfig(mem.Clone(), testDir)
		config.Stepped, config.Now = true, at.now
		m := openManager(t, config)
		l = openLog(t, m, movedConfig())
		if got := l.Truncations(); len(got) != 1 || got[0].Path != path || got[0].TimeMs != 1000 || got[0].From != 2 || got[0].End != 5 {
			t.Fatalf("%s: %+v", name, got)
		}
		m.RunRetention()
		if _, err := config.FS.List(path); (err == nil) != stays {
			t.Errorf("%s after two weeks: %v", name, err)
		}
	}
}

// grownBeyondItsRoom returns a log that is larger than the free space of its volume.
func grownBeyondItsRoom(t *testing.T, mem *vfs.Mem) (*Manager, *Log) {
	m, l := onSmallVolume(t, mem)
	for l.Size() < smallVolume*55/100 {
		grow(t, l, 10, strings.Repeat("x", 1000))
	}
	return m, l
}

func TestATruncationWaitsForRoomForItsCopy(t *testing.T) {
	for _, committed := range []bool{true, false} {
		mem := vfs.NewMem()
		m, l := grownBeyondItsRoom(t, mem)
		end, highWatermark := l.EndOffset(), l.EndOffset()
		if !committed { // it may have been, before a kill
			mem = mem.Clone()
			m, l = onSmallVolume(t, mem)
			highWatermark = 1
		}
		// With these capacities, the copy would fill the volume, and then only use its reserve.
		for _, capacity := range []int64{smallVolume, smallVolume * 120 / 100} {
			mem.SetCapacity("/a", capacity)
			err := l.BeforeTruncation(1, highWatermark, 0)
			waiting := l.Truncations()
			if !errors.Is(err, logdir.ErrFull) || len(waiting) != 1 || waiting[0].Path != "" || !strings.Contains(waiting[0].Obstacle, "needs") {
				t.Fatalf("committed %v, capacity %d: %v, %+v", committed, capacity, err, waiting)
			}
			if paths, _ := mem.List(l.Path()); countDirs(paths) > 0 || m.Directories().Full() != "" {
				t.Fatalf("entries %v, full %q", paths, m.Directories().Full())
			}
		}
		mem.SetCapacity("/a", 2*smallVolume)
		must.NoError(t, l.BeforeTruncation(1, highWatermark, 0))
		if kept := l.Truncations(); len(kept) != 1 || kept[0].Path == "" || kept[0].Obstacle != "" || kept[0].End != end {
			t.Errorf("with room: %+v", kept)
		}
	}
}

func TestAFullDiskHasRoomForASmallCopy(t *testing.T) {
	mem := vfs.NewMem()
	_, l := onSmallVolume(t, mem)
	fillUp(t, mem, l, Client)
	if err := l.BeforeTruncation(l.EndOffset()-5, l.EndOffset(), 0); err != nil {
		t.Error(err)
	}
}

// Another program has filled the volume. Only retention can make room, and it stops at the uncommitted records.
func TestAFullDiskNeedsNoCopyOfRecordsPastRetention(t *testing.T) {
	mem, at := vfs.NewMem(), newClock(1000)
	settings := movedConfig()
	settings.SegmentBytes, settings.Delete, settings.RetentionMs = smallVolume, true, 60_000
	open := func() (*Manager, *Log) {
		config := testConfig(mem, testDir)
		config.Stepped, config.Now = true, at.now
		m := openManager(t, config)
		return m, openLog(t, m, settings)
	}
	_, l := open()
	grow(t, l, 100, strings.Repeat("x", 1000))
	mem = mem.Clone()
	m, l := open()
	mem.SetCapacity(testDir, l.Size())
	m.Directories().SetReserve(smallVolume)
	last, _ := l.LastEpoch()
	wantCode(t, l.BeforeTruncation(90, 90, last), logdir.ErrFull)

	at.Add(1 << 50)
	wantCode(t, l.BeforeTruncation(90, 91, last), logdir.ErrFull)                        // committed
	wantCode(t, l.BeforeTruncation(90, 90, last+1+cluster.EpochReserve), logdir.ErrFull) // unproven
	must.NoError(t, l.BeforeTruncation(90, 90, last))
	if got := l.Truncations(); len(got) != 1 || got[0].Path != "" || got[0].Obstacle != "" {
		t.Errorf("past retention: %+v", got)
	}
}

// A quota does not show in the free space.
func TestACopyThatFailsIsNotRepeatedImmediately(t *testing.T) {
	mem, at := vfs.NewMem(), newClock(1000)
	config := testConfig(mem, testDir)
	config.Stepped, config.Now = true, at.now
	l := openLog(t, openManager(t, config), movedConfig())
	grow(t, l, 5, "v")
	for _, seconds := range []int64{1, 2, 4, 8, 16, 32, 60, 60} {
		_ = l.block(Truncation{From: 2, End: 5, TimeMs: at.Load()}, errors.New("quota exceeded"))
		at.Add(seconds*1000 - 1)
		if err := l.BeforeTruncation(2, 5, 0); err == nil {
			t.Fatalf("no pause of %d s", seconds)
		}
		at.Add(1)
		must.NoError(t, l.removed.pause(Truncation{From: 2, End: 5, TimeMs: at.Load()}))
	}
	must.NoError(t, l.BeforeTruncation(2, 5, 0))
}

func TestAReplicaThatWaitsForRoomIsKeptAtItsDeletion(t *testing.T) {
	mem := vfs.NewMem()
	m, l := grownBeyondItsRoom(t, mem)
	first := content(t, mem, l.Path()+"/"+offsetName(0, logSuffix))
	wantCode(t, l.BeforeTruncation(1, l.EndOffset(), 0), logdir.ErrFull)
	must.NoError(t, m.DeleteReplica(testPartition))
	disk := mem.Clone()
	twoDirs(t, disk).Background()
	if kept := folders(t, disk, "-stray"); len(kept) != 1 || len(content(t, disk, kept[0]+"/"+offsetName(0, logSuffix))) != len(first) {
		t.Errorf("strays %v", kept)
	}
}

func countDirs(entries []fs.DirEntry) (count int) {
	for _, entry := range entries {
		if entry.IsDir() {
			count++
		}
	}
	return count
}
