package engine

import "testing"

func TestEarlyEndsHaveLimits(t *testing.T) {
	for _, test := range []struct {
		limits   map[string]int
		excesses int
	}{
		{map[string]int{"tenth": 100, "first": 0}, 0},
		{map[string]int{"tenth": 50, "first": 0}, 1},
		{map[string]int{"tenth": 100}, 1},
	} {
		world := World{EarlyEnds: test.limits, Draw: func(uint64, float64) []Action { return nil }, Live: func(r *Run) {
			if r.Seed == 1 {
				r.Stop("first")
			}
			if r.Seed%10 == 0 {
				r.Stop("tenth")
			}
		}}
		if report := world.Many(1, 100, 1, 1, true); len(report.Excesses) != test.excesses || len(report.Failures) > 0 {
			t.Errorf("limits %v: %q, %q", test.limits, report.Excesses, report.Failures)
		}
	}
}
