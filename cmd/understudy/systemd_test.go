package main

import (
	"testing"
	"time"
)

func TestWatchdogInterval(t *testing.T) {
	for _, c := range []struct {
		microseconds, pid string
		want              time.Duration
	}{
		{"", "", 0}, {"soon", "", 0}, {"0", "7", 0}, {"2000000", "8", 0}, {"18446744073709551615", "7", 0},
		{"2000000", "7", 250 * time.Millisecond}, {"2000000", "", 250 * time.Millisecond},
	} {
		environment := map[string]string{"WATCHDOG_USEC": c.microseconds, "WATCHDOG_PID": c.pid}
		if got := watchdogInterval(func(name string) string { return environment[name] }, 7); got != c.want {
			t.Errorf("%v: %v, want %v", environment, got, c.want)
		}
	}
}
