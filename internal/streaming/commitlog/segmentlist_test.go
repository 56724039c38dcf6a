package commitlog

import (
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// listedLog returns a compacted log with five closed segments of two records.
func listedLog(t *testing.T, fsys vfs.FS) (*Manager, *Log) {
	t.Helper()
	m := steppedCleaner(t, fsys, newClock(someTime))
	l := openLog(t, m, smallSegments())
	for i := range 5 {
		keyed(t, l, someTime, "busy", "v")
		keyed(t, l, someTime, fmt.Sprint(i), "v")
		closeSegment(t, l)
	}
	must.NoError(t, m.writeAllCheckpoints())
	return m, l
}

func TestTheListShowsWhatALogLacks(t *testing.T) {
	mem := vfs.NewMem()
	_, l := listedLog(t, mem)
	for _, test := range []struct {
		deleted, halved []cluster.Offset
		want            string
	}{
		{deleted: []cluster.Offset{0, 2}, want: "0-4 "},
		{deleted: []cluster.Offset{2, 6, 8}, want: "2-4 6-10 "},
		{deleted: []cluster.Offset{4}, halved: []cluster.Offset{2}, want: "3-6 "},
	} {
		disk := mem.Clone()
		for _, base := range test.deleted {
			for _, suffix := range segmentSuffixes {
				must.NoError(t, disk.RemoveAll(l.location.filePath(offsetName(base, suffix))))
			}
		}
		for _, base := range test.halved {
			path := l.location.filePath(offsetName(base, logSuffix))
			data := content(t, disk, path)
			_, first := WholeBatches(data[:len(data)-1])
			must.NoError(t, vfs.WriteFile(disk, path, data[:first], true))
		}
		must.NoError(t, disk.SyncDir(l.Path()))
		for start := range 3 {
			m := steppedCleaner(t, disk, newClock(someTime))
			found, got := openLog(t, m, smallSegments()), ""
			m.Scrub()
			m.Background()
			for _, d := range found.Damages() {
				got += fmt.Sprintf("%d-%d ", d.First, d.Next)
			}
			if got != test.want || found.StartOffset() != 0 || found.EndOffset() != 10 {
				t.Errorf("%+v, start %d: holes %q between %d and %d", test, start, got, found.StartOffset(), found.EndOffset())
			}
			must.NoError(t, m.Close(start == 1))
			disk = disk.Crash(nil)
		}
	}
}

// The process dies, or the power fails, before each operation on the disk.
func TestTheListNeverSaysTooMuch(t *testing.T) {
	for name, change := range map[string]func(*Manager, *Log) error{
		"retention": func(_ *Manager, l *Log) error {
			l.SetConfig(LogConfig{Delete: true, RetentionMs: -1, RetentionBytes: l.Size() / 2, SegmentBytes: 1000, MaxMessageBytes: 1000})
			defer l.SetConfig(smallSegments())
			return l.deleteOld(someTime)
		},
		"compaction": func(m *Manager, l *Log) error { return m.cleaner.cleanAll(l) },
		"truncation": func(_ *Manager, l *Log) error { return l.TruncateTo(2) },
		"restart":    func(_ *Manager, l *Log) error { return l.TruncateFullyAndStartAt(20) },
	} {
		mem, random, watching := vfs.NewMem(), rand.New(rand.NewSource(1)), false
		var disks []*vfs.Mem
		m, l := listedLog(t, vfs.WithFaults(mem, func(op vfs.Operation, _ string) error {
			if watching && op != vfs.OpRead {
				disks = append(disks, mem.Clone(), mem.Crash(random))
			}
			return nil
		}))
		watching = true
		must.NoError(t, change(m, l))
		keyed(t, l, someTime, "last", "v")
		closeSegment(t, l)
		watching = false
		for i, disk := range disks {
			list, _ := readSegmentList(disk, l.Path())
			for _, s := range list {
				if info, err := disk.Stat(l.location.filePath(offsetName(s.base, logSuffix))); err != nil || info.Size() < s.size {
					t.Fatalf("%s, disk %d: %+v is listed, but not there: %v", name, i, s, err)
				}
			}
		}
		if list, err := readSegmentList(mem, l.Path()); err != nil || len(list) != len(l.published.segments)-1 {
			t.Errorf("%s: the list ends as %v, %v", name, list, err)
		}
	}
}

func TestAnInterruptedRepairForgetsNoHole(t *testing.T) {
	whole, random := vfs.NewMem(), rand.New(rand.NewSource(1))
	_, source := listedLog(t, whole)
	read := func(from, _ cluster.Offset) ([]byte, cluster.Offset, error) {
		slice, err := source.Read(from, 1000, 10, true)
		must.NoError(t, err)
		defer slice.Close()
		data, err := slice.ReadAll()
		return data, 10, err
	}
	for _, base := range []cluster.Offset{0, 4} {
		mem, watching := whole.Clone(), false
		must.NoError(t, mem.Remove(source.location.filePath(offsetName(base, logSuffix))))
		var disks []*vfs.Mem
		l := openLog(t, steppedCleaner(t, vfs.WithFaults(mem, func(op vfs.Operation, _ string) error {
			if watching && op != vfs.OpRead {
				disks = append(disks, mem.Clone(), mem.Crash(random))
			}
			return nil
		}), newClock(someTime)), smallSegments())
		watching = true
		must.NoError(t, l.Repairer().RepairCompacted(10, read))
		watching = false
		for i, disk := range disks {
			found := openLog(t, steppedCleaner(t, disk, newClock(someTime)), smallSegments())
			must.NoError(t, found.Repairer().RepairCompacted(10, read))
			if got := readValues(t, found, 0, 10, 1000); len(got) != 10 {
				t.Fatalf("without segment %d, disk %d: %d records", base, i, len(got))
			}
		}
	}
}

func TestAStartReadsTheListOnce(t *testing.T) {
	mem := vfs.NewMem()
	m, _ := listedLog(t, mem)
	must.NoError(t, m.Close(true))
	var ops []vfs.Operation
	steppedCleaner(t, vfs.WithFaults(mem, func(op vfs.Operation, path string) error {
		if strings.Contains(path, segmentListName) {
			ops = append(ops, op)
		}
		return nil
	}), newClock(someTime)).Background()
	if !slices.Equal(ops, []vfs.Operation{vfs.OpOpen, vfs.OpRead}) {
		t.Error(ops)
	}
}

func TestADamagedListIsMadeAgain(t *testing.T) {
	mem := vfs.NewMem()
	_, l := listedLog(t, mem)
	path := l.location.filePath(segmentListName)
	right := content(t, mem, path)
	for i := range right {
		disk, wrong := mem.Clone(), slices.Clone(right)
		wrong[i] ^= 1
		must.NoError(t, vfs.WriteFile(disk, path, wrong, true))
		m := steppedCleaner(t, disk, newClock(someTime))
		m.Background()
		if len(m.Damaged()) > 0 || !slices.Equal(content(t, disk, path), right) {
			t.Errorf("byte %d: damage is reported, or the list differs", i)
		}
	}
}

func TestAReadFromAGapDoesNotPassTheHoleAfterIt(t *testing.T) {
	mem := vfs.NewMem()
	m, l := listedLog(t, mem)
	closed, err := cleanableSegments(l)
	must.NoError(t, err)
	emptied, err := newReplacement(l, closed[1:2])
	must.NoError(t, err)
	must.NoError(t, errors.Join(emptied.Commit(), m.Close(true), mem.Remove(l.location.filePath(offsetName(4, logSuffix)))))
	l = openLog(t, steppedCleaner(t, mem, newClock(someTime)), smallSegments())
	if _, err := l.Read(2, 1000, 10, true); !errors.Is(err, errHole) {
		t.Errorf("the read returns %v", err)
	}
}

func TestALossIsKnownUntilTheLogStartsAfterIt(t *testing.T) {
	mem, loss := vfs.NewMem(), cluster.Loss{From: 2, Next: 4}
	_, l := listedLog(t, mem)
	must.NoError(t, l.Repairer().NoteLosses(loss))
	_, err := mem.Stat(l.location.filePath("given-up-86400000000-2-4")) // a stored format
	must.NoError(t, err)
	m := steppedCleaner(t, mem.Crash(nil), newClock(someTime+30*dayMs))
	l = openLog(t, m, smallSegments())
	must.NoError(t, l.Repairer().NoteLosses(loss))
	m.RunRetention()
	if !slices.Equal(l.Losses(), []cluster.Loss{loss}) {
		t.Errorf("after a month: %v", l.Losses())
	}
	must.NoError(t, l.AdvanceStart(loss.Next))
	m.RunRetention()
	if left := l.Truncations(); len(left) > 0 {
		t.Errorf("before the start: %v", left)
	}
}

func TestFilesThatAreDeletedUnderARunningLogLeaveAHole(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, movedConfig())
	grow(t, l, 40, "v")
	must.NoError(t, m.Close(true))
	m = openManager(t, testConfig(mem, testDir))
	l = openLog(t, m, movedConfig())
	want, segments := allValues(t, l), l.published.view().segments
	m.files.closeIdle()
	for _, suffix := range segmentSuffixes {
		must.NoError(t, mem.RemoveAll(l.location.filePath(offsetName(segments[1].base, suffix))))
	}
	values, refused := readAround(t, l)
	found := l.Damages()
	if len(found) != 1 || !found[0].IsHole() || found[0].Next != segments[2].base || !slices.Equal(values, without(want, refused)) {
		t.Errorf("%d values, refused %v, damages %v", len(values), refused, found)
	}
}
