package commitlog

import (
	"fmt"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

func TestSnapshotsKeepOnlyTransactionsAfterTheLastProducer(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(someTime)
	m := steppedCleaner(t, mem, now)
	l := openLog(t, m, DefaultLogConfig())
	add := func(batch record.Batch) {
		_, err := l.AppendLeader(batch, AppendOptions{LeaderEpoch: 1, NowMs: now.Load(), Origin: Coordinator})
		must.NoError(t, err)
		closeSegment(t, l)
	}
	expectAfter := func(hours int64, want string) {
		t.Helper()
		now.Add(hours * hourMs)
		m.Background()
		var counts []int
		for _, offset := range l.producers.snapshots {
			var table producers.Table
			must.NoError(t, table.Restore([]byte(readFile(t, mem, l.location.filePath(offsetName(offset, snapshotSuffix)))), 0))
			counts = append(counts, len(table.List()))
		}
		if fmt.Sprint(counts) != want {
			t.Errorf("the snapshots have %v producers, not %s", counts, want)
		}
	}
	transactional := idempotent(2, 0, 0)
	transactional.Transactional = true
	add(batchOf(t, idempotent(1, 0, 0), now.Load(), "plain"))
	add(batchOf(t, transactional, now.Load(), "aborted"))
	expectAfter(0, "[1 2]")
	expectAfter(25, "[1 2]")
	add(record.BuildMarker(record.Marker{Type: record.Abort}, 2, 0, -1, now.Load()))
	expectAfter(23, "[1 2 1]")
	expectAfter(2, "[0 1 0]")

	must.NoError(t, m.Close(true))
	if known := openLog(t, steppedCleaner(t, mem, now), DefaultLogConfig()).Producers().List(); len(known) > 0 {
		t.Errorf("a start brings back %v", known)
	}
}
