package replication

import (
	"testing"
	"time"

	"understudy/internal/streaming/partition"
)

func TestALongSilenceStillCounts(t *testing.T) {
	var p fetchActivities
	p.fetched(2, 0)
	p.answered(2, 0, 0)
	for after, want := range map[time.Duration][2]bool{0: {false, false}, 2 * time.Second: {true, true}, time.Hour: {true, false}} {
		if silent, recently := p.anySilent(partition.Instant(after), time.Second); [2]bool{silent, recently} != want {
			t.Errorf("after %v: silent %v, recently %v", after, silent, recently)
		}
	}
}

func TestAFollowerOnASlowLinkIsNotSilent(t *testing.T) {
	for _, test := range []struct {
		took     time.Duration // the last MiB
		size     int           // of the response that is under way
		patience time.Duration
	}{
		{10 * time.Millisecond, 1 << 20, 1020 * time.Millisecond},
		{2 * time.Second, 1 << 20, 5 * time.Second},
		{2 * time.Second, 100, time.Second},
		{time.Minute, 1 << 20, time.Second + transferMax},
	} {
		var p fetchActivities
		sentAt := partition.Instant(test.took)
		p.fetched(2, 0)
		p.answered(2, 0, 1<<20)
		p.fetched(2, sentAt)
		p.answered(2, sentAt, test.size)
		if end := sentAt.Add(test.patience); p.silent(2, end.Add(-time.Millisecond), time.Second) || !p.silent(2, end.Add(time.Millisecond), time.Second) {
			t.Errorf("%+v: the silence begins at another time", test)
		}
	}
}
