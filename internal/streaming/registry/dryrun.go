package registry

import (
	"context"
	"errors"
	"slices"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

// DryRun returns a registry in the same session that changes nothing. Its writes return the error that they would have,
// such as for a missing permission. A write that only lacks a znode succeeds, because an earlier one may have been meant
// to create it. A missing znode has no children; other reads of it still return ErrNoNode.
func (r *Registry) DryRun() *Registry {
	dry := New(dryStore{r.store.Load().Store}, r.logger)
	dry.Runner, dry.RequestBytesMax = r.Runner, r.RequestBytesMax
	return dry
}

// dryStore puts each write into a transaction whose last part fails.
type dryStore struct{ Store }

func (s dryStore) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	return s.DoAll(ctx, []zkclient.Op{op})[0]
}

func (s dryStore) DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	const noVersion = -2
	sent := slices.Clone(ops)
	for i, op := range ops {
		switch {
		case op.Code == jute.OpMulti:
			sent[i] = zkclient.Multi(append(slices.Clone(op.Ops), zkclient.Check("/", noVersion))...)
		case isWrite(&op):
			sent[i] = zkclient.Multi(op, zkclient.Check("/", noVersion))
		case op.Code == jute.OpSetACL: // no transaction can have it
			sent[i] = zkclient.Exists(op.Path, false)
		}
	}
	results := s.Store.DoAll(ctx, sent)
	for i := range results {
		writes, missing := isWrite(&ops[i]), errors.Is(results[i].Err, ErrNoNode)
		lists := ops[i].Code == jute.OpGetChildren2
		if missing && (writes || lists) || writes && failedAt(&results[i]) == len(sent[i].Ops)-1 {
			results[i] = zkclient.Result{Results: make([]zkclient.Result, len(ops[i].Ops))}
		}
	}
	return results
}
