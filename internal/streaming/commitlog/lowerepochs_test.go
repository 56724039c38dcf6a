package commitlog

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// TestLowerEpochsAreNoDamage writes a log whose leader epochs decrease, because ZooKeeper's data
// went back in time. All records stay readable: in this process, after a clean stop, and after the
// process was killed. So do those of a log from Apache's broker, which has no mark for this, and
// whose checkpoint names a wrong epoch for some batches.
func TestLowerEpochsAreNoDamage(t *testing.T) {
	for _, epochs := range [][]cluster.LeaderEpoch{
		{0, 0, 2, 4, 2, 2, 3}, {0, 0, 2, 4, 0, 0}, {4, 4, 2, 4, 4}, {5, 1, 2, 7, 3}, {0, 2, 4, 2},
	} {
		for _, leads := range []bool{true, false} {
			mem := vfs.NewMem()
			m := openManager(t, testConfig(mem, testDir))
			l := openLog(t, m, damageConfig())
			for i, epoch := range epochs {
				batch := batchOf(t, record.DefaultOptions(), int64(1000+i), fmt.Sprintf("value %d", i))
				if leads {
					must.NoError(t, l.AssignEpoch(epoch, l.EndOffset()))
					if _, err := l.AppendLeader(batch, AppendOptions{LeaderEpoch: epoch, NowMs: 1}); err != nil {
						t.Fatal(err)
					}
					continue
				}
				batch.SetBaseOffset(l.EndOffset())
				batch.SetLeaderEpoch(epoch)
				if _, err := l.AppendFollower(batch); err != nil {
					t.Fatal(err)
				}
			}
			want := readValues(t, l, 0, l.EndOffset(), 1<<20)
			check := func(when string, fsys *vfs.Mem) {
				t.Helper()
				l := openManager(t, testConfig(fsys, testDir)).Get(testPartition)
				if got, refused := readAround(t, l); !slices.Equal(got, want) || len(refused) > 0 || len(l.Damages()) > 0 {
					t.Errorf("%v, leading %v, %s: read %v, refused %v, damages %v", epochs, leads, when, got, refused, l.Damages())
				}
				if latest := l.LatestEpoch(); latest != epochs[len(epochs)-1] {
					t.Errorf("%v, leading %v, %s: the latest epoch is %d", epochs, leads, when, latest)
				}
			}
			check("killed", mem.Clone())
			must.NoError(t, m.Close(true))
			check("stopped", mem.Clone())

			dir := filepath.Join(testDir, testPartition.String())
			must.NoError(t, mem.Remove(filepath.Join(dir, lowerEpochsName)))
			check("from Apache's broker", mem.Clone())
			must.NoError(t, mem.Remove(filepath.Join(testDir, cleanShutdownName)))
			check("from Apache's broker, which was killed", mem.Clone())
		}
	}
}
