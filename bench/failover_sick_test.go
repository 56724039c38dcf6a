package main

import (
	"testing"
	"time"
)

func TestTheP99OfASickness(t *testing.T) {
	began := time.Unix(0, 0)
	for want, waits := range map[string][3]time.Duration{ // of a record before the measured time, and of the first two in it
		"10.0":      {time.Minute, time.Minute, 10 * time.Millisecond},
		"2000.0":    {0, 3 * time.Second, 2 * time.Second},
		"> 21000.0": {0, time.Minute, time.Minute},
	} {
		round := &sickRound{began: began, healed: began.Add(sickUntil + sickGoal)}
		add := func(age, wait time.Duration) {
			round.acks = append(round.acks, acknowledgement{began.Add(age), began.Add(age + wait)})
		}
		add(sickFrom-time.Second, waits[0])
		add(sickFrom, waits[1])
		add(sickFrom, waits[2])
		for range 98 {
			add(sickFrom, 10*time.Millisecond)
		}
		if got := round.p99(); got != want {
			t.Errorf("%v: %s, not %s", waits, got, want)
		}
	}
}
