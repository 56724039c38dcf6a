package broker

import (
	"context"
	"slices"
	"sync"

	"understudy/internal/platform/metric"
	"understudy/internal/process/config"
	"understudy/internal/streaming/balancer"
	"understudy/internal/streaming/cruisecontrol"
	"understudy/internal/streaming/leftover"
)

// cordon is whether the other brokers have been told that this one takes no new replicas.
type cordon struct {
	sync.Mutex
	announced bool
}

// announceCordon tells the other brokers of a change of cordoned.log.dirs. A new session has announced nothing.
func (b *Broker) announceCordon(ctx context.Context, newSession bool) error {
	b.cordon.Lock()
	defer b.cordon.Unlock()
	cordoned := b.dynamic.Layers().Running().Cordoned
	if b.cordon.announced = b.cordon.announced && !newSession; cordoned == b.cordon.announced {
		return nil
	}
	if err := b.registry.SetCordoned(ctx, b.id, cordoned); err != nil {
		return err
	}
	b.cordon.announced = cordoned
	b.logger.Info("whether this broker takes new replicas, by cordoned.log.dirs", "takes", !cordoned)
	return nil
}

func (b *Broker) newPlacer() *balancer.Placer {
	return &balancer.Placer{Metadata: b.metadata, Peers: b.outside.Network, Runner: b.background, Unresponsive: b.witness.Unresponsive}
}

// startBalancing starts the controller's balancer, the deletion of leftovers, and the reports for Cruise Control.
func (b *Broker) startBalancing() {
	b.background.Loop((&balancer.Balancer{
		Settings: func() config.AutoBalance { return b.dynamic.Layers().Running().AutoBalance },
		Interval: b.config.LeaderImbalanceCheckInterval,
		Metadata: b.metadata, Controller: b.controller, Peers: b.outside.Network, Logger: b.logger,
	}).Run)
	b.background.Loop((&leftover.Sweeper{
		Self: b.id, Logs: b.logs, Metadata: b.metadata, Peers: b.outside.Network, Delete: b.replicas.DeleteLeftover, Resign: b.replicas.ResignLeftover, Logger: b.logger,
	}).Run)
	if b.config.CruiseControl == nil {
		return
	}
	b.background.Loop((&cruisecontrol.Reporter{
		CruiseControl: *b.config.CruiseControl, Broker: b.id, Metadata: b.metadata, Peers: b.outside.Network, Logger: b.logger,
		Metrics: func() []metric.Metric {
			return slices.Concat(b.handlers.Metrics(), b.server.Metrics(), b.logs.Metrics(), b.partitionMetrics(true), metric.Process())
		},
	}).Run)
}
