package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// recoverSegment checks a segment's batches with their checksums, from the last place that is known
// to be durable on, and rebuilds the indexes from there. It returns the number of good bytes and
// where the segment ends. damage is not nil if there are bytes after those.
//
// After a crash (unclean), other files may describe batches that no longer exist: if a truncation
// had not reached the disk, the old batches are back. So what these files say of the checked
// batches is dropped, and read from the batches again.
//
// before is the batch before the segment. Its leader epoch comes from the batch and not from the
// epoch checkpoint, in which a wrong digit would cost good batches.
func (l *loader) recoverSegment(s *segment, recoveryPoint cluster.Offset, unclean bool, before lastBatch) (good int64, end cluster.Offset, damage error, err error) {
	file, err := l.location.files.acquire(&s.log)
	if err != nil {
		return 0, 0, nil, err
	}
	defer l.location.files.release(&s.log)
	reader := &batchReader{file: file, path: s.log.path, limit: s.size.Load(), buffer: make([]byte, min(recoveryBuffer, max(s.size.Load(), record.HeaderSize)))}

	position, err := l.trustedStart(s, reader, recoveryPoint)
	if err != nil {
		return 0, 0, nil, err
	}
	if position == 0 {
		if err := s.truncateIndexes(s.base); err != nil {
			return 0, 0, nil, err
		}
	}
	if unclean {
		l.epochs.truncateFromEnd(max(recoveryPoint, s.base))
		if err := s.truncateTxnIndex(recoveryPoint); err != nil {
			return 0, 0, nil, err
		}
	}
	checkedFrom, checkedFirst := position, cluster.Offset(-1)
	s.sinceEntry, s.hasFirst = 0, false
	interval := l.location.config.Load().IndexIntervalBytes
	end = s.base
	latest := before.epoch
	contiguous, gaps := !l.checker.gaps.exists.Load(), false
	for position < reader.limit {
		header, size, err := reader.check(position)
		if err == nil {
			err = l.checkSuccession(reader, position, header, end, recoveryPoint, unclean, latest)
		}
		gap := err == nil && header.BaseOffset() > end && (position > checkedFrom || reader.fromStart)
		if gap {
			// No checksum covers the base offset. The first gap counts only if the next batch confirms it.
			if unclean && contiguous && header.BaseOffset() >= l.gapsBelow {
				confirmed := reader.continues(position+size, header.NextOffset())
				if header, size, err = reader.check(position); err == nil && !confirmed { // read again: the buffer has moved on
					err = reader.corrupt(position, fmt.Errorf("batch at offset %d follows offset %d at once", header.BaseOffset(), end-1))
				}
			}
			contiguous = false
		}
		if err != nil {
			if !errors.Is(err, ErrCorrupt) || errors.Is(err, errLegacyFormat) {
				return 0, 0, nil, err
			}
			damage = err
			break
		}
		gaps = gaps || gap // the batch is accepted
		if err := s.noteBatch(header.LastOffset(), header.MaxTimestamp(), position, size, interval); err != nil {
			return 0, 0, nil, err
		}
		if epoch := header.LeaderEpoch(); epoch != cluster.NoLeaderEpoch {
			latest = epoch
		}
		epochStart := end
		if checkedFirst < 0 {
			checkedFirst = header.BaseOffset()
			if epochStart = before.next; !reader.fromStart {
				epochStart = checkedFirst // where the batch before it ends is unknown
			}
		}
		if header.LeaderEpoch() != l.epochs.forOffset(header.BaseOffset()) {
			l.epochs.assign(header.LeaderEpoch(), epochStart)
		}
		end = header.NextOffset()
		position += size
	}
	if gaps { // the file offset-gaps may be lost, or the log was Apache's
		if err := l.checker.allowGaps(); err != nil {
			return 0, 0, nil, err
		}
	}
	if end > recoveryPoint { // or the next crash would cost these bytes again
		l.log.writer.unflushed += position - checkedFrom
	}
	s.hasFirst = s.hasFirst && reader.fromStart
	s.integrity.note(batchRange{checkedFrom, position, checkedFirst, end})
	return position, end, damage, nil
}

