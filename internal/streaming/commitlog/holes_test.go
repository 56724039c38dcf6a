package commitlog

import (
	"errors"
	"math"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func TestAHoleBetweenSegmentsIsFoundAndRepaired(t *testing.T) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, movedConfig())
	grow(t, l, 40, "v")
	want, second := allValues(t, l), l.published.segments[1]
	path, size := second.log.path(), second.length()
	must.NoError(t, m.Close(true))
	must.NoError(t, mem.Remove(l.location.filePath(segmentListName))) // as after Apache's broker
	other := openLog(t, openManager(t, testConfig(mem.Clone(), testDir)), movedConfig())
	read := func(from, _ cluster.Offset) ([]byte, cluster.Offset, error) {
		slice, err := other.Read(from, 700, other.EndOffset(), true)
		if err != nil {
			return nil, 0, err
		}
		defer slice.Close()
		data, err := slice.ReadAll()
		return data, other.EndOffset(), err
	}
	cut := func(size int64) func(*vfs.Mem) error {
		return func(disk *vfs.Mem) error { return vfs.WriteFile(disk, path, content(t, disk, path)[:size], true) }
	}
	for name, harm := range map[string]func(*vfs.Mem) error{
		"emptied":            cut(0),
		"cut after a batch":  cut(size / int64(l.published.segments[2].base-second.base)),
		"cut within a batch": cut(size / 2),
		"deleted":            func(disk *vfs.Mem) error { return disk.Remove(path) },
	} {
		for _, finder := range []string{"reader", "scrubber", "truncation"} {
			disk := mem.Clone()
			must.NoError(t, harm(disk))
			m := openManager(t, testConfig(disk, testDir))
			l := openLog(t, m, movedConfig())
			if finder != "reader" {
				m.Scrub()
			} else if values, refused := readAround(t, l); len(refused) == 0 || !slices.Equal(values, without(want, refused)) {
				t.Fatalf("%s: %d of %d values, refused %v", name, len(values), len(want), refused)
			}
			damages := l.Damages()
			if len(damages) != 1 || !l.Repairer().Shortened(damages[0]) {
				t.Fatalf("%s, %s: damages %v", name, finder, damages)
			}
			if finder == "truncation" {
				if err := l.TruncateTo(damages[0].Next - 1); err != nil || l.EndOffset() != damages[0].First || len(l.Damages()) > 0 {
					t.Errorf("%s: truncated to %d, with %v: %v", name, l.EndOffset(), l.Damages(), err)
				}
				continue
			}
			if err := l.Repairer().Repair(damages[0], nil); !errors.Is(err, ErrOtherBatches) {
				t.Fatalf("%s: %v", name, err)
			}
			if err := l.Repairer().RepairSegment(damages[0], math.MaxInt64, read); err != nil || !slices.Equal(allValues(t, l), want) || l.Compacted() {
				t.Errorf("%s, %s: after the repair: %v", name, finder, err)
			}
		}
	}
}

// A power loss has kept another program's deletion of the old segments, and not the new leader epochs.
func TestOldLeaderEpochsAfterACrashAreNoLostBeginning(t *testing.T) {
	mem := vfs.NewMem()
	l := openLog(t, openManager(t, testConfig(mem, testDir)), movedConfig())
	grow(t, l, 40, "v")
	must.NoError(t, l.Flush())
	disk, first := mem.Clone(), l.published.segments[1].base
	err := vfs.WriteFile(disk, l.location.filePath(epochCheckpointName), encodeEpochs([]epochEntry{{l.EpochForOffset(0), 0}}), true)
	for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix} {
		err = errors.Join(err, disk.Remove(l.location.filePath(offsetName(0, suffix))))
	}
	must.NoError(t, errors.Join(err, disk.Remove(l.location.filePath(segmentListName))))
	if l = openLog(t, openManager(t, testConfig(disk, testDir)), movedConfig()); l.StartOffset() != first || len(l.Damages()) > 0 {
		t.Errorf("it starts at %d, not %d, with %v", l.StartOffset(), first, l.Damages())
	}
}

// The first start removes the traces of the deleted segment, so what it puts in their place has to be durable.
func TestALostBeginningOutlastsAPowerLoss(t *testing.T) {
	compacted := movedConfig()
	compacted.Compact, compacted.Delete = true, false
	for _, listed := range []bool{true, false} {
		t.Run("delete", func(t *testing.T) { loseBeginning(t, movedConfig(), listed) })
		t.Run("compact", func(t *testing.T) { loseBeginning(t, compacted, listed) })
	}
}

