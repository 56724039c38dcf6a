package host

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/statemachine"
)

// Log is the replicated log of the topic's partitions.
type Log interface {
	// Append appends a batch to a partition that this broker leads. done runs exactly once,
	// possibly before Append returns, with nil or an error that wraps a protocol code. The
	// batch belongs to the log until then. guard is that of the Write.
	Append(tp cluster.TopicPartition, batch []byte, guard uint64, acks int16, timeout time.Duration, done func(error))
	// Read returns whole batches of a partition that this broker leads, committed or not. It begins
	// at an offset, or at the log's start if that is later. next is the offset to continue from,
	// end the log end. The batches replace the content of buffer if its memory is large enough.
	// At damaged records the error is a LostError.
	Read(tp cluster.TopicPartition, from cluster.Offset, maxBytes int, buffer []byte) (batches []byte, next, end cluster.Offset, err error)
	// MayLead reports whether this broker may still answer as the partition's leader. It may not
	// after a pause, for example, until it knows that no other broker has taken over.
	MayLead(tp cluster.TopicPartition) bool
	// Paused returns for how long this process has been paused in all. Clients could not reach it in that time.
	Paused() time.Duration
}

// LostError refuses a read of damaged records.
type LostError struct {
	Next       cluster.Offset // of the first record after them
	Repairable bool           // other replicas may have them
	Err        error
}

func (e *LostError) Error() string { return e.Err.Error() }
func (e *LostError) Unwrap() error { return e.Err }

// Image collects the content of a partition while it is read, and makes the machines of it.
type Image[M statemachine.Machine] interface {
	Reader
	// Machines makes the machines, in the order of their ids.
	Machines(now time.Time) iter.Seq[M]
	// String describes the content for the broker's log file.
	String() string
}

// Reader takes the content of a partition, in the order of its offsets.
type Reader interface {
	// Replay takes the next record. The record's bytes are valid during the call only. An error means
	// that the record cannot be understood; the others still count.
	Replay(batch record.Batch, r *record.Record) error
	// EndTransaction takes a control batch: a producer's transaction has ended.
	EndTransaction(producerID int64, committed bool)
	// Lost reports that records are missing here. What the reader has so far may be out of date.
	Lost()
	// Finish is called after the last record. Its error is as Replay's.
	Finish() error
}

// Config configures a Host. All fields are required, except Sweep, SweepTime and Runner.
type Config[M statemachine.Machine] struct {
	Name  string // of the coordinator, for the log: "group coordinator"
	Topic string
	Log   Log
	// Partitions returns the partition count of Topic: 0 if there is no topic, -1 while it is unknown.
	Partitions func() int32
	New        func(id string, now time.Time) M
	NewImage   func() Image[M]
	// Sweep is called for every machine, every SweepInterval.
	Sweep         func(m M, now time.Time, out *statemachine.Effects)
	SweepInterval time.Duration
	// SweepTime turns the present time into the one that Sweep gets, which is never later. Zero: nothing is swept.
	SweepTime func(now time.Time) time.Time

	Acks            int16         // of Acknowledged writes
	WriteTimeout    time.Duration // for them to be replicated
	Codec           record.Codec
	LoadBufferBytes int
	MessageMaxBytes int32 // bounds combined writes

	Logger *slog.Logger
	Runner background.Runner // Close stops it; nil: goroutines
}

// loadersMax bounds the partitions that are loaded at the same time.
const loadersMax = 4

// Host runs the machines of one topic on one broker. Its methods may be called from any
// goroutine.
type Host[M statemachine.Machine] struct {
	config     Config[M]
	background background.Runner
	loaders    chan struct{} // one token for each load that may begin

	mu struct {
		sync.RWMutex
		shards map[int32]*shard[M]
		closed bool
	}
}

// New starts a host without partitions.
func New[M statemachine.Machine](config Config[M]) *Host[M] {
	if config.Runner == nil {
		config.Runner = background.New()
	}
	h := &Host[M]{config: config, background: config.Runner, loaders: make(chan struct{}, loadersMax)}
	for range loadersMax {
		h.loaders <- struct{}{}
	}
	h.mu.shards = map[int32]*shard[M]{}
	if config.Sweep != nil {
		h.background.Go(h.sweepLoop)
	}
	return h
}

