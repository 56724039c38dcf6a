package zkmode

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/background"
)

func TestALoginPrefersTheEnsembleAndDoesNotNeedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stored, answering := map[string]string{"alice": "a", "bob": "b", "carol": "c", "dave": "d"}, make(chan struct{})
		close(answering)
		c := &credentials[string]{
			broker: &Broker{Runner: background.New(), Running: t.Context()}, inUse: true,
			readAll: func(context.Context) (map[string]string, error) { return maps.Clone(stored), nil },
			readOne: func(ctx context.Context, name string) (string, error) {
				select {
				case <-answering:
					return stored[name], nil
				case <-ctx.Done():
					return "", ctx.Err()
				}
			},
		}
		login := func(name, want string, wait time.Duration) {
			t.Helper()
			began := time.Now()
			if got := c.forLogin(name); got != want || time.Since(began) != wait {
				t.Errorf("%s has %q after %v, want %q after %v", name, got, time.Since(began), want, wait)
			}
			synctest.Wait()
		}
		for range 2 {
			must.NoError(t, c.LoadAll(t.Context()))
			delete(stored, "dave")
		}
		stored["alice"] = "changed" // no notification arrives
		delete(stored, "bob")
		login("alice", "changed", 0)
		login("bob", "", 0)

		answering = make(chan struct{})
		login("carol", "c", confirmWait)
		time.Sleep(time.Hour)
		login("alice", "changed", 0)
		login("bob", "", refusalWait)
		login("dave", "", refusalWait)

		delete(stored, "carol")
		close(answering)
		synctest.Wait()
		login("carol", "", 0)
	})
}
