package commitlog

import (
	"errors"
	"math"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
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