// checkSuccession verifies that a batch can follow the one before it. If leader epochs decrease after
// the recovery point, a power loss has combined pieces of two histories. But if the epoch checkpoint
// says that the lower epoch begins with this batch, it was written like that: see markerFile.
func (l *loader) checkSuccession(reader *batchReader, position int64, header record.Batch, end, recoveryPoint cluster.Offset, unclean bool, latest cluster.LeaderEpoch) error {
	if header.BaseOffset() < end {
		return reader.corrupt(position, fmt.Errorf("batch at offset %d follows offset %d", header.BaseOffset(), end-1))
	}
	epoch := header.LeaderEpoch()
	if !unclean || header.BaseOffset() < recoveryPoint || epoch < 0 || epoch >= latest || l.checker.lowerEpochs.exists.Load() {
		return nil
	}
	if slices.Contains(l.checkpointed, epochEntry{epoch, header.BaseOffset()}) {
		return l.checker.allowLowerEpochs()
	}
	return reader.corrupt(position, fmt.Errorf("batch of leader epoch %d follows epoch %d", epoch, latest))
}

// trustedStart finds a batch below the recovery point from which to begin checking, and cuts the
// indexes to the entries before it. It trusts an index entry only if the batch at that position is
// whole and has that offset: after a crash an index may hold anything.
func (l *loader) trustedStart(s *segment, reader *batchReader, recoveryPoint cluster.Offset) (int64, error) {
	reader.fromStart = true
	if recoveryPoint <= s.base {
		return 0, nil
	}
	const indexBytesMax = 64 << 20
	if int64(s.index.offsets.onDisk)*offsetEntrySize > indexBytesMax {
		return 0, nil
	}
	count, last, err := s.index.offsets.validPrefix(l.location.files, func(data []byte) int {
		count := validOffsetEntries(data, s.base, reader.limit)
		for count > 0 && decodeOffsetEntry(data[(count-1)*offsetEntrySize:], s.base).offset >= recoveryPoint {
			count--
		}
		return count
	})
	if count == 0 {
		return 0, err
	}
	entry := decodeOffsetEntry(last, s.base)
	header, _, err := reader.check(entry.position)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return 0, err
	}
	points := err == nil && header.BaseOffset() <= entry.offset && header.BaseOffset() >= s.base
	if !points {
		return 0, nil
	}
	if err := s.index.offsets.truncate(l.location.files, count); err != nil {
		return 0, err
	}
	if err := l.trustTimes(s, entry.offset); err != nil {
		return 0, err
	}
	reader.fromStart = false
	return entry.position, nil
}

// trustTimes cuts the time index to the entries up to an offset, and takes the largest
// timestamp from it.
func (l *loader) trustTimes(s *segment, bound cluster.Offset) error {
	count, _, err := s.index.times.validPrefix(l.location.files, func(data []byte) int { return validTimeEntries(data, s.base, bound) })
	if err != nil {
		return err
	}
	if err := s.index.times.truncate(l.location.files, count); err != nil {
		return err
	}
	s.index.Lock()
	defer s.index.Unlock()
	return s.loadMaxLocked()
}

// batchReader reads and checks whole batches of a segment in sequence, through a buffer of
// fixed size: it must not allocate by a damaged length.
type batchReader struct {
	file   io.ReaderAt
	path   func() string
	limit  int64
	buffer []byte
	start  int64 // position of the buffer's content
	filled int
	// fromStart says that the scan began with the segment's first batch.
	fromStart bool
}

var errLegacyFormat = errors.New("it holds messages of format 0 or 1 that were not converted: " +
	"stop the broker, delete the partition's leader-epoch-checkpoint, and start the broker again; if that does not help, keep the partition on a broker of version 3.x")

