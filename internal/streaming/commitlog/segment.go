package commitlog

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// segment is a part of a log: a file of batches with its indexes. The last segment of a log is the
// active one, which grows. The others change only by truncation, repair and replacement.
type segment struct {
	base  cluster.Offset
	files *fileCache
	log   cachedFile
	// size is the number of valid bytes in the file. It is written under the log's writer
	// lock. For the active segment readers use the size published with the end offset.
	size atomic.Int64

	writtenBack atomic.Int64 // bytes at its beginning that have left the page cache for the disk; see writeback.go

	// edits counts the changes of its files other than appends. They are made under the log's writer lock.
	edits atomic.Uint64

	hasTxnIndex atomic.Bool
	// aborted keeps the content of the transaction index when its file is deleted or replaced.
	aborted   atomic.Pointer[[]abortedEntry]
	integrity integrity
	// timesChecked reports that this process made the time index.
	timesChecked     atomic.Bool
	largestConfirmed atomic.Bool                 // see confirmedLargest
	endChecked       atomic.Bool                 // see checkEnd
	fullSize         atomic.Int64                // that of the segmentList, if the file has lost its end; otherwise 0
	inherited        bool                        // it had batches at the start
	understated      atomic.Bool                 // this process has stored a batch that understates
	recordTimes      atomic.Pointer[recordTimes] // see largestOfRecords

	// For the writer, under the log's writer lock.
	sinceEntry     int64 // bytes appended since the last offset index entry
	createdMs      int64
	firstTimestamp int64 // of the first batch (its maximum); meaningful if hasFirst
	hasFirst       bool
	namesSynced    bool // the directory was synced after the files were made
	dataSynced     bool // inactive, and everything was fsynced

	index struct {
		sync.RWMutex
		offsets entryFile
		times   entryFile
		// The largest timestamp, and the last offset of the batch that has it. For segments found
		// at start, they are read when they are first needed; until then maxKnown is false.
		maxKnown     bool
		maxTimestamp int64
		maxOffset    cluster.Offset
	}
}

func newSegment(at *location, base cluster.Offset) *segment { return newSegmentNamed(at, base, "") }

// newSegmentNamed returns a segment whose files have an additional suffix.
func newSegmentNamed(at *location, base cluster.Offset, addition string) *segment {
	s := &segment{base: base, files: at.files, log: cachedFile{dir: at.path(), base: base, suffix: logSuffix + addition}}
	s.index.offsets = entryFile{width: offsetEntrySize, file: cachedFile{dir: at.path(), base: base, suffix: indexSuffix + addition}}
	s.index.times = entryFile{width: timeEntrySize, file: cachedFile{dir: at.path(), base: base, suffix: timeIndexSuffix + addition}}
	s.index.maxTimestamp, s.index.maxOffset = record.NoTimestamp, base
	return s
}

// renamed returns the segment under its final name. Its files are complete, closed and synced.
func (s *segment) renamed(at *location) *segment {
	fresh := newSegment(at, s.base)
	fresh.size.Store(s.size.Load())
	fresh.integrity.startOwn()
	fresh.understated.Store(s.understated.Load())
	fresh.timesChecked.Store(true)
	fresh.endChecked.Store(true)
	fresh.sinceEntry, fresh.firstTimestamp, fresh.hasFirst = s.sinceEntry, s.firstTimestamp, s.hasFirst
	fresh.namesSynced, fresh.dataSynced = true, true
	fresh.index.offsets.onDisk, fresh.index.times.onDisk = s.index.offsets.onDisk, s.index.times.onDisk
	fresh.index.maxKnown, fresh.index.maxTimestamp, fresh.index.maxOffset = true, s.index.maxTimestamp, s.index.maxOffset
	return fresh
}

// moved returns the segment for the copy of its files in the log's new folder. The caller holds the writer's lock.
func (s *segment) moved(at *location) *segment {
	fresh := newSegment(at, s.base)
	fresh.size.Store(s.size.Load())
	fresh.hasTxnIndex.Store(s.hasTxnIndex.Load())
	fresh.timesChecked.Store(s.timesChecked.Load())
	fresh.understated.Store(s.understated.Load())
	fresh.fullSize.Store(s.fullSize.Load())
	fresh.integrity.inherit(&s.integrity, fresh.log.path())
	fresh.inherited = s.inherited
	fresh.createdMs = s.createdMs
	fresh.sinceEntry, fresh.firstTimestamp, fresh.hasFirst = s.sinceEntry, s.firstTimestamp, s.hasFirst
	fresh.namesSynced, fresh.dataSynced = s.namesSynced, s.dataSynced
	s.index.RLock()
	defer s.index.RUnlock()
	from, to := &s.index, &fresh.index
	to.offsets.onDisk, to.offsets.tail = from.offsets.onDisk, slices.Clone(from.offsets.tail)
	to.times.onDisk, to.times.tail = from.times.onDisk, slices.Clone(from.times.tail)
	to.maxKnown, to.maxTimestamp, to.maxOffset = from.maxKnown, from.maxTimestamp, from.maxOffset
	return fresh
}

