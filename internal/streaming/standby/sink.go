package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
)

// replica is a partition that this broker leads.
type replica struct {
	*copier
	log    *commitlog.Log
	tp     cluster.TopicPartition
	handle fetcher.Handle

	// Only the copier's loop uses these.
	epoch     cluster.LeaderEpoch
	permitted bool // the state was read in this epoch
	note      *plan.Note
	sourceID  cluster.TopicID
	ordered   bool
	leader    source.Leader // of the order
	compare   background.Retry
	compareAt time.Time // of a partition that is stopped

	guard    sync.Mutex // is taken after the fetchers' locks, and not held during a wait
	copy     *plan.Copy // nil without a note
	sink     *sink      // of the order
	busy     bool       // a sink is changing the log
	refused  bool       // a comparison has failed
	failure  string
	sealedIn cluster.LeaderEpoch

	inspection inspection
}

func (r *replica) update(change func()) {
	r.guard.Lock()
	defer r.guard.Unlock()
	change()
}

// adopt takes a note. Another broker may have led since the last one.
func (r *replica) adopt(note *plan.Note) {
	if note == nil {
		return
	}
	r.update(func() {
		if r.copy == nil {
			r.copy = plan.NewCopy(note, r.tp.Partition)
		}
		r.copy.Stop = cmp.Or(r.copy.Stop, note.Stops[r.tp.Partition])
	})
	r.note, r.sourceID = note, cmp.Or(note.SourceID, r.sourceID)
}

func (r *replica) unstored() (stop plan.Stop, skipped int64, changed bool) {
	if r.note == nil {
		return stop, 0, false
	}
	r.update(func() { stop, skipped = r.copy.Stop, r.copy.Skipped })
	was := r.note.Stops[r.tp.Partition]
	if stop.Cause != "" && stop != was {
		r.Logger.Error("a partition has stopped following its source", "topic", r.tp.Topic, "partition", r.tp.Partition, "cause", stop.Cause)
	}
	return stop, skipped, stop != was || skipped > r.note.Skipped[r.tp.Partition]
}

// start returns the log start that the source has. Compaction alone never moves it.
func (r *replica) start() (start cluster.Offset) {
	if r.ordered && r.log.Config().Delete {
		committed := r.log.HighWatermark()
		r.update(func() { start = r.copy.Start(committed) })
	}
	return start
}

// cancel ends the order.
func (r *replica) cancel() {
	if !r.ordered {
		return
	}
	r.ordered = false
	r.report(r.epoch) // the fetcher knows until when the copy was complete
	r.fetchers.Stop(&r.handle)
	r.update(func() {
		r.sink = nil
		r.copy.Interrupt()
	})
}

func (r *replica) report(epoch cluster.LeaderEpoch) plan.Partition {
	p := plan.Partition{Topic: r.tp.Topic, Number: r.tp.Partition, Epoch: epoch, SourceEnd: cluster.NoOffset, LagMs: -1}
	answers := r.fetchers.Answers(&r.handle)
	p.Throttled = r.runner.Now().Sub(answers.Throttled) < time.Minute
	r.update(func() {
		p.Committed, p.End = r.log.HighWatermark(), r.log.EndOffset()
		p.Busy, p.Failure, p.Sealed = r.busy, r.failure, r.sealedIn == epoch
		if r.copy != nil {
			r.copy.Report(&p, answers.Served, r.runner.Now())
		}
	})
	return p
}

// sink takes the records of one order.
type sink struct {
	*replica
	in   cluster.LeaderEpoch
	from source.Leader
}

func (r *replica) newSink() *sink {
	s := &sink{r, r.epoch, r.leader}
	r.update(func() { r.sink = s })
	return s
}

var (
	errEnded   = errors.New("the order has ended")
	errStopped = errors.New("the partition is stopped")
)

func (r *replica) snapshot() *plan.Log {
	config := r.log.Config()
	return &plan.Log{
		Start: r.log.StartOffset(), LocalStart: r.log.LocalStartOffset(), Committed: r.log.HighWatermark(), End: r.log.EndOffset(),
		Compacts: config.Compact, HasGaps: r.log.Compacted(),
		DeleteRetention: time.Duration(min(config.Compaction.DeleteRetentionMs, 1<<40)) * time.Millisecond,
	}
}

func (r *replica) lastBatch(log *plan.Log) ([]byte, error) {
	if log.End == log.LocalStart {
		return nil, nil
	}
	return r.read(log.End-1, 1, log.End)
}

func (r *replica) read(from cluster.Offset, maxBytes int, upTo cluster.Offset) ([]byte, error) {
	slice, err := r.log.Read(from, maxBytes, upTo, true)
	if err != nil {
		return nil, err
	}
	defer slice.Close()
	return slice.ReadAll()
}

// Position implements fetcher.Sink.
func (s *sink) Position() fetcher.Position {
	at := fetcher.Position{LastEpoch: cluster.NoLeaderEpoch, LogStart: cluster.NoOffset}
	s.update(func() { at.Offset = s.copy.From(s.snapshot()) })
	return at
}