func (r *batchReader) corrupt(position int64, cause error) error {
	return &CorruptionError{Path: r.path(), Position: position, Cause: cause}
}

// window returns n bytes at a position; n is at most the buffer's size.
func (r *batchReader) window(position int64, n int) ([]byte, error) {
	if position < r.start || position+int64(n) > r.start+int64(r.filled) {
		got, err := r.file.ReadAt(r.buffer[:min(int64(len(r.buffer)), r.limit-position)], position)
		if got < n {
			if err == nil || errors.Is(err, io.EOF) {
				return nil, r.corrupt(position, errTorn)
			}
			return nil, fmt.Errorf("read %s: %w", r.path(), err)
		}
		r.start, r.filled = position, got
	}
	return r.buffer[position-r.start:][:n], nil
}

// continues reports whether there is a batch at a position that can follow one that ends before next.
func (r *batchReader) continues(position int64, next cluster.Offset) bool {
	header, _, err := r.check(position)
	return err == nil && header.BaseOffset() >= next
}

// check returns the header of a batch whose checksum and structure are right.
func (r *batchReader) check(position int64) (header record.Batch, size int64, err error) {
	if position+record.HeaderSize > r.limit {
		return nil, 0, r.corrupt(position, errTorn)
	}
	data, err := r.window(position, record.HeaderSize)
	if err != nil {
		return nil, 0, err
	}
	total, err := record.PeekSize(data)
	if err != nil {
		return nil, 0, r.corrupt(position, err)
	}
	if int64(total) > r.limit-position {
		return nil, 0, r.corrupt(position, errTorn)
	}
	header = record.Batch(data)
	if magic := header.Magic(); magic != record.CurrentMagic {
		return nil, 0, r.corrupt(position, r.unknownMagic(position, total, magic))
	}
	if total < record.HeaderSize {
		return nil, 0, r.corrupt(position, fmt.Errorf("batch length %d", total))
	}
	if err := header.CheckHeader(); err != nil {
		return nil, 0, r.corrupt(position, err)
	}
	stated := header.CRC()
	const crcFrom = 21 // attributes on
	computed, err := r.checksum(crc32.MakeTable(crc32.Castagnoli), position+crcFrom, int64(total)-crcFrom)
	if err != nil {
		return nil, 0, err
	}
	if computed != stated {
		return nil, 0, r.corrupt(position, fmt.Errorf("computed checksum %#x, but the header has %#x", computed, stated))
	}
	if data, err = r.window(position, record.HeaderSize); err != nil {
		return nil, 0, err
	}
	return record.Batch(data), int64(total), nil
}

func (r *batchReader) checksum(table *crc32.Table, position, length int64) (uint32, error) {
	sum := uint32(0)
	for length > 0 {
		n := int(min(length, int64(len(r.buffer))))
		if within := r.start + int64(r.filled) - position; position >= r.start && within > 0 {
			n = int(min(length, within)) // the bytes that are in the buffer already
		}
		data, err := r.window(position, n)
		if err != nil {
			return 0, err
		}
		sum = crc32.Update(sum, table, data)
		position += int64(n)
		length -= int64(n)
	}
	return sum, nil
}

// unknownMagic distinguishes an old message, whose own checksum is right, from garbage. An old
// message is a client's data and must not be cut off.
func (r *batchReader) unknownMagic(position int64, total int, magic int8) error {
	const legacyCRCAt, legacyMagicAt = 12, 16
	if magic == 0 || magic == 1 {
		head, err := r.window(position, record.HeaderSize)
		if err != nil {
			return err
		}
		stated := binary.BigEndian.Uint32(head[legacyCRCAt:])
		computed, err := r.checksum(crc32.IEEETable, position+legacyMagicAt, int64(total)-legacyMagicAt)
		if err == nil && computed == stated {
			return errLegacyFormat
		}
	}
	return fmt.Errorf("magic %d is unknown", magic)
}