// createFiles creates the segment's files, which are empty. An index must exist, because Apache's
// broker rebuilds a segment whose .index is missing.
func (s *segment) createFiles() error {
	for _, f := range []*cachedFile{&s.log, &s.index.offsets.file, &s.index.times.file} {
		file, err := s.files.acquire(f)
		if err != nil {
			return err
		}
		info, err := file.Stat()
		if err == nil && info.Size() > 0 { // after a truncation to 0, ext4 writes the whole file when it is closed
			err = file.Truncate(0)
		}
		s.files.release(f)
		if err != nil {
			return fmt.Errorf("create %s: %w", f.path(), err)
		}
	}
	s.startEmpty()
	return nil
}

func (s *segment) startEmpty() {
	s.index.maxKnown = true
	s.integrity.startOwn()
	s.timesChecked.Store(true)
	s.endChecked.Store(true)
}

// markDeleted closes the segment's files when their last user releases them. The segment is unusable
// from now on.
func (s *segment) markDeleted() {
	s.files.markDeleted(&s.log)
	s.files.markDeleted(&s.index.offsets.file)
	s.files.markDeleted(&s.index.times.file)
}

// noteBatch adds a batch at a position to the indexes. The batch was appended, or found in
// recovery. interval is index.interval.bytes.
func (s *segment) noteBatch(lastOffset cluster.Offset, maxTimestamp int64, position, size int64, interval int32) error {
	if !s.hasFirst {
		s.firstTimestamp, s.hasFirst = maxTimestamp, true
	}
	s.index.Lock()
	defer s.index.Unlock()
	if maxTimestamp > s.index.maxTimestamp {
		s.index.maxTimestamp, s.index.maxOffset = maxTimestamp, lastOffset
	}
	if s.sinceEntry > int64(interval) && position > 0 {
		var entry [offsetEntrySize]byte
		binary.BigEndian.PutUint32(entry[:], uint32(lastOffset-s.base))
		binary.BigEndian.PutUint32(entry[4:], uint32(position))
		if err := s.index.offsets.appendEntry(s.files, entry[:]); err != nil {
			return err
		}
		if err := s.noteTimeLocked(); err != nil {
			return err
		}
		s.sinceEntry = 0
	}
	s.sinceEntry += size
	return nil
}

// noteTimeLocked adds the largest timestamp so far to the time index, unless it is there already.
func (s *segment) noteTimeLocked() error {
	if s.index.maxTimestamp < 0 {
		return nil
	}
	last, ok, err := s.lastTimeLocked()
	if err != nil || ok && last.timestamp >= s.index.maxTimestamp {
		return err
	}
	var entry [timeEntrySize]byte
	binary.BigEndian.PutUint64(entry[:], uint64(s.index.maxTimestamp))
	binary.BigEndian.PutUint32(entry[8:], uint32(s.index.maxOffset-s.base))
	return s.index.times.appendEntry(s.files, entry[:])
}

func (s *segment) lastTimeLocked() (timeEntry, bool, error) {
	count := s.index.times.count()
	if count == 0 {
		return timeEntry{}, false, nil
	}
	var entry [timeEntrySize]byte
	if err := s.index.times.read(s.files, entry[:], count-1); err != nil {
		return timeEntry{}, false, err
	}
	return decodeTimeEntry(entry[:], s.base), true, nil
}

// flushIndexes writes the index entries in memory. With final, it also adds the segment's largest
// timestamp, as for a roll or a clean close.
func (s *segment) flushIndexes(final bool) error {
	s.index.Lock()
	defer s.index.Unlock()
	if final && s.index.maxKnown {
		if err := s.noteTimeLocked(); err != nil {
			return err
		}
	}
	if err := s.index.offsets.flush(s.files); err != nil {
		return err
	}
	return s.index.times.flush(s.files)
}

// indexesFull reports whether the segment must be rolled before the next entry. The time index
// keeps a slot for the largest timestamp.
func (s *segment) indexesFull(indexBytes int32) bool {
	s.index.RLock()
	defer s.index.RUnlock()
	return s.index.offsets.count() >= int(indexBytes)/offsetEntrySize ||
		s.index.times.count() >= int(indexBytes)/timeEntrySize-1
}

