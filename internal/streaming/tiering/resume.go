package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"understudy/internal/platform/objectstore"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
	"understudy/internal/streaming/tiering/inventory"
)

// A leader without records may have copies: its topic was restored, or the last replica has lost its disk. It must not give out
// their offsets again. So replication holds such a leader back until it has compared its log with the catalog, and continued
// after the last copy. That needs no note on any disk: after a crash on the way, the next leader finds the same state.

// Holds reports whether a new leader has to wait. Both cases begin with a gap in the leader epochs, or with a lost folder.
// unclean.go has a third.
func (t *Tier) Holds(log *commitlog.Log, epoch cluster.LeaderEpoch, unclean bool) bool {
	if log.TopicID().IsZero() {
		return false
	}
	unclean = unclean && t.mayBeCopied(log)
	t.noteElection(log, unclean)
	interrupted := (log.LostFolder() && epoch > 0) || epoch.FollowsGap(0)
	return unclean || (interrupted && t.mayLackCopied(log)) || len(commitlog.Restorer{Log: log}.Undecided()) > 0
}

// Wake makes the tier look at the replicas now.
func (t *Tier) Wake() { t.loaded.Wake() }

func isEmpty(log *commitlog.Log) bool { return log.StartOffset() == log.EndOffset() }

func (t *Tier) mayBeCopied(log *commitlog.Log) bool {
	image := t.Metadata.Image()
	return log.Config().Tiered && (!image.Complete() || image.Topic(feed.Topic) != nil)
}

func (t *Tier) mayLackCopied(log *commitlog.Log) bool {
	recopies := commitlog.Mirrors(log) && !log.LostFolder() // a standby's copies may be of a history that it has given up
	if !isEmpty(log) || !t.mayBeCopied(log) || recopies {
		return false
	}
	p := t.partitionOf(log)
	return p == nil || !p.whole.Load() || log.LostFolder() // the catalog may have been on the same disk
}

// endsBefore reports whether an empty log ends before a copy, unless a later leader has replaced that copy's records.
func endsBefore(log *commitlog.Log, head *catalog.Segment) bool {
	past := log.History()
	return head != nil && head.Next() > log.EndOffset() && head.LastEpoch() >= past.CommittedEpoch()
}

// scheduleResumes releases the held leaders that need nothing from the store. It reports whether some wait for the catalog.
// Followers compare their logs, too, so that no failover waits.
func (t *Tier) scheduleResumes(all []*partition) (waiting bool) {
	for _, p := range all {
		current := t.feed.CurrentAt(p.id).After(p.since)
		if current && !p.whole.Load() {
			_ = t.feed.View(p.id, func(copies *catalog.Copies) { // otherwise the next round
				head, _ := copies.Head()
				p.whole.Store(!isEmpty(p.log) || !endsBefore(p.log, head))
			})
		}
		switch epoch, held := t.Replicas.Held(p.log); {
		case !held:
		case !t.keepsWaiting(p, current) && !t.mayLackCopied(p.log):
			note(&p.resuming.failure, t.Replicas.Release(p.log, epoch, nil), t.Runner.Now())
		case current:
			t.resumeWork.offer(&p.resuming)
		default:
			waiting = true
		}
	}
	return waiting
}

// resume lets a held leader continue after its last copy.
func (t *Tier) resume(ctx context.Context, p *partition) error {
	epoch, held := t.Replicas.Held(p.log)
	if !held {
		return nil
	}
	reader := t.newInventory()
	behind, err := t.mayEndEarly(ctx, reader, p)
	if err == nil && behind {
		behind, err = t.mayContinue(ctx, p)
	}
	if err != nil {
		return err
	}
	if !behind {
		return t.Replicas.Release(p.log, epoch, nil)
	}
	marker, err := reader.Marker(ctx, p.id)
	if err != nil {
		return err
	}
	start, after, err := t.continuation(ctx, reader, p, epoch, marker.LogStart)
	if err != nil {
		return err
	}
	uncopied, err := t.uncopied(p.log)
	if err != nil {
		return err
	}
	return t.Replicas.Release(p.log, epoch, func() error {
		if max(start, after.Next()) <= p.log.EndOffset() {
			return nil
		}
		if err := p.log.BeforeTruncation(max(uncopied, marker.LogStart), p.log.HighWatermark(), epoch); err != nil { // keeps records that no copy has
			return err
		}
		p.resuming.logger.Warn("leading after the last copy in tiered storage", "logStart", start, "logEnd", max(start, after.Next()),
			"abortedTransactions", after.OpenTransactions())
		return commitlog.Restorer{Log: p.log}.Continue(start, after)
	})
}

// mayEndEarly reports whether a held leader's log may end before its copies. The catalog then lists them.
func (t *Tier) mayEndEarly(ctx context.Context, reader *inventory.Reader, p *partition) (bool, error) {
	empty := isEmpty(p.log)
	if empty && p.log.LostFolder() {
		found, err := t.survey(ctx, reader, p.id, []string{p.id.Topic})
		switch {
		case errors.Is(err, objectstore.ErrDenied): // without the permission to list, the catalog has to do
			return true, nil
		case err != nil:
			return false, err
		case found.Short != nil:
			return false, fmt.Errorf("%w; deleting the marker gives them up", found.Short)
		}
		return true, t.enterFound(ctx, p.id, found)
	}
	if left, waits := t.waitsForStore(p.log); waits {
		behind, err := t.catchUpCatalog(ctx, reader, p, left)
		return behind || empty, err
	}
	return empty, nil
}

// mayContinue is false if all copies are of a history that a standby has given up, to copy the topic again.
func (t *Tier) mayContinue(ctx context.Context, p *partition) (bool, error) {
	var head *catalog.Segment
	err := t.feed.View(p.id, func(copies *catalog.Copies) { head, _ = copies.Head() })
	if err != nil || head == nil {
		return true, err
	}
	ctx, cancel := t.Runner.WithTimeout(ctx, ensembleTimeout)
	defer cancel()
	topics, err := t.Ensemble.TopicAssignments(ctx, []string{p.id.Topic}, false)
	return max(head.LastEpoch(), 0) >= topics[p.id.Topic].HistoryFrom, err
}

// continuation returns where a log is to start, and what it needs of its last copy. Without one, that is zero.
func (t *Tier) continuation(
	ctx context.Context, reader *inventory.Reader, p *partition, epoch cluster.LeaderEpoch, deletedBelow cluster.Offset,
) (start cluster.Offset, after commitlog.Beginning, err error) {
	var listed inventory.Survey
	start = max(deletedBelow, p.log.StartOffset())
	err = t.feed.View(p.id, func(copies *catalog.Copies) {
		if head, deleted := copies.Head(); deleted {
			start = max(start, head.Next())
		} else {
			listed.Copies = slices.Clone(copies.Finished())
		}
	})
	if err != nil {
		return 0, after, err
	}
	last, after, err := reader.End(ctx, &listed)
	if err != nil || last == nil {
		return start, after, err
	}
	if last.LastEpoch() >= epoch {
		return 0, after, fmt.Errorf("a copy has leader epoch %d, and the partition only %d: delete the topic, and restore it", last.LastEpoch(), epoch)
	}
	lineage := catalog.After(last)
	lineage.Start = start
	return catalog.ChainOf(listed.Copies, lineage).Start, after, nil
}