// PartitionOf returns the partition of a machine, -1 if there is no topic or its partition count is
// unknown.
func (h *Host[M]) PartitionOf(id string) int32 { return partitionOf(id, h.config.Partitions()) }

func partitionOf(id string, count int32) int32 {
	if count > 0 {
		return cluster.InternalPartition(id, count)
	}
	return -1
}

// OnRoleChange is OnElection or OnResignation, as replication.RoleChange.
func (h *Host[M]) OnRoleChange(partition int32, epoch cluster.LeaderEpoch, leader bool) {
	if leader {
		h.OnElection(partition, epoch)
	} else {
		h.OnResignation(partition, epoch)
	}
}

// OnElection begins to lead a partition, and loads its machines in the background. It ignores an
// epoch that is not newer than the known one.
func (h *Host[M]) OnElection(partition int32, epoch cluster.LeaderEpoch) {
	s := newShard(h, partition, epoch)
	h.mu.Lock()
	before := h.mu.shards[partition]
	switch {
	case h.mu.closed || before != nil && before.latest >= epoch:
		h.mu.Unlock()
		return
	case before != nil && before.latest+1 == epoch:
		// No other broker has led since then; the ISR or the assignment has changed. The machines
		// in memory are still complete, and clients need not join again.
		before.latest = epoch
		h.mu.Unlock()
		return
	}
	h.mu.shards[partition] = s
	h.mu.Unlock()
	if before != nil {
		before.close(kerr.NotCoordinator)
	}
	h.background.Go(s.load)
}

// OnResignation ceases to lead a partition. NoLeaderEpoch matches every epoch, when the replica is
// deleted.
func (h *Host[M]) OnResignation(partition int32, epoch cluster.LeaderEpoch) {
	h.mu.Lock()
	s := h.mu.shards[partition]
	if s == nil || epoch >= 0 && epoch < s.latest {
		h.mu.Unlock()
		return
	}
	delete(h.mu.shards, partition)
	h.mu.Unlock()
	s.close(kerr.NotCoordinator)
	h.config.Logger.Debug(h.config.Name+" resigned", "partition", partition, "leaderEpoch", epoch)
}

// Event is one event of a machine. If no machine has the id, found is false and m is the zero
// value. Then the event may only reply.
type Event[M statemachine.Machine] func(m M, found bool, now time.Time, out *statemachine.Effects)

// Do runs an event of the machine with an id, and then carries out its effects. After an error, the
// event did not run: this broker is loading the machine's partition, or may not lead it.
func (h *Host[M]) Do(id string, event Event[M]) *kerr.Error { return h.do(id, false, event) }

// DoNew is Do, but creates the machine if there is none.
func (h *Host[M]) DoNew(id string, event Event[M]) *kerr.Error { return h.do(id, true, event) }

func (h *Host[M]) do(id string, create bool, event Event[M]) *kerr.Error {
	s, code := h.answering(id)
	if code != nil {
		return code
	}
	return s.do(id, create, event)
}

// Continue is Do for an event that no client repeats if it is refused. It also runs while another
// broker may lead the partition: then a write fails, and nothing that depends on it happens.
func (h *Host[M]) Continue(id string, event Event[M]) *kerr.Error {
	s, code := h.shardOf(id)
	if code != nil {
		return code
	}
	return s.do(id, false, event)
}

