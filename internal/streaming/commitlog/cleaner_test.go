package commitlog

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

func keyed(t *testing.T, l *Log, timestamp int64, key, value string) {
	t.Helper()
	builder := record.NewBuilder(record.DefaultOptions())
	var bytes []byte
	if value != "" {
		bytes = []byte(value)
	}
	builder.Append(timestamp, []byte(key), bytes)
	batch, err := builder.Build()
	must.NoError(t, err)
	mustAppend(t, l, batch)
	l.SetHighWatermark(l.EndOffset())
}

// steppedCleaner opens logs that are compacted only when the test calls Compact.
func steppedCleaner(t *testing.T, fsys vfs.FS, at *clock) *Manager {
	t.Helper()
	config := testConfig(fsys, testDir)
	config.Stepped, config.Now, config.Compact = true, at.now, true
	return openManager(t, config)
}

func readFile(t *testing.T, fsys vfs.FS, path string) string {
	t.Helper()
	data, err := vfs.ReadFile(fsys, path)
	must.NoError(t, err)
	return string(data)
}

// A table of ten rows is updated a thousand times, and rows are deleted. The closed segments keep
// one record of each row. They keep nothing of deleted rows once delete.retention.ms has passed.
func TestCompaction(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(1_000_000)
	m := steppedCleaner(t, mem, now)
	l := openLog(t, m, smallSegments())
	for i := range 1000 {
		keyed(t, l, now.Load(), fmt.Sprint("row", i%10), fmt.Sprint(i))
	}
	keyed(t, l, now.Load(), "row3", "")
	for range 12 { // closes the segments before
		keyed(t, l, now.Load(), "last", "x")
	}
	m.Background() // flushes the closed segments
	m.Compact()
	want := func(deleted int) {
		t.Helper()
		segments, err := cleanableSegments(l)
		must.NoError(t, err)
		var rows []string
		for _, s := range segments {
			for batch, err := range s.Batches() {
				must.NoError(t, err)
				for r, err := range batch.Records(1000) {
					must.NoError(t, err)
					if key := string(r.Key); key != "last" {
						rows = append(rows, key+"="+string(r.Value))
					}
				}
			}
		}
		slices.Sort(rows)
		all := []string{"row0=990", "row1=991", "row2=992", "row3=", "row4=994", "row5=995", "row6=996", "row7=997", "row8=998", "row9=999"}
		if want := slices.Delete(all, 3, 3+deleted); !slices.Equal(rows, want) {
			t.Fatalf("rows %v, want %v", rows, want)
		}
	}
	want(0)
	segments, _ := cleanableSegments(l)
	clean := fmt.Sprintf("0\n1\nsongs 0 %d\n", segments[len(segments)-1].Next)
	if got := readFile(t, mem, testDir+"/"+cleanedName); got != clean {
		t.Errorf("the checkpoint says %q, want %q", got, clean)
	}

	// The horizon of the deletion is in the log, so it outlives the process.
	must.NoError(t, m.Close(true))
	m = steppedCleaner(t, mem, now)
	l = openLog(t, m, smallSegments())
	now.Add(DefaultLogConfig().Compaction.DeleteRetentionMs)
	for range 300 {
		keyed(t, l, now.Load(), "last", "x")
	}
	m.Background()
	m.Compact()
	want(1)
}

// When a log has more distinct keys than fit into memory, it is cleaned in several passes.
func TestCompactionWithFewBytesForKeys(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(1)
	m := steppedCleaner(t, mem, now)
	config := DefaultCleanerConfig()
	config.KeyMapBytes = 20 * 24
	m.SetCleaner(config)
	topic := smallSegments()
	topic.Compaction.MinDirtyRatio = 0
	l := openLog(t, m, topic)
	for i := range 400 {
		keyed(t, l, 1, fmt.Sprint("row", i%100), fmt.Sprint(i))
	}
	m.Background()
	m.Compact()
	segments, err := cleanableSegments(l)
	must.NoError(t, err)
	values := readValues(t, l, 0, segments[len(segments)-1].Next, 1000)
	if len(values) > 100 {
		t.Errorf("%d records of 100 rows are left", len(values))
	}
}

// A log that cannot be compacted is named in the log output, and the other logs are compacted.
func TestCompactionGoesOnWithOtherLogs(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(1)
	m := steppedCleaner(t, mem, now)
	var logs []*Log
	for partition := range int32(2) {
		l, err := m.GetOrCreate(cluster.TopicPartition{Topic: "songs", Partition: partition}, cluster.TopicID{1}, smallSegments(), true)
		must.NoError(t, err)
		for i := range 100 {
			keyed(t, l, 1, "row", fmt.Sprint(i))
		}
		logs = append(logs, l)
	}
	m.Background()
	must.NoError(t, m.Close(true))
	path := testDir + "/songs-0/" + offsetName(0, logSuffix)
	text := []byte(readFile(t, mem, path))
	text[100] ^= 1
	must.NoError(t, vfs.WriteFile(mem, path, text, true))
	var output strings.Builder
	config := testConfig(mem, testDir)
	config.Stepped, config.Now, config.Compact, config.Logger = true, now.now, true, slog.New(slog.NewTextHandler(&output, nil))
	m = openManager(t, config)
	for partition, l := range logs {
		reopened, err := m.GetOrCreate(l.location.tp, cluster.TopicID{1}, smallSegments(), true)
		must.NoError(t, err)
		reopened.SetHighWatermark(reopened.EndOffset())
		logs[partition] = reopened
	}
	m.Compact()
	if got := readValues(t, logs[1], 0, logs[1].EndOffset(), 1000); len(got) > 10 {
		t.Errorf("the sound log still has %d records", len(got))
	}
	if got := readValues(t, logs[0], 10, logs[0].EndOffset(), 1000); len(got) < 90 {
		t.Errorf("%d records are left behind the damage", len(got))
	}
	if !strings.Contains(output.String(), "cannot compact a log") || !strings.Contains(output.String(), "partition=0") {
		t.Errorf("nothing names the damaged log:\n%s", &output)
	}
}

