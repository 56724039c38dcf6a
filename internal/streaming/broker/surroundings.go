package broker

import (
	"context"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/standby/source"
)

// Surroundings are how the loops of a broker wait, and reach what is outside the process. A server has
// goroutines, sockets and files; the simulator has its own.
type Surroundings struct {
	// NewRunner returns the runner of one part of the broker.
	NewRunner func() background.Runner
	Network   peers.Network
	// Ping returns nil if another broker answers. Reconnect closes the connections to one that does not.
	Ping      func(context.Context, cluster.BrokerID) error
	Reconnect func(cluster.Endpoint)
	UUID      func() [16]byte // group.Config.UUID
	// OpenSource is standby.Config.Open. Without it, the broker never asks whether its cluster is a standby.
	OpenSource func(string) source.Network
	// StoreTimeout is api.Mode.StoreTimeout.
	StoreTimeout time.Duration
	registration.Surroundings
}

// serverSurroundings lack Network, Ping and Reconnect until startPeers has run.
func (b *Broker) serverSurroundings() Surroundings {
	open := func(address string) source.Network { return source.Open(address, b.logger) }
	return Surroundings{NewRunner: background.New, OpenSource: open, Surroundings: registration.Surroundings{
		AwaitNames: func(ctx context.Context, config zkclient.Config) error { return config.AwaitNames(ctx) },
		Connect: func(ctx context.Context, config zkclient.Config) (registration.Client, error) {
			return zkclient.Connect(ctx, config)
		},
		CloseSession: zkclient.CloseSession,
		Runs: func(ctx context.Context, other *cluster.Broker) bool {
			return b.peers.Identify(ctx, other) == peers.Expected
		},
		Describe: func(ctx context.Context, others []cluster.Broker) ([]interbroker.Peer, []error) {
			return peers.New(b.peersConfig()).Describe(ctx, others)
		},
		Abandon: b.abandon,
	}}
}
