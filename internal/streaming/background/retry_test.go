package background

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
)

func TestPausesGrowUntilTheNextSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		retry := Retry{First: 5 * time.Millisecond, Last: 30 * time.Millisecond}
		var pauses []time.Duration
		attempt := func() {
			begun := time.Now()
			must.NoError(t, retry.Wait(t.Context()))
			pauses = append(pauses, time.Since(begun)/time.Millisecond)
		}
		for range 5 {
			attempt()
		}
		retry.Succeeded()
		attempt()
		if want := []time.Duration{5, 10, 20, 30, 30, 5}; !slices.Equal(pauses, want) {
			t.Errorf("pauses of %d ms, want %d", pauses, want)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := retry.Wait(ended); !errors.Is(err, context.Canceled) {
			t.Errorf("after the end of its context: %v", err)
		}
	})
}
