package commitlog

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// copyShape appends a batch at each offset, as a follower of a compacted log does. The shape has r
// for a batch with a record, e for one without, and a space for a missing offset.
func copyShape(t *testing.T, l *Log, shape string) (values []string) {
	t.Helper()
	for i, kind := range shape {
		offset := cluster.Offset(i)
		batch := batchOf(t, idempotent(int64(i), 0, 0), 1, fmt.Sprint("v", offset))
		batch.SetBaseOffset(offset)
		batch.SetLeaderEpoch(1)
		switch kind {
		case ' ':
			continue
		case 'e':
			var err error
			if batch, err = batch.Clean(1000, func(record.Record) bool { return false }, 0); err != nil {
				t.Fatal(err)
			}
		default:
			values = append(values, fmt.Sprintf("%d=v%d", offset, offset))
		}
		if _, err := l.AppendFollower(batch); err != nil {
			t.Fatal(err)
		}
	}
	return values
}

// Consumers get all records, and no batch without records. Where the log ends with such batches, a
// last one leads them to the end.
func TestConsumersGetNoEmptyBatches(t *testing.T) {
	for _, shape := range []string{"eerer", "rere", "reerr  err e", "eee", "  e", "r", "rrrrrrrrrrrrrrreerrrrrrrrrre", "e r", "ee "} {
		for _, maxBytes := range []int{1, 200, 300, 1 << 20} {
			l := openLog(t, openManager(t, testConfig(vfs.NewMem(), testDir)), smallSegments())
			want := copyShape(t, l, shape)
			var got []string
			end, bridges := l.EndOffset(), 0
			for at := cluster.Offset(0); at < end; {
				slice, err := waiting(l).ReadRecords(at, maxBytes, end, true)
				must.NoError(t, err)
				data, err := slice.ReadAll()
				must.NoError(t, err)
				var sent bytes.Buffer
				if _, err := slice.copyTo(&sent, 0); err != nil || !bytes.Equal(sent.Bytes(), data) {
					t.Fatalf("%q: sent %d bytes of %d, %v", shape, sent.Len(), len(data), err)
				}
				if slice.IsBridge() {
					bridges++
				}
				next := at
				for batch, err := range record.All(data) {
					if err == nil {
						err = batch.Check()
					}
					must.NoError(t, err)
					if batch.Count() == 0 && !slice.IsBridge() {
						t.Errorf("%q: a batch without records at %d", shape, batch.BaseOffset())
					}
					for r, err := range batch.Records(1000) {
						must.NoError(t, err)
						if r.Offset >= at {
							got = append(got, fmt.Sprintf("%d=%s", r.Offset, r.Value))
						}
					}
					next = batch.NextOffset()
				}
				if next <= at {
					t.Fatalf("%q: no progress at %d with %d bytes", shape, at, maxBytes)
				}
				at = next
				_ = slice.Close()
			}
			if !slices.Equal(got, want) {
				t.Errorf("%q with %d bytes: got %v, want %v", shape, maxBytes, got, want)
			}
			if last := shape[end-1] == 'r'; last != (bridges == 0) || bridges > 1 {
				t.Errorf("%q: led to the end %d times", shape, bridges)
			}
		}
	}
}

// Compaction leaves the batches that Apache's broker would leave: without records only the last of
// an active producer. A follower still gets over the gap that the others leave.
func TestCompactionLeavesNoOtherEmptyBatches(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(1)
	m := steppedCleaner(t, mem, now)
	l := openLog(t, m, smallSegments())
	for i := range 60 {
		keyed(t, l, 1, "row", fmt.Sprint(i))
	}
	m.Background()
	m.Compact()
	segments, err := cleanableSegments(l)
	must.NoError(t, err)
	for _, s := range segments {
		for batch, err := range record.All([]byte(readFile(t, mem, s.segment.log.path()))) {
			if err != nil || batch.Count() == 0 {
				t.Errorf("a batch without records at %d, %v", batch.BaseOffset(), err)
			}
		}
	}
	slice, err := l.Read(3, 1000, 30, true)
	must.NoError(t, err)
	defer slice.Close()
	if data, err := slice.ReadAll(); err != nil || slice.NextOffset() != 30 || record.Batch(data).NextOffset() != 30 {
		t.Errorf("a follower at offset 3 does not get to 30: %d bytes, %v", len(data), err)
	}
}
