package zkmode

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/registry"
)

// Authorizer applies the access control lists (ACLs) in ZooKeeper, which all brokers share. It
// keeps them in memory, and reads them again when a broker announces a change.
type Authorizer struct {
	*Broker
	table atomic.Pointer[acl.Table]
	wake  queue.Signal
}

// NewAuthorizer reads the ACLs. The broker serves no request before that.
func NewAuthorizer(ctx context.Context, b *Broker) (*Authorizer, error) {
	a := &Authorizer{Broker: b, wake: queue.NewSignal()}
	if err := a.Registry.EnsureACLPaths(ctx); err != nil {
		return nil, err
	}
	if err := a.Load(ctx); err != nil {
		return nil, err
	}
	if len(a.Config.SuperUsers) == 0 && !a.Config.AllowWithoutACL && a.table.Load().Empty() {
		a.Logger.Warn("there are no access control lists and no super users: nobody may do anything, not even other brokers; set super.users")
	}
	return a, nil
}

// ACLs reads the lists from ZooKeeper.
func (a *Authorizer) ACLs(ctx context.Context) ([]acl.Binding, error) { return a.Registry.ACLs(ctx) }

// ChangeACL changes the entries of a pattern in ZooKeeper.
func (a *Authorizer) ChangeACL(ctx context.Context, pattern acl.Pattern, change func([]acl.Entry) []acl.Entry) error {
	return a.Registry.ChangeACL(ctx, pattern, change)
}

// Load makes this broker use the lists that ZooKeeper has now.
func (a *Authorizer) Load(ctx context.Context) error {
	bindings, err := a.Registry.ACLs(ctx)
	if err != nil {
		return fmt.Errorf("read the access control lists: %w", err)
	}
	a.table.Store(acl.NewTable(bindings, a.Config.SuperUsers, a.Config.AllowWithoutACL))
	return nil
}

// OnEvent handles a watch event, or a new session if the event has no path. It does not block.
func (a *Authorizer) OnEvent(event zkclient.Event) {
	if a == nil || event.Path != "" && !registry.IsACLChange(event) {
		return
	}
	a.wake.Wake()
}

// Run follows the changes of the lists until ctx ends.
func (a *Authorizer) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wake.Ready():
		}
		began := time.Now()
		if err := a.Load(ctx); err != nil && ctx.Err() == nil {
			a.Logger.Warn("cannot read changed access control lists; the old ones hold", "error", err)
			time.AfterFunc(time.Second, func() { a.OnEvent(zkclient.Event{}) })
		}
		select { // while many lists change, reading all of them must not hold up the writes
		case <-ctx.Done():
			return
		case <-time.After(background.Rest(9, time.Since(began))):
		}
	}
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
