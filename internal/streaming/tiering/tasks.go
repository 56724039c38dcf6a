package tiering

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/inventory"
	"understudy/internal/streaming/topics"
)

const (
	tasksMax         = 16 // further ones are refused
	partitionsAtOnce = 4  // of one task
	progressEvery    = 500 * time.Millisecond
	taskPatience     = 15 * time.Second // a task ends if its client has not asked for so long
)

// tasks has the orders of operators, by ticket. They can outlast any request.
type tasks struct {
	sync.Mutex
	byTicket map[string]*task
}

type task struct {
	cluster.TierTask
	reader  *inventory.Reader
	askedMs atomic.Int64
	done    chan struct{}
	result  cluster.TierResult // set before done is closed
}

// Perform starts a task unless it has begun, and returns its result, or after a moment its progress.
func (t *Tier) Perform(order cluster.TierTask) cluster.TierResult {
	if t == nil {
		return cluster.TierResult{Done: true, Error: "it has no tiered storage; give it remote.log.storage.system.enable and the keys of the store"}
	}
	one := t.taskFor(order)
	if one == nil {
		return cluster.TierResult{Done: true, Error: "too many commands are using the store; try again later"}
	}
	one.askedMs.Store(t.Runner.Now().UnixMilli())
	t.Runner.Wait(context.Background(), t.Runner.Now().Add(progressEvery), one.done)
	select {
	case <-one.done:
		t.tasks.forget(one)
		return one.result
	default:
		return cluster.TierResult{Segments: one.reader.Segments.Load()}
	}
}

func (all *tasks) forget(one *task) {
	all.Lock()
	defer all.Unlock()
	maps.DeleteFunc(all.byTicket, func(_ string, other *task) bool { return other == one })
}

func (t *Tier) taskFor(order cluster.TierTask) *task {
	t.tasks.Lock()
	defer t.tasks.Unlock()
	if known := t.tasks.byTicket[order.Ticket]; known != nil || len(t.tasks.byTicket) >= tasksMax {
		return known
	}
	one := &task{TierTask: order, reader: t.newInventory(), done: make(chan struct{})}
	one.askedMs.Store(t.Runner.Now().UnixMilli())
	t.tasks.byTicket[order.Ticket] = one
	t.Runner.Go(func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer t.tasks.forget(one)
		t.Runner.Go(func(context.Context) {
			if err := t.run(objectstore.Patient(ctx), one); err != nil {
				one.result.Error = err.Error()
			}
			one.result.Done, one.result.Segments = true, one.reader.Segments.Load()
			close(one.done)
		})
		for t.Runner.Now().Sub(time.UnixMilli(one.askedMs.Load())) < taskPatience && ctx.Err() == nil {
			background.Sleep(ctx, t.Runner, time.Second)
		}
	})
	return one
}

func (t *Tier) run(ctx context.Context, one *task) (err error) {
	switch one.Action {
	case cluster.TierPing:
	case cluster.TierList:
		var self archive.Owner
		if self, err = t.self(ctx); err == nil {
			one.result.Topics, err = one.reader.Topics(ctx, one.Names, self)
		}
	case cluster.TierClaim:
		one.result.Claims, err = t.claim(ctx, &one.TierTask)
	case cluster.TierImport:
		err = t.eachPartition(ctx, one, t.importPartition)
	case cluster.TierRevive:
		err = t.eachPartition(ctx, one, t.revivePartition)
	default:
		err = fmt.Errorf("this version does not know the action %.40q", one.Action)
	}
	return err
}

func (t *Tier) eachPartition(
	ctx context.Context, one *task, do func(context.Context, *task, catalog.Partition) (cluster.RestoredPartition, error),
) error {
	if len(one.Names) == 0 || slices.ContainsFunc(one.Names, func(name string) bool { return topics.ValidateName(name) != nil }) {
		return kerr.InvalidTopicException
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	outcomes := make([]cluster.RestoredPartition, len(one.Partitions))
	t.Runner.Each(len(outcomes), partitionsAtOnce, func(i int) {
		var err error
		id := catalog.Partition{Topic: one.Names[len(one.Names)-1], TopicID: one.TopicID, Index: one.Partitions[i]}
		if outcomes[i], err = do(ctx, one, id); err != nil {
			fail(fmt.Errorf("partition %d: %w", id.Index, err))
		}
		outcomes[i].Partition = id.Index
	})
	one.result.Partitions = outcomes
	return context.Cause(ctx)
}
