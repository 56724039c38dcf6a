package commitlog

import (
	"fmt"
	"io"

	"understudy/internal/streaming/record"
)

// A leader corrects the largest timestamp in the header of each batch. But logs can have batches of a
// leader that did not, and some clients send -1 there, or the timestamp of one record. Such a header
// hides records from the time index. To read all records would be too expensive, so the time of the
// file's last write says where a look is worthwhile: records are hardly ever newer than that.

// writtenMs returns when the segment's file was last written.
func (s *segment) writtenMs() (int64, error) {
	info, err := s.files.fs.Stat(s.log.path())
	if err != nil && s.files.isDeleted(&s.log) {
		return 0, errSegmentDeleted
	}
	if err != nil {
		return 0, err
	}
	return info.ModTime().UnixMilli(), nil
}

// hidesTimestamps reports whether a header is visibly wrong: its largest timestamp is below that of
// the first record.
func hidesTimestamps(header record.Batch) bool {
	return header.MaxTimestamp() < header.BaseTimestamp() && header.TimestampType() == record.CreateTime && !header.HasDeleteHorizon()
}

// recentMs is the age of a header up to which no record of its batch can be much newer.
const recentMs = 3_600_000

// mayUnderstate reports whether a header can have the first record's timestamp in place of the largest.
func mayUnderstate(header record.Batch) bool {
	return header.Count() > 1 && header.MaxTimestamp() == header.BaseTimestamp() && header.TimestampType() == record.CreateTime
}

// understates reports whether any of some checked batches has a header that would let retention delete it early. A follower
// that keeps up decompresses nothing for that.
func understates(batches []byte, nowMs int64) bool {
	for batch := range record.All(batches) {
		doubtful := mayUnderstate(batch) && batch.MaxTimestamp() < nowMs-recentMs
		if hidesTimestamps(batch) || (doubtful && largestOf(batch) > batch.MaxTimestamp()) {
			return true
		}
	}
	return false
}

// hasUnderstated reports whether the segment is known to have such a batch. Of the batches from before the start, those
// after the last index entry represent all: they were written last.
func (s *segment) hasUnderstated(limit int64) (bool, error) {
	if !s.inherited || s.understated.Load() {
		return s.understated.Load(), nil
	}
	tail, err := s.lookupPosition(limit - 1)
	if err != nil {
		return false, err
	}
	found := false
	err = walk(s, tail.position, limit, func(header record.Batch, position, size int64, file io.ReaderAt) error {
		found = found || hidesTimestamps(header)
		if found || !mayUnderstate(header) {
			return nil
		}
		batch := make(record.Batch, size)
		if n, err := file.ReadAt(batch, position); n < len(batch) {
			return fmt.Errorf("read %s: %w", s.log.path(), err)
		}
		found = batch.Check() == nil && largestOf(batch) > batch.MaxTimestamp()
		return nil
	})
	return found, err
}

// largestOf returns the largest timestamp among the readable records of a batch.
func largestOf(batch record.Batch) int64 {
	largest := record.NoTimestamp
	for r, err := range batch.Records(DecompressedMax) {
		if err == nil {
			largest = max(largest, r.TimestampMs)
		}
	}
	return largest
}

// mayHide reports whether a segment from before the start can have records from a time on, although
// its headers say otherwise.
func (s *segment) mayHide(timestampMs int64) (bool, error) {
	if !s.inherited {
		return false, nil
	}
	written, err := s.writtenMs()
	return written >= timestampMs-fileTimeSlackMs, err
}

// fileTimeSlackMs allows for the coarse clock of file systems.
const fileTimeSlackMs = 2000

// recordTimes is what the records in the first bytes of a segment say.
type recordTimes struct {
	truncations uint64 // of the log, when they were read
	bytes       int64
	largest     int64
}

// largestOfRecords reads the records in a segment's first limit bytes, except those that it has read
// before, and returns their largest timestamp. It leaves out batches that are damaged or unreadable.
func (s *segment) largestOfRecords(limit int64, truncations uint64) (int64, error) {
	read := recordTimes{truncations: truncations, largest: record.NoTimestamp}
	if before := s.recordTimes.Load(); before != nil && before.truncations == truncations && before.bytes <= limit {
		read = *before
	}
	var data []byte
	err := walk(s, read.bytes, limit, func(header record.Batch, position, size int64, file io.ReaderAt) error {
		if header.TimestampType() == record.LogAppendTime {
			read.largest = max(read.largest, header.MaxTimestamp())
			return nil
		}
		if int64(cap(data)) < size {
			data = make([]byte, size)
		}
		batch := record.Batch(data[:size])
		if n, err := file.ReadAt(batch, position); n < len(batch) {
			return fmt.Errorf("read %s: %w", s.log.path(), err)
		}
		if batch.Check() == nil {
			read.largest = max(read.largest, largestOf(batch))
		}
		return nil
	})
	if err == nil {
		read.bytes = limit
		s.recordTimes.Store(&read)
	}
	return read.largest, err
}
