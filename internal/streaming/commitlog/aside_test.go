package commitlog

import (
	"io/fs"
	"testing"

	"understudy/internal/platform/vfs"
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
	if err := m.CheckpointHighWatermarks(nil); err != nil {
		t.Fatal(err)
	}
	grow(t, l, 3, "acknowledged")
	mem = mem.Clone()
	m, l = open()
	for _, copies := range []int{1, 1} { // the second time, the records are of this process
		if err := l.BeforeTruncation(2, 2); err != nil {
			t.Fatal(err)
		}
		if err := l.TruncateTo(2); err != nil {
			t.Fatal(err)
		}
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
}

func countDirs(entries []fs.DirEntry) (count int) {
	for _, entry := range entries {
		if entry.IsDir() {
			count++
		}
	}
	return count
}
