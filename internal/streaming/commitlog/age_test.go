package commitlog

import (
	"slices"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

const (
	dayMs    = 24 * hourMs
	someTime = 1000 * dayMs
)

// closeSegment makes all records committed and cleanable.
func closeSegment(t *testing.T, l *Log) {
	t.Helper()
	l.SetHighWatermark(l.EndOffset())
	must.NoError(t, l.closeActiveSegment())
	must.NoError(t, l.Flush())
}

func TestADoubtedClockDeletesNothingByAge(t *testing.T) {
	now, trusted := newClock(someTime), true
	m := steppedCleaner(t, vfs.NewMem(), now)
	m.config.ClockTrusted = func(time.Time) bool { return trusted }
	config := DefaultLogConfig()
	config.Compact = true
	l := openLog(t, m, config)
	keyed(t, l, someTime, "deleted", "")
	must.NoError(t, m.CompactNow(t.Context(), l))
	mustAppend(t, l, batchOf(t, idempotent(7, 0, 0), someTime, "v"))
	closeSegment(t, l)
	m.Background()
	for _, want := range [][]string{{"0=", "1=v"}, nil} {
		trusted = want == nil
		now.Add(30 * dayMs)
		must.NoError(t, m.CompactNow(t.Context(), l))
		m.Background()
		if got := allValues(t, l); !slices.Equal(got, want) || l.Producers().Knows(7) == trusted {
			t.Errorf("trusted %t: records %q, producers %v", trusted, got, l.Producers().List())
		}
	}
}

func TestAStartMakesNoProducerYounger(t *testing.T) {
	mem, now := vfs.NewMem(), newClock(someTime)
	for day := range int64(5) {
		m := steppedCleaner(t, mem, now)
		l := openLog(t, m, DefaultLogConfig())
		l.producers.table.Expire(now.Load()+60_000, dayMs)
		if day > 0 && !l.Producers().Knows(day-1) {
			t.Errorf("day %d: no time for retries", day)
		}
		_, err := l.AppendLeader(batchOf(t, idempotent(day, 0, 0), 5, "an old record"), AppendOptions{LeaderEpoch: 1, NowMs: now.Load()})
		must.NoError(t, err)
		m.Background()
		now.Add(8 * hourMs)
		m.Background()
		if known := l.Producers().List(); len(known) != 1 || known[0].ProducerID != day {
			t.Errorf("day %d: %v", day, known)
		}
		must.NoError(t, m.Close(day%2 == 0))
		now.Add(16 * hourMs)
	}
}
