// Package membertest gives tests an ensemble of one member in their own process.
package membertest

import (
	"cmp"
	"context"
	"testing"
	"time"

	"understudy/internal/coordination/member"
)

// Start returns a member that serves until the test ends or stops it. Without a tick, config gets short
// times; without DataDir, a new folder; and without any address, a free port.
func Start(t testing.TB, config member.Config) *member.Server {
	t.Helper()
	if config.TickTime == 0 {
		config.TickTime, config.MinSessionTimeout, config.MaxSessionTimeout = 500*time.Millisecond, time.Second, time.Minute
	}
	if config.ClientAddr == "" && config.SecureClientAddr == "" {
		config.ClientAddr = "127.0.0.1:0"
	}
	config.DataDir = cmp.Or(config.DataDir, t.TempDir())
	started, err := member.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := started.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
	if err := started.AwaitServing(t.Context()); err != nil {
		t.Fatal(err)
	}
	return started
}