// After a truncation, the records that replace the truncated ones count as dirty.
func TestTruncationLowersTheCleanedOffset(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(1)
	m := steppedCleaner(t, mem, now)
	l := openLog(t, m, smallSegments())
	for i := range 100 {
		keyed(t, l, 1, "row", fmt.Sprint(i))
	}
	m.Background()
	m.Compact()
	if cleaned, _ := l.location.dir().CleanedOffsets.Get(l.location.tp); cleaned < 50 {
		t.Fatalf("cleaned up to %d", cleaned)
	}
	must.NoError(t, l.TruncateTo(20))
	want := fmt.Sprintf("0\n1\nsongs 0 %d\n", l.EndOffset()) // where the last batch below 20 ends
	if got := readFile(t, mem, testDir+"/"+cleanedName); got != want {
		t.Errorf("the checkpoint says %q after a truncation to 20, not %q", got, want)
	}
}

// max.compaction.lag.ms closes the active segment and starts a cleaning, however little is dirty.
func TestMaxCompactionLag(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(1_000)
	m := steppedCleaner(t, mem, now)
	config := smallSegments()
	config.SegmentBytes, config.Compaction.MaxLagMs, config.Compaction.MinDirtyRatio = 1<<20, 60_000, 1
	l := openLog(t, m, config)
	for i := range 10 {
		keyed(t, l, now.Load(), "row", fmt.Sprint(i))
	}
	now.Add(70_000)
	keyed(t, l, now.Load(), "row", "new")
	m.Background()
	m.Compact()
	if got := readValues(t, l, 0, l.EndOffset(), 1000); !slices.Equal(got, []string{"9=9", "10=new"}) {
		t.Errorf("the log has %v", got)
	}
}

// nameAsApache gives deleted segments the names that they have if Apache's broker deleted them.
func nameAsApache(t *testing.T, fsys vfs.FS, dir string) {
	t.Helper()
	entries, err := fsys.List(dir)
	must.NoError(t, err)
	for _, entry := range entries {
		if name, ours := strings.CutSuffix(entry.Name(), droppedSuffix); ours {
			must.NoError(t, fsys.Rename(dir+"/"+entry.Name(), dir+"/"+name+deletedSuffix))
		}
	}
}

// Apache's broker may be killed long before its checkpoint shows that the compacted segments are
// durable. Recovery does not mistake their gaps for lost records: the cleaner's checkpoint, or the
// old segments that still exist, show that compaction made them.
func TestRecoveryOfACompactedLogKeepsAllRecords(t *testing.T) {
	for _, lost := range []string{recoveryPointName, cleanedName} {
		mem, now := vfs.NewMem(), newClock(1)
		m := steppedCleaner(t, mem, now)
		l := openLog(t, m, smallSegments())
		for i := range 100 {
			keyed(t, l, 1, fmt.Sprint("row", i%20), fmt.Sprint(i))
		}
		m.Background()
		m.Compact()
		want := readValues(t, l, 0, l.EndOffset(), 1000)
		killed := mem.Clone()
		for _, name := range []string{recoveryPointName, lost} {
			must.NoError(t, vfs.WriteFile(killed, testDir+"/"+name, []byte("0\n0\n"), true))
		}
		nameAsApache(t, killed, l.location.path())
		l = openLog(t, steppedCleaner(t, killed, now), smallSegments())
		if got := readValues(t, l, 0, l.EndOffset(), 1000); !slices.Equal(got, want) {
			t.Errorf("without %s %d records are left of %d", lost, len(got), len(want))
		}
	}
}

func TestAChangeOfThePolicyEndsAPlannedCompaction(t *testing.T) {
	now, config := newClock(1_000_000), smallSegments()
	m := steppedCleaner(t, vfs.NewMem(), now)
	l := openLog(t, m, config)
	for range 100 {
		keyed(t, l, now.Load(), "key", "value")
	}
	m.Background()
	planned, size := m.cleaner.due(slices.Values(m.All()), nil)[0], l.Size()
	planned.keyMapBytes = 1 << 20
	config.Delete, config.Compact = true, false
	l.SetConfig(config)
	if m.cleaner.clean(planned); l.Size() != size {
		t.Errorf("%d of %d bytes are left", l.Size(), size)
	}
}
