package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/background"
)

// A change of a configuration, an ACL or a token leaves a notification that names it: a sequential znode. Their parent
// counts the children that it has ever had, and that is the next number. So a broker knows the names of the new
// notifications without the list of all, which a tool can make as long as the cluster is large.

const (
	// notificationLifetime is how long all brokers have to read a notification, as in Kafka.
	notificationLifetime = 15 * time.Minute
	// listedMax is up to how many notifications a broker watches their list. With more, it watches the name of the next one.
	listedMax = 100
	// strayCheck is how soon a broker then notices that a znode of another name has used up the number.
	strayCheck = 5 * time.Second
)

// Changes follows the notifications below one znode. Run does the work. OnEvent only wakes it.
type Changes struct {
	registry       *Registry
	parent, prefix string // prefix is a notification's path without its number
	// read reads what some notifications name. Without any, it reads everything. After an error it is called again.
	read func(ctx context.Context, notifications [][]byte) error

	wake    queue.Signal     // several events need one pass
	reading *background.Turn // is held until read has returned, so that an older result cannot win
	next    atomic.Uint32    // the number of the first notification that is not read; changed only during a turn
	missed  atomic.Bool      // anything may have changed; true at first
	many    atomic.Bool      // more than listedMax notifications exist
	born    atomic.Int64     // the zxid that has created the parent; another parent begins at 0
}

func (r *Registry) changes(prefix string, read func(context.Context, [][]byte) error) *Changes {
	c := &Changes{registry: r, parent: parentOf(prefix), prefix: prefix, read: read, wake: queue.NewSignal(), reading: background.NewTurn()}
	c.missed.Store(true)
	return c
}

func parentOf(path string) string { return path[:strings.LastIndexByte(path, '/')] }

func (c *Changes) path(number uint32) string { return fmt.Sprintf("%s%010d", c.prefix, number) }

// childrenCreated returns how many children a znode has ever had. Cversion counts their deletions, too.
func childrenCreated(stat *jute.Stat) uint32 { return uint32(stat.Cversion+stat.NumChildren) / 2 }

// end returns the number that the next notification will get, and whether the parent is another one than at the last call.
func (c *Changes) end(ctx context.Context) (number uint32, replaced bool, err error) {
	parent := c.registry.do(ctx, zkclient.Exists(c.parent, false))
	if parent.Err != nil {
		return 0, false, fmt.Errorf("read %s: %w", c.parent, parent.Err)
	}
	c.many.Store(parent.Stat.NumChildren > listedMax)
	born := int64(parent.Stat.Czxid)
	return childrenCreated(&parent.Stat), c.born.Swap(born) != born, nil
}

// Skip passes over the changes so far, for a caller that reads everything afterwards. It comes before the other methods.
func (c *Changes) Skip(ctx context.Context) error {
	end, _, err := c.end(ctx)
	c.next.Store(end)
	c.missed.Store(err != nil)
	return err
}

// OnEvent handles a watch event, or a new session if the event has no path. It does not block. Under a new session
// everything is read again, because the ensemble may have been restored.
func (c *Changes) OnEvent(event zkclient.Event) {
	if event.Path == "" {
		c.missed.Store(true)
	}
	if event.Path == "" || event.Path == c.parent || strings.HasPrefix(event.Path, c.prefix) {
		c.wake.Wake()
	}
}

// Run follows the changes until ctx ends.
func (c *Changes) Run(ctx context.Context) {
	runner := c.registry.Runner
	for due := runner.Now(); runner.Wait(ctx, due, c.wake.Ready()); {
		many := c.many.Load()
		err := c.watch(ctx, many)
		if err == nil {
			err = c.CatchUp(ctx)
		}
		switch due = (time.Time{}); {
		case err != nil && ctx.Err() == nil:
			c.registry.logger.Warn("cannot read what has changed; the old state holds", "notifications", c.parent, "error", err)
			background.Sleep(ctx, runner, time.Second)
			c.wake.Wake()
		case many != c.many.Load():
			c.wake.Wake()
		case many:
			due = runner.Now().Add(strayCheck)
		}
	}
}

