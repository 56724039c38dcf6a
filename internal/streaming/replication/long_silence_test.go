package replication

import (
	"testing"
	"time"

	"understudy/internal/streaming/partition"
)

func TestALongSilenceStillCounts(t *testing.T) {
	var p fetchActivities
	p.fetched(2, 0)
	p.answered(2, 0)
	for after, want := range map[time.Duration][2]bool{0: {false, false}, 2 * time.Second: {true, true}, time.Hour: {true, false}} {
		if silent, recently := p.anySilent(partition.Instant(after), time.Second); [2]bool{silent, recently} != want {
			t.Errorf("after %v: silent %v, recently %v", after, silent, recently)
		}
	}
}
