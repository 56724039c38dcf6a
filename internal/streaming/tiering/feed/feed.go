// Package feed reads and writes __remote_log_metadata, as a client of the partitions' leaders. Every broker follows all
// of it, and keeps what concerns its replicas, so a new leader has nothing to load. It makes no decisions: package catalog does.
package feed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/catalog"
)

// Topic is the name of the topic.
const Topic = cluster.RemoteMetadataTopic

// ErrLoading says that a partition's copies are not known yet.
var ErrLoading = errors.New(Topic + " has not been read yet")

// Config has what a Feed uses.
type Config struct {
	Self     cluster.BrokerID
	Metadata *metadata.Cache
	Peers    peers.Network
	Runner   background.Runner
	Logger   *slog.Logger
	// Size returns the number of the topic's partitions. While they are being announced, Metadata has fewer.
	Size     func(context.Context) int32
	OnLoaded func()                                            // a part of the topic has been read to its end for the first time
	Hosts    func(topic cluster.TopicID, partition int32) bool // whether this broker is a replica
	Cache    Cache
}

// Feed has the copies of tiered partitions. Its methods may be called concurrently.
type Feed struct {
	Config
	interest interest

	mu      sync.RWMutex
	topicID cluster.TopicID
	shards  []*shard
	changed chan struct{} // closed and replaced when a shard has advanced
	writers map[cluster.BrokerID]peers.Connection
}

// shard is what one partition of the topic says.
type shard struct {
	next      cluster.Offset
	lastEpoch cluster.LeaderEpoch
	currentAt time.Time      // it has all events from before this time; zero while it loads
	failure   error          // of the last fetch
	loggedTo  cluster.Offset // the end of the last batch that was logged as a strayError
	copies    map[key]*catalog.Copies

	dropped  map[key]bool   // the partitions whose events it skips; see interest.go
	unpruned int            // events that it has kept since it last dropped some
	earlier  *shard         // answers while this one reads the topic again
	saved    cluster.Offset // next, as of its last snapshot
}

type key struct {
	topic     cluster.TopicID
	partition int32
}

func keyOf(p catalog.Partition) key { return key{p.TopicID, p.Index} }

func newShard(next cluster.Offset) *shard {
	return &shard{next: next, lastEpoch: cluster.NoLeaderEpoch, copies: map[key]*catalog.Copies{}, dropped: map[key]bool{}}
}

// New returns a feed that reads until the runner stops.
func New(config Config) *Feed {
	f := &Feed{Config: config, changed: make(chan struct{}), writers: map[cluster.BrokerID]peers.Connection{}}
	f.interest.asked, f.interest.missed = map[key]time.Time{}, map[*shard]bool{}
	config.Runner.Go(f.followLeaders)
	config.Runner.Go(f.keepSnapshots)
	return f
}

// View calls look with a partition's copies, which it must neither change nor keep. The error is ErrLoading.
func (f *Feed) View(p catalog.Partition, look func(*catalog.Copies)) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	switch s := f.answeringLocked(p); {
	case s == nil:
		return fmt.Errorf("%w: the topic does not exist", ErrLoading)
	case s.knows(keyOf(p)):
		look(cmp.Or(s.copies[keyOf(p)], &catalog.Copies{}))
		return nil
	case s.failure != nil:
		return fmt.Errorf("%w: %s", ErrLoading, s.failure.Error())
	}
	return ErrLoading
}

// Copied returns the partitions of existing topics that have or may have finished copies, sorted, and without the topics'
// names. whole is false while a part of the catalog has not been read.
func (f *Feed) Copied() (all []catalog.Partition, whole bool) {
	image := f.Metadata.Image()
	add := func(k key) {
		if _, exists := image.TopicName(k.topic); exists {
			all = append(all, catalog.Partition{TopicID: k.topic, Index: k.partition})
		}
	}
	f.mu.RLock()
	whole = len(f.shards) > 0 && image.Complete()
	for _, s := range f.shards {
		whole = whole && !s.currentAt.IsZero()
		for k, copies := range s.copies {
			if len(copies.Finished()) > 0 {
				add(k)
			}
		}
		for k := range s.dropped {
			add(k)
		}
	}
	f.mu.RUnlock()
	slices.SortFunc(all, func(a, b catalog.Partition) int {
		return cmp.Or(slices.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Index, b.Index))
	})
	return all, whole
}

func (f *Feed) shardLocked(p catalog.Partition) *shard {
	if len(f.shards) == 0 {
		return nil
	}
	return f.shards[p.MetadataPartition(len(f.shards))]
}

// CurrentAt returns the time up to which View has all events of a partition, or the zero time.
func (f *Feed) CurrentAt(p catalog.Partition) time.Time {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if s := f.answeringLocked(p); s.knows(keyOf(p)) {
		return s.currentAt
	}
	return time.Time{}
}

// Await waits until View works for a partition.
func (f *Feed) Await(ctx context.Context, p catalog.Partition) error {
	return f.await(ctx, p, func(*shard) bool { return true })
}

func (f *Feed) await(ctx context.Context, p catalog.Partition, reached func(*shard) bool) error {
	for {
		f.mu.RLock()
		s, changed := f.answeringLocked(p), f.changed
		done := s.knows(keyOf(p)) && reached(s)
		f.mu.RUnlock()
		if done {
			return nil
		}
		if !f.Runner.Wait(ctx, time.Time{}, changed) {
			return ErrLoading
		}
	}
}

// apply takes the batches below the high watermark. It stops at one that it cannot understand: without that event, the
// catalog could be wrong.
func (s *shard) apply(data []byte, highWatermark cluster.Offset) error {
	for batch, err := range record.All(data) {
		if err != nil || batch.LastOffset() >= highWatermark {
			return err
		}
		if err := s.applyBatch(batch); err != nil {
			return &strayError{batch.BaseOffset(), batch.NextOffset(), err}
		}
		s.next, s.lastEpoch = batch.NextOffset(), batch.LeaderEpoch()
	}
	return nil
}

// strayError is about a batch that has something else than events.
type strayError struct {
	offset, next cluster.Offset
	cause        error
}

func (e *strayError) Error() string { return fmt.Sprintf("offset %d: %v", e.offset, e.cause) }
func (e *strayError) Unwrap() error { return e.cause }

// explain adds the remedy.
func (e *strayError) explain(partition int32) error {
	return fmt.Errorf("%s-%d has a record that is no event, at %w. If a client wrote it, delete that partition's records before offset %d "+
		`with kafka-delete-records, and run "understudy tier restore" for each tiered topic`, Topic, partition, e, e.next)
}

func (s *shard) applyBatch(batch record.Batch) error {
	if err := batch.Check(); err != nil || batch.Control() {
		return err
	}
	for r, err := range batch.Records(commitlog.DecompressedMax) {
		if err != nil {
			return err
		}
		if err := s.applyEvent(r.Value); err != nil {
			return err
		}
	}
	return nil
}

func (s *shard) applyEvent(value []byte) error {
	if p, ok := catalog.PartitionIn(value); ok && s.dropped[keyOf(p)] {
		return nil
	}
	event, err := catalog.DecodeEvent(value)
	if err != nil {
		return err
	}
	k := keyOf(event.Segment.Partition)
	if s.copies[k] == nil {
		s.copies[k] = &catalog.Copies{}
	}
	s.copies[k].Apply(event)
	s.unpruned++
	return nil
}
