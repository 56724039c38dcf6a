package tiering

import (
	"context"
	"fmt"
	"io"
	"time"

	"understudy/internal/platform/processor"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// failedCopiesMax bounds the attempts whose objects the store does not let this process delete. Retention finds the others.
const failedCopiesMax = 16

// announcedMax is how many attempts in a row are recorded before their upload, so that a crash leaves no unknown objects.
// Each stays in __remote_log_metadata for ever, so further ones are recorded only when their upload has succeeded.
const announcedMax = 2

// attempts are the copies that this process will never finish.
type attempts struct {
	failures     int               // since the last finished copy
	failedCopies []catalog.Copy    // the catalog lists them
	unrecorded   []catalog.Segment // it does not
}

func (t *Tier) discardAttempts(ctx context.Context, p *partition) {
	if t.delete(ctx, p.failedCopies) == nil || len(p.failedCopies) >= failedCopiesMax {
		p.failedCopies = nil
	}
	for len(p.unrecorded) > 0 && (t.Archive.Delete(ctx, p.unrecorded[0]) == nil || len(p.unrecorded) >= failedCopiesMax) {
		p.unrecorded = p.unrecorded[1:]
	}
}

// copyNext copies the first local segment with offsets that have no copy. A leader does it.
func (t *Tier) copyNext(ctx context.Context, p *partition) (more bool, err error) {
	if !p.log.Config().Tiered || !t.Replicas.Leads(p.log) {
		return false, nil
	}
	t.discardAttempts(ctx, p)
	from, err := t.uncopied(p.log)
	if waiting, _ := p.log.Backlog(from); err != nil || waiting == 0 {
		return false, err
	}
	// After a failure, the small marker shows whether the store takes objects, before a whole segment is read.
	if err := t.checkMarker(ctx, p, p.copying.failure.Load() != nil); err != nil {
		t.counts.add(p.id.Topic, copyCalls, 0, err)
		return false, err
	}
	sealed, err := p.log.Seal(from, func(file io.ReaderAt) io.ReaderAt { return &politeReader{ctx: ctx, runner: t.Runner, file: file} })
	if sealed == nil {
		return false, err
	}
	defer sealed.Close()
	if start := max(sealed.First, p.log.StartOffset()); sealed.Epochs[0].Start > start {
		return false, fmt.Errorf("the leader epoch of offset %d is unknown; delete the records before offset %d", start, sealed.Epochs[0].Start)
	}
	err = t.copy(ctx, p, sealed)
	t.counts.add(p.id.Topic, copyCalls, sealed.Batches.Size(), err)
	return true, err
}

func (t *Tier) uncopied(log *commitlog.Log) (from cluster.Offset, err error) {
	err = t.view(log, func(copies *catalog.Copies, lineage catalog.Lineage) { from = copies.Uncopied(lineage) })
	return from, err
}

// newCopy describes one attempt, under an id of its own: a late request of an earlier one must not overwrite its objects.
func (t *Tier) newCopy(p *partition, sealed *commitlog.Sealed) (catalog.Segment, archive.Indexes) {
	segment := catalog.Segment{
		Partition: p.id, ID: t.UUID(), First: int64(sealed.First), Last: int64(sealed.Next) - 1, MaxTimestamp: sealed.MaxTimestampMs,
		Time: t.Runner.Now().UnixMilli(), Broker: int32(t.Self), Size: int32(sealed.Batches.Size()), Epochs: catalog.EpochsOf(sealed.Epochs),
	}
	indexes := archive.Indexes{
		archive.OffsetIndex: sealed.OffsetIndex, archive.TimeIndex: sealed.TimeIndex,
		archive.ProducerSnapshot: sealed.Snapshot, archive.LeaderEpochs: sealed.EpochCheckpoint,
	}
	if sealed.TxnIndex != nil {
		indexes[archive.TransactionIndex] = sealed.TxnIndex
	}
	return segment, indexes
}

func (t *Tier) copy(ctx context.Context, p *partition, sealed *commitlog.Sealed) (err error) {
	segment, indexes := t.newCopy(p, sealed)
	added, announced := catalog.Event{Kind: catalog.Added, Segment: segment, State: catalog.CopyStarted}, p.failures < announcedMax
	if announced {
		if err := t.feed.Record(ctx, added); err != nil {
			return err
		}
	}
	p.failures++
	segment.Custom, err = t.Archive.Put(ctx, segment, &pacedReader{ctx, t, sealed.Batches}, indexes)
	if !announced && err == nil {
		err = t.feed.Record(ctx, added)
	}
	if !announced && err != nil {
		p.unrecorded = append(p.unrecorded, segment)
		t.discardAttempts(ctx, p)
		return err
	}
	expired := sealed.Next <= p.log.StartOffset() // its deletion may have come before its last objects
	if err != nil || sealed.Changed() || expired || !t.Replicas.Leads(p.log) {
		p.failedCopies = append(p.failedCopies, catalog.Copy{Segment: &segment})
		return err
	}
	p.failures = 0
	// From here on the copy stays: the event may be stored despite an error.
	if err := t.feed.Record(ctx, catalog.Event{Kind: catalog.Updated, Segment: segment, State: catalog.CopyFinished}); err != nil {
		return err
	}
	p.copying.logger.Info("segment copied to tiered storage", "first", segment.First, "last", segment.Last, "bytes", segment.Size, "id", segment.ID.String())
	return nil
}

// politeReader leaves its processor after each step, at about 400 MB/s. Otherwise requests would wait behind it for
// milliseconds on a small machine.
type politeReader struct {
	ctx    context.Context
	runner background.Runner
	file   io.ReaderAt
	bytes  int // since the last pause
}

func (r *politeReader) ReadAt(into []byte, position int64) (int, error) {
	const step = 512 << 10
	if processor.Yield(); r.bytes >= step {
		r.bytes = 0
		background.Sleep(r.ctx, r.runner, time.Millisecond)
	}
	r.bytes += len(into)
	return r.file.ReadAt(into, position)
}

// pacedReader applies remote.log.manager.copy.max.bytes.per.second.
type pacedReader struct {
	ctx  context.Context
	t    *Tier
	from io.Reader
}

func (r *pacedReader) Read(into []byte) (int, error) {
	rate, runner := r.t.copyRate, r.t.Runner
	if !rate.Limited() {
		return r.from.Read(into)
	}
	if pause := rate.Excess(runner.Now()); pause > 0 && !background.Sleep(r.ctx, runner, pause) {
		return 0, r.ctx.Err()
	}
	n, err := r.from.Read(into[:min(len(into), 32<<10)])
	rate.Record(runner.Now(), int64(n))
	return n, err
}
