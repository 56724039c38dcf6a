package zkmode

import (
	"context"
	"errors"
	"fmt"
	"maps"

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
	values := map[string]string{}
	for _, mechanism := range []string{authentication.ScramSHA256, authentication.ScramSHA512} {
		values[mechanism] = authentication.EncodeKeys(authentication.NewKeys(mechanism, password, authentication.ScramIterations))
	}
	return cluster.UpdateEntityConfig(ctx, registry.Users, registry.EntityNode(&name), func(config map[string]string) { maps.Copy(config, values) })
}

// Users knows the SCRAM keys of users, by the names of their znodes.
type Users struct{ credentials[userKeys] }

// userKeys are a user's keys in the form of the configuration. They are empty for a mechanism that the user lacks.
type userKeys struct{ sha256, sha512 string }

func keysIn(config map[string]string) userKeys {
	return userKeys{config[authentication.ScramSHA256], config[authentication.ScramSHA512]}
}

// NewUsers returns Users that are not loaded yet.
func NewUsers(b *Broker) *Users {
	return &Users{credentials[userKeys]{
		broker: b, inUse: len(b.Config.SASL) > 0,
		readOne: func(ctx context.Context, node string) (userKeys, error) {
			config, err := b.Registry.EntityConfig(ctx, registry.Users, node)
			return keysIn(config), unlessMissing(err)
		},
		readAll: func(ctx context.Context) (map[string]userKeys, error) {
			configs, err := b.Registry.EntityConfigs(ctx, registry.Users)
			all := make(map[string]userKeys, len(configs))
			for node, config := range configs {
				all[node] = keysIn(config)
			}
			return all, err
		},
	}}
}

// Login returns the keys with which a user logs in by a mechanism.
func (u *Users) Login(user, mechanism string) (authentication.SCRAMKeys, error) {
	keys := u.forLogin(registry.EntityNode(&user))
	if mechanism == authentication.ScramSHA256 {
		return authentication.DecodeKeys(keys.sha256)
	}
	return authentication.DecodeKeys(keys.sha512)
}

// unlessMissing drops the errors which mean that the ensemble has no usable credential.
func unlessMissing(err error) error {
	if errors.Is(err, registry.ErrNoNode) || errors.Is(err, registry.ErrMalformed) {
		return nil
	}
	return err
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
