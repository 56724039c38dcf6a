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
func (t *Tier) Holds(log *commitlog.Log, epoch cluster.LeaderEpoch) bool {
	holds := t.mayLackCopied(log) && (log.LostFolder() && epoch > 0 || epoch.FollowsGap(0)) || len(commitlog.Restorer{Log: log}.Undecided()) > 0
	return holds && !log.TopicID().IsZero()
}

// Wake makes the tier look at the replicas now.
func (t *Tier) Wake() { t.loaded.Wake() }

func isEmpty(log *commitlog.Log) bool { return log.StartOffset() == log.EndOffset() }

func (t *Tier) mayLackCopied(log *commitlog.Log) bool {
	if !isEmpty(log) || !log.Config().Tiered {
		return false
	}
	if image := t.Metadata.Image(); image.Complete() && image.Topic(feed.Topic) == nil {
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
		case !t.mayLackCopied(p.log):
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
	if !held || !isEmpty(p.log) {
		return nil
	}
	reader := t.newInventory()
	if p.log.LostFolder() {
		found, err := t.survey(ctx, reader, p.id, []string{p.id.Topic})
		if err == nil {
			err = t.enter(ctx, p.id, found.Copies, nil)
		}
		if err != nil && !errors.Is(err, objectstore.ErrDenied) { // without the permission to list, the catalog has to do
			return err
		}
	}
	start, after, err := t.continuation(ctx, reader, p, epoch)
	if err != nil {
		return err
	}
	return t.Replicas.Release(p.log, epoch, func() error {
		if !isEmpty(p.log) || max(start, after.Next()) <= p.log.EndOffset() {
			return nil
		}
		p.resuming.logger.Warn("leading after the last copy in tiered storage", "logStart", start, "logEnd", max(start, after.Next()),
			"abortedTransactions", after.OpenTransactions())
		return commitlog.Restorer{Log: p.log}.Continue(start, after)
	})
}

// continuation returns where an empty log is to start, and what it needs of its last copy. Without one, that is zero.
func (t *Tier) continuation(
	ctx context.Context, reader *inventory.Reader, p *partition, epoch cluster.LeaderEpoch,
) (start cluster.Offset, after commitlog.Beginning, err error) {
	marker, err := reader.Marker(ctx, p.id)
	if err != nil {
		return 0, after, err
	}
	var listed inventory.Survey
	start = max(marker.LogStart, p.log.StartOffset())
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
