package commitlog

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/record"
)

func openTiered(t *testing.T, fsys vfs.FS) *Log {
	t.Helper()
	config, topic := testConfig(fsys, testDir), smallSegments()
	config.Tiered, config.Stepped, topic.Tiered, topic.LocalRetentionBytes = func(string) bool { return true }, true, true, 0
	topic.Delete, topic.Compact = true, false
	return openLog(t, openManager(t, config), topic)
}

func TestRemoteRecordsStayAbortedWithoutTheLocalIndexesOrSnapshots(t *testing.T) {
	spanning := 0
	for seed := range uint64(10) {
		h := newHistory(t, rand.New(rand.NewPCG(seed, 0)), true)
		l := openTiered(t, h.disk)
		l.SetHighWatermark(h.end)
		must.NoError(t, l.DropCopied(h.end/2, l.EpochForOffset(h.end/2-1)))
		start := l.LocalStartOffset()
		want, err := l.LocalAborts(start, start, start)
		must.NoError(t, err)
		spanning += len(want)
		for _, suffix := range []string{".txnindex", snapshotSuffix} {
			disk := h.disk.Clone()
			removeBySuffix(t, disk, l.Path(), suffix)
			if got, err := openTiered(t, disk).LocalAborts(start, start, start); err != nil || !slices.Equal(got, want) {
				t.Errorf("seed %d without %s: %v, %v; want %v", seed, suffix, got, err, want)
			}
		}
	}
	if spanning == 0 {
		t.Error("no transaction spans both tiers")
	}
}

func TestATieredLogThatBeginsAnewClaimsNoRemoteRecordsAfterACrash(t *testing.T) {
	mem := vfs.NewMem()
	var crashes []*vfs.Mem
	l := openTiered(t, vfs.WithFaults(mem, func(vfs.Operation, string) error {
		crashes = append(crashes, mem.Clone(), mem.Crash(nil))
		return nil
	}))
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "old"))
	must.NoError(t, l.Flush())
	crashes = nil
	must.NoError(t, l.TruncateFullyAndStartAt(92))
	must.NoError(t, l.location.dir().StartOffsets.Write(true))
	for i, disk := range append(crashes, mem.Clone()) {
		if l := openTiered(t, disk); l.HasRemote() {
			t.Errorf("crash %d: the log starts at %d, and its segments at %d", i, l.StartOffset(), l.LocalStartOffset())
		}
	}
}

func TestDamageThatMayHideAMarkerGoesOnlyWithItsRecords(t *testing.T) {
	h := newHistory(t, rand.New(rand.NewPCG(1, 0)), true)
	folder := openTiered(t, h.disk.Clone()).Path()
	removeBySuffix(t, h.disk, folder, snapshotSuffix)
	first := filepath.Join(folder, offsetName(0, logSuffix))
	data, err := vfs.ReadFile(h.disk, first)
	must.NoError(t, err)
	clear(data[len(data)-100:])
	must.NoError(t, vfs.WriteFile(h.disk, first, data, true))
	l := openTiered(t, h.disk)
	l.SetHighWatermark(h.end)
	if err := l.DropCopied(h.end/2, l.EpochForOffset(h.end/2-1)); err == nil || l.HasRemote() || l.LastStableOffset() == h.end {
		t.Fatalf("before a repair: %v, local start %d, last stable offset %d", err, l.LocalStartOffset(), l.LastStableOffset())
	}
	must.NoError(t, l.AdvanceStart(h.end/2))
	must.NoError(t, l.deleteOld(1))
	if got := l.LastStableOffset(); got != h.end {
		t.Errorf("without the damaged segment, the last stable offset is %d, want %d", got, h.end)
	}
}

func removeBySuffix(t *testing.T, disk vfs.FS, folder, suffix string) {
	t.Helper()
	files, err := disk.List(folder)
	must.NoError(t, err)
	for _, file := range files {
		if strings.HasSuffix(file.Name(), suffix) {
			must.NoError(t, disk.Remove(filepath.Join(folder, file.Name())))
		}
	}
}