// Ready returns the error that Do would return for a machine, without running an event.
func (h *Host[M]) Ready(id string) *kerr.Error {
	s, code := h.answering(id)
	if code != nil {
		return code
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unavailableLocked()
}

// Epoch returns the leader epoch in which this broker is the coordinator of a machine.
func (h *Host[M]) Epoch(id string) (cluster.LeaderEpoch, *kerr.Error) {
	s, code := h.shardOf(id)
	if code != nil {
		return cluster.NoLeaderEpoch, code
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	return s.latest, nil
}

// Each runs an event of every machine.
func (h *Host[M]) Each(event func(m M, now time.Time, out *statemachine.Effects)) {
	for _, s := range h.allShards() {
		s.each(func(M) bool { return true }, event)
	}
}

// EachOnceLoaded is Each for the matching machines. In partitions that are being loaded, the event runs right
// afterwards: what has happened may be missing from the records read so far.
func (h *Host[M]) EachOnceLoaded(match func(m M) bool, event func(m M, now time.Time, out *statemachine.Effects)) {
	for _, s := range h.allShards() {
		s.eachOnceLoaded(match, event)
	}
}

// EachNew is EachOnceLoaded for all machines of the partitions that were loaded, or have begun to load, since the
// last call.
func (h *Host[M]) EachNew(event func(m M, now time.Time, out *statemachine.Effects)) {
	for _, s := range h.allShards() {
		if s.seen.CompareAndSwap(false, true) {
			s.eachOnceLoaded(func(M) bool { return true }, event)
		}
	}
}

// EachIn runs an event of the matching machines of a partition. If the partition is being loaded, the
// event runs right afterwards: what has happened may be missing from the records read so far.
func (h *Host[M]) EachIn(partition int32, match func(m M) bool, event func(m M, now time.Time, out *statemachine.Effects)) {
	h.mu.RLock()
	s := h.mu.shards[partition]
	h.mu.RUnlock()
	if s != nil {
		s.eachOnceLoaded(match, event)
	}
}

// View calls a function, which must not change them, with all machines. It returns an error if some
// partitions are still being loaded, or the host is closed.
func (h *Host[M]) View(read func(m M)) (code *kerr.Error) {
	h.mu.RLock()
	isClosed := h.mu.closed
	h.mu.RUnlock()
	if isClosed {
		return kerr.CoordinatorNotAvailable
	}
	for _, s := range h.allShards() {
		s.mu.Lock()
		if s.mu.phase == loading {
			code = kerr.CoordinatorLoadInProgress
		}
		for _, e := range s.mu.entries {
			read(e.machine)
		}
		s.mu.Unlock()
	}
	return code
}

// ViewLoaded is View for the partitions that are loaded, and returns their leader epochs. Until a partition has a
// later epoch, its machines reflect all its committed records.
func (h *Host[M]) ViewLoaded(read func(m M)) map[int32]cluster.LeaderEpoch {
	epochs := map[int32]cluster.LeaderEpoch{}
	for _, s := range h.allShards() {
		h.mu.RLock()
		epoch := s.latest
		h.mu.RUnlock()
		s.mu.Lock()
		if s.mu.phase == active {
			epochs[s.tp.Partition] = epoch
			for _, e := range s.mu.entries {
				read(e.machine)
			}
		}
		s.mu.Unlock()
	}
	return epochs
}

// answering returns the shard that answers clients for a machine. It returns an error if there is
// none, or if another broker may have newer machines.
func (h *Host[M]) answering(id string) (*shard[M], *kerr.Error) {
	s, code := h.shardOf(id)
	if code == nil && !h.config.Log.MayLead(s.tp) {
		return nil, kerr.NotCoordinator
	}
	return s, code
}

// shardOf returns the shard of a machine. The error is NOT_COORDINATOR if another broker has it, and
// COORDINATOR_NOT_AVAILABLE if that is unknown.
func (h *Host[M]) shardOf(id string) (*shard[M], *kerr.Error) {
	count := h.config.Partitions()
	h.mu.RLock()
	s, isClosed := h.mu.shards[partitionOf(id, count)], h.mu.closed
	h.mu.RUnlock()
	switch {
	case isClosed, count < 0:
		return nil, kerr.CoordinatorNotAvailable
	case s == nil:
		return nil, kerr.NotCoordinator
	}
	return s, nil
}

func (h *Host[M]) allShards() []*shard[M] {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return slices.SortedFunc(maps.Values(h.mu.shards), func(a, b *shard[M]) int { return cmp.Compare(a.tp.Partition, b.tp.Partition) })
}

// Loading reports whether any partition is being loaded.
func (h *Host[M]) Loading() bool {
	return slices.ContainsFunc(h.allShards(), func(s *shard[M]) bool { return s.in(loading) })
}

func (h *Host[M]) sweepLoop(ctx context.Context) {
	for background.Sleep(ctx, h.background, h.config.SweepInterval) {
		for _, s := range h.allShards() {
			s.sweep()
		}
	}
}

// Close answers all waiting requests with COORDINATOR_NOT_AVAILABLE, and waits for the background
// work. Call it before the replicated log is closed.
func (h *Host[M]) Close() {
	h.mu.Lock()
	shards := h.mu.shards
	h.mu.shards = map[int32]*shard[M]{}
	h.mu.closed = true
	h.mu.Unlock()
	h.background.Stop()
	for _, s := range shards {
		s.close(kerr.CoordinatorNotAvailable)
	}
	h.background.Join()
}
