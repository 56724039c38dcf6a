package zkmode

import (
	"testing"
	"time"
)

func TestOneWrongClockNeitherDeletesNorStopsRetention(t *testing.T) {
	const month = 30 * 24 * time.Hour
	right := time.UnixMilli(1_800_000_000_000)
	if !new(Clock).Earliest(right).IsZero() {
		t.Error("a time without a reading")
	}
	for name, test := range map[string]struct {
		own, ensemble, want time.Duration
		others              []time.Duration
		wasTrusted          bool // with the right time
		shared              bool
	}{
		"close":                            {own: 9 * time.Minute, others: []time.Duration{-clockRenewal, -clockRenewal}},
		"the ensemble is minutes ahead":    {ensemble: 11 * time.Minute, want: -11 * time.Minute},
		"ahead":                            {own: month, want: month},
		"behind":                           {own: -month, want: -month, others: []time.Duration{0, 0}},
		"the ensemble is ahead":            {ensemble: month, others: []time.Duration{0, 0}},
		"its machine is behind":            {ensemble: -month, others: []time.Duration{0, -month}},
		"it jumps next to one broker":      {ensemble: -month, wasTrusted: true},
		"it jumps with the other broker":   {ensemble: month, wasTrusted: true, others: []time.Duration{month}},
		"it jumps with this one of two":    {own: month, ensemble: month, want: month, wasTrusted: true, others: []time.Duration{0}},
		"all brokers jump":                 {own: month, want: month, wasTrusted: true, others: []time.Duration{month, month}},
		"the only machine jumps":           {own: month, ensemble: month, wasTrusted: true},
		"all others are set back":          {ensemble: -month, want: month, wasTrusted: true, others: []time.Duration{-month, -month}},
		"ahead as one of two":              {own: month, want: month, others: []time.Duration{0}},
		"ahead with the ensemble":          {own: month, ensemble: month, want: month, others: []time.Duration{0, 0}},
		"another broker is behind":         {wasTrusted: true, others: []time.Duration{-month}},
		"one of two boots ahead":           {own: month, ensemble: month, want: month, others: []time.Duration{0}},
		"it starts among Apache's brokers": {shared: true},
		"most have moved on":               {own: month, ensemble: month, others: []time.Duration{month, 0}},
	} {
		var others []int64
		for _, offset := range test.others {
			others = append(others, right.Add(offset).UnixMilli())
		}
		var c Clock
		now := right.Add(test.own)
		if test.wasTrusted {
			c.last.Store(&clockReading{at: now, steady: right})
		}
		for range 2 {
			c.last.Store(readClocks(c.last.Load(), now, clockWitnesses{right.Add(test.ensemble).UnixMilli(), others, test.shared, false}))
			later := now.Add(time.Hour)
			own, ensemble := c.Offsets(later)
			earliest, latest := c.Span(later)
			if !earliest.Equal(later.Add(-max(test.want, 0))) || !latest.Equal(later.Add(-min(test.want, 0))) {
				t.Errorf("%s: at %v, the clocks span %v to %v", name, later, earliest, latest)
			}
			if own != test.want || (own-ensemble).Round(time.Hour) != (test.own-test.ensemble).Round(time.Hour) {
				t.Errorf("%s: off by %v, want %v; the ensemble by %v", name, own, test.want, ensemble)
			}
		}
	}
}

func TestTheFirstBrokerOfSeveralWaitsForAnotherClock(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	alone := clockWitnesses{ensembleMs: now.UnixMilli(), shared: true, awaited: true}
	joined := alone
	joined.othersMs = []int64{now.UnixMilli()}
	var last *clockReading
	for step, w := range []clockWitnesses{alone, alone, joined, alone} {
		last = readClocks(last, now, w)
		if _, known := last.second(now); known != (step >= 2) {
			t.Errorf("step %d: %+v", step, last)
		}
	}
}

func TestAJumpWithoutAWitnessCountsAfterAnHour(t *testing.T) {
	jump := time.UnixMilli(1_800_000_000_000)
	var c Clock
	c.last.Store(&clockReading{at: jump, steady: jump.Add(-2 * time.Hour)})
	for _, minutes := range []int{0, 2, 59, 60, 61} {
		now := jump.Add(time.Duration(minutes) * time.Minute)
		c.last.Store(readClocks(c.last.Load(), now, clockWitnesses{ensembleMs: now.UnixMilli(), shared: true}))
		own, ensemble := c.Offsets(now)
		want := now
		if minutes < 60 {
			want = now.Add(-2 * time.Hour)
		}
		if !c.Earliest(now).Equal(want) || c.Waits() != (0 < minutes && minutes < 60) || own != 0 || ensemble != 0 {
			t.Errorf("after %d minutes: %+v", minutes, c.last.Load())
		}
	}
}
