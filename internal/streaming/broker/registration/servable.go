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
	newcomer := newcomerOf(cfg, fs)
	k.apacheDirs = newcomer.FromApache
	if !newcomer.HasTraces && !newcomer.FromApache {
		return nil, nil
	}
	err = Ask(ctx, cfg, func(ensemble *registry.Registry) error {
		if err := k.checkPeers(ctx, ensemble); err != nil {
			return err
		}
		if err := checkServable(ctx, ensemble, newcomer); err != nil || !cfg.Tiering.Enabled {
			return err
		}
		tiered, err := tieredTopics(ctx, ensemble)
		isTiered = func(topic string) bool { _, found := slices.BinarySearch(tiered, topic); return found }
		return err
	})
	return isTiered, err
}

// Ask reads the ensemble in a session of its own, before the broker has joined it. It does not create the chroot.
func Ask(ctx context.Context, cfg Config, read func(*registry.Registry) error) error {
	session := New(cfg)
	defer session.Stop()
	if err := session.connect(ctx, false); err != nil {
		return err
	}
	defer func() { _ = session.Client().Close() }() // otherwise it expires
	return read(session.registry)
}

// AskDry is Ask with a registry.DryRun. It also returns the error that the creation of the chroot would have.
func AskDry(ctx context.Context, cfg Config, try func(*registry.Registry)) error {
	session := New(cfg)
	defer session.Stop()
	if err := session.connect(ctx, false); err != nil {
		return err
	}
	defer func() { _ = session.Client().Close() }() // otherwise it expires
	try(session.registry.DryRun())
	return registry.CheckChroot(ctx, session.ClientConfig())
}

// Newcomer describes a broker that is to start.
type Newcomer struct {
	HasTier    bool
	HasTraces  bool // its settings or log directories show tiered storage or KRaft
	FromApache bool // Apache's broker has made one of its log directories
}

func newcomerOf(cfg Config, fs vfs.FS) Newcomer {
	anyDir := func(is func(vfs.FS, string) bool) bool {
		return slices.ContainsFunc(cfg.LogDirs, func(dir string) bool { return is(fs, dir) })
	}
	return Newcomer{
		HasTier:    cfg.Tiering.Enabled,
		HasTraces:  cfg.Tiering.Enabled || anyDir(commitlog.MayBeForeign),
		FromApache: anyDir(logdir.MadeByApache),
	}
}

// Obstacle is something in the ensemble that keeps a broker from starting.
type Obstacle struct {
	Cause, Remedy string
	Znode         string // the remedy ends with its deletion; "": none
}

func (o *Obstacle) Error() string { return o.Cause + ": " + o.Remedy }

func checkServable(ctx context.Context, ensemble *registry.Registry, newcomer Newcomer) error {
	found, err := Obstacles(ctx, ensemble, newcomer)
	if len(found) > 0 {
		return found[0]
	}
	return err
}

// Obstacles returns why a broker cannot serve the data of a cluster. A start and doctor both ask here. After an error,
// it returns those that it has found before.
func Obstacles(ctx context.Context, ensemble *registry.Registry, newcomer Newcomer) (found []*Obstacle, err error) {
	for _, check := range []func(context.Context, *registry.Registry, Newcomer) (*Obstacle, error){checkKRaft, checkForeignTiering, checkTiering} {
		obstacle, err := check(ctx, ensemble, newcomer)
		if err != nil {
			return found, err
		}
		if obstacle != nil {
			found = append(found, obstacle)
		}
	}
	return found, nil
}

func checkKRaft(ctx context.Context, ensemble *registry.Registry, _ Newcomer) (*Obstacle, error) {
	taken, err := ensemble.HasKRaftController(ctx)
	if !taken {
		return nil, err
	}
	return &Obstacle{
		Cause:  registry.PathController + " shows that a KRaft controller has taken this cluster over",
		Remedy: "run Apache's broker; for a rollback, stop all KRaft controllers, and delete that znode",
		Znode:  registry.PathController,
	}, err
}

func checkForeignTiering(ctx context.Context, ensemble *registry.Registry, newcomer Newcomer) (*Obstacle, error) {
	if !newcomer.HasTraces && !newcomer.FromApache {
		return nil, nil
	}
	const key = config.ForeignTieringKey
	topics, err := topicsWith(ctx, ensemble, key, func(value string) bool { return config.IsForeignTiering(key, value) })
	if len(topics) == 0 {
		return nil, err
	}
	return &Obstacle{
		Cause:  fmt.Sprintf("topics with %s=true (%d, such as %s) keep records in Confluent's tiered storage, which understudy cannot read", key, len(topics), topics[0]),
		Remedy: config.ForeignTieringRemedy,
	}, nil
}

// checkTiering reads the settings of all topics only after traces, or if the cluster has the internal topic of tiered storage.
func checkTiering(ctx context.Context, ensemble *registry.Registry, newcomer Newcomer) (*Obstacle, error) {
	if newcomer.HasTier {
		return nil, nil
	}
	if !newcomer.HasTraces {
		found, err := ensemble.TopicAssignments(ctx, []string{cluster.RemoteMetadataTopic}, false)
		if err != nil || len(found) == 0 {
			return nil, err
		}
	}
	tiered, err := tieredTopics(ctx, ensemble)
	if len(tiered) == 0 {
		return nil, err
	}
	return &Obstacle{
		Cause:  fmt.Sprintf("topics with remote.storage.enable=true (%d, such as %s) keep records in tiered storage", len(tiered), tiered[0]),
		Remedy: "set remote.log.storage.system.enable=true, and the store's keys as on the other brokers",
	}, nil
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
