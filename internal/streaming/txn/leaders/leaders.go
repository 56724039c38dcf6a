// Package leaders connects transaction coordinators with the leaders of partitions. Coordinators send markers
// to the leaders. Leaders ask the coordinators whether a partition belongs to a transaction.
package leaders

import (
	"context"
	"log/slog"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
)

// Broker is the broker on this side of the requests.
type Broker struct {
	ID             cluster.BrokerID
	Metadata       *metadata.Cache
	Network        peers.Network
	RequestTimeout time.Duration
	Runner         background.Runner
	Logger         *slog.Logger
}

// leaderPoll is how often a request to a partition's leader checks that the leader is still the same.
const leaderPoll = 50 * time.Millisecond

// whileLeading returns a context for a request to the leader of some partitions. It also ends when one of them
// has another leader: the old one may never answer.
func (b *Broker) whileLeading(ctx context.Context, leader cluster.BrokerID, partitions []cluster.TopicPartition) (context.Context, context.CancelFunc) {
	ctx, cancel := b.Runner.WithTimeout(ctx, b.RequestTimeout)
	var check func()
	check = func() {
		if ctx.Err() != nil {
			return
		}
		image := b.Metadata.Image()
		for _, tp := range partitions {
			if state, _ := image.Partition(tp); state.Leader != leader {
				cancel()
				return
			}
		}
		b.Runner.Alarm(check).Set(b.Runner.Now().Add(leaderPoll))
	}
	first := b.Runner.Alarm(check)
	first.Set(b.Runner.Now().Add(leaderPoll))
	return ctx, func() { first.Stop(); cancel() }
}