func loseBeginning(t *testing.T, config LogConfig, listed bool) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, config)
	grow(t, l, 40, "v")
	next := l.published.segments[1].base
	err := m.Close(true)
	if !listed {
		must.NoError(t, mem.Remove(l.location.filePath(segmentListName)))
	}
	for _, suffix := range []string{logSuffix, indexSuffix, timeIndexSuffix} {
		err = errors.Join(err, mem.Remove(l.location.filePath(offsetName(0, suffix))))
	}
	if err = errors.Join(err, mem.SyncDir(l.location.path())); err != nil {
		t.Fatal(err)
	}
	for start := range 3 {
		m := openManager(t, testConfig(mem, testDir))
		l := openLog(t, m, config)
		mem = mem.Crash(nil)
		m.Scrub()
		if found := l.Damages(); l.StartOffset() != 0 || len(found) != 1 || found[0].Next != next || !l.Repairer().IsLostBeginning(found[0]) {
			t.Fatalf("start %d: the log starts at %d, with %v", start, l.StartOffset(), found)
		}
	}
	if !config.Compact {
		return
	}
	m = openManager(t, testConfig(mem, testDir))
	l = openLog(t, m, config)
	nothingLeft := func(_, _ cluster.Offset) ([]byte, cluster.Offset, error) { return nil, l.EndOffset(), nil }
	must.NoError(t, errors.Join(l.Repairer().RepairSegment(l.Damages()[0], math.MaxInt64, nothingLeft), m.Close(true)))
	if found := openLog(t, openManager(t, testConfig(mem, testDir)), config).Damages(); len(found) > 0 {
		t.Errorf("after a repair from a compacted copy: %v", found)
	}
}

// stoppedWithSegments returns the disk of a log of several segments after a clean stop, the closed log, and its values.
func stoppedWithSegments(t *testing.T) (*vfs.Mem, *Log, []string) {
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, movedConfig())
	grow(t, l, 45, "v")
	values := allValues(t, l)
	must.NoError(t, m.Close(true))
	return mem, l, values
}

func TestAGapAboveTheRecoveryPointIsAHoleWhoeverWroteTheLog(t *testing.T) {
	mem, closed, want := stoppedWithSegments(t)
	segments, at := closed.published.segments, closed.location
	last := segments[len(segments)-1].base
	must.NoError(t, errors.Join(mem.Remove(segments[2].log.path()), mem.Remove(testDir+"/"+cleanShutdownName)))
	points := testDir + "/recovery-point-offset-checkpoint"
	for name, harm := range map[string]func(*vfs.Mem) error{
		"moved, with an older list": func(disk *vfs.Mem) error {
			older := segmentList{{0, segments[0].length()}}
			return errors.Join(disk.Remove(points), vfs.WriteFile(disk, at.filePath(segmentListName), older.encode(), true))
		},
		"our broker was killed": func(disk *vfs.Mem) error {
			return errors.Join(disk.Remove(at.filePath(segmentListName)), vfs.WriteFile(disk, points, []byte("0\n1\nsongs 0 0\n"), true))
		},
		"Apache's broker was killed": func(disk *vfs.Mem) error {
			return errors.Join(
				disk.Remove(at.filePath(segmentListName)),
				vfs.WriteFile(disk, points, []byte("0\n1\nsongs 0 0\n"), true),
				vfs.WriteFile(disk, at.filePath(offsetName(last, indexSuffix)), make([]byte, 4096), true),
				vfs.WriteFile(disk, at.filePath(offsetName(last, timeIndexSuffix)), make([]byte, 4092), true),
			)
		},
	} {
		disk := mem.Clone()
		must.NoError(t, harm(disk))
		for start := range 2 {
			l := openLog(t, openManager(t, testConfig(disk, testDir)), movedConfig())
			disk = disk.Clone()
			if found := l.Damages(); !l.LostTail() || len(found) != 1 || !found[0].IsHole() {
				t.Fatalf("%s, start %d: damages %v", name, start, found)
			}
			values, _ := readAround(t, l)
			if !slices.Equal(values, slices.Concat(want[:segments[2].base], want[segments[3].base:])) {
				t.Errorf("%s, start %d: %d of %d values", name, start, len(values), len(want))
			}
		}
	}
}

func TestACutFileHasAHoleWithAndWithoutTheList(t *testing.T) {
	mem, closed, _ := stoppedWithSegments(t)
	segments := closed.published.segments
	for _, s := range []*segment{segments[1], segments[len(segments)-1]} {
		data := content(t, mem, s.log.path())
		lastBatch := 0
		for batch, err := range record.All(data) {
			must.NoError(t, err)
			lastBatch = len(data) - len(batch)
		}
		longer := slices.Clone(data)
		longer[lastBatch+9] ^= 1
		for name, test := range map[string]struct {
			data []byte
			hole bool
		}{
			"cut in the records": {data[:len(data)-100], true},
			"cut in the header":  {data[:lastBatch+20], true},
			"a flipped length":   {longer, false},
		} {
			for _, listed := range []bool{true, false} {
				disk := mem.Clone()
				must.NoError(t, vfs.WriteFile(disk, s.log.path(), test.data, true))
				if !listed {
					must.NoError(t, disk.Remove(closed.location.filePath(segmentListName)))
				}
				l := openLog(t, openManager(t, testConfig(disk, testDir)), movedConfig())
				readAround(t, l)
				if found := l.Damages(); len(found) != 1 || found[0].IsHole() != test.hole {
					t.Errorf("segment %d, %s, listed %v: %v", s.base, name, listed, found)
				}
			}
		}
	}
}
