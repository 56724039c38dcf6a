package trial

import (
	"testing"
	"time"
)

func TestGap(t *testing.T) {
	var g Gap
	before := time.Now().Add(-time.Minute)
	g.Success(time.Now())
	g.Begin()
	if !g.Since(before) || g.Since(time.Now().Add(time.Minute)) {
		t.Error("Since is wrong")
	}
	g.last = g.last.Add(-time.Hour)
	if got := g.Longest(); got < time.Hour {
		t.Errorf("a gap that has lasted an hour counts as %v", got)
	}
	g.Success(time.Now())
	if got := g.Longest(); got < time.Hour {
		t.Errorf("a gap that lasted an hour counts as %v when it is over", got)
	}
}
