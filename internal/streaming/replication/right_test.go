package replication

import (
	"testing"
	"time"

	"understudy/internal/streaming/partition"
)

func TestShortPausesOnlyDelayTheCheckOfTheFollowersLag(t *testing.T) {
	const lagTime = 30 * time.Second
	now := partition.Instant(14 * time.Second)
	for pause, want := range map[time.Duration]partition.Instant{time.Second: partition.Instant(time.Second), lagTime / 4: now} {
		var state tickState
		if state.excusePause(now, pause, lagTime); state.lastISRCheck != want {
			t.Errorf("after a pause of %v, the last check counts from %v, want %v", pause, state.lastISRCheck, want)
		}
	}
}