// lookupOffset returns the greatest index entry whose offset is at most offset. If there is none,
// it returns the segment's beginning.
func (s *segment) lookupOffset(offset cluster.Offset) (offsetEntry, error) {
	relative := min(offset-s.base, math.MaxInt32)
	if relative < 0 {
		return offsetEntry{offset: s.base}, nil
	}
	return s.lookup(func(entry []byte) bool {
		return binary.BigEndian.Uint32(entry) <= uint32(relative)
	})
}

// lookupPosition returns the greatest index entry whose position is at most position.
func (s *segment) lookupPosition(position int64) (offsetEntry, error) {
	return s.lookup(func(entry []byte) bool {
		return int64(binary.BigEndian.Uint32(entry[4:])) <= position
	})
}

func (s *segment) lookup(below func([]byte) bool) (offsetEntry, error) {
	buffer := searchBuffers.Get().(*searchBuffer)
	defer searchBuffers.Put(buffer)
	entry, err := s.search(&s.index.offsets, buffer, below)
	if err != nil || entry == nil {
		return offsetEntry{offset: s.base}, err
	}
	return decodeOffsetEntry(entry, s.base), nil
}

// search is entryFile.search. It reads the file without the lock, so that no append waits for a reader's disk.
func (s *segment) search(index *entryFile, buffer *searchBuffer, below func([]byte) bool) (last []byte, err error) {
	s.index.RLock()
	defer s.index.RUnlock()
	if index.needsFile(buffer, below) {
		entries, cuts := index.onDisk, index.cuts
		s.index.RUnlock()
		_, last, err = index.searchFile(s.files, buffer, entries, below)
		s.index.RLock()
		if cuts == index.cuts {
			return last, err
		}
	}
	_, last, err = index.search(s.files, buffer, below)
	return last, err
}

// lookupTime returns the greatest time index entry below timestamp, or the segment's beginning. All
// batches up to the entry's offset are older than timestamp.
func (s *segment) lookupTime(timestamp int64) (timeEntry, error) {
	buffer := searchBuffers.Get().(*searchBuffer)
	defer searchBuffers.Put(buffer)
	entry, err := s.search(&s.index.times, buffer, func(entry []byte) bool {
		return int64(binary.BigEndian.Uint64(entry)) < timestamp
	})
	if err != nil || entry == nil {
		return timeEntry{timestamp: record.NoTimestamp, offset: s.base}, err
	}
	found := decodeTimeEntry(entry, s.base)
	if found.timestamp != record.NoTimestamp {
		err = s.checkTime(found)
	}
	return found, err
}

// largestTimestamp returns the largest of the segment's timestamps, or NoTimestamp.
func (s *segment) largestTimestamp() (int64, error) {
	limit := s.length() // first: an append makes the timestamp known before it adds a younger batch
	s.index.RLock()
	known, timestamp := s.index.maxKnown, s.index.maxTimestamp
	s.index.RUnlock()
	if known {
		return timestamp, nil
	}
	if err := s.checkLastTime(limit); err != nil {
		return record.NoTimestamp, err
	}
	s.index.Lock()
	defer s.index.Unlock()
	if err := s.loadMaxLocked(); err != nil {
		return record.NoTimestamp, err
	}
	return s.index.maxTimestamp, nil
}

// loadMaxLocked reads the largest timestamp from the last entry of the time index. Kafka does the
// same for segments that existed at start.
func (s *segment) loadMaxLocked() error {
	if s.index.maxKnown {
		return nil
	}
	last, ok, err := s.lastTimeLocked()
	if err != nil {
		return err
	}
	if ok {
		s.index.maxTimestamp, s.index.maxOffset = last.timestamp, last.offset
	}
	s.index.maxKnown = true
	return nil
}

// truncateIndexes drops the entries at and above an offset.
func (s *segment) truncateIndexes(offset cluster.Offset) error {
	s.index.Lock()
	defer s.index.Unlock()
	relative := uint32(max(offset-s.base, 0))
	buffer := searchBuffers.Get().(*searchBuffer)
	defer searchBuffers.Put(buffer)
	count, _, err := s.index.offsets.search(s.files, buffer, func(entry []byte) bool {
		return binary.BigEndian.Uint32(entry) < relative
	})
	if err != nil {
		return err
	}
	if err := s.index.offsets.truncate(s.files, count); err != nil {
		return err
	}
	count, _, err = s.index.times.search(s.files, buffer, func(entry []byte) bool {
		return binary.BigEndian.Uint32(entry[8:]) < relative
	})
	if err != nil {
		return err
	}
	if err := s.index.times.truncate(s.files, count); err != nil {
		return err
	}
	s.index.maxKnown, s.index.maxTimestamp, s.index.maxOffset = false, record.NoTimestamp, s.base
	return s.loadMaxLocked()
}
