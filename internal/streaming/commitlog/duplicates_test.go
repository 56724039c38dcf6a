package commitlog

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

// The broker has run without one of its disks, and has created the log again on the other.
func TestADiskReturns(t *testing.T) {
	for _, away := range []string{"/a", "/b"} {
		for _, written := range []int{0, 2} {
			mem := vfs.NewMem()
			var want []string
			for _, dir := range []string{"/a", "/b"} {
				m := openManager(t, testConfig(mem, dir))
				if l := openLog(t, m, movedConfig()); dir == away {
					grow(t, l, 30, "old")
					want = allValues(t, l)
				} else {
					grow(t, l, written, "new")
				}
				must.NoError(t, m.Close(true))
			}
			if written == 0 {
				if got := allValues(t, twoDirs(t, mem).Get(testPartition)); !slices.Equal(got, want) {
					t.Errorf("%s returns: %d of %d values", away, len(got), len(want))
				}
				continue
			}
			config := testConfig(mem, "/a")
			config.Dirs = append(config.Dirs, "/b")
			if _, err := Open(config); err == nil || strings.Count(err.Error(), "its last segment has") != 2 {
				t.Errorf("both have records: %v", err)
			}
		}
	}
}

func TestTruncatedRecordsOutliveTheirReplica(t *testing.T) {
	for strays, remove := range []func(*Manager) error{
		func(m *Manager) error { return m.Delete(testPartition) },
		func(m *Manager) error { return m.DeleteReplica(testPartition) },
	} {
		mem := vfs.NewMem()
		m := twoDirs(t, mem)
		l := openLog(t, m, movedConfig())
		grow(t, l, 5, "v")
		must.NoError(t, errors.Join(l.BeforeTruncation(2, 5, 0), l.TruncateTo(2), remove(m)))
		disk := mem.Clone()
		twoDirs(t, disk).Background()
		if kept := folders(t, disk, "-stray"); len(kept) != strays || len(folders(t, disk, "-delete")) > 0 {
			t.Fatalf("strays %v, want %d", kept, strays)
		} else if strays > 0 {
			if entries, _ := disk.List(kept[0]); len(entries) != 1 || !strings.HasPrefix(entries[0].Name(), "truncated-") {
				t.Errorf("entries %v", entries)
			}
		}
	}
}

func TestADoubtfulCopyOutlivesItsReplicaOnlyForItsWeek(t *testing.T) {
	for _, restart := range []bool{false, true} {
		disk, _ := withUnwrittenPage(t) // the start keeps records aside
		now := newClock(someTime)
		m := steppedCleaner(t, disk, now)
		l := m.Get(testPartition)
		must.NoError(t, errors.Join(l.BeforeTruncation(2, 5, 0), l.TruncateTo(2), m.DeleteReplica(testPartition)))
		if restart {
			disk = disk.Clone()
			m = steppedCleaner(t, disk, now)
		}
		for _, want := range []int{2, 1, 1} {
			now.Add(4 * dayMs)
			m.RunRetention()
			m.Background()
			d := m.Directories().All()[0]
			if left := slices.Collect(straysIn(d)); len(left) != want || len(m.Strays(testDir)) != 1 {
				t.Errorf("restart %t, after %d days: %+v", restart, (now.Load()-someTime)/dayMs, left)
			}
		}
	}
}
