package registry

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

// The kinds of entity that can have quotas. Users also have SCRAM credentials.
const (
	Users     = "users"
	Clients   = "clients"
	Addresses = "ips"
)

// manyEntities has the kinds of which there may be so many that empty znodes would be a burden.
var manyEntities = map[string]bool{Users: true, Clients: true, Addresses: true}

// EntityNode returns the znode's name of a user, client id or address, encoded as in Kafka
// (org.apache.kafka.common.utils.Sanitizer). nil is the default for all without their own.
func EntityNode(name *string) string {
	if name == nil {
		return defaultEntity
	}
	return strings.NewReplacer("+", "%20", "~", "%7E").Replace(url.QueryEscape(*name))
}

// EntityName is the reverse of EntityNode.
func EntityName(node string) *string {
	if node == defaultEntity {
		return nil
	}
	if name, err := url.QueryUnescape(node); err == nil {
		return &name
	}
	return &node
}

// ClientOfUser returns the name of the entity of a user's client id, which is of kind Users.
func ClientOfUser(user, client string) string { return user + "/" + Clients + "/" + client }

// Entities lists the entities of a kind that have a configuration.
func (r *Registry) Entities(ctx context.Context, kind string) ([]string, error) {
	path := PathConfig + "/" + kind
	result := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: path}})[0]
	if result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
		return nil, fmt.Errorf("list %s: %w", path, result.Err)
	}
	return result.Children, nil
}

// EntityConfigs returns the configurations of all entities of a kind, by their names. For Users that
// includes those of the users' client ids. Malformed configurations are logged, and left out.
func (r *Registry) EntityConfigs(ctx context.Context, kind string) (map[string]map[string]string, error) {
	entities, err := r.Entities(ctx, kind)
	if err != nil {
		return nil, err
	}
	return r.SomeEntityConfigs(ctx, kind, entities, kind == Users)
}

// SomeEntityConfigs is EntityConfigs for some entities. One without a znode has an empty configuration, or none if a znode
// cannot have its name. withClients is for users.
func (r *Registry) SomeEntityConfigs(ctx context.Context, kind string, entities []string, withClients bool) (map[string]map[string]string, error) {
	if withClients {
		ops := make([]Op, len(entities))
		for i, user := range entities {
			ops[i] = Op{Kind: OpChildren, Path: ConfigPath(Users, user+"/"+Clients)}
		}
		for i, listing := range r.readInParts(ctx, ops) {
			if listing.Err != nil && !errors.Is(listing.Err, ErrNoNode) && !errors.Is(listing.Err, jute.BadArguments) {
				return nil, fmt.Errorf("list %s: %w", ops[i].Path, listing.Err)
			}
			for _, client := range listing.Children {
				entities = append(entities, ClientOfUser(entities[i], client))
			}
		}
	}
	ops := make([]Op, len(entities))
	for i, entity := range entities {
		ops[i] = Op{Kind: OpGet, Path: ConfigPath(kind, entity)}
	}
	configs := make(map[string]map[string]string, len(entities))
	for i, result := range r.readInParts(ctx, ops) {
		config, err := configOf(ops[i].Path, &result)
		switch {
		case err == nil:
			configs[entities[i]] = config
		case errors.Is(result.Err, jute.BadArguments):
		case result.Err != nil:
			return nil, err
		default:
			r.logger.Warn("ignoring an unreadable configuration", "error", err)
		}
	}
	return configs, nil
}

// deleteEmptyParents deletes the znodes above that of a user's client, if nothing else is in them.
func (r *Registry) deleteEmptyParents(ctx context.Context, kind, entity string) {
	user, _, ofUser := strings.Cut(entity, "/")
	if !ofUser {
		return
	}
	r.do(ctx, zkclient.Delete(ConfigPath(kind, user+"/"+Clients), AnyVersion)) // fails if there are others
	path := ConfigPath(kind, user)
	_ = r.apply(ctx, &change{path: path, generation: PathConfig + "/" + kind, edit: func(read *OpResult) (content, error) { // an empty one does no harm
		if config, err := configOf(path, read); err != nil || len(config) > 0 {
			return content{}, ErrNotEmpty
		}
		return content{EncodeConfig(nil), true}, nil
	}})
}
