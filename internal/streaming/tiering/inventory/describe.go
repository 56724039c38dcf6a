package inventory

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// describe completes a copy that archive.Inventory has found. Usually its manifest is enough. Otherwise its indexes and
// the headers of its last batches are read.
func describe(ctx context.Context, store archive.Archive, s catalog.Segment) (catalog.Segment, error) {
	s, err := store.Describe(ctx, s)
	if err == nil && len(s.Epochs) == 0 {
		err = describeByIndexes(ctx, store, &s)
	}
	if err != nil {
		return s, err
	}
	// Brokers stop reading the catalog at an event that they cannot decode.
	if _, err := catalog.DecodeEvent(catalog.Event{Segment: s}.Encode()); err != nil {
		return s, fmt.Errorf("%w: %w", archive.ErrDamaged, err)
	}
	if epoch := s.LastEpoch(); epoch < 0 || !epoch.Plausible() || s.Last-s.First > math.MaxInt32 {
		return s, fmt.Errorf("%w: it ends at offset %d, in leader epoch %d", archive.ErrDamaged, s.Last, epoch)
	}
	return s, nil
}

func describeByIndexes(ctx context.Context, store archive.Archive, s *catalog.Segment) error {
	const timeEntryBytes, tailBytesMax = 12, 128 << 20
	opened, err := store.Open(ctx, *s)
	if err != nil {
		return err
	}
	indexes := archive.Indexes{}
	for _, index := range []archive.Index{archive.OffsetIndex, archive.TimeIndex, archive.LeaderEpochs} {
		if indexes[index], err = opened.Index(ctx, index); err != nil {
			return err
		}
	}
	if times := indexes[archive.TimeIndex]; len(times) >= timeEntryBytes { // the last entry has the largest time
		s.MaxTimestamp = int64(binary.BigEndian.Uint64(times[len(times)-timeEntryBytes:]))
	}
	var from int64
	for _, position := range commitlog.IndexedPositions(indexes[archive.OffsetIndex], cluster.Offset(s.First), int64(s.Size)) {
		from = position
	}
	if size := int64(s.Size) - from; size <= 0 || size > tailBytesMax {
		return fmt.Errorf("%w: its offset index ends %d bytes before its log", archive.ErrDamaged, size)
	}
	tail := make([]byte, int64(s.Size)-from)
	if err := opened.ReadAt(ctx, tail, from); err != nil {
		return err
	}
	unread := len(tail)
	for batch, err := range record.All(tail) {
		if err != nil || batch.Check() != nil {
			break
		}
		s.Last, s.MaxTimestamp, unread = int64(batch.LastOffset()), max(s.MaxTimestamp, batch.MaxTimestamp()), unread-len(batch)
	}
	epochs, err := commitlog.CheckpointedEpochs(indexes[archive.LeaderEpochs], cluster.Offset(s.First), s.Next())
	if err != nil || unread > 0 {
		return fmt.Errorf("%w: its leader epochs or its last batches cannot be read", archive.ErrDamaged)
	}
	s.Epochs = catalog.EpochsOf(epochs)
	return nil
}
