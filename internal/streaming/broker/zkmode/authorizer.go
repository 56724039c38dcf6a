package zkmode

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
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

	// Reads are numbered, so that a slow one does not replace the table of one that began later.
	reads     atomic.Uint64
	mu        sync.Mutex
	tableRead uint64
	bindings  []acl.Binding // of the table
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

// Load makes this broker use the lists that ZooKeeper has now.
func (a *Authorizer) Load(ctx context.Context) error {
	read := a.reads.Add(1)
	bindings, err := a.Registry.ACLs(ctx)
	if err != nil {
		return fmt.Errorf("read the access control lists: %w", err)
	}
	table := acl.NewTable(bindings, a.Config.SuperUsers, a.Config.AllowWithoutACL)
	a.mu.Lock()
	defer a.mu.Unlock()
	if read > a.tableRead {
		a.tableRead = read
		a.bindings = bindings
		a.table.Store(table)
	}
	return nil
}

// Bindings returns the ACLs that this broker enforces.
func (a *Authorizer) Bindings() []acl.Binding {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.bindings)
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
	for a.Runner.Wait(ctx, time.Time{}, a.wake.Ready()) {
		began := a.Runner.Now()
		err := a.Load(ctx)
		rest := background.Rest(9, a.Runner.Now().Sub(began)) // while many lists change, reading all of them must not hold up the writes
		if err != nil && ctx.Err() == nil {
			a.Logger.Warn("cannot read changed access control lists; the old ones hold", "error", err)
			rest = max(rest, time.Second)
			a.wake.Wake()
		}
		background.Sleep(ctx, a.Runner, rest)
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
