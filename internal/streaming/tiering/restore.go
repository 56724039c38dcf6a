package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
	"understudy/internal/streaming/tiering/inventory"
)

// A restore enters copies into the catalog. A topic that does not exist is then created with its old id, and its leaders do the
// rest (resume.go). In a topic that exists, the leader lowers its log start, and its followers do the same. Each step can be repeated.

const (
	// catalogTimeout bounds how long a task waits for the catalog.
	catalogTimeout = time.Minute
	// enteredAtOnce keeps a batch of events far below the usual max.message.bytes.
	enteredAtOnce = 500
	// settingsTimeout is how long a new retention may take to reach a leader.
	settingsTimeout = 10 * time.Second
)

func (t *Tier) newInventory() *inventory.Reader {
	return &inventory.Reader{Archive: t.Archive, Runner: t.Runner}
}

// awaitCatalog waits until a partition's copies are known. A new cluster has to create the catalog first.
func (t *Tier) awaitCatalog(ctx context.Context, id catalog.Partition) error {
	ctx, cancel := t.Runner.WithTimeout(ctx, catalogTimeout)
	defer cancel()
	if t.Metadata.Image().Topic(feed.Topic) == nil {
		if err := explainCreation(t.await(ctx, t.createTopic)); err != nil && !errors.Is(err, kerr.LeaderNotAvailable) {
			return fmt.Errorf("create %s: %w", feed.Topic, err)
		}
	}
	return t.feed.Await(ctx, id)
}

func (t *Tier) survey(ctx context.Context, reader *inventory.Reader, id catalog.Partition, names []string) (*inventory.Survey, error) {
	listed := map[catalog.SegmentID]catalog.Copy{}
	if t.Metadata.Image().Topic(feed.Topic) != nil {
		err := cmp.Or(t.awaitCatalog(ctx, id), t.feed.View(id, func(copies *catalog.Copies) {
			for one := range copies.All {
				listed[one.ID] = one
			}
		}))
		if err != nil {
			return nil, err
		}
	}
	return reader.Survey(ctx, id, names, listed)
}

// surveyFor is survey for an operator, who decides about missing copies.
func (t *Tier) surveyFor(ctx context.Context, task *task, id catalog.Partition) (*inventory.Survey, error) {
	found, err := t.survey(ctx, task.reader, id, task.Names)
	if err != nil || found.Short == nil {
		return found, err
	}
	if !task.Force {
		return nil, fmt.Errorf("%w; --force gives them up", found.Short)
	}
	found.Unusable = append(found.Unusable, fmt.Sprintf("the last copies, up to offset %d", found.Marker.Reach.Next-1))
	return found, nil
}

// enterFound enters the copies of a survey of which the catalog has lost some or all events.
func (t *Tier) enterFound(ctx context.Context, id catalog.Partition, found *inventory.Survey) error {
	started := map[catalog.SegmentID]bool{}
	err := t.feed.View(id, func(copies *catalog.Copies) {
		for one := range copies.All {
			started[one.ID] = one.State == catalog.CopyStarted
		}
	})
	if err != nil {
		return err
	}
	var unfinished []catalog.Span
	for _, s := range found.Copies {
		if started[s.ID] {
			unfinished = append(unfinished, catalog.Span{Segment: s})
		}
	}
	return t.enter(ctx, id, found.Copies, unfinished)
}

// enter makes the copies of some spans finished. It also adds those of the others that the catalog lacks, so that they expire.
func (t *Tier) enter(ctx context.Context, id catalog.Partition, all []*catalog.Segment, spans []catalog.Span) error {
	needed := map[*catalog.Segment]bool{}
	for _, span := range spans {
		needed[span.Segment] = true
	}
	for some := range slices.Chunk(all, enteredAtOnce) {
		var events []catalog.Event
		err := t.feed.View(id, func(copies *catalog.Copies) {
			for _, s := range some {
				if needed[s] || !copies.Lists(s.ID) {
					events = append(events, copies.Revival(*s)...)
				}
			}
		})
		if err := cmp.Or(err, t.feed.Record(ctx, events...)); err != nil {
			return err
		}
	}
	return nil
}

// importPartition performs cluster.TierImport.
func (t *Tier) importPartition(ctx context.Context, task *task, id catalog.Partition) (outcome cluster.RestoredPartition, err error) {
	if name, exists := t.Metadata.Image().TopicName(id.TopicID); exists {
		return outcome, fmt.Errorf("the topic exists, as %s", name)
	}
	found, err := t.surveyFor(ctx, task, id)
	if err != nil {
		return outcome, err
	}
	last, after, err := task.reader.End(ctx, found)
	if err != nil {
		return outcome, err
	}
	start := found.Marker.LogStart
	var lineage catalog.Lineage
	if last != nil {
		lineage = catalog.After(last)
	}
	lineage.Start, lineage.LocalStart = start, max(start, lineage.LocalStart)
	chain, outcome := found.Plan(lineage, task.Undelete)
	if outcome.Undecided = after.OpenTransactions(); task.DryRun {
		return outcome, nil
	}
	if err := t.awaitCatalog(ctx, id); err != nil {
		return outcome, err
	}
	if last == nil && start > 0 {
		return outcome, t.feed.Record(ctx, catalog.Expired(id, t.UUID(), start)...)
	}
	return outcome, t.enter(ctx, id, found.Copies, chain.Spans)
}

