package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"understudy/internal/coordination/zkclient"
)

// change is an edit of one znode: of a configuration, an ACL, a token or a topic. It is one transaction, which is sent
// even if the edit alters nothing. So the ensemble's leader judges what was read, and a stale read only costs an attempt.
//
// A write can also arrive long after its sender has given up, and must not undo a change that was acknowledged in
// between. The znode's version does not always show such a change: a missing znode has none, and one that is created
// again begins at 0. So the version of an ancestor, the generation, rises whenever the znode is left missing, and every
// change depends on it, up to generationTries times.
type change struct {
	path       string
	generation string
	// edit returns what the znode is to be. The error of read is nil or ErrNoNode. It runs again after a conflict.
	edit func(read *OpResult) (content, error)
	// conditions returns further operations that the transaction depends on. It may be nil. After one of them has
	// failed, it must return an error or other conditions.
	conditions func() ([]zkclient.Op, error)
	// notification is a sequential znode that tells the brokers of the change; none if it has no path.
	notification zkclient.Op
}

// generationTries keeps a series of deletions through another broker from starving a change. Its later attempts depend
// only on their own znode, as all do in Kafka.
const generationTries = 4

// content is what a change makes of a znode.
type content struct {
	data     []byte
	unneeded bool // the znode is deleted, unless it has children
}

func (c *content) isIn(read *OpResult) bool {
	if read.Err != nil {
		return c.unneeded
	}
	return bytes.Equal(read.Data, c.data)
}

// apply makes attempts until one succeeds. After an error of the connection or of ctx, the change may still take effect.
func (r *Registry) apply(ctx context.Context, c *change) error {
	var unanswered *content // of an attempt that may have succeeded
	for inTurn, overtaken := false, 0; ; {
		results := r.doAll(ctx, []zkclient.Op{zkclient.Exists(c.generation, false), zkclient.GetData(c.path, false)})
		if err := results[0].Err; err != nil {
			return fmt.Errorf("read %s: %w", c.generation, err)
		}
		read := toResult(&results[1])
		if read.Err != nil && !errors.Is(read.Err, ErrNoNode) {
			return fmt.Errorf("read %s: %w", c.path, read.Err)
		}
		generation := results[0].Stat.Version
		if overtaken >= generationTries {
			generation = AnyVersion
		}
		ops, err := c.guards(generation)
		if err != nil {
			return err
		}
		var next content
		if unanswered != nil && unanswered.isIn(&read) { // the edit must not run on its own result
			next = *unanswered
		} else if next, err = c.edit(&read); err != nil {
			return err
		}
		own := len(ops)
		ops = append(ops, c.writes(&read, &next, results[1].Stat.NumChildren > 0)...)
		result := r.doOnce(ctx, zkclient.Multi(ops...))
		if failedAt(&result) == 0 {
			overtaken++
		}
		switch {
		case result.Err == nil:
			return nil
		case errors.Is(result.Err, zkclient.ErrConnectionLoss):
			unanswered = &next
		case errors.Is(result.Err, ErrNoNode) && failedAt(&result) == own && read.Err != nil:
			if err := r.ensure(ctx, ancestors(c.path)); err != nil && !errors.Is(err, ErrNoNode) { // another change has deleted one
				return writeError(c.path, err)
			}
		case !isConflict(result.Err) || c.notification.Path != "" && failedAt(&result) == len(ops)-1:
			return writeError(c.path, result.Err)
		case !inTurn: // otherwise each of many concurrent changes would need as many attempts
			if inTurn = r.contending.Take(ctx, r.Runner); !inTurn {
				return writeError(c.path, ctx.Err())
			}
			defer r.contending.Pass()
		}
	}
}

func isConflict(err error) bool {
	return errors.Is(err, ErrBadVersion) || errors.Is(err, ErrNodeExists) || errors.Is(err, ErrNoNode) || errors.Is(err, ErrNotEmpty)
}

// guards returns the first part of the transaction.
func (c *change) guards(generation int32) ([]zkclient.Op, error) {
	ops := []zkclient.Op{zkclient.Check(c.generation, generation)}
	if c.conditions == nil {
		return ops, nil
	}
	further, err := c.conditions()
	return append(ops, further...), err
}

// writes returns the rest of the transaction, which fails unless the znode is still as it was read.
func (c *change) writes(read *OpResult, next *content, hasChildren bool) (ops []zkclient.Op) {
	switch missing := read.Err != nil; {
	case missing && next.unneeded:
		ops = append(checkMissing(c.path), nextGeneration(c.generation))
	case missing:
		ops = append(ops, zkclient.Create(c.path, next.data, zkclient.Persistent))
	case next.unneeded && !hasChildren:
		ops = append(ops, zkclient.Delete(c.path, read.Version), nextGeneration(c.generation))
	default:
		ops = append(ops, zkclient.SetData(c.path, next.data, read.Version))
	}
	if c.notification.Path != "" {
		ops = append(ops, c.notification)
	}
	return ops
}

// checkMissing returns operations that fail with ErrNodeExists if a znode exists. ZooKeeper has no check for that.
func checkMissing(path string) []zkclient.Op {
	return []zkclient.Op{zkclient.Create(path, nil, zkclient.Persistent), zkclient.Delete(path, AnyVersion)}
}

// nextGeneration makes the changes fail that are in flight below a generation. Kafka keeps no data in these znodes.
func nextGeneration(path string) zkclient.Op { return zkclient.SetData(path, nil, AnyVersion) }