func (c *Changes) watch(ctx context.Context, many bool) error {
	op := zkclient.Children(c.parent, true)
	if many {
		op = zkclient.Exists(c.path(c.next.Load()), true)
	}
	err := c.registry.do(ctx, op).Err
	if isSet := err == nil || (many && errors.Is(err, ErrNoNode)); !isSet { // a missing znode has no list to watch
		return fmt.Errorf("watch %s: %w", op.Path, err)
	}
	return nil
}

// CatchUp reads the changes that this broker's member of the ensemble has. After a sync or a write, those are all earlier
// ones. It may be called while Run runs.
func (c *Changes) CatchUp(ctx context.Context) error {
	if !c.reading.Take(ctx, c.registry.Runner) {
		return fmt.Errorf("read %s: %w", c.parent, ctx.Err())
	}
	defer c.reading.Pass()
	missed := c.missed.Swap(false) // first, so that end is that of the new session
	end, replaced, err := c.end(ctx)
	missed = missed || replaced
	if err == nil && !missed {
		missed, err = c.readUpTo(ctx, end)
	}
	if err == nil && missed {
		if err = c.read(ctx, nil); err == nil {
			c.advance(end)
		}
	}
	if err != nil && missed {
		c.missed.Store(true)
		c.wake.Wake()
	}
	return err
}

// readUpTo stops at a notification that does not exist: this broker was too slow for it, or it has another name.
func (c *Changes) readUpTo(ctx context.Context, end uint32) (missed bool, err error) {
	for c.next.Load() < end {
		first := c.next.Load()
		ops := make([]Op, min(end-first, partMax))
		for i := range ops {
			ops[i] = Op{Kind: OpGet, Path: c.path(first + uint32(i))}
		}
		notifications := make([][]byte, len(ops))
		for i, result := range c.registry.Execute(ctx, nil, ops) {
			if errors.Is(result.Err, ErrNoNode) {
				return true, nil
			}
			if result.Err != nil {
				return false, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
			}
			notifications[i] = result.Data
		}
		if err := c.read(ctx, notifications); err != nil {
			return false, err
		}
		c.advance(first + uint32(len(ops)))
	}
	return c.next.Load() > end, nil
}

func (c *Changes) advance(next uint32) {
	c.next.Store(next)
	if c.many.Load() { // the watch has to move on
		c.wake.Wake()
	}
}

// DeleteOldNotifications deletes those that all brokers have had time to read. Apache's brokers may do so at the same time.
func (r *Registry) DeleteOldNotifications(ctx context.Context) error {
	var errs []error
	for _, prefix := range []string{PathConfigChangePrefix, aclChangePrefixes[acl.Literal], aclChangePrefixes[acl.Prefixed], tokenChangePrefix} {
		if err := r.deleteOldChildren(ctx, parentOf(prefix)); err != nil && !errors.Is(err, ErrNoNode) {
			errs = append(errs, fmt.Errorf("delete old notifications in %s: %w", parentOf(prefix), err))
		}
	}
	return errors.Join(errs...)
}

// deleteOldChildren continues as long as it finds old ones: their names have the order of their creation.
func (r *Registry) deleteOldChildren(ctx context.Context, parent string) error {
	listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: parent}})[0]
	for names := range slices.Chunk(listing.Children, listedMax) {
		var reads, deletions []Op
		for _, name := range names {
			reads = append(reads, Op{Kind: OpExists, Path: parent + "/" + name})
		}
		for i, result := range r.Execute(ctx, nil, reads) {
			if result.Err == nil && r.Runner.Now().Sub(time.UnixMilli(result.CtimeMs)) > notificationLifetime {
				deletions = append(deletions, Op{Kind: OpDelete, Path: reads[i].Path, Version: AnyVersion})
			}
		}
		if len(deletions) == 0 {
			break
		}
		for _, result := range r.Execute(ctx, nil, deletions) {
			if result.Err != nil && !errors.Is(result.Err, ErrNoNode) {
				return result.Err
			}
		}
	}
	return listing.Err
}