// revivePartition performs cluster.TierRevive.
func (t *Tier) revivePartition(ctx context.Context, task *task, id catalog.Partition) (outcome cluster.RestoredPartition, err error) {
	name, _ := t.Metadata.Image().TopicName(id.TopicID)
	p := t.partitionOf(t.Logs.Get(cluster.TopicPartition{Topic: name, Partition: id.Index}))
	if p == nil || p.id.TopicID != id.TopicID || !p.log.Config().Tiered || !t.Replicas.Leads(p.log) {
		return outcome, fmt.Errorf("set remote.storage.enable=true; if it is set, broker %d does not lead yet, so try again", t.Self)
	}
	if err := p.starting.take(ctx, t.Runner); err != nil {
		return outcome, err
	}
	defer p.starting.end()
	found, err := t.surveyFor(ctx, task, id)
	if err != nil {
		return outcome, err
	}
	lineage := lineageOf(p.log)
	lineage.Epochs, lineage.LocalStart = commitlog.Restorer{Log: p.log}.Reach()
	stored := slices.Clone(found.Copies)
	// A later copy may be in the making, also by another cluster.
	found.Copies = slices.DeleteFunc(found.Copies, func(s *catalog.Segment) bool { return s.First >= int64(p.log.LocalStartOffset()) })
	chain, outcome := found.Plan(lineage, task.Undelete)
	if len(chain.Spans) == 0 || chain.Start > lineage.Start {
		outcome.Start = lineage.Start
	}
	outcome.Segments, outcome.Diverged, outcome.Bytes = 0, 0, outcome.Bytes+p.log.Size()
	err = t.feed.View(id, func(copies *catalog.Copies) {
		for _, s := range stored {
			inLog := s.Next() <= lineage.End && lineage.EpochAt(s.Next()-1) == s.LastEpoch()
			if !inLog && !copies.Lists(s.ID) && s.Next() > lineage.Start {
				outcome.Diverged++
			}
		}
		for _, span := range chain.Spans {
			if span.From < lineage.Start || copies.Revival(*span.Segment) != nil {
				outcome.Segments++
			}
		}
	})
	if err != nil || task.DryRun || outcome.Segments == 0 {
		return outcome, err
	}
	if err := t.awaitRetention(ctx, p, &outcome); err != nil {
		return outcome, err
	}
	if err := t.fillGaps(ctx, p, chain); err != nil {
		return outcome, err
	}
	if err := t.enter(ctx, id, found.Copies, chain.Spans); err != nil {
		return outcome, err
	}
	err = t.Replicas.LowerStart(p.log, outcome.Start)
	if p.log.LearnRemoteEpochs(chain.Epochs); err != nil || outcome.Start == lineage.Start {
		return outcome, err
	}
	return outcome, t.noteUndo(ctx, p, archive.Undo{From: lineage.Start, To: outcome.Start, TimeMs: t.Runner.Now().UnixMilli()})
}

// awaitRetention waits until the topic's settings would keep the restored records.
func (t *Tier) awaitRetention(ctx context.Context, p *partition, outcome *cluster.RestoredPartition) error {
	ctx, cancel := t.Runner.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	for {
		config := p.log.Config()
		if !outcome.OlderThan(config.RetentionMs, t.Runner.Now().UnixMilli()) && !outcome.LargerThan(config.RetentionBytes) {
			return nil
		}
		if !background.Sleep(ctx, t.Runner, 20*time.Millisecond) {
			return errors.New("its retention would delete the records again; raise retention.ms and retention.bytes")
		}
	}
}

// fillGaps lets consumers pass the records that were deleted before they had a copy. Other gaps are accidents, and stop them.
func (t *Tier) fillGaps(ctx context.Context, p *partition, chain catalog.Chain) error {
	for before, next := range chain.Gaps {
		if next > p.log.StartOffset() || before.Next != before.Segment.Next() {
			continue
		}
		after, err := inventory.BeginningAfter(ctx, t.Archive, before.Segment)
		if err := cmp.Or(err, t.checkMarker(ctx, p, false)); err != nil {
			return err
		}
		filler, err := commitlog.Filler(after, next, chain.Epochs)
		if err != nil {
			return err
		}
		filler.MaxTimestampMs = before.Segment.MaxTimestamp
		segment, indexes := t.newCopy(p, filler)
		if segment.Custom, err = t.Archive.Put(ctx, segment, filler.Batches, indexes); err != nil {
			return err
		}
		if err := t.enter(ctx, p.id, []*catalog.Segment{&segment}, nil); err != nil {
			return err
		}
	}
	return nil
}
