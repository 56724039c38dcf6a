package commitlog

import (
	"understudy/internal/streaming/record"
)

// A time index has no checksum, and nothing in it shows that it has lost its last entries: a start was killed while it wrote the
// index, or a copy was cut short. Its segment then seems older than it is. So an index from before the start is compared with
// the headers of the batches. If they differ, the result is a suspicion, and the examination rebuilds the index.
//
//	before                                           these headers are read
//	-----------------------------------------------  ----------------------------------------------------------
//	any use of an entry                              that of its batch
//	any use of the largest timestamp                 those after the last entry of the offset index
//	a deletion by age, if the file is that old, too  those after the last entry of the time index
//	any other deletion by age                        all
//
// Timestamps usually rise, so only the last row reads more than a page or two.

// checkTime compares a time index entry with its batch. An entry with a flipped bit would hide
// records from searches, or segments from retention.
func (s *segment) checkTime(entry timeEntry) error {
	if s.timesChecked.Load() {
		return nil
	}
	position, err := s.lookupOffset(entry.offset)
	if err != nil {
		return err
	}
	limit := s.size.Load()
	return scan(s, limit, func(scanner *headerScanner) error {
		batch, ok, err := scanner.find(min(position.position, limit), func(header record.Batch) bool { return header.LastOffset() >= entry.offset })
		if err == nil && (!ok || batch.base > entry.offset || batch.maxTimestamp != entry.timestamp) {
			err = suspect(s, "its time index speaks of timestamp %d at offset %d", entry.timestamp, entry.offset)
		}
		return err
	})
}

// checkLastTime compares the last entry of the time index with its batch, and with the last batches of the first limit bytes.
func (s *segment) checkLastTime(limit int64) error {
	if s.timesChecked.Load() || limit == 0 {
		return nil
	}
	last, err := s.lastTime()
	if err == nil && last.timestamp != record.NoTimestamp {
		err = s.checkTime(last)
	}
	if err != nil {
		return err
	}
	tail, err := s.lookupPosition(limit - 1)
	if err != nil {
		return err
	}
	return s.checkNoneYounger(last.timestamp, tail.position, limit)
}

// confirmedLargest is largestTimestamp for a caller that deletes records if the result is before a time.
func (s *segment) confirmedLargest(timeMs, limit int64) (int64, error) {
	largest, err := s.largestTimestamp()
	if err != nil || largest >= max(timeMs, 0) || s.timesChecked.Load() || s.largestConfirmed.Load() {
		return largest, err
	}
	from, err := s.doubtfulFrom(timeMs)
	if err == nil {
		err = s.checkNoneYounger(largest, min(from, limit), limit)
	}
	s.largestConfirmed.Store(err == nil)
	return largest, err
}

// doubtfulFrom returns the position from which batches may be younger than a time, although the time index has none.
func (s *segment) doubtfulFrom(timeMs int64) (position int64, err error) {
	written, err := s.writtenMs()
	if err != nil || written >= timeMs {
		return 0, err
	}
	last, err := s.lastTime()
	if err != nil || last.timestamp == record.NoTimestamp {
		return 0, err
	}
	entry, err := s.lookupOffset(last.offset)
	return entry.position, err
}

// checkNoneYounger returns a suspicion if a batch between two positions has a timestamp above the largest one of the index.
func (s *segment) checkNoneYounger(largest, from, limit int64) error {
	return scan(s, limit, func(scanner *headerScanner) error {
		batch, found, err := scanner.find(from, func(header record.Batch) bool { return header.MaxTimestamp() > largest })
		if found {
			return suspect(s, "its time index ends with timestamp %d, and offset %d has %d", largest, batch.base, batch.maxTimestamp)
		}
		return err
	})
}

// lastTime returns the last entry of the time index. For an empty one, its timestamp is NoTimestamp.
func (s *segment) lastTime() (timeEntry, error) {
	s.index.RLock()
	defer s.index.RUnlock()
	last, ok, err := s.lastTimeLocked()
	if !ok {
		last.timestamp = record.NoTimestamp
	}
	return last, err
}
