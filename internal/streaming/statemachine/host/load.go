package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

const (
	loadRetryFirst = 10 * time.Millisecond
	loadRetryMax   = time.Second
	// decompressedBytesMax bounds one batch; Kafka's default for a batch is 1 MiB.
	decompressedBytesMax = 64 << 20
	// readMax bounds one read, even if LoadBufferBytes is more: a larger buffer only costs memory.
	readMax = 1 << 20
	// repairMaxWait is how long loading waits until damaged records are repaired from another replica.
	repairMaxWait = 30 * time.Second
)

// load reads the partition until it succeeds or the shard is closed.
func (s *shard[M]) load(ctx context.Context) {
	begun := s.host.background.Now()
	retry := background.Retry{First: loadRetryFirst, Last: loadRetryMax}
	for {
		image := s.host.config.NewImage()
		err := s.readAll(ctx, begun, image)
		if err == nil {
			s.loaded(image, begun)
			return
		}
		if s.in(closed) || ctx.Err() != nil {
			return
		}
		delay := retry.Next()
		s.logger().Warn(s.host.config.Name+" cannot load its partition; retrying", "error", err, "after", delay)
		background.Sleep(ctx, s.host.background, delay)
	}
}

// Reread passes the log of a loaded partition to a reader. It waits for the disk, but not for a repair.
func (h *Host[M]) Reread(partition int32, reader Reader) error {
	h.mu.RLock()
	s := h.mu.shards[partition]
	h.mu.RUnlock()
	if s == nil || !s.in(active) {
		return kerr.NotCoordinator
	}
	return s.readAll(context.Background(), time.Time{}, reader)
}

func (s *shard[M]) logger() *slog.Logger {
	return s.host.config.Logger.With("topic", s.tp.Topic, "partition", s.tp.Partition, "leaderEpoch", s.epoch)
}

// readAll replays the partition from its start to the current log end. It does not stop at the high
// watermark: a new leader does not know yet how much of its log is committed, and all acknowledged
// records are in it.
//
// Records that are lost must not disable all machines of the partition for ever. Loading continues after
// them, and the log says so.
func (s *shard[M]) readAll(ctx context.Context, begun time.Time, image Reader) error {
	if !s.host.background.Wait(ctx, time.Time{}, s.host.loaders) {
		return ctx.Err()
	}
	defer func() { s.host.loaders <- struct{}{} }()
	reading := reading{begun: begun, image: image}
	for {
		if done, err := s.readSome(&reading); done || err != nil {
			return err
		}
	}
}

// reading is a replay in progress.
type reading struct {
	begun      time.Time // of the first attempt
	image      Reader
	next       cluster.Offset
	buffer     []byte
	unreadable []error // the first of each batch
}

// readSome replays up to LoadBufferBytes. done reports that the end is reached.
func (s *shard[M]) readSome(r *reading) (done bool, err error) {
	if s.in(closed) {
		return false, kerr.NotCoordinator
	}
	data, after, end, err := s.host.config.Log.Read(s.tp, r.next, min(s.host.config.LoadBufferBytes, readMax), r.buffer)
	if lost, ok := errors.AsType[*LostError](err); ok && (!lost.Repairable || s.host.background.Now().Sub(r.begun) >= repairMaxWait) {
		s.logger().Error(s.host.config.Name+" continues without damaged records that no replica has: what they changed has its earlier state, or none",
			"offset", r.next, "next", lost.Next, "error", err)
		r.image.Lost()
		r.next = lost.Next
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read at offset %d: %w", r.next, err)
	}
	r.buffer = data
	if err := r.replay(data); err != nil {
		return false, err
	}
	switch {
	case after >= end:
		r.note(r.image.Finish())
		if len(r.unreadable) > 0 {
			s.logger().Error(s.host.config.Name+" has ignored records that it cannot read: what they changed has its earlier state, or none",
				"batches", len(r.unreadable), "first", r.unreadable[0])
		}
		return true, nil
	case after <= r.next:
		return false, fmt.Errorf("no batch at offset %d, before the end %d", r.next, end)
	}
	r.next = after
	return false, nil
}

func (r *reading) note(err error) {
	if err != nil {
		r.unreadable = append(r.unreadable, err)
	}
}

// replay adds whole batches to the image.
func (r *reading) replay(data []byte) error {
	for batch, err := range record.All(data) {
		if err != nil {
			return err
		}
		if err := batch.Check(); err != nil {
			return fmt.Errorf("batch at offset %d: %w", batch.BaseOffset(), err)
		}
		r.note(ReplayBatch(r.image, batch))
	}
	return nil
}

// ReplayBatch passes a batch to a reader. It returns the first error, and continues after it.
func ReplayBatch(image Reader, batch record.Batch) (unreadable error) {
	if batch.Control() {
		marker, known, err := batch.Marker()
		if err != nil || !known {
			return err
		}
		image.EndTransaction(batch.ProducerID(), marker.Type == record.Commit)
		return nil
	}
	r := new(record.Record) // one for all, because there can be a million
	for next, err := range batch.Records(decompressedBytesMax) {
		if err == nil {
			*r = next
			err = image.Replay(batch, r)
		}
		if err != nil && unreadable == nil {
			unreadable = fmt.Errorf("record at offset %d, in the batch at %d: %w", next.Offset, batch.BaseOffset(), err)
		}
	}
	return unreadable
}

// loaded creates the machines, and makes the shard active unless it has been closed.
func (s *shard[M]) loaded(image Image[M], begun time.Time) {
	content := image.String() // later, the machines change what the image has
	s.mu.Lock()
	if s.mu.phase != loading {
		s.mu.Unlock()
		return
	}
	s.mu.phase = active
	now := s.nowLocked()
	for m := range image.Machines(now) {
		e := &entry[M]{machine: m, index: -1}
		s.mu.entries[m.ID()] = e
		s.rescheduleLocked(e, m.Wake())
	}
	count := len(s.mu.entries)
	for _, event := range s.mu.postponed {
		event()
	}
	s.mu.postponed = nil
	s.sendAndUnlock()
	level := slog.LevelDebug // most partitions hold nothing
	if count > 0 {
		level = slog.LevelInfo
	}
	s.logger().Log(context.Background(), level, s.host.config.Name+" loaded its partition", "content", content, "took", s.host.background.Now().Sub(begun))
}
