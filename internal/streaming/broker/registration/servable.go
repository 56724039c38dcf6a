package registration

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"understudy/internal/platform/vfs"
	"understudy/internal/process/config"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/registry"
)

// A broker does not start in a cluster whose data it cannot serve whole:
//
//   - Tiered topics, if it has no tiered storage. The remote records would be hidden, and loading a log would
//     drop their leader epochs, without which no broker can find them.
//   - Topics in Confluent's tiered storage, whose format is not public.
//   - A KRaft controller. It does not speak to such a broker, and ZooKeeper may lag.
//   - Brokers of Apache Kafka that are too old to work with it (apache_peers.go).
//
// The ensemble knows of these, but a broker loads its logs before it connects. So it asks in a session of
// its own first if its disks or settings have traces of them.

// CheckBeforeLogs returns an error if the logs must not be opened, and otherwise commitlog.Config.Tiered. It writes nothing.
// cfg is for that session.
func (k *Keeper) CheckBeforeLogs(ctx context.Context, cfg Config, fs vfs.FS) (isTiered func(topic string) bool, err error) {
	k.apacheDirs = slices.ContainsFunc(cfg.LogDirs, func(dir string) bool { return logdir.MadeByApache(fs, dir) })
	traces := cfg.Tiering.Enabled || slices.ContainsFunc(cfg.LogDirs, func(dir string) bool { return commitlog.MayBeForeign(fs, dir) })
	if !traces && !k.apacheDirs {
		return nil, nil
	}
	err = Ask(ctx, cfg, func(ensemble *registry.Registry) error {
		if err := k.checkPeers(ctx, ensemble); err != nil {
			return err
		}
		if err := checkForeignTiering(ctx, ensemble); err != nil {
			return err
		}
		if err := checkServable(ctx, ensemble, cfg.Tiering.Enabled, traces); err != nil || !cfg.Tiering.Enabled {
			return err
		}
		tiered, err := tieredTopics(ctx, ensemble)
		isTiered = func(topic string) bool { _, found := slices.BinarySearch(tiered, topic); return found }
		return err
	})
	return isTiered, err
}

// Ask reads the ensemble in a session of its own, before the broker has joined it.
func Ask(ctx context.Context, cfg Config, read func(*registry.Registry) error) error {
	session := New(cfg)
	defer session.Stop()
	if err := session.connect(ctx); err != nil {
		return err
	}
	defer func() { _ = session.Client().Close() }() // otherwise it expires
	return read(session.registry)
}

// checkServable asks the ensemble. Without traces, it reads the settings of all topics only if the
// cluster has the internal topic of tiered storage.
func checkServable(ctx context.Context, ensemble *registry.Registry, hasTier, traces bool) error {
	switch taken, err := ensemble.HasKRaftController(ctx); {
	case err != nil:
		return err
	case taken:
		return fmt.Errorf("%s shows that a KRaft controller has taken this cluster over: run Apache's broker; "+
			"for a rollback, stop all KRaft controllers, and delete that znode", registry.PathController)
	case hasTier:
		return nil
	}
	if !traces {
		found, err := ensemble.TopicAssignments(ctx, []string{cluster.RemoteMetadataTopic}, false)
		if err != nil || len(found) == 0 {
			return err
		}
	}
	tiered, err := tieredTopics(ctx, ensemble)
	if len(tiered) == 0 {
		return err
	}
	return fmt.Errorf("topics with remote.storage.enable=true (%d, such as %s) keep records in tiered storage: "+
		"set remote.log.storage.system.enable=true, and the store's keys as on the other brokers", len(tiered), tiered[0])
}

func checkForeignTiering(ctx context.Context, ensemble *registry.Registry) error {
	const key = config.ForeignTieringKey
	topics, err := topicsWith(ctx, ensemble, key, func(value string) bool { return config.IsForeignTiering(key, value) })
	if len(topics) == 0 {
		return err
	}
	return fmt.Errorf("topics with %s=true (%d, such as %s) keep records in Confluent's tiered storage, which understudy cannot read: %s",
		key, len(topics), topics[0], config.ForeignTieringRemedy)
}

// tieredTopics returns their names, sorted.
func tieredTopics(ctx context.Context, ensemble *registry.Registry) ([]string, error) {
	topics, err := topicsWith(ctx, ensemble, "remote.storage.enable", func(value string) bool { return strings.EqualFold(value, "true") })
	return slices.DeleteFunc(topics, func(topic string) bool { return cluster.RulesOf(topic).NeverTiered }), err
}

// topicsWith returns the sorted names of the topics whose own value of a setting matches.
func topicsWith(ctx context.Context, ensemble *registry.Registry, key string, matches func(string) bool) (topics []string, err error) {
	configs, err := ensemble.EntityConfigs(ctx, "topics")
	for topic, settings := range configs {
		if matches(strings.TrimSpace(settings[key])) {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics, err
}
