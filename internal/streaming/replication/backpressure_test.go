package replication

import (
	"testing"
	"time"
)

func TestALargeWriterDoesNotPauseItsFetcher(t *testing.T) {
	m := newTestCluster(t, 1, nil).brokers[1].manager
	for _, test := range []struct {
		pause, ofFetcher time.Duration
		delayed          int
	}{
		{0, 0, 0},
		{diskPauseMin, diskPauseMin, 0},
		{diskPauseMax, 0, 1},
		{3 * diskPauseMax, 2 * diskPauseMax, 1},
	} {
		f := &fetcher{m: m}
		if rest := f.slowPartition(&fetchState{}, test.pause); rest != test.ofFetcher || len(f.delayed) != test.delayed {
			t.Errorf("of %v, the fetcher pauses %v, with %d partitions delayed", test.pause, rest, len(f.delayed))
		}
	}
}
