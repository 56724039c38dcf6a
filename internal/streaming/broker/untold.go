package broker

import (
	"context"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
)

// A broker that the controller cannot reach still serves some partitions, and can be replaced there: because of its links,
// or by an unclean election. So it reads their states itself. They also show the outcome of its last ISR changes.

func (b *Broker) followStatesWhileUntold(ctx context.Context) {
	// The first wait lets a new controller tell this broker, as it usually does.
	for wasUntold := false; background.Sleep(ctx, b.runner, health.Recheck); wasUntold = b.untold() {
		for before := 0; wasUntold && b.untold(); {
			began, served := b.runner.Now(), b.replicas.Served()
			if len(served) < before && b.replicas.Standing() == cluster.Excluded { // their clients had kept their connections
				b.server.Disconnect(b.replicas.Irreplaceable)
			}
			before = len(served)
			b.followStates(ctx, served)
			if !background.Sleep(ctx, b.runner, max(health.Recheck, background.Rest(9, b.runner.Now().Sub(began)))) {
				return
			}
		}
	}
}

// untold reports whether this broker may miss the controller's requests, and can ask the ensemble.
func (b *Broker) untold() bool {
	return (b.replicas.Standing() != cluster.Trusted || b.missesController()) && b.hasEnsemble()
}

// missesController reports whether the ensemble has a newer controller than the metadata.
func (b *Broker) missesController() bool {
	return b.controller.ObservedEpoch() > b.metadata.Image().ControllerEpoch()
}

func (b *Broker) followStates(ctx context.Context, served []cluster.TopicPartition) {
	reading, cancel := b.runner.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	states, err := b.registry.States(reading, served)
	if err != nil {
		b.logger.Debug("cannot check whether this broker was replaced", "error", err)
	}
	replaced := 0
	for i := range states {
		if s := &states[i]; s.Leader == b.id {
			b.replicas.SettleChange(s.Partition, &s.PartitionState)
		} else if s.Leader != cluster.NoBroker && b.replicas.Overtaken(s.Partition, s.LeaderEpoch) {
			replaced++
		}
	}
	if replaced > 0 {
		b.logger.Warn("partitions have other leaders, and the controller has not told this broker: check the connections to it", "partitions", replaced)
	}
}