// Take implements fetcher.Sink.
func (s *sink) Take(f fetcher.Fetched) (fetcher.Position, error) {
	if f.ErrorCode != 0 {
		s.source.Outdated.Wake()
		return s.conclude(fmt.Errorf("the source refuses to serve it: %w", kerr.ErrorForCode(f.ErrorCode)))
	}
	window := s.window(s.log)
	s.pace(len(f.RecordBatches), window)
	if first, _, err := record.Next(f.RecordBatches); err == nil { // the next fetch brings the rest again
		f.RecordBatches = f.RecordBatches[:min(len(f.RecordBatches), max(len(first), int(window)))]
	}
	if !s.begin() {
		return f.From, errEnded
	}
	defer s.end()
	var batches []byte
	var err error
	log := s.snapshot()
	if f.From.Offset < log.End && len(f.RecordBatches) > 0 {
		if log.Last, err = s.lastBatch(log); err != nil {
			return s.conclude(err)
		}
	}
	s.decide(len(f.RecordBatches) > 0 && f.From.Offset <= log.End, &err, func() {
		batches, err = s.copy.Take(&plan.Response{
			From: f.From.Offset, Start: cluster.Offset(f.LogStartOffset), End: cluster.Offset(f.HighWatermark), Records: f.RecordBatches,
			Breaks: f.Breaks, Asked: f.Asked, Now: s.runner.Now(),
		}, log)
	})
	if len(batches) > 0 {
		err = s.append(batches, s.in)
	}
	return s.conclude(err)
}

// OutOfRange implements fetcher.Sink.
func (s *sink) OutOfRange(ctx context.Context, from fetcher.Position, leader peers.Partition) (fetcher.Position, error) {
	leader.Replica = cluster.DebugReplica // a new leader's high watermark can be below what its predecessor has shown
	start, _, err := leader.Offset(ctx, peers.Earliest)
	if err != nil {
		return s.conclude(err)
	}
	end, _, err := leader.Offset(ctx, peers.Latest)
	if err != nil {
		return s.conclude(err)
	}
	if !s.begin() {
		return from, errEnded
	}
	defer s.end()
	var next cluster.Offset
	log := s.snapshot()
	s.decide(true, &err, func() { next = s.copy.OutOfRange(from.Offset, start, end, log) })
	if next > log.End {
		err = s.skip(log.End, next)
	}
	if at, err := s.conclude(err); err != nil || at != from {
		return at, err
	}
	return from, kerr.OffsetOutOfRange // to be tried again later
}

func (s *sink) skip(from, to cluster.Offset) error {
	if err := s.Replicas.SkipTo(s.log, s.in, to); err != nil {
		return err
	}
	lost := false
	if s.update(func() { lost = s.copy.SkippedTo(from, to) }); lost {
		s.Logger.Warn("the source has deleted records before they were copied", "topic", s.tp.Topic, "partition", s.tp.Partition, "from", from, "to", to)
	}
	return nil
}

// begin reports whether the sink may change the log. A report that has seen a halt sees busy, or the sink sees the halt.
func (s *sink) begin() (may bool) {
	s.update(func() {
		if may = s.sink == s && !s.busy && s.follows(); may {
			s.busy = true
		}
	})
	return may
}

func (s *sink) end() { s.update(func() { s.busy = false }) }

// decide runs a step of the copy. If that had something to compare and leaves it stopped, the order ends for a while.
func (s *sink) decide(compares bool, err *error, step func()) {
	s.update(func() {
		if s.sink != s {
			*err = errEnded
			return
		}
		was := s.copy.Stop
		if step(); s.copy.Stop.Cause != "" && compares {
			*err, s.refused = errStopped, true
		}
		if s.refused || s.copy.Stop != was {
			s.wake.Wake()
		}
		if _, urgent := s.copy.Ticket(); urgent && *err == nil {
			s.unmeasured.Wake()
		}
	})
}

func (s *sink) conclude(err error) (fetcher.Position, error) {
	s.update(func() {
		switch {
		case s.sink != s:
		case err != nil:
			s.failure = err.Error()
			s.copy.Interrupt()
		default:
			s.failure = ""
		}
	})
	return s.Position(), err
}

// append returns when the batches are in the leader's log.
func (r *replica) append(batches []byte, epoch cluster.LeaderEpoch) error {
	size, end := int64(len(batches)), plan.End(batches)
	refusal := make(chan error, 1)
	r.unreplicated.Add(size)
	r.Replicas.Append(replication.AppendRequest{
		Parts: []replication.AppendPart{{TP: r.tp, Records: batches, InEpoch: epoch}}, Acks: replication.AcksAll, Timeout: fetchTimeout, Origin: commitlog.Standby,
	}, func(results []replication.AppendResult) {
		refusal <- results[0].Err
		r.unreplicated.Add(-size)
		r.replicated.Wake()
	})
	if r.log.EndOffset() == end {
		return nil
	}
	var err error = kerr.NotLeaderForPartition
	select {
	case refused := <-refusal:
		err = cmp.Or(refused, err)
	default:
	}
	return fmt.Errorf("the standby cannot store its records: %w", err)
}
