package broker

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/registry"
)

// authorizer applies the access control lists (ACLs) in ZooKeeper, which all brokers share. It
// keeps them in memory, and reads them again when a broker announces a change.
type authorizer struct {
	registry      *registry.Registry
	superUsers    []string
	allowUnlisted bool
	logger        *slog.Logger

	table atomic.Pointer[acl.Table]
	wake  queue.Signal
}

// startAuthorizer reads the ACLs, and follows their changes. The broker serves no request before
// that.
func (b *Broker) startAuthorizer(ctx, running context.Context) error {
	if !b.config.ACLs {
		return nil
	}
	a := &authorizer{
		registry: b.registry, superUsers: b.config.SuperUsers, allowUnlisted: b.config.AllowWithoutACL, logger: b.logger, wake: queue.NewSignal(),
	}
	if err := a.registry.EnsureACLPaths(ctx); err != nil {
		return err
	}
	if err := a.load(ctx); err != nil {
		return err
	}
	if len(a.superUsers) == 0 && !a.allowUnlisted && a.table.Load().Empty() {
		a.logger.Warn("there are no access control lists and no super users: nobody may do anything, not even other brokers; set super.users")
	}
	b.config.Authorizer, b.authorizer = a, a
	b.background.Go(func() { a.run(running) })
	return nil
}

func (a *authorizer) load(ctx context.Context) error {
	bindings, err := a.registry.ACLs(ctx)
	if err != nil {
		return fmt.Errorf("read the access control lists: %w", err)
	}
	a.table.Store(acl.NewTable(bindings, a.superUsers, a.allowUnlisted))
	return nil
}

// onEvent handles a watch event, or a new session if the event has no path. It does not block.
func (a *authorizer) onEvent(event zkclient.Event) {
	if a == nil || event.Path != "" && !registry.IsACLChange(event) {
		return
	}
	a.wake.Wake()
}

func (a *authorizer) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wake.Ready():
		}
		began := time.Now()
		if err := a.load(ctx); err != nil && ctx.Err() == nil {
			a.logger.Warn("cannot read changed access control lists; the old ones hold", "error", err)
			time.AfterFunc(time.Second, func() { a.onEvent(zkclient.Event{}) })
		}
		select { // while many lists change, reading all of them must not hold up the writes
		case <-ctx.Done():
			return
		case <-time.After(9 * time.Since(began)):
		}
	}
}

func clientOf(origin *access.Origin) acl.Client {
	return acl.Client{Principal: origin.Principal.String(), Host: origin.Host}
}

// Allows implements access.Authorizer.
func (a *authorizer) Allows(client *access.Origin, operation access.Operation, resource access.Resource) bool {
	return a.table.Load().Allows(clientOf(client), operation, resource)
}

// AllowsAny implements access.Authorizer.
func (a *authorizer) AllowsAny(client *access.Origin, operation access.Operation, kind access.Kind) bool {
	return a.table.Load().AllowsAny(clientOf(client), operation, kind)
}
