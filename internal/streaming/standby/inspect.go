package standby

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
)

// Before a switch, each leader finds out whether its coordinators would serve what the source's do.

// inspection is how far a leader has read a partition of a coordinator's topic. So little is left to read after the fence.
type inspection struct {
	sync.Mutex
	*reading
	began time.Time
}

// inspectionLife is far below the time after which compaction removes a marker or a tombstone.
const inspectionLife = 30 * time.Minute

// inspect reads the committed records. It fails at those of a later release, which our coordinators would pass over.
func (r *replica) inspect(until time.Time) error {
	in := &r.inspection
	in.Lock()
	defer in.Unlock()
	if now := r.runner.Now(); now.Sub(in.began) > inspectionLife || in.unreadable != nil {
		in.reading, in.began = newReading(), now
	}
	err := r.readOn(in.reading, r.log.HighWatermark(), until)
	if in.unreadable != nil {
		return fmt.Errorf("%v: %w", r.tp, in.unreadable)
	}
	return err
}

// inspect serves plan.Inspect.
func (c *copier) inspect(ctx context.Context) (_ *plan.Inspected, err error) {
	homes, until := map[int32]*replica{}, c.runner.Now().Add(workTime)
	c.eachLed(func(r *replica, _ cluster.LeaderEpoch) {
		if r.tp.Topic == cluster.OffsetsTopic {
			homes[r.tp.Partition] = r
		}
		if err == nil && (r.tp.Topic == cluster.OffsetsTopic || r.tp.Topic == cluster.TransactionsTopic) {
			err = r.inspect(until)
		}
	})
	found := &plan.Inspected{}
	if err != nil || len(homes) == 0 {
		return found, err
	}
	if err := c.compareGroups(ctx, homes, found); err != nil {
		found.Unknown = err.Error()
	}
	return found, nil
}

// compareGroups takes the groups that this broker would coordinate. They continue to commit. So a difference counts only if the
// source has named the same offset before and after the copy has caught up.
func (c *copier) compareGroups(ctx context.Context, homes map[int32]*replica, found *plan.Inspected) error {
	view := c.source.View()
	if view == nil || view.Topics[cluster.OffsetsTopic] == nil {
		return fmt.Errorf("the source has not listed %s", cluster.OffsetsTopic)
	}
	homeOf := func(g source.Group) *replica { return homes[view.HomeOf(g.Name)] }
	groups, err := c.source.Groups(ctx, view)
	groups = slices.DeleteFunc(groups, func(g source.Group) bool { return homeOf(g) == nil })
	if err != nil || len(groups) == 0 {
		return err
	}
	before, denied, err := c.source.Commits(ctx, groups)
	if err == nil {
		err = c.catchUp(ctx, view, homes)
	}
	if err != nil {
		return err
	}
	found.Denied, groups = denied, nil
	differing := map[source.Commit]cluster.Offset{}
	for _, theirs := range before {
		in := &homeOf(theirs.Group).inspection
		in.Lock()
		if ours := in.groups.Offset(theirs.Name, theirs.TP); ours != theirs.Offset {
			differing[theirs], groups = ours, append(groups, theirs.Group)
		}
		in.Unlock()
	}
	after, _, err := c.source.Commits(ctx, slices.Compact(groups))
	for _, theirs := range after {
		if ours, differs := differing[theirs]; differs {
			found.Difference = fmt.Sprintf("group %s is at offset %d of %v at the source, and would be at %d here", theirs.Name, theirs.Offset, theirs.TP, ours)
			break
		}
	}
	return err
}

// catchUp inspects partitions up to where they end at the source now.
func (c *copier) catchUp(ctx context.Context, view *source.View, homes map[int32]*replica) error {
	leaders := view.Leaders()
	maps.DeleteFunc(leaders, func(tp cluster.TopicPartition, _ source.Leader) bool { return tp.Topic != cluster.OffsetsTopic })
	ends, until := c.source.Ends(ctx, leaders), c.runner.Now().Add(workTime)
	for _, number := range slices.Sorted(maps.Keys(homes)) {
		r := homes[number]
		for end, known := ends[r.tp]; !known || r.log.HighWatermark() < end; {
			if c.runner.Now().After(until) || !background.Sleep(ctx, c.runner, stepPause) {
				return fmt.Errorf("the copy of %v lags", r.tp)
			}
		}
		if err := r.inspect(until); err != nil {
			return err
		}
	}
	return nil
}

// inspectAll joins the answers of all leaders.
func (s *Standby) inspectAll(ctx context.Context) (all plan.Inspected, err error) {
	answers, errs := s.askAll(ctx, s.leaders(), 2*reachTimeout, &plan.Order{Action: plan.Inspect})
	for _, answer := range answers {
		if answer.Waiting != "" {
			return all, waiting(answer.Waiting)
		}
		one := cmp.Or(answer.Inspected, &plan.Inspected{})
		all = plan.Inspected{Difference: cmp.Or(all.Difference, one.Difference), Unknown: cmp.Or(all.Unknown, one.Unknown), Denied: append(all.Denied, one.Denied...)}
	}
	return all, cmp.Or(errs...)
}
