package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/record"
)

// batchReader reads and checks whole batches of a segment in sequence, through a buffer of
// fixed size: it must not allocate by a damaged length.
type batchReader struct {
	file   io.ReaderAt
	path   func() string
	limit  int64
	buffer []byte
	start  int64 // position of the buffer's content
	filled int

	inSequence, inSearch waste // see batchsearch.go
	unchecked            bool  // it has passed over bytes that may be intact batches
}

// newBatchReader returns a reader of the segment's first bytes, and the function that ends its use.
func (s *segment) newBatchReader(limit int64) (*batchReader, func(), error) {
	file, err := s.files.acquire(&s.log)
	if err != nil {
		return nil, nil, err
	}
	buffer := recoveryBuffers.Get().(*[]byte)
	release := func() {
		recoveryBuffers.Put(buffer)
		s.files.release(&s.log)
	}
	return &batchReader{file: file, path: s.log.path, limit: limit, buffer: *buffer}, release, nil
}

// ErrOldFormat is the cause of an error about an intact message of format 0 or 1.
var ErrOldFormat = errors.New("it holds messages of format 0 or 1 that were not converted: " +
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

// crcFrom is where the bytes that a batch's checksum covers begin: with its attributes.
const crcFrom = 21

// frame returns the header and the size of a batch that ends within the limit, without any other check.
func (r *batchReader) frame(position int64) (header record.Batch, size int64, err error) {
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
	return record.Batch(data), int64(total), nil
}

// check returns the header of a batch whose checksum and structure are right.
func (r *batchReader) check(position int64) (header record.Batch, size int64, err error) {
	return r.checkWithin(&r.inSequence, position)
}

func (r *batchReader) checkWithin(wasted *waste, position int64) (header record.Batch, size int64, err error) {
	header, size, err = r.frame(position)
	if err != nil {
		return nil, 0, err
	}
	if !r.mayCheck(*wasted, position, size) {
		return nil, 0, r.corrupt(position, errUnchecked)
	}
	if err := r.verify(header, position, size); err != nil {
		*wasted += waste(max(size, checkBytesMin))
		return nil, 0, err
	}
	header, err = r.window(position, record.HeaderSize)
	return header, size, err
}

// verify is check for a batch whose frame is right. It overwrites the header.
func (r *batchReader) verify(header record.Batch, position, size int64) error {
	if magic := header.Magic(); magic != record.CurrentMagic {
		if r.isOldMessage(position, size) { // a client's data, which must not be cut off
			return r.corrupt(position, ErrOldFormat)
		}
		return r.corrupt(position, fmt.Errorf("magic %d is unknown", magic))
	}
	if size < record.HeaderSize {
		return r.corrupt(position, fmt.Errorf("batch length %d", size))
	}
	if err := header.CheckHeader(); err != nil {
		return r.corrupt(position, err)
	}
	stated := header.CRC()
	computed, err := r.checksum(castagnoli, position+crcFrom, size-crcFrom)
	if err == nil && computed != stated {
		return r.corrupt(position, checksumError{computed, stated})
	}
	return err
}

// A checksumError makes its text only on demand: a scan can meet one at each batch, and keeps few.
type checksumError struct{ computed, stated uint32 }

func (e checksumError) Error() string {
	return fmt.Sprintf("computed checksum %#x, but the header has %#x", e.computed, e.stated)
}

// isCutWithin reports whether a batch that reaches beyond end has lost its rest. Otherwise its header is wrong: no
// checksum covers the length.
func (r *batchReader) isCutWithin(position, end int64) (bool, error) {
	if position+record.HeaderSize > end {
		return true, nil
	}
	data, err := r.window(position, record.HeaderSize)
	if err != nil {
		return false, err
	}
	header := record.Batch(data)
	plausible := header.Magic() == record.CurrentMagic && header.CheckHeader() == nil
	if !plausible {
		return false, nil
	}
	stated := header.CRC()
	computed, err := r.checksum(castagnoli, position+crcFrom, end-position-crcFrom)
	return computed != stated, err
}

// encloses reports whether a later position is within the records of the damaged batch at a position.
func (r *batchReader) encloses(position, later int64) (bool, error) {
	data, err := r.window(position, record.HeaderSize)
	if err != nil {
		return false, err
	}
	size, err := record.PeekSize(data)
	within := err == nil && position+record.HeaderSize <= later && later < position+int64(size)
	if !within {
		return false, nil
	}
	return r.isCutWithin(position, later)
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

// isOldMessage distinguishes a message of format 0 or 1, whose own checksum is right, from garbage.
func (r *batchReader) isOldMessage(position, size int64) bool {
	const crcAt = 12
	head, err := r.window(position, magicAt+1)
	if err != nil || !messageset.Holds(head) {
		return false
	}
	stated := binary.BigEndian.Uint32(head[crcAt:])
	computed, err := r.checksum(crc32.IEEETable, position+magicAt, size-magicAt)
	return err == nil && computed == stated
}
