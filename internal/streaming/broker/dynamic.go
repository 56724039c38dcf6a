package broker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"understudy/internal/process/config"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// defaultEntity has the settings for all brokers (/config/brokers/<default>).
const defaultEntity = "<default>"

// applyRunning gives the settings that can change at run time to the parts that use them.
func (b *Broker) applyRunning() {
	running := b.dynamic.Layers().Running()
	b.applyKeystores()
	b.limitConnections(running)
	b.verifier.Enabled.Store(running.VerifyPartitions)
	b.logs.SetProducerExpiration(running.ProducerIDExpiration)
	b.logs.SetCleaner(running.Cleaner)
	b.logs.SetMoveThrottle(running.MoveThrottle)
	b.logs.Directories().SetReserve(running.DiskReserveBytes)
	b.logs.Directories().SetCordoned(running.CordonedLogDirs)
	b.replicas.SetNumFetchers(running.NumReplicaFetchers)
	b.replicas.SetThrottles(running.LeaderThrottle, running.FollowerThrottle)
	b.tier.SetLimits(running.RemoteCopyRate, running.RemoteFetchRate, running.RemoteFetchWait)
	b.controller.SetUncleanElection(running.UncleanLeaderElection)
}

// resolveTimeout bounds how long the names in max.connections.per.ip.overrides are looked up.
const resolveTimeout = 10 * time.Second

func (b *Broker) limitConnections(running config.Running) {
	limits := wire.ConnectionLimits{
		Connections: running.MaxConnections, PerIP: running.MaxConnectionsPerIP,
		CreationRate: running.MaxConnectionRate, OfListeners: b.config.ListenerConnectionRates, OfAddresses: map[string]int{},
	}
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	for host, limit := range running.MaxConnectionsPerHost {
		address, err := quota.Resolve(ctx, host)
		if err != nil {
			b.logger.Warn("ignoring the limit for the connections of an unknown host", "host", host, "error", err)
			continue
		}
		limits.OfAddresses[address.String()] = limit
	}
	if len(b.config.Listeners) > 1 {
		limits.Protected = b.config.InterBrokerListener
	}
	b.server.SetLimits(limits)
}

// configChanged handles a notification from /config/changes. While the configuration cannot be read,
// the old one holds, and later notifications wait.
func (b *Broker) configChanged(kind, entity string) {
	for retry := registry.Retry(); b.running.Err() == nil; background.Sleep(b.running, b.runner, retry.Next()) {
		err := b.readConfig(kind, entity)
		if err == nil || b.running.Err() != nil {
			return
		}
		b.logger.Warn("cannot read a changed configuration; trying again", "kind", kind, "entity", entity, "error", err)
	}
}

// loadClients reads the credentials and the quotas of all clients.
func (b *Broker) loadClients() error {
	if err := b.users.LoadAll(b.running); err != nil {
		return err
	}
	return b.storedQuotas.LoadAll(b.running)
}

// readConfig applies an entity's configuration, or those of all entities if the names are empty.
func (b *Broker) readConfig(kind, entity string) error {
	switch kind {
	case "":
		b.logger.Info("reading all configurations again, because changes may have been missed")
		if err := b.loadClients(); err != nil {
			return err
		}
		if err := b.dynamic.Load(b.running); err != nil {
			return err
		}
		b.applyRunning()
		b.replicas.UpdateTopicConfigs()
		return b.readvertise()
	case "topics":
		b.logger.Info("topic configuration changed", "topic", entity)
		b.replicas.UpdateTopicConfig(entity)
		b.controller.TopicConfigChanged(entity)
	case registry.Users, registry.Clients, registry.Addresses:
		b.logger.Info("configuration of clients changed", "kind", kind, "entity", entity)
		if kind == registry.Users {
			if err := b.users.Load(b.running, entity); err != nil {
				return err
			}
		}
		return b.storedQuotas.Load(b.running, kind, entity)
	case "brokers":
		if entity != defaultEntity && entity != strconv.Itoa(int(b.id)) {
			return nil
		}
		b.logger.Info("broker configuration changed", "entity", entity)
		before := b.dynamic.TopicDefaults()
		if err := b.dynamic.Load(b.running); err != nil {
			return err
		}
		b.applyRunning()
		if b.dynamic.TopicDefaults() != before { // most settings, such as a throttle, are none of them
			b.replicas.UpdateTopicConfigs()
		}
		return b.readvertise()
	}
	return nil
}

// applyKeystores reads the key stores and trust stores that the dynamic configuration names. As in Kafka, any change of
// the broker's configuration has them read again.
func (b *Broker) applyKeystores() {
	stores, undecrypted := b.dynamic.Layers().Stores()
	if undecrypted != nil {
		b.logger.Error("ignoring a secret that kafka-configs has set; that of server.properties counts", "error", undecrypted)
	}
	var err error
	for _, listener := range slices.Sorted(maps.Keys(stores)) {
		if endpoint := b.authenticator.Keystore(listener); endpoint != nil {
			err = errors.Join(err, endpoint.Use(stores[listener]))
		}
	}
	if err != nil {
		b.logger.Error("cannot read new certificates; the old ones stay in use", "error", err)
	}
}
