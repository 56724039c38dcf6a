package registry

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// TopicConfig returns a topic's configuration, an empty map if it has none.
func (r *Registry) TopicConfig(ctx context.Context, topic string) (map[string]string, error) {
	return r.EntityConfig(ctx, configTypeTopics, topic)
}

// TopicConfigs reads the configurations of topics together. The result is TopicConfig, without a wait for these.
func (r *Registry) TopicConfigs(ctx context.Context, topics []string) func(topic string) (map[string]string, error) {
	ops, at := make([]Op, len(topics)), make(map[string]int, len(topics))
	for i, topic := range topics {
		ops[i], at[topic] = Op{Kind: OpGet, Path: TopicConfigPath(topic)}, i
	}
	results := r.readInParts(ctx, ops)
	return func(topic string) (map[string]string, error) {
		if i, read := at[topic]; read {
			return configOf(ops[i].Path, &results[i])
		}
		return r.TopicConfig(ctx, topic)
	}
}

// BrokerConfig returns a broker's dynamic configuration, or the cluster-wide default for NoBroker.
func (r *Registry) BrokerConfig(ctx context.Context, id cluster.BrokerID) (map[string]string, error) {
	return r.EntityConfig(ctx, configTypeBrokers, brokerEntity(id))
}

func brokerEntity(id cluster.BrokerID) string {
	if id == cluster.NoBroker {
		return defaultEntity
	}
	return strconv.Itoa(int(id))
}

// EntityConfig returns the configuration of any entity, for example of ("topics", "foo").
func (r *Registry) EntityConfig(ctx context.Context, kind, entity string) (map[string]string, error) {
	path := ConfigPath(kind, entity)
	result := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: path}})[0]
	return configOf(path, &result)
}

func configOf(path string, result *OpResult) (map[string]string, error) {
	if errors.Is(result.Err, ErrNoNode) {
		return map[string]string{}, nil
	}
	if result.Err != nil {
		return nil, fmt.Errorf("read %s: %w", path, result.Err)
	}
	return DecodeConfig(path, result.Data)
}

// ConfigEdit returns the configuration that is to replace the current one, which it may change.
// It runs again if another writer was faster.
type ConfigEdit = func(current map[string]string) (map[string]string, error)

// AlterTopicConfig is AlterEntityConfig for a topic.
func (r *Registry) AlterTopicConfig(ctx context.Context, topic string, validateOnly bool, edit ConfigEdit) error {
	return r.AlterEntityConfig(ctx, configTypeTopics, topic, validateOnly, edit)
}

// AlterBrokerConfig is AlterEntityConfig for a broker, or for the cluster-wide default with NoBroker.
func (r *Registry) AlterBrokerConfig(ctx context.Context, id cluster.BrokerID, validateOnly bool, edit ConfigEdit) error {
	return r.AlterEntityConfig(ctx, configTypeBrokers, brokerEntity(id), validateOnly, edit)
}

// AlterEntityConfig changes an entity's configuration for a client (AdminZkClient.changeEntityConfig).
// With validateOnly it writes nothing.
func (r *Registry) AlterEntityConfig(ctx context.Context, kind, entity string, validateOnly bool, edit ConfigEdit) error {
	if !validateOnly {
		return r.changeConfig(ctx, kind, entity, true, edit)
	}
	current, err := r.EntityConfig(ctx, kind, entity)
	if err == nil {
		_, err = edit(current)
	}
	return err
}

// UpdateEntityConfig is like AlterEntityConfig for the cluster's own changes, and needs no controller.
// A topic that is gone gets no configuration.
func (r *Registry) UpdateEntityConfig(ctx context.Context, kind, entity string, edit func(map[string]string)) error {
	err := r.changeConfig(ctx, kind, entity, false, func(config map[string]string) (map[string]string, error) {
		edit(config)
		return config, nil
	})
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil
	}
	return err
}

