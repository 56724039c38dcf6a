package rig

import (
	"testing"
	"time"
)

func TestStallsAreLateWakeUps(t *testing.T) {
	var s Stalls
	for _, ms := range [][2]int64{{0, 310}, {310, 325}, {325, 385}, {385, 495}} {
		s.note(time.UnixMilli(ms[0]), time.UnixMilli(ms[1]))
	}
	for since, want := range map[int64]Stalled{
		0:   {450 * time.Millisecond, 300 * time.Millisecond},
		320: {150 * time.Millisecond, 100 * time.Millisecond},
		500: {},
	} {
		if got := s.Since(time.UnixMilli(since)); got != want {
			t.Errorf("since %d ms: got %+v, want %+v", since, got, want)
		}
	}
}
