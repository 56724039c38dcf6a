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
			for r, err := range batch.Records(DecompressedMax) {
				if err == nil {
					read.largest = max(read.largest, r.TimestampMs)
				}
			}
		}
		return nil
	})
	if err == nil {
		read.bytes = limit
		s.recordTimes.Store(&read)
	}
	return read.largest, err
}
