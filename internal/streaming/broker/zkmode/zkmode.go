// Package zkmode is what a broker does because its cluster keeps the metadata in ZooKeeper. It writes topics,
// configurations, credentials and access control lists, follows their changes, and looks up which brokers are
// registered. The handlers of requests reach it through the interfaces of api.Mode.
package zkmode

import (
	"context"
	"log/slog"
	"time"

	"understudy/internal/process/config"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// readTimeout bounds how long one read may take. A role change that waits for it delays the controller's request.
const readTimeout = 10 * time.Second

// Broker has the parts of a broker that all types of this package use.
type Broker struct {
	ID       cluster.BrokerID
	Config   *config.Broker
	Registry *registry.Registry
	Metadata *metadata.Cache
	Logger   *slog.Logger
	Runner   background.Runner // the clock, and tasks that end with Running
	Running  context.Context   // ends when the broker stops
}

// Sync is Registry.Sync for a request of the controller.
func (b *Broker) Sync() error {
	ctx, cancel := b.Runner.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	return b.Registry.Sync(ctx)
}

// notificationSweep is how often the controller's broker looks for old notifications.
const notificationSweep = time.Minute

// DeleteOldNotifications works while this broker is the controller, until ctx ends. If all brokers did that, each
// notification would cost as many writes.
func (b *Broker) DeleteOldNotifications(ctx context.Context, isController func() bool, fenced func() *registry.Registry) {
	for background.Sleep(ctx, b.Runner, notificationSweep) {
		if !isController() {
			continue
		}
		if err := fenced().DeleteOldNotifications(ctx); err != nil && ctx.Err() == nil && isController() {
			b.Logger.Warn("cannot delete old notifications of changes; trying again later", "error", err)
		}
	}
}