// EditEntityConfig is AlterEntityConfig for a tool. It needs no controller, and works before any broker has run.
func (r *Registry) EditEntityConfig(ctx context.Context, kind, entity string, edit ConfigEdit) error {
	err := r.changeConfig(ctx, kind, entity, false, edit)
	if !errors.Is(err, ErrNoNode) {
		return err
	}
	if err := r.ensure(ctx, []string{PathConfig, PathConfig + "/" + kind, PathConfigChanges}); err != nil {
		return err
	}
	return r.changeConfig(ctx, kind, entity, false, edit)
}

// changeConfig edits a configuration, and notifies all brokers. Unlike Kafka, it never undoes a concurrent change. The
// znodes of clients, users and addresses without configuration are deleted, except that of a user who has clients.
func (r *Registry) changeConfig(ctx context.Context, kind, entity string, forClient bool, edit ConfigEdit) error {
	path, unneeded := ConfigPath(kind, entity), false
	err := r.apply(ctx, &change{
		path: path, generation: PathConfig + "/" + kind,
		notification: zkclient.CreateSequential(PathConfigChangePrefix, encodeConfigChange(kind+"/"+entity)),
		conditions:   func() ([]zkclient.Op, error) { return r.configConditions(ctx, kind, entity, forClient) },
		edit: func(read *OpResult) (content, error) {
			config, err := configOf(path, read)
			if err == nil {
				config, err = edit(config)
			}
			unneeded = len(config) == 0 && manyEntities[kind]
			return content{EncodeConfig(config), unneeded}, err
		},
	})
	if err == nil && unneeded {
		r.deleteEmptyParents(ctx, kind, entity)
	}
	return err
}

// configConditions returns the checks that a change of a configuration depends on.
func (r *Registry) configConditions(ctx context.Context, kind, entity string, forClient bool) (checks []zkclient.Op, err error) {
	if forClient {
		if checks, err = r.configGuard(ctx); err != nil {
			return nil, fmt.Errorf("write the configuration of %s %s: %w", kind, entity, err)
		}
	}
	if kind != configTypeTopics {
		return checks, nil
	}
	switch err := r.do(ctx, zkclient.Exists(TopicPath(entity), false)).Err; {
	case errors.Is(err, ErrNoNode):
		return nil, noTopic(entity)
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", TopicPath(entity), err)
	}
	return append(checks, zkclient.Check(TopicPath(entity), AnyVersion)), nil
}

// configGuard returns a check that fails if a controller in KRaft mode takes over.
func (r *Registry) configGuard(ctx context.Context) ([]zkclient.Op, error) {
	id, version, kraftEpoch, err := r.controller(ctx, false)
	switch {
	case err != nil:
	case id == cluster.NoBroker:
		err = ErrNoController
	case kraftEpoch > 0:
		err = errors.New("the controller is in KRaft mode")
	}
	return []zkclient.Op{zkclient.Check(PathController, version)}, err
}

// ConfigChanges returns a follower of configuration changes. Run's goroutine calls handle, for
// example with ("topics", "foo") or ("brokers", "<default>"). If any configuration may have changed,
// both names are empty.
func (r *Registry) ConfigChanges(handle func(kind, entity string)) *Changes {
	return r.changes(PathConfigChangePrefix, func(_ context.Context, notifications [][]byte) error {
		if notifications == nil {
			handle("", "")
		}
		for _, notification := range notifications {
			entityPath, err := decodeConfigChange(notification)
			if err != nil {
				r.logger.Warn("ignoring an unreadable configuration change", "error", err)
			} else if kind, entity, found := strings.Cut(entityPath, "/"); found {
				handle(kind, entity)
			}
		}
		return nil
	})
}

// ReportLogDirFailure notifies the controller that a log directory of this broker has failed.
func (r *Registry) ReportLogDirFailure(ctx context.Context, broker cluster.BrokerID) error {
	return r.do(ctx, zkclient.CreateSequential(PathLogDirEventPrefix, encodeLogDirEvent(broker))).Err
}
