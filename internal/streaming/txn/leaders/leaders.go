// Package leaders connects transaction coordinators with the leaders of partitions. Coordinators send markers
// to the leaders. Leaders ask the coordinators whether a partition belongs to a transaction.
package leaders

import (
	"context"
	"log/slog"
	"slices"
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

// whileLeading returns a context for a request to the leader of some partitions. It also ends when one of them
// has another leader: the old one may never answer.
func (b *Broker) whileLeading(ctx context.Context, leader cluster.BrokerID, partitions []cluster.TopicPartition) (context.Context, context.CancelFunc) {
	ctx, cancel := b.Runner.WithTimeout(ctx, b.RequestTimeout)
	replaced := func(image *metadata.Image) bool {
		return slices.ContainsFunc(partitions, func(tp cluster.TopicPartition) bool {
			state, _ := image.Partition(tp)
			return state.Leader != leader
		})
	}
	b.Runner.Do(func() {
		if b.Metadata.Await(ctx, b.Runner, replaced) {
			cancel()
		}
	})
	return ctx, cancel
}
