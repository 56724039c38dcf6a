package commitlog

import (
	"math/rand/v2"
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
		files, err := h.disk.List(l.Path())
		must.NoError(t, err)
		for _, suffix := range []string{".txnindex", snapshotSuffix} {
			disk := h.disk.Clone()
			for _, file := range files {
				if strings.HasSuffix(file.Name(), suffix) {
					must.NoError(t, disk.Remove(l.location.filePath(file.Name())))
				}
			}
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
