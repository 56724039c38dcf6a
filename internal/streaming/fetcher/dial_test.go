package fetcher

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/wire"
)

// darkNetwork answers no attempt to connect.
type darkNetwork struct{ attempts atomic.Int32 }

func (*darkNetwork) Endpoint(cluster.BrokerID) (cluster.Endpoint, error) {
	return cluster.Endpoint{}, nil
}

func (n *darkNetwork) Dial(ctx context.Context, _ cluster.Endpoint, _ wire.ClientOptions) (peers.Connection, error) {
	n.attempts.Add(1)
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAnOrderReplacesOnlyAStaleAttemptToConnect(t *testing.T) {
	for age, want := range map[time.Duration]int32{staleAttempt / 2: 1, 8 * time.Second: 2} {
		synctest.Test(t, func(t *testing.T) {
			network, runner := &darkNetwork{}, background.New()
			defer runner.Join()
			defer runner.Stop()
			set := New(Config{
				Source: Source{Network: network, Options: func(int) wire.ClientOptions { return wire.ClientOptions{} }},
				Runner: runner, Logger: slog.New(slog.DiscardHandler), PerLeader: 1, Timeout: time.Minute, Backoff: time.Millisecond,
			})
			order := Order{Handle: &Handle{}, Sink: &countingSink{}}
			set.Follow(order)
			time.Sleep(age)
			set.Follow(order)
			time.Sleep(linkBackoffMax)
			if got := network.attempts.Load(); got != want {
				t.Errorf("an order after %v: %d attempts, want %d", age, got, want)
			}
		})
	}
}
