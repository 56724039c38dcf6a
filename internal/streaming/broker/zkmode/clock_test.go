package zkmode

import (
	"testing"
	"time"
)

func TestAClockNeedsTheEnsembleAndMostBrokers(t *testing.T) {
	const month = 30 * 24 * time.Hour
	right := time.UnixMilli(1_800_000_000_000)
	if new(Clock).Trusted(right) {
		t.Error("trusted without a reading")
	}
	for name, test := range map[string]struct {
		own, ensemble, want time.Duration
		others              []time.Duration
	}{
		"close":                    {own: 9 * time.Minute, others: []time.Duration{-clockRenewal, -clockRenewal}},
		"ahead":                    {own: month, want: month},
		"behind":                   {own: -month, want: -month, others: []time.Duration{0, 0}},
		"the ensemble is ahead":    {ensemble: month, want: -month, others: []time.Duration{0, 0}},
		"ahead with the ensemble":  {own: month, ensemble: month, want: month, others: []time.Duration{0, 0}},
		"another broker is behind": {others: []time.Duration{-month}},
		"most have moved on":       {own: month, ensemble: month, others: []time.Duration{month, 0}},
	} {
		var others []int64
		for _, offset := range test.others {
			others = append(others, right.Add(offset).UnixMilli())
		}
		var c Clock
		c.last.Store(readClocks(right.Add(test.own), right.Add(test.ensemble).UnixMilli(), others))
		later := right.Add(test.own + time.Hour)
		if c.Offset(later) != test.want || c.Trusted(later) != (test.want == 0) {
			t.Errorf("%s: off by %v, want %v", name, c.Offset(later), test.want)
		}
	}
}
