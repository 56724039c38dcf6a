package commitlog

import (
	"slices"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// counting returns a stepped manager, and its count of one operation on the files with a name.
func counting(t *testing.T, fsys vfs.FS, counted vfs.Operation, name string) (m *Manager, count *int) {
	t.Helper()
	count = new(int)
	config := testConfig(vfs.WithFaults(fsys, func(op vfs.Operation, path string) error {
		if op == counted && strings.Contains(path, name) {
			*count++
		}
		return nil
	}), testDir)
	config.Stepped, config.RecoveryThreads = true, 1
	return openManager(t, config), count
}

func TestRecoveryOfManyAbortedTransactions(t *testing.T) {
	const count = 500
	fsys := vfs.NewMem()
	l := reopened(t, fsys)
	for i := range int32(count) {
		options := idempotent(7, 0, i)
		options.Transactional = true
		for origin, batch := range []record.Batch{Client: batchOf(t, options, 1, "x"), Coordinator: record.BuildMarker(record.Marker{Type: record.Abort}, 7, 0, 0, 1)} {
			if _, err := l.AppendLeader(batch, AppendOptions{LeaderEpoch: 1, Origin: Origin(origin)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	m, opens := counting(t, fsys.Clone(), vfs.OpOpen, txnIndexSuffix)
	if *opens > 10 {
		t.Errorf("the transaction index was opened %d times", *opens)
	}
	before, _ := l.AbortedTransactions(0, l.EndOffset())
	if after, err := m.All()[0].AbortedTransactions(0, l.EndOffset()); err != nil || len(after) != count || !slices.Equal(before, after) {
		t.Errorf("%d aborted transactions after the recovery: %v", len(after), err)
	}
}

// Most logs of a large failover write no checkpoint. All know their epochs after a kill.
func TestEpochsOfALargeFailover(t *testing.T) {
	fsys := vfs.NewMem()
	m, syncs := counting(t, fsys, vfs.OpSync, epochCheckpointName)
	for number := range int32(2 * newEpochsPerTick) {
		if _, err := m.GetOrCreate(cluster.TopicPartition{Topic: "t", Partition: number}, cluster.TopicID{1}, DefaultLogConfig(), true); err != nil {
			t.Fatal(err)
		}
	}
	for epoch := range cluster.LeaderEpoch(3) {
		for i, l := range m.All() {
			if _, err := l.AppendLeader(batchOf(t, record.DefaultOptions(), 1, "x"), AppendOptions{LeaderEpoch: epoch}); err != nil {
				t.Fatal(err)
			}
			if i%4 == int(epoch) { // so the logs have checkpoints of every age, or none
				must.NoError(t, l.Flush())
			}
		}
		*syncs = 0
		if m.Background(); *syncs == 0 || *syncs > newEpochsPerTick {
			t.Errorf("%d checkpoints in epoch %d", *syncs, epoch)
		}
	}
	killed := openManager(t, testConfig(fsys.Clone(), testDir))
	for _, l := range m.All() {
		if got := killed.Get(l.location.tp).epochs.list(); !slices.Equal(got, []epochEntry{{0, 0}, {1, 1}, {2, 2}}) {
			t.Errorf("%s has the epochs %v", l.location.tp, got)
		}
	}
}

// The work of every second does not visit the logs while nothing changes.
func TestIdleLogsAreNotVisited(t *testing.T) {
	now := time.Unix(1, 0)
	config := testConfig(vfs.NewMem(), testDir)
	config.Stepped, config.Now = true, func() time.Time { return now }
	m := openManager(t, config)
	l := openLog(t, m, DefaultLogConfig())
	mustAppend(t, l, batchOf(t, record.DefaultOptions(), 1, "x"))
	wait := func() {
		for range 2 {
			now = now.Add(testPeriods.HighWatermark)
			m.Background()
			m.Damaged()
		}
	}
	wait()
	trap := cluster.TopicPartition{Topic: "trap"}
	m.mu.ordered.Set(trap, &Log{}) // a visit panics
	wait()
	m.mu.ordered.Set(trap, nil)
	l.SetHighWatermark(1)
	if wait(); l.location.dir().HighWatermarks.OnDisk(l.location.tp) != 1 {
		t.Error("the high watermark has moved, and is not in the checkpoint")
	}
}
