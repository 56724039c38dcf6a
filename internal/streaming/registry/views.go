package registry

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

// A member of the ensemble answers reads from its own copy, which can lag. A controller can have been replaced without
// knowing it. Synced and Fenced return views of a registry whose every method is safe from that.

// Synced returns a view for one request: its reads see all writes that had succeeded before the call. It syncs once,
// before its first read. So a request that is refused before, or that only writes, sends no sync.
func (r *Registry) Synced() *Registry {
	view := *r
	view.synced = new(atomic.Bool)
	return &view
}

// Fenced returns a view whose writes fail with ErrControllerMoved once another controller has been elected.
func (r *Registry) Fenced(fence Fence) *Registry {
	view := *r
	view.fence = &fence
	return &view
}

// Sync returns when later reads see all writes that had succeeded before the call.
//
// A member serves no other request of a session during a sync, and the controller's elections use the same session. So
// only one sync is in flight, and the callers that wait for it share the next one.
func (r *Registry) Sync(ctx context.Context) error {
	needed := r.syncsBegun.Load() + 1
	if !r.syncing.Take(ctx, r.Runner) {
		return fmt.Errorf("sync: %w", ctx.Err())
	}
	defer r.syncing.Pass()
	if r.syncsDone >= needed {
		return nil
	}
	number := r.syncsBegun.Add(1)
	if err := r.do(ctx, zkclient.Sync(PathBrokers)).Err; err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	r.syncsDone = number
	return nil
}

// SyncOnce is the sync of a view from Synced, for a request that reads the ensemble in another way, too.
func (r *Registry) SyncOnce(ctx context.Context) error {
	if r.synced == nil || r.synced.Load() {
		return nil
	}
	if err := r.Sync(ctx); err != nil {
		return err
	}
	r.synced.Store(true)
	return nil
}

// syncBefore syncs if an operation is the first read of a view from Synced.
func (r *Registry) syncBefore(ctx context.Context, op *zkclient.Op) error {
	if isWrite(op) || op.Code == jute.OpSync {
		return nil
	}
	return r.SyncOnce(ctx)
}

func isWrite(op *zkclient.Op) bool {
	return op.Code == jute.OpCreate || op.Code == jute.OpSetData || op.Code == jute.OpDelete || op.Code == jute.OpMulti
}

// withFence returns the transaction that is sent for a write.
func (r *Registry) withFence(op zkclient.Op) zkclient.Op {
	if r.fence == nil || !isWrite(&op) {
		return op
	}
	check := zkclient.Check(PathControllerEpoch, r.fence.Version)
	if op.Code == jute.OpMulti {
		return zkclient.Multi(append([]zkclient.Op{check}, op.Ops...)...)
	}
	return zkclient.Multi(check, op)
}

// withoutFence returns the result of op, given that of withFence(op).
func (r *Registry) withoutFence(op *zkclient.Op, result zkclient.Result) zkclient.Result {
	if r.fence == nil || !isWrite(op) || len(result.Results) < 2 {
		return result
	}
	switch {
	case failedAt(&result) == 0 && (errors.Is(result.Err, ErrBadVersion) || errors.Is(result.Err, ErrNoNode)):
		return zkclient.Result{Err: ErrControllerMoved}
	case op.Code == jute.OpMulti:
		result.Results = result.Results[1:]
		return result
	case result.Err != nil:
		return zkclient.Result{Err: result.Err}
	}
	return result.Results[1]
}

// failedAt returns the index of the operation that has made a transaction fail, or -1. The earlier ones have no error.
func failedAt(result *zkclient.Result) int {
	for i := range result.Results {
		if result.Results[i].Err != nil {
			return i
		}
	}
	return -1
}
