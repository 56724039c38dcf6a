package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/catalog"
)

// deletedAtOnce is how many copies a step deletes, before other partitions have their turn.
const deletedAtOnce = 64

// usualInitialDelay is the default of log.initial.task.delay.ms. With a longer one, an operator holds retention back
// after a start, to correct the settings of a restored ensemble.
const usualInitialDelay = 30 * time.Second

// retentionOf returns no limits, and the reason, if a log with remote records has settings that are not meant for them.
func (t *Tier) retentionOf(log *commitlog.Log) (catalog.Retention, error) {
	now := t.Runner.Now()
	r := catalog.Retention{Ms: -1, Bytes: -1, NowMs: t.Logs.ExpiryMs(now), UndoMs: t.config.DeleteDelay.Milliseconds(), LocalBytesFrom: log.SizeFrom}
	switch config := log.Config(); {
	case log.HasRemote() && !config.Tiered && !config.TierChosen:
		return r, errors.New("the topic has lost its settings: set its retention, and remote.storage.enable to true or false")
	case log.HasRemote() && !config.Delete:
		return r, fmt.Errorf("compaction waits for that: set cleanup.policy=compact,delete, and delete the records before offset %d", log.LocalStartOffset())
	case commitlog.Mirrors(log):
	case config.Delete && now.Sub(t.started) >= t.InitialDelay-usualInitialDelay:
		r.Ms, r.Bytes = config.RetentionMs, config.RetentionBytes
	}
	return r, nil
}

// expire applies retention.ms and retention.bytes, and deletes the copies below the log start. A leader does it.
func (t *Tier) expire(ctx context.Context, p *partition) (more bool, err error) {
	if err := p.starting.take(ctx, t.Runner); err != nil {
		return false, err
	}
	defer p.starting.end()
	if err := t.followLowerStart(p); err != nil {
		return false, err
	}
	var start cluster.Offset
	var missed bool // the catalog shows a deletion above the log start
	var garbage []catalog.Copy
	retention, withheld := t.retentionOf(p.log)
	err = t.view(p.log, func(copies *catalog.Copies, lineage catalog.Lineage) {
		missed = copies.DeletedBelow(lineage) > lineage.Start
		lineage.Start = copies.Start(lineage, retention)
		start, garbage = lineage.Start, someOf(copies.Garbage(lineage, retention))
	})
	if missed {
		if undo, err := t.readUndo(ctx, p); err != nil || undo.TimeMs != 0 && undo.To == p.log.StartOffset() {
			return false, err
		}
	}
	if limited := retention.Ms >= 0 || retention.Bytes >= 0; err == nil && limited && t.cannotCopy(p) {
		start, err = passUncopied(p.log, start)
	}
	if err != nil || len(garbage) == 0 && start <= p.log.StartOffset() || !t.Replicas.Leads(p.log) {
		return false, cmp.Or(err, withheld)
	}
	if err := t.await(ctx, func(done func(error)) { t.Replicas.RaiseStart(p.log, start, done) }); err != nil {
		return false, fmt.Errorf("not all in-sync replicas have moved their log start to %d: %w", start, err)
	}
	if repeated, err := t.repeatUndo(ctx, p, garbage); repeated || err != nil {
		return false, err
	}
	if err := t.hide(ctx, garbage); err != nil {
		return false, err
	}
	more = len(garbage) == deletedAtOnce
	if garbage = slices.DeleteFunc(garbage, func(one catalog.Copy) bool { return retention.Undoable(one.HiddenMs) }); len(garbage) == 0 {
		return more, nil
	}
	marker, err := t.ownMarker(ctx, p.id)
	if err != nil || retention.Undoable(marker.ClaimedMs) { // a claim can be a mistake, too
		return false, err
	}
	return more, t.delete(ctx, garbage)
}

// cannotCopy reports whether copying fails or hangs. Otherwise retention waits for a segment's copy, which can be restored.
func (t *Tier) cannotCopy(p *partition) bool {
	since := p.copying.busy.Load()
	return p.copying.failure.Load() != nil || since > 0 && t.Runner.Now().Sub(time.UnixMilli(since)) > time.Minute
}

// passUncopied applies retention to the local segments, once a start has passed all remote records.
func passUncopied(log *commitlog.Log, start cluster.Offset) (cluster.Offset, error) {
	retained, err := commitlog.RetainedFrom(log)
	if start < log.LocalStartOffset() { // read last, because it can move
		return start, nil
	}
	return max(start, retained), err
}

func someOf(all iter.Seq[catalog.Copy]) (some []catalog.Copy) {
	for one := range all {
		if some = append(some, one); len(some) == deletedAtOnce {
			break
		}
	}
	return some
}

// hide records that the deletion of copies has begun, so that any later leader completes it.
func (t *Tier) hide(ctx context.Context, copies []catalog.Copy) error {
	var started []catalog.Event
	for _, one := range copies {
		if one.State != catalog.DeletionStarted {
			started = append(started, catalog.Event{Kind: catalog.Updated, Segment: *one.Segment, State: catalog.DeletionStarted})
		}
	}
	if err := t.feed.Record(ctx, started...); err != nil {
		return err
	}
	for i := range copies {
		if copies[i].State == catalog.CopyFinished {
			copies[i].HiddenMs = t.Runner.Now().UnixMilli()
		}
		copies[i].State = catalog.DeletionStarted
	}
	return nil
}

// delete removes the objects of copies of one partition.
func (t *Tier) delete(ctx context.Context, copies []catalog.Copy) (err error) {
	if err := t.hide(ctx, copies); err != nil {
		return err
	}
	var finished []catalog.Event
	for _, one := range copies {
		err = t.Archive.Delete(ctx, *one.Segment)
		if t.counts.add(one.Partition.Topic, deleteCalls, 0, err); err != nil {
			break
		}
		finished = append(finished, catalog.Event{Kind: catalog.Updated, Segment: *one.Segment, State: catalog.DeletionFinished})
	}
	if len(finished) > 0 {
		first := &finished[0].Segment
		t.Logger.Info("remote segments deleted", "topic", first.Partition.Topic, "partition", first.Partition.Index, "segments", len(finished), "from", first.First)
	}
	return cmp.Or(err, t.feed.Record(ctx, finished...))
}
