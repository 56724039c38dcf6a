package trial

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ExactlyOnce copies numbers from one topic to another, as stream processors do: each transaction
// has the copies and the consumed offsets. Each number must arrive once, whatever fails in the
// meantime.
type ExactlyOnce struct {
	Bootstrap []string
	ID        string // the transactional id; also the consumer group
	In, Out   string // topics, which exist
	Total     int

	end atomic.Pointer[context.CancelFunc] // of the present copier
}

// Restart replaces the copier by one with a new client.
func (e *ExactlyOnce) Restart() {
	if end := e.end.Load(); end != nil {
		(*end)()
	}
}

// batchBytes is the size of a batch of numbers, and about the size of a poll from a partition.
const batchBytes = 1000

// Run copies the numbers while the faults happen.
func (e *ExactlyOnce) Run(ctx context.Context, faults ...func()) error {
	copying, stop := context.WithCancel(ctx)
	var copier sync.WaitGroup
	var last error
	copier.Go(func() {
		for copying.Err() == nil { // a copier that fails is replaced, as an orchestrator does
			if err := e.copy(copying); copying.Err() == nil {
				last = err
			}
		}
	})
	err := e.Check(ctx, faults...)
	stop()
	copier.Wait()
	if err != nil {
		return errors.Join(err, last)
	}
	return nil
}

// copy copies numbers until an error.
func (e *ExactlyOnce) copy(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	e.end.Store(&end)
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(e.Bootstrap...), kgo.TransactionalID(e.ID), kgo.ConsumerGroup(e.ID), kgo.InstanceID(e.ID),
		kgo.ConsumeTopics(e.In), kgo.DefaultProduceTopic(e.Out), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxPartitionBytes(batchBytes), kgo.MetadataMinAge(retryEvery))
	if err != nil {
		return err
	}
	defer session.Close()
	for {
		fetches := session.PollFetches(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := session.Begin(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			session.Produce(ctx, &kgo.Record{Value: r.Value}, nil) // if this fails, End fails, too
		})
		if _, err := session.End(ctx, kgo.TryCommit); err != nil {
			return err
		}
	}
}

// Check writes the numbers, and reads the copies that somebody else makes. The numbers come in parts,
// and each fault happens while one of them is being copied.
func (e *ExactlyOnce) Check(ctx context.Context, faults ...func()) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(e.Bootstrap...), kgo.DefaultProduceTopic(e.In), kgo.ProducerBatchMaxBytes(batchBytes),
		kgo.ConsumeTopics(e.Out), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.AlwaysRetryEOF())
	if err != nil {
		return err
	}
	defer client.Close()
	copies := copies{client: client, arrived: make([]int, e.Total)}
	written := 0
	for i, fault := range append(faults, func() {}) {
		records := make([]*kgo.Record, e.Total*(i+1)/(len(faults)+1)-written)
		for j := range records {
			records[j] = kgo.StringRecord(strconv.Itoa(written + j))
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("write the numbers: %w", err)
		}
		if err := copies.read(ctx, written+1); err != nil {
			return err
		}
		written += len(records)
		fault()
	}
	if err := copies.read(ctx, e.Total); err != nil {
		return err
	}
	var errs []error
	for n, times := range copies.arrived {
		if times != 1 {
			errs = append(errs, fmt.Errorf("number %d arrived %d times", n, times))
		}
	}
	return errors.Join(errs...)
}

// copies are the numbers that were read back.
type copies struct {
	client  *kgo.Client
	arrived []int // how often, by number
	count   int
}

// read reads until a count of copies has arrived.
func (c *copies) read(ctx context.Context, count int) error {
	for c.count < count {
		fetches := c.client.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("%d of %d numbers arrived: %w", c.count, len(c.arrived), ctx.Err())
		}
		var unexpected error
		fetches.EachRecord(func(r *kgo.Record) {
			n, err := strconv.Atoi(string(r.Value))
			if err != nil || n < 0 || n >= len(c.arrived) {
				unexpected = fmt.Errorf("unexpected record %q", r.Value)
				return
			}
			c.arrived[n]++
			c.count++
		})
		if unexpected != nil {
			return unexpected
		}
	}
	return nil
}
