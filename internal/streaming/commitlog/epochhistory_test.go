package commitlog

import (
	"errors"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// The log has two records in each of the epochs 2, 4, 6 and so on, and deletes them in steps.
func TestEpochHistory(t *testing.T) {
	const epochs, forgotten = historyMax + 3, 3
	mem := vfs.NewMem()
	m := openManager(t, testConfig(mem, testDir))
	l := openLog(t, m, movedConfig())
	for offset := range cluster.Offset(2 * epochs) {
		batch := batchOf(t, record.DefaultOptions(), 5, "v")
		batch.SetBaseOffset(offset)
		batch.SetLeaderEpoch(cluster.LeaderEpoch(2 + offset/2*2))
		if _, err := l.AppendFollower(batch); err != nil {
			t.Fatal(err)
		}
	}
	for _, start := range []cluster.Offset{1, 2, 7, 2*epochs - 1} {
		must.NoError(t, l.AdvanceStart(start))
	}
	start, path := l.StartOffset(), l.location.filePath(epochHistoryName)
	check := func(when string, l *Log, known bool) {
		t.Helper()
		for asked := range cluster.LeaderEpoch(2 * epochs) {
			want, wantEnd := asked, l.StartOffset()
			if known {
				want, wantEnd = asked/2*2, cluster.Offset(asked/2*2)
			}
			if known && want <= 2*forgotten {
				want, wantEnd = asked, 2*forgotten
			}
			if got, end := l.EndOffsetInHistory(asked); got != want || end != wantEnd {
				t.Fatalf("%s: epoch %d is found as %d and ends at %d, want %d and %d", when, asked, got, end, want, wantEnd)
			}
		}
	}
	check("running", l, true)
	must.NoError(t, m.Close(true))
	restarted := func(change func(disk *vfs.Mem) error) *Log {
		disk := mem.Crash(nil)
		must.NoError(t, change(disk))
		return openLog(t, openManager(t, testConfig(disk, testDir)), movedConfig())
	}
	check("damaged", restarted(func(disk *vfs.Mem) error {
		data := content(t, disk, path)
		data[len(data)/2] ^= 1
		return vfs.WriteFile(disk, path, data, true)
	}), false)
	check("another program has deleted records", restarted(func(disk *vfs.Mem) error {
		other := disk.Clone()
		l := openLog(t, openManager(t, testConfig(other, testDir)), movedConfig())
		l.epochs.cutHistory(start - 4)
		err := l.checker.writeHistory()
		return errors.Join(err, vfs.WriteFile(disk, path, content(t, other, path), true))
	}), false)
	l = restarted(func(*vfs.Mem) error { return nil })
	check("restarted", l, true)
	if err := l.TruncateFullyAndStartAt(start); err != nil || len(l.History().Epochs) > 0 {
		t.Errorf("after a full truncation: %v, %v", l.History(), err)
	}
}
