package zkmode

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// Quotas gives the quotas in ZooKeeper to the meters and to the server. One goroutine at a time uses it.
type Quotas struct {
	*Broker
	Meters  quota.Meters
	Server  *wire.Server
	limited map[string]map[string]bool // by kind, the entities in /config with settings
}

var clientKinds = []string{registry.Users, registry.Clients, registry.Addresses}

// anyClient is the znode with the quotas of client ids that have none of their own.
var anyClient = registry.EntityNode(nil)

// entityAt returns the entity of a znode below /config, or nil if there is none of this name.
func entityAt(kind, node string) quota.Names {
	names := strings.Split(node, "/")
	switch {
	case kind == registry.Users && len(names) == 3 && names[1] == registry.Clients:
		return quota.Names{quota.UserType: registry.EntityName(names[0]), quota.ClientType: registry.EntityName(names[2])}
	case len(names) > 1:
		return nil
	}
	types := map[string]string{registry.Users: quota.UserType, registry.Clients: quota.ClientType, registry.Addresses: quota.AddressType}
	return quota.Names{types[kind]: registry.EntityName(node)}
}

// LoadAll reads the quotas of all clients, and removes those that do not exist any more. If it
// fails, the old quotas hold.
func (q *Quotas) LoadAll(ctx context.Context) error {
	ctx, cancel := q.Runner.WithTimeout(ctx, readTimeout)
	defer cancel()
	for _, kind := range clientKinds {
		configs, err := q.Registry.EntityConfigs(ctx, kind)
		if err != nil {
			return fmt.Errorf("read the quotas of clients: %w", err)
		}
		if _, exists := configs[anyClient]; kind == registry.Clients && !exists {
			q.apply(ctx, kind, anyClient, nil)
		}
		for node := range q.limited[kind] {
			if _, exists := configs[node]; !exists {
				q.apply(ctx, kind, node, nil)
			}
		}
		for node, settings := range configs {
			q.apply(ctx, kind, node, settings)
		}
	}
	return nil
}

// CheckQuotas returns the error with which LoadAll would fail. The keys of users are in the same znodes.
func (b *Broker) CheckQuotas(ctx context.Context) error {
	for _, kind := range clientKinds {
		if _, err := b.Registry.EntityConfigs(ctx, kind); err != nil {
			return fmt.Errorf("read the quotas of clients: %w", err)
		}
	}
	return nil
}

// Load reads the quotas of one entity.
func (q *Quotas) Load(ctx context.Context, kind, node string) error {
	ctx, cancel := q.Runner.WithTimeout(ctx, readTimeout)
	defer cancel()
	settings, err := q.Registry.EntityConfig(ctx, kind, node)
	if errors.Is(err, registry.ErrMalformed) { // reading it again would not help
		q.Logger.Warn("ignoring an unreadable configuration", "error", err)
		return nil
	}
	if err != nil {
		return err
	}
	q.apply(ctx, kind, node, settings)
	return nil
}

// apply replaces the limits of an entity.
func (q *Quotas) apply(ctx context.Context, kind, node string, settings map[string]string) {
	if q.limited == nil {
		q.limited = map[string]map[string]bool{registry.Users: {}, registry.Clients: {}, registry.Addresses: {}}
	}
	if q.limited[kind][node] = true; len(settings) == 0 {
		delete(q.limited[kind], node)
	}
	entity := entityAt(kind, node)
	if entity == nil {
		return
	}
	limit := func(key string, units float64) int64 {
		value, found := settings[key]
		if !found && kind == registry.Clients && node == anyClient {
			value, found = q.Config.DefaultQuotas[key]
		}
		if !found {
			return quota.Unlimited
		}
		number, err := strconv.ParseFloat(value, 64)
		if err != nil {
			q.Logger.Warn("ignoring a quota that is not a number", "kind", kind, "entity", node, "key", key, "value", value)
		}
		if err != nil || number < 0 || number*units >= math.MaxInt64 {
			return quota.Unlimited
		}
		return int64(number * units)
	}
	if name, named := entity[quota.AddressType]; named {
		ip := ""
		if name != nil {
			address, err := quota.Resolve(ctx, *name)
			if err != nil {
				q.Logger.Warn("ignoring the connection rate of an unknown address", "address", *name, "error", err)
				return
			}
			ip = address.String()
		}
		q.Server.SetAddressRate(ip, limit(quota.ConnectionRate, 1))
		return
	}
	clients := entity.Client()
	q.Meters.Produced.SetLimit(clients, limit(quota.ProducerByteRate, 1))
	q.Meters.Fetched.SetLimit(clients, limit(quota.ConsumerByteRate, 1))
	q.Meters.Handled.SetLimit(clients, limit(quota.RequestTime, quota.NanosecondsPerPercent))
	q.Meters.Mutations.SetLimit(clients, limit(quota.MutationRate, quota.PartsPerPartition))
}

// nodeOf is the reverse of entityAt.
func nodeOf(entity quota.Names) (kind, node string) {
	user, ofUser := entity[quota.UserType]
	client, ofClient := entity[quota.ClientType]
	switch {
	case ofUser && ofClient:
		return registry.Users, registry.ClientOfUser(registry.EntityNode(user), registry.EntityNode(client))
	case ofUser:
		return registry.Users, registry.EntityNode(user)
	case ofClient:
		return registry.Clients, registry.EntityNode(client)
	}
	return registry.Addresses, registry.EntityNode(entity[quota.AddressType])
}

// ClientConfig returns the quotas of an entity, and the credentials of a user.
func (s Store) ClientConfig(ctx context.Context, entity quota.Names) (map[string]string, error) {
	kind, node := nodeOf(entity)
	return s.EntityConfig(ctx, kind, node)
}

// AlterClientConfig changes what ClientConfig returns.
func (s Store) AlterClientConfig(ctx context.Context, entity quota.Names, validateOnly bool, edit registry.ConfigEdit) error {
	kind, node := nodeOf(entity)
	return s.AlterEntityConfig(ctx, kind, node, validateOnly, edit)
}

// EachClientConfig visits all users, client ids and addresses that have a configuration.
func (s Store) EachClientConfig(ctx context.Context, visit func(entity quota.Names, config map[string]string)) error {
	for _, kind := range clientKinds {
		configs, err := s.EntityConfigs(ctx, kind)
		if err != nil {
			return err
		}
		visitEntities(kind, configs, visit)
	}
	return nil
}

// EachClientConfigOf is EachClientConfig for one entity. With withClients, that is a user, and includes the user's client ids.
func (s Store) EachClientConfigOf(ctx context.Context, entity quota.Names, withClients bool, visit func(quota.Names, map[string]string)) error {
	kind, node := nodeOf(entity)
	configs, err := s.SomeEntityConfigs(ctx, kind, []string{node}, withClients)
	visitEntities(kind, configs, visit)
	return err
}

func visitEntities(kind string, configs map[string]map[string]string, visit func(quota.Names, map[string]string)) {
	for _, node := range slices.Sorted(maps.Keys(configs)) {
		if entity := entityAt(kind, node); entity != nil {
			visit(entity, configs[node])
		}
	}
}
