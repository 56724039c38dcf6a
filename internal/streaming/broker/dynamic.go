package broker

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"understudy/internal/process/config"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// configReadTimeout bounds how long reading one configuration may take. A role change that waits
// for it delays the controller's request.
const configReadTimeout = 10 * time.Second

// defaultEntity has the settings for all brokers (/config/brokers/<default>).
const defaultEntity = "<default>"

// dynamicConfig is the broker's configuration now: its own file, and the overrides in ZooKeeper.
type dynamicConfig struct {
	*node
	registry *registry.Registry
	current  atomic.Pointer[config.BrokerLayers]
}

func newDynamicConfig(n *node, r *registry.Registry) *dynamicConfig {
	d := &dynamicConfig{node: n, registry: r}
	d.current.Store(&config.BrokerLayers{Static: n.config.Values})
	return d
}

// layers returns the sources that the broker's settings have now.
func (d *dynamicConfig) layers() config.BrokerLayers { return *d.current.Load() }

// load reads the overrides of this broker and of the whole cluster. If that fails, the old ones
// hold.
func (d *dynamicConfig) load(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, configReadTimeout)
	defer cancel()
	layers := d.layers()
	for id, overrides := range map[cluster.BrokerID]*map[string]string{d.id: &layers.Dynamic, cluster.NoBroker: &layers.DynamicDefault} {
		read, err := d.registry.BrokerConfig(ctx, id)
		switch {
		case err == nil:
			*overrides = read
		case errors.Is(err, registry.ErrMalformed): // reading it again would not help
			d.logger.Warn("ignoring an unreadable configuration", "error", err)
		default:
			return fmt.Errorf("read the dynamic configuration: %w", err)
		}
	}
	d.current.Store(&layers)
	if ignored := layers.Ignored(); len(ignored) > 0 {
		d.logger.Warn("ignoring dynamic settings that have no effect here; delete them with kafka-configs, or set them in server.properties", "keys", ignored)
	}
	return nil
}

// applyRunning gives the settings that can change at run time to the parts that use them.
func (b *Broker) applyRunning() {
	running := b.dynamic.layers().Running()
	b.applyKeystores()
	b.limitConnections(running)
	b.verifier.enabled.Store(running.VerifyPartitions)
	b.logs.SetProducerExpiration(running.ProducerIDExpiration)
	b.logs.SetCleaner(running.Cleaner)
	b.replicas.SetNumFetchers(running.NumReplicaFetchers)
	b.replicas.SetThrottles(running.LeaderThrottle, running.FollowerThrottle)
	b.controller.SetUncleanElection(running.UncleanLeaderElection)
}

func (b *Broker) limitConnections(running config.Running) {
	limits := wire.ConnectionLimits{
		Connections: running.MaxConnections, PerIP: running.MaxConnectionsPerIP,
		CreationRate: running.MaxConnectionRate, OfListeners: b.config.ListenerConnectionRates, OfAddresses: map[string]int{},
	}
	ctx, cancel := context.WithTimeout(context.Background(), configReadTimeout)
	defer cancel()
	for host, limit := range running.MaxConnectionsPerHost {
		address, err := resolve(ctx, host)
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

// topicLog returns the configuration of a topic's logs. It skips invalid values, as Kafka does.
// Only a failure to read is an error.
func (d *dynamicConfig) topicLog(topic string) (commitlog.LogConfig, error) {
	ctx, cancel := context.WithTimeout(context.Background(), configReadTimeout)
	defer cancel()
	overrides, err := d.registry.TopicConfig(ctx, topic)
	if err != nil {
		return commitlog.LogConfig{}, err
	}
	effective, err := config.LogConfig(d.layers(), overrides)
	if err != nil {
		d.logger.Warn("skipping invalid values of a topic's configuration", "topic", topic, "error", err)
	}
	return effective, nil
}

// topicDefaults returns the configuration of the logs of a topic without settings of its own.
func (d *dynamicConfig) topicDefaults() commitlog.LogConfig {
	defaults, _ := config.LogConfig(d.layers(), nil) // topicLog reports invalid values
	return defaults
}

// configChanged handles a notification from /config/changes. While the configuration cannot be read,
// the old one holds, and later notifications wait.
func (b *Broker) configChanged(kind, entity string) {
	for retry := ensembleRetry(); b.running.Err() == nil; background.Sleep(b.running, b.runner, retry.Next()) {
		err := b.readConfig(kind, entity)
		if err == nil || b.running.Err() != nil {
			return
		}
		b.logger.Warn("cannot read a changed configuration; trying again", "kind", kind, "entity", entity, "error", err)
	}
}

// readConfig applies an entity's configuration, or those of all entities if the names are empty.
func (b *Broker) readConfig(kind, entity string) error {
	switch kind {
	case "":
		b.logger.Info("reading all configurations again, because changes may have been missed")
		if err := b.loadQuotas(b.running); err != nil {
			return err
		}
		if err := b.dynamic.load(b.running); err != nil {
			return err
		}
		b.applyRunning()
		b.replicas.UpdateTopicConfigs()
	case "topics":
		b.logger.Info("topic configuration changed", "topic", entity)
		b.replicas.UpdateTopicConfig(entity)
		if !b.controller.Active() {
			return nil
		}
		effective, err := b.dynamic.topicLog(entity)
		if errors.Is(err, registry.ErrMalformed) {
			return nil
		}
		if err != nil {
			return err
		}
		b.controller.TopicConfigChanged(entity, effective.UncleanLeaderElection)
	case registry.Users, registry.Clients, registry.Addresses:
		b.logger.Info("configuration of clients changed", "kind", kind, "entity", entity)
		return b.loadQuota(b.running, kind, entity)
	case "brokers":
		if entity != defaultEntity && entity != strconv.Itoa(int(b.id)) {
			return nil
		}
		b.logger.Info("broker configuration changed", "entity", entity)
		before := b.dynamic.topicDefaults()
		if err := b.dynamic.load(b.running); err != nil {
			return err
		}
		b.applyRunning()
		if b.dynamic.topicDefaults() != before { // most settings, such as a throttle, are none of them
			b.replicas.UpdateTopicConfigs()
		}
	}
	return nil
}
