package tiering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
	"understudy/internal/streaming/tiering/feed"
	"understudy/internal/streaming/tiering/inventory"
	"understudy/internal/streaming/tiering/remote"
)

// The exported methods here are those of replication.Tier, which describes them.

// find returns the span of a log that begins at an offset. A gap is an error: consumers must not skip records unnoticed.
func (t *Tier) find(log *commitlog.Log, offset cluster.Offset) (span catalog.Span, err error) {
	found := false
	err = t.view(log, func(copies *catalog.Copies, lineage catalog.Lineage) { span, found = copies.At(lineage, offset) })
	if err == nil && !found {
		err = fmt.Errorf("%s lists no copy of offset %d", feed.Topic, offset)
	}
	return span, err
}

// FetchWait returns remote.fetch.max.wait.ms.
func (t *Tier) FetchWait() time.Duration { return time.Duration(t.fetchWait.Load()) }

func (t *Tier) throttled() bool { return t.fetchRate.Excess(t.Runner.Now()) > 0 }

// Prepare starts a download.
func (t *Tier) Prepare(log *commitlog.Log, from cluster.Offset) (ready, soon bool) {
	span, err := t.find(log, from)
	if err != nil || t.throttled() {
		return false, false
	}
	return t.reader.Prepare(log, span)
}

// Read returns records that have been downloaded.
func (t *Tier) Read(log *commitlog.Log, from, upTo cluster.Offset, maxBytes int, minOne, onlyRecords, committed bool) (*commitlog.Slice, error) {
	span, err := t.find(log, from)
	switch {
	case from < log.StartOffset():
		return nil, kerr.OffsetOutOfRange
	case errors.Is(err, feed.ErrLoading), t.throttled():
		return new(commitlog.Slice), nil
	case err != nil:
		t.noteRead(log, err)
		return nil, forClients(err)
	}
	slice, err := t.reader.Read(log, span, remote.Limits{UpTo: upTo, MaxBytes: maxBytes, MinOne: minOne, OnlyRecords: onlyRecords, Committed: committed})
	if err == nil && t.fetchRate.Limited() {
		t.fetchRate.Record(t.Runner.Now(), int64(slice.Size()))
	}
	return slice, forClients(err)
}

// forClients returns an error that clients retry, unless that cannot help.
func forClients(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, archive.ErrDamaged):
		return kerr.CorruptMessage
	}
	return kerr.KafkaStorageError
}

func (t *Tier) downloaded(log *commitlog.Log, bytes int, err error) {
	t.counts.add(log.TopicPartition().Topic, fetchCalls, int64(bytes), err)
	t.noteRead(log, err)
	t.Replicas.WakeReaders(log.TopicPartition())
}

// awaitView is view for callers that may wait for the catalog.
func (t *Tier) awaitView(ctx context.Context, log *commitlog.Log, look func(*catalog.Copies, catalog.Lineage)) error {
	_ = t.feed.Await(ctx, idOf(log)) // view has the cause
	return t.view(log, look)
}

// Search finds a record by its time.
func (t *Tier) Search(ctx context.Context, log *commitlog.Log, timestampMs int64, largest bool) (found commitlog.TimestampOffset, ok bool, err error) {
	for from := log.StartOffset(); !ok && err == nil; {
		var span catalog.Span
		var doubtful bool
		err = t.awaitView(ctx, log, func(copies *catalog.Copies, lineage catalog.Lineage) {
			span, doubtful = copies.ByTime(lineage, from, timestampMs, largest)
		})
		if doubtful { // also while a new leader of the metadata shows only a part of it
			err = fmt.Errorf("%s lists no copy of some records that a search by time needs", feed.Topic)
		}
		if span.Segment == nil || doubtful {
			break
		}
		wanted := timestampMs
		if from = span.Next; largest {
			wanted = span.Segment.MaxTimestamp
		}
		found, ok, err = t.reader.Search(ctx, log, span, wanted)
	}
	t.noteRead(log, err)
	return found, ok, forClients(err)
}

// LastCopied answers ListOffsets for the latest tiered offset.
func (t *Tier) LastCopied(ctx context.Context, log *commitlog.Log) (cluster.Offset, error) {
	last := cluster.NoOffset
	err := t.awaitView(ctx, log, func(copies *catalog.Copies, lineage catalog.Lineage) {
		if next := copies.Uncopied(lineage); next > lineage.Start {
			last = next - 1
		}
	})
	return last, forClients(err)
}

// Beginning downloads what a follower needs to continue after a remote segment.
func (t *Tier) Beginning(
	ctx context.Context, log *commitlog.Log, localStart cluster.Offset, endOf func(cluster.LeaderEpoch) (cluster.Offset, error),
) (beginning commitlog.Beginning, err error) {
	defer func() { t.counts.add(log.TopicPartition().Topic, buildCalls, 0, err) }()
	var candidates []*catalog.Segment
	if err := t.awaitView(ctx, log, func(copies *catalog.Copies, _ catalog.Lineage) { candidates = copies.Reaching(localStart) }); err != nil {
		return beginning, err
	}
	failed := fmt.Errorf("%s lists no copy that reaches the leader's local start, %d", feed.Topic, localStart)
	reached := localStart // the leader's records up to here have copies
	for _, s := range candidates {
		end, err := endOf(s.LastEpoch())
		if err != nil {
			return beginning, err
		}
		if end < s.Next() || cluster.Offset(s.First) > reached {
			continue
		}
		beginning, failed = inventory.BeginningAfter(ctx, t.Archive, s)
		if reached = max(reached, s.Next()); !archive.Unusable(failed) {
			break
		}
	}
	t.noteRead(log, failed)
	return beginning, failed
}
