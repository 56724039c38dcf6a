package zkmode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/logconfig"
	"understudy/internal/streaming/registry"
)

// DynamicConfig is the broker's configuration now: its own file, and the overrides in ZooKeeper.
type DynamicConfig struct {
	*Broker
	current atomic.Pointer[dynamicState]
}

type dynamicState struct {
	layers        config.BrokerLayers
	topicDefaults func() commitlog.LogConfig // computed once: the controller asks for each partition of a wave
}

// NewDynamicConfig returns the configuration of the file alone.
func NewDynamicConfig(b *Broker) *DynamicConfig {
	d := &DynamicConfig{Broker: b}
	d.store(config.BrokerLayers{Static: b.Config.Values})
	return d
}

func (d *DynamicConfig) store(layers config.BrokerLayers) {
	d.current.Store(&dynamicState{layers, sync.OnceValue(func() commitlog.LogConfig {
		defaults, _ := config.TopicValues(layers, nil) // TopicLog reports invalid values
		return logconfig.Of(defaults)
	})})
}

// Layers returns the sources that the broker's settings have now.
func (d *DynamicConfig) Layers() config.BrokerLayers { return d.current.Load().layers }

// Load reads the overrides of this broker and of the whole cluster. If that fails, the old ones
// hold.
func (d *DynamicConfig) Load(ctx context.Context) error {
	ctx, cancel := d.Runner.WithTimeout(ctx, readTimeout)
	defer cancel()
	layers := d.Layers()
	overrides := []*map[string]string{&layers.Dynamic, &layers.DynamicDefault}
	for i, id := range []cluster.BrokerID{d.ID, cluster.NoBroker} {
		read, err := d.Registry.BrokerConfig(ctx, id)
		switch {
		case err == nil:
			*overrides[i] = read
		case errors.Is(err, registry.ErrMalformed): // reading it again would not help
			d.Logger.Warn("ignoring an unreadable configuration", "error", err)
		default:
			return fmt.Errorf("read the dynamic configuration: %w", err)
		}
	}
	if err := layers.CheckProtections(); err != nil && d.Layers().Dynamic == nil { // at the start
		return err
	}
	d.store(layers)
	if ignored := layers.Ignored(); len(ignored) > 0 {
		d.Logger.Warn("ignoring dynamic settings that have no effect here; delete them with kafka-configs, or set them in server.properties", "keys", ignored)
	}
	return nil
}

// TopicLog returns the configuration of a topic's logs. It skips invalid values, as Kafka does.
// Only a failure to read is an error. The call follows a notification, or Sync.
func (d *DynamicConfig) TopicLog(topic string) (commitlog.LogConfig, error) {
	ctx, cancel := d.Runner.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	overrides, err := d.Registry.TopicConfig(ctx, topic)
	if err != nil {
		return commitlog.LogConfig{}, err
	}
	values, err := config.TopicValues(d.Layers(), overrides)
	if err != nil {
		d.Logger.Warn("skipping invalid values of a topic's configuration", "topic", topic, "error", err)
	}
	log := logconfig.Of(values)
	_, log.TierChosen = overrides["remote.storage.enable"]
	rules := cluster.RulesOf(topic)
	log.Tiered = log.Tiered && !rules.NeverTiered
	if rules.OwnRetention {
		if _, own := overrides["retention.ms"]; !own {
			log.RetentionMs = -1
		}
		if _, own := overrides["retention.bytes"]; !own {
			log.RetentionBytes = -1
		}
	}
	return log, nil
}

// TopicDefaults returns the configuration of the logs of a topic without settings of its own.
func (d *DynamicConfig) TopicDefaults() commitlog.LogConfig { return d.current.Load().topicDefaults() }
