package patience

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheLimitOfAProcessThatRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, limit := range []time.Duration{0, time.Millisecond, time.Minute + time.Millisecond} {
			began := time.Now()
			ctx, cancel := WithTimeout(t.Context(), limit)
			<-ctx.Done()
			cancel()
			if waited := time.Since(began); waited != limit || !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
				t.Errorf("a limit of %v ends after %v with %v", limit, waited, context.Cause(ctx))
			}
		}
	})
}
