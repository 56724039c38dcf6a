package remote

import (
	"cmp"
	"context"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// Search finds the first record of a span whose timestamp is at least timestampMs. It waits for the store.
func (r *Reader) Search(ctx context.Context, log *commitlog.Log, span catalog.Span, timestampMs int64) (found commitlog.TimestampOffset, ok bool, err error) {
	if s := span.Segment; int(s.Size) > r.pieceBytes(0) {
		from, err := r.indexedBefore(ctx, s, timestampMs)
		if err != nil {
			return found, false, err
		}
		span.From = max(span.From, from)
	}
	for span.From < span.Next && !ok && err == nil {
		var data []byte
		from := span.From
		if data, span.From, err = r.await(ctx, log, span); err == nil {
			found, ok, err = firstFrom(data, from, timestampMs)
		}
	}
	return found, ok, err
}

// indexedBefore asks the time index. That takes the turn of a download, which bounds the memory of searches.
func (r *Reader) indexedBefore(ctx context.Context, s *catalog.Segment, timestampMs int64) (cluster.Offset, error) {
	r.mu.Lock()
	for r.loads >= loadsMax {
		changed := r.changed
		if r.mu.Unlock(); !r.Runner.Wait(ctx, time.Time{}, changed) {
			return 0, ctx.Err()
		}
		r.mu.Lock()
	}
	r.loads++
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.loads--
		r.passTurnLocked()
	}()
	opened, err := r.Archive.Open(ctx, *s)
	if err != nil {
		return 0, err
	}
	index, err := opened.Index(ctx, archive.TimeIndex)
	return commitlog.IndexedBefore(index, cluster.Offset(s.First), s.Next()-1, timestampMs), err
}

// await returns the first batches of a span, and the offset after them.
func (r *Reader) await(ctx context.Context, log *commitlog.Log, span catalog.Span) ([]byte, cluster.Offset, error) {
	for {
		r.mu.Lock()
		changed := r.changed
		r.mu.Unlock()
		slice, err := r.Read(log, span, Limits{UpTo: span.Next, MaxBytes: bufferMin, MinOne: true})
		if err != nil {
			return nil, 0, err
		}
		if slice.Size() > 0 {
			data, err := slice.ReadAll()
			return data, slice.NextOffset(), cmp.Or(err, slice.Close())
		}
		if !r.Runner.Wait(ctx, time.Time{}, changed) {
			return nil, 0, ctx.Err()
		}
	}
}

func firstFrom(data []byte, from cluster.Offset, timestampMs int64) (commitlog.TimestampOffset, bool, error) {
	for batch := range record.All(data) {
		for r, err := range batch.Records(commitlog.DecompressedMax) {
			if err != nil || r.TimestampMs >= timestampMs && r.Offset >= from {
				return commitlog.TimestampOffset{TimestampMs: r.TimestampMs, Offset: r.Offset, LeaderEpoch: batch.LeaderEpoch()}, err == nil, err
			}
		}
	}
	return commitlog.TimestampOffset{}, false, nil
}
