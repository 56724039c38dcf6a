package commitlog

import (
	"errors"
	"io"

	"understudy/internal/streaming/record"
)

// buildIndexes makes the indexes for the good batches of a scan, in the memory of a segment without files. With Kafka's
// defaults, that takes at most 5 MiB. It needs no lock.
func buildIndexes(s *segment, reader *batchReader, found *segmentScan, interval int32) (*segment, error) {
	built := &segment{base: s.base}
	built.index.offsets.width = offsetEntrySize
	built.index.times.width = timeEntrySize
	built.index.maxTimestamp = record.NoTimestamp
	built.index.maxOffset = s.base
	for _, b := range found.batches {
		for position := b.position; position < b.position+b.size; {
			header, size, err := reader.frame(position)
			if err == nil {
				err = built.noteBatch(header.LastOffset(), header.MaxTimestamp(), position, size, interval)
			}
			if err != nil {
				return nil, err
			}
			position += size
		}
	}
	return built, nil
}

// rebuildIndexes replaces the indexes by those of a scan, and adds the batches that were appended since then. The time index is
// emptied with the other one, and written last. So a start after a kill sees that it is missing: see lacksIndexes.
func (s *segment) rebuildIndexes(found *segmentScan, interval int32) error {
	s.edits.Add(1)
	built := found.indexed
	s.index.Lock()
	err := errors.Join(s.index.times.truncate(s.files, 0), s.index.offsets.truncate(s.files, 0))
	if err == nil {
		s.index.offsets.tail = built.index.offsets.tail
		s.index.times.tail = built.index.times.tail
		s.index.maxKnown, s.index.maxTimestamp, s.index.maxOffset = true, built.index.maxTimestamp, built.index.maxOffset
	}
	s.index.Unlock()
	if err != nil {
		return err
	}
	s.timesChecked.Store(true)
	s.sinceEntry = built.sinceEntry
	if !s.hasFirst {
		s.firstTimestamp, s.hasFirst = built.firstTimestamp, built.hasFirst
	}
	err = walk(s, found.limit, s.size.Load(), func(header record.Batch, position, size int64, _ io.ReaderAt) error {
		return s.noteBatch(header.LastOffset(), header.MaxTimestamp(), position, size, interval)
	})
	if err != nil {
		return err
	}
	// The active segment needs its largest timestamp, too: a clean stop writes that entry only after an append.
	return unlessFull(s.flushIndexes(true))
}
