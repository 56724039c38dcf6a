package leaders

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
)

func TestLeaderAsksABusyCoordinatorAgain(t *testing.T) {
	for busy, want := range map[int]*kerr.Error{0: nil, 3: nil, addAttempts: kerr.ConcurrentTransactions} {
		synctest.Test(t, func(t *testing.T) {
			runner := background.New()
			defer runner.Stop()
			began, asked := time.Now(), 0
			errs := untilAdded(runner, func() []*kerr.Error {
				if asked++; asked <= busy {
					return []*kerr.Error{kerr.ConcurrentTransactions}
				}
				return []*kerr.Error{nil}
			})
			if errs[0] != want || time.Since(began) > 200*time.Millisecond {
				t.Errorf("busy %d times: %v after %v", busy, errs[0], time.Since(began))
			}
		})
	}
}
