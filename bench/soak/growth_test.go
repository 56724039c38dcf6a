package main

import (
	"io"
	"testing"
)

func TestOnlyLastingGrowthIsALeak(t *testing.T) {
	for name, test := range map[string]struct {
		slacks func(round int) int
		passes bool
	}{
		"warm-up":    {func(round int) int { return min(round, warmUpRounds) }, true},
		"late peaks": {func(round int) int { return round % 2 * round }, true},
		"slow leak":  {func(round int) int { return round / 50 }, false},
	} {
		for i, gauge := range gauges {
			s := &survivor{samples: make([]sample, 240)}
			for round := range s.samples {
				s.samples[round][i] = float64(test.slacks(round)) * gauge.slack
			}
			if err := judge(io.Discard, []*survivor{s}); (err == nil) != test.passes {
				t.Errorf("%s of %s: the verdict is %v", name, gauge.metric, err)
			}
		}
	}
}
