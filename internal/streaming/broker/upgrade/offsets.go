package upgrade

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/kafka4"
	"understudy/internal/streaming/record"
)

const (
	offsetsCheckInterval  = time.Second
	offsetsCheckBytes     = 1 << 20 // of one read
	offsetsRepairPauseMax = 10 * time.Minute
)

// offsetsCheck keeps this broker's replicas of __consumer_offsets loadable by Apache Kafka 4. It follows their
// committed records, and compacts a replica that has one which Kafka 4 would refuse. Every replica needs that,
// because each compacts for itself and any may lead later.
//
// Compaction is enough if the record that causes the refusal has been replaced. The coordinator sees to that when
// it loads the partition (group/image.go), so a repair may have to wait for the leader.
type offsetsCheck struct {
	logs       *commitlog.Manager
	partitions func() int32
	runner     background.Runner
	logger     *slog.Logger
	notes      *Notes
	replicas   map[int32]*checkedReplica
}

type checkedReplica struct {
	log     *commitlog.Log
	loader  kafka4.Loader
	next    cluster.Offset // to read
	refused error          // by loader
	current bool           // the last check has read as far as the log went at the one before
	end     cluster.Offset // of the log at the last check

	resume      time.Time // after a failure
	retry       background.Retry
	compactedTo cluster.Offset // the last stable offset at the last repair
	warned      bool
}

// CheckOffsets starts an offsetsCheck, which ends with the runner. partitions returns the size of __consumer_offsets.
func (k *Notes) CheckOffsets(runner background.Runner, logs *commitlog.Manager, partitions func() int32, logger *slog.Logger) {
	k.check = &offsetsCheck{logs, partitions, runner, logger, k, map[int32]*checkedReplica{}}
	runner.Go(k.check.run)
}

func (c *offsetsCheck) run(ctx context.Context) {
	for c.runner.Wait(ctx, c.runner.Now().Add(offsetsCheckInterval)) {
		loadable := map[*commitlog.Log]bool{}
		for partition := range c.partitions() {
			log := c.logs.Get(cluster.TopicPartition{Topic: group.Topic, Partition: partition})
			if log == nil {
				delete(c.replicas, partition)
				continue
			}
			r := c.replicas[partition]
			if r == nil || r.log != log {
				r = &checkedReplica{log: log, end: log.EndOffset(), retry: background.Retry{First: offsetsCheckInterval, Last: offsetsRepairPauseMax}}
				c.replicas[partition] = r
			}
			if !c.runner.Now().Before(r.resume) {
				c.check(ctx, r)
			}
			if r.refused != nil || r.current {
				loadable[log] = r.refused == nil
			}
		}
		c.notes.noteOffsets(loadable)
	}
}

func (c *offsetsCheck) check(ctx context.Context, r *checkedReplica) {
	r.current = r.follow(ctx) && max(r.next, r.log.StartOffset()) >= r.end
	r.end = r.log.EndOffset()
	stable := r.log.LastStableOffset()
	if r.refused == nil || stable == r.compactedTo {
		return
	}
	logger, cause := c.logger.With("topic", group.Topic, "partition", r.log.TopicPartition().Partition), r.refused
	err := c.logs.CompactNow(ctx, r.log)
	if err == nil {
		if stable == r.log.EndOffset() { // else the last segment had to stay
			r.compactedTo = stable
		}
		r.loader, r.next, r.refused = kafka4.Loader{}, 0, nil
		if r.follow(ctx) && r.refused == nil {
			logger.Info("compacted a replica, so that Apache Kafka 4 can load it", "cause", cause)
			r.warned = false
			return
		}
	}
	r.resume = c.runner.Now().Add(r.retry.Next())
	if ctx.Err() == nil && !r.warned {
		r.warned = true
		logger.Warn("Apache Kafka 4 could not load this replica yet; the broker compacts it again later", "cause", cause, "error", err)
	}
}

// follow reads the committed records that are new, up to the first refusal. It returns false if a read has failed:
// the log reports and repairs damage itself, and the next call tries again.
func (r *checkedReplica) follow(ctx context.Context) bool {
	if r.refused != nil {
		return true
	}
	var err error
	r.next, err = readCommitted(ctx, r.log, r.next, func(batch record.Batch) error {
		r.refused = r.loader.Batch(batch)
		return r.refused
	})
	r.loader.Prune()
	return err == nil || r.refused != nil
}

// readCommitted visits the committed batches from an offset on, until there is an error. It returns where to continue.
func readCommitted(ctx context.Context, log *commitlog.Log, from cluster.Offset, visit func(record.Batch) error) (cluster.Offset, error) {
	var buffer []byte
	for end := log.HighWatermark(); max(from, log.StartOffset()) < end; {
		slice, err := log.Read(max(from, log.StartOffset()), offsetsCheckBytes, end, true)
		if err != nil {
			return from, err
		}
		buffer, err = slice.AppendTo(buffer[:0])
		next := slice.NextOffset()
		if err := errors.Join(err, slice.Close(), ctx.Err()); err != nil || next <= from {
			return from, cmp.Or(err, io.ErrNoProgress)
		}
		for batch, err := range record.All(buffer) {
			if err == nil {
				err = visit(batch)
			}
			if err != nil {
				return from, err
			}
			from = batch.NextOffset()
		}
		from = next
	}
	return from, nil
}
