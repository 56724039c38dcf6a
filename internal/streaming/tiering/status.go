package tiering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
)

// readFailureLife is how long a failed read is reported. A success does not end that: it may be of another segment.
const readFailureLife = time.Minute

func (t *Tier) partitionOf(log *commitlog.Log) *partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.partitions[log]
}

func (t *Tier) noteRead(log *commitlog.Log, err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	p, now := t.partitionOf(log), t.Runner.Now()
	if p == nil {
		return
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("the store has not answered in time: %w", err)
	}
	if p.recentReadFailure(now); note(&p.readFailure, err, now) {
		t.Logger.Error("cannot read from tiered storage", "topic", p.id.Topic, "partition", p.id.Index, "error", err)
	}
}

// recentReadFailure forgets an old failure, and returns any other.
func (p *partition) recentReadFailure(now time.Time) *failure {
	if f := p.readFailure.Load(); f != nil && now.Sub(f.last) > readFailureLife {
		p.readFailure.CompareAndSwap(f, nil)
	}
	return p.readFailure.Load()
}

func (t *Tier) noteCreation(err error) {
	if errors.Is(err, kerr.LeaderNotAvailable) || errors.Is(err, context.Canceled) {
		return
	}
	if err = explainCreation(err); note(&t.creation, err, t.Runner.Now()) {
		t.Logger.Warn("tiered storage fails; trying again", "to", "create "+feed.Topic, "error", err)
	}
}

func explainCreation(err error) error {
	if errors.Is(err, kerr.InvalidReplicationFactor) {
		return fmt.Errorf("%w: start more brokers, or lower rlmm.config.remote.log.metadata.topic.replication.factor", err)
	}
	return err
}

// Status describes a replica, or returns nil if it has nothing to do with tiered storage. A nil Tier is that of a broker without it.
func (t *Tier) Status(log *commitlog.Log) *cluster.TierStatus {
	if !log.Config().Tiered && !log.HasRemote() {
		return nil
	}
	status := &cluster.TierStatus{LogStart: log.StartOffset(), LocalStart: log.LocalStartOffset(), Off: t == nil}
	if t == nil {
		return status
	}
	now := t.Runner.Now()
	report := func(what string, f *failure) {
		if f != nil && errors.Is(f.err, errUnclaimed) {
			what = cluster.TierToOwn
		}
		if f != nil && (what != cluster.TierToOwn || status.Leads) {
			status.Failures = append(status.Failures, cluster.TierFailure{To: what, Cause: f.err.Error(), ForMs: now.Sub(f.first).Milliseconds()})
		}
	}
	if err := t.view(log, func(copies *catalog.Copies, lineage catalog.Lineage) { status.Remote = t.measure(log, copies, lineage) }); err != nil {
		status.Unknown = err.Error()
	}
	report("create "+feed.Topic, t.creation.Load())
	p := t.partitionOf(log)
	if p == nil {
		return status
	}
	status.Leads = t.Replicas.Leads(log)
	report(cluster.TierToRead, p.recentReadFailure(now))
	report(p.trimming.what, p.trimming.failure.Load())
	report(p.marking.what, p.marking.failure.Load())
	if _, status.Resuming = t.Replicas.Held(log); status.Resuming {
		report(p.resuming.what, p.resuming.failure.Load())
	}
	if status.Leads {
		report(p.auditing.what, p.auditing.failure.Load())
		report(p.copying.what, p.copying.failure.Load())
		report(p.expiring.what, p.expiring.failure.Load())
		if since := p.copying.busy.Load(); since > 0 {
			status.CopyingForMs = now.UnixMilli() - since
		}
	}
	return status
}

func (t *Tier) measure(log *commitlog.Log, copies *catalog.Copies, lineage catalog.Lineage) *cluster.RemoteSize {
	size := &cluster.RemoteSize{Uncopied: copies.Uncopied(lineage)}
	next := lineage.Start
	reach := func(offset cluster.Offset) {
		if offset = min(offset, lineage.LocalStart); next < offset && size.Gap == nil {
			size.Gap = []cluster.Offset{next, offset}
		}
	}
	for span := range copies.Spans(lineage, next) {
		reach(span.From)
		next, size.Segments, size.Bytes = span.Next, size.Segments+1, size.Bytes+int64(span.Segment.Size)
	}
	reach(lineage.LocalStart)
	for one := range copies.All {
		if (one.Next() <= lineage.Start || one.State == catalog.DeletionStarted) && !t.undoable(one.HiddenMs) {
			size.DeleteLagSegments, size.DeleteLagBytes = size.DeleteLagSegments+1, size.DeleteLagBytes+int64(one.Size)
		}
	}
	if log.Config().Tiered {
		size.CopyLagSegments, size.CopyLagBytes = log.Backlog(size.Uncopied)
	}
	return size
}
