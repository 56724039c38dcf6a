package commitlog

import (
	"math/rand"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// Each week brings a leader epoch and a producer, and maybe a stop, a kill, a power loss or a wrong clock. A month after
// the last record, nothing is left of them.
func TestALogIsSmallAfterTenYears(t *testing.T) {
	longtest.Slow(t)
	const weeks = 520
	for _, compact := range []bool{false, true} {
		mem, now, random := vfs.NewMem(), newClock(someTime), rand.New(rand.NewSource(int64(longtest.Seed(t))))
		config := DefaultLogConfig()
		config.Compact, config.RetentionMs, config.SegmentMs = compact, 20*dayMs, dayMs
		m := steppedCleaner(t, mem, now)
		l := openLog(t, m, config)
		pass := func(days int) {
			for range days {
				m.Background()
				now.Add(dayMs)
			}
		}
		for week := range int64(weeks) {
			batch := batchOf(t, idempotent(week, 0, 0), now.Load(), "v")
			_, err := l.AppendLeader(batch, AppendOptions{LeaderEpoch: cluster.LeaderEpoch(week), NowMs: now.Load()})
			must.NoError(t, err)
			l.SetHighWatermark(l.EndOffset())
			pass(7)
			if kept := allValues(t, l); len(kept) > 3 { // before a power loss can undo deletions
				t.Fatalf("compact %t, week %d: retention has left %q", compact, week, kept)
			}
			switch event := random.Intn(6); event {
			case 0:
				right := m.config.Clocks
				m.config.Clocks = clusterAhead(-30 * 24 * time.Hour)
				now.Add(30 * dayMs)
				m.RunRetention()
				now.Add(-30 * dayMs)
				m.config.Clocks = right
			case 1, 2, 3:
				must.NoError(t, m.Close(event == 1))
				if event == 3 {
					mem = mem.Crash(random)
				}
				m = steppedCleaner(t, mem, now)
				l = openLog(t, m, config)
			}
			if kept := allValues(t, l); len(kept) == 0 || l.LostTail() || l.EndOffset() != cluster.Offset(week+1) {
				t.Fatalf("compact %t, week %d: records %q, damages %v", compact, week, kept, l.Damages())
			}
		}
		pass(30)
		const filesMax = 8 // a segment with its indexes and snapshot, two files of epochs, the topic id, offset-gaps
		if files := filesIn(t, mem, l); l.Size() > 0 || len(files) > filesMax || len(l.Epochs()) > 1 || len(l.Producers().List()) > 0 {
			t.Errorf("compact %t: files %v, epochs %v, producers %v", compact, files, l.Epochs(), l.Producers().List())
		}
	}
}
