package zkmode

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/registry"
)

// Authorizer applies the access control lists (ACLs) in ZooKeeper, which all brokers share. It
// keeps them in memory, and reads a list again when a notification names it.
type Authorizer struct {
	*Broker
	Changes  []*registry.Changes // of literal and of prefixed patterns; the caller runs them
	table    atomic.Pointer[acl.Table]
	updating sync.Mutex // is held from a load of table to its store
}

// NewAuthorizer reads the ACLs. The broker serves no request before that.
func NewAuthorizer(ctx context.Context, b *Broker) (*Authorizer, error) {
	a := &Authorizer{Broker: b}
	a.table.Store(&acl.Table{SuperUsers: b.Config.SuperUsers, AllowUnlisted: b.Config.AllowWithoutACL})
	for _, patternType := range []acl.PatternType{acl.Literal, acl.Prefixed} {
		a.Changes = append(a.Changes, b.Registry.ACLChanges(patternType, func(lists []acl.List, all bool) { a.use(patternType, lists, all) }))
	}
	if err := a.Registry.EnsureACLPaths(ctx); err != nil {
		return nil, err
	}
	if err := a.CatchUp(ctx); err != nil {
		return nil, err
	}
	if len(a.Config.SuperUsers) == 0 && !a.Config.AllowWithoutACL && a.table.Load().Empty() {
		a.Logger.Warn("there are no access control lists and no super users: nobody may do anything, not even other brokers; set super.users")
	}
	return a, nil
}

func (a *Authorizer) use(patternType acl.PatternType, lists []acl.List, all bool) {
	a.updating.Lock()
	defer a.updating.Unlock()
	table := a.table.Load()
	if all {
		table = table.Without(patternType)
	}
	a.table.Store(table.With(lists...))
}

// CatchUp makes this broker use the lists that its member of the ensemble has now.
func (a *Authorizer) CatchUp(ctx context.Context) error {
	for _, changes := range a.Changes {
		if err := changes.CatchUp(ctx); err != nil {
			return fmt.Errorf("read the access control lists: %w", err)
		}
	}
	return nil
}

// Matching returns those of the ACLs in use that a filter selects.
func (a *Authorizer) Matching(filter *acl.Filter) []acl.Binding {
	return a.table.Load().Matching(filter)
}

func clientOf(origin *access.Origin) acl.Client {
	return acl.Client{Principal: origin.Principal.String(), Host: origin.Host}
}

// Allows implements access.Authorizer.
func (a *Authorizer) Allows(client *access.Origin, operation access.Operation, resource access.Resource) bool {
	allowed := client.Own || a.table.Load().Allows(clientOf(client), operation, resource)
	if !allowed && a.Logger.Enabled(a.Running, slog.LevelDebug) { // not higher: a list of topics asks for each of them
		a.Logger.Debug("operation denied", "principal", client.Principal.String(), "host", client.Host,
			"operation", kmsg.ACLOperation(operation).String(), "kind", kmsg.ACLResourceType(resource.Kind).String(), "name", resource.Name)
	}
	return allowed
}

// Denies implements access.Authorizer.
func (a *Authorizer) Denies(client *access.Origin, operation access.Operation, resource access.Resource) bool {
	return !client.Own && a.table.Load().Denies(clientOf(client), operation, resource)
}

// AllowsAny implements access.Authorizer.
func (a *Authorizer) AllowsAny(client *access.Origin, operation access.Operation, kind access.Kind) bool {
	return client.Own || a.table.Load().AllowsAny(clientOf(client), operation, kind)
}
