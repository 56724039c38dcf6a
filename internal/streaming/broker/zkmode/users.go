package zkmode

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/xdg-go/scram"

	"understudy/internal/security/authentication"
	"understudy/internal/streaming/registry"
)

// StoreInitialUsers runs before the broker opens its ports: brokers may need these users to log in to each
// other.
func (b *Broker) StoreInitialUsers(ctx context.Context) error {
	for name, password := range b.Config.InitialUsers {
		if err := storeUser(ctx, b.Registry, name, password); err != nil {
			return fmt.Errorf("store the SCRAM user %s: %w", name, err)
		}
	}
	return nil
}

// storeUser replaces a user's keys for both mechanisms, and keeps the user's quotas.
func storeUser(ctx context.Context, cluster *registry.Registry, name, password string) error {
	node := registry.EntityNode(&name)
	values, err := cluster.EntityConfig(ctx, registry.Users, node)
	if err != nil {
		return err
	}
	for mechanism, hash := range map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512} {
		client, err := hash.NewClientUnprepped(name, password, "")
		if err != nil {
			return err
		}
		values[mechanism] = authentication.EncodeKeys(client.GetStoredCredentials(scram.KeyFactors{Salt: rand.Text(), Iters: 4096}))
	}
	if cluster.SetEntityConfig(ctx, registry.Users, node, values) == nil {
		return nil
	}
	// That write notifies running brokers, and needs a controller. A cluster that starts has neither.
	write := registry.Op{
		Kind: registry.OpCreate, Path: registry.ConfigPath(registry.Users, node), Data: registry.EncodeConfig(values), Version: registry.AnyVersion,
	}
	if err := cluster.Execute(ctx, nil, []registry.Op{write})[0].Err; !errors.Is(err, registry.ErrNodeExists) {
		return err
	}
	write.Kind = registry.OpSet
	return cluster.Execute(ctx, nil, []registry.Op{write})[0].Err
}

// SCRAMKeys reads a user's keys for a mechanism from ZooKeeper.
func (b *Broker) SCRAMKeys(user, mechanism string) (authentication.SCRAMKeys, error) {
	ctx, cancel := b.Runner.WithTimeout(context.Background(), readTimeout)
	defer cancel()
	config, err := b.Registry.EntityConfig(ctx, registry.Users, registry.EntityNode(&user))
	if err != nil {
		return authentication.SCRAMKeys{}, unread(err)
	}
	return authentication.DecodeKeys(config[mechanism])
}

// unread returns the error of a login for which the credentials were not read. It is ErrUnavailable
// unless there are none.
func unread(err error) error {
	if errors.Is(err, registry.ErrNoNode) || errors.Is(err, registry.ErrMalformed) {
		return err
	}
	return fmt.Errorf("%w: %w", authentication.ErrUnavailable, err)
}

// Users lists the users that have a configuration.
func (s Store) Users(ctx context.Context) (names []string, err error) {
	entities, err := s.Entities(ctx, registry.Users)
	for _, entity := range entities {
		if name := registry.EntityName(entity); name != nil {
			names = append(names, *name)
		}
	}
	return names, err
}
