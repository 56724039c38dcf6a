package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// Garbage can look like a header at each byte, and each header can claim the rest of the file. To verify all their checksums
// would take days. So a reader has budgets for checks that fail, which grow with its position. It passes over a batch that
// a budget does not cover, and notes that in batchReader.unchecked.
//
// A search and the batches in sequence have a budget each. So whatever a torn batch contains, it cannot keep the reader from
// the intact ones before it, nor from those after the one that a search has found.
const (
	budgetBytesMin = 16 << 20
	checkBytesMin  = 1 << 10 // what a failed check costs at least
)

// waste is the cost of the checks that have failed.
type waste int64

var errUnchecked = errors.New("too much before it only looks like batches")

// mayCheck reports whether a budget covers a batch at a position.
func (r *batchReader) mayCheck(wasted waste, position, size int64) bool {
	covered := int64(wasted)+max(size, checkBytesMin) <= budgetBytesMin+r.limit+2*position
	r.unchecked = r.unchecked || !covered
	return covered
}

// nextIntact returns the position of the next intact batch whose offsets are from expected to below end, or the limit.
func (r *batchReader) nextIntact(from int64, expected, end cluster.Offset) (int64, error) {
	for position := from; position+record.HeaderSize <= r.limit; {
		if _, err := r.window(position, record.HeaderSize); err != nil {
			return 0, err
		}
		var found bool
		position, found = r.nextFrame(position, expected, end)
		if !found {
			continue
		}
		_, _, err := r.checkWithin(&r.inSearch, position)
		if !errors.Is(err, ErrCorrupt) {
			return position, err
		}
		position++
	}
	return r.limit, nil
}

// Where a header has its length and its format.
const lengthAt, magicAt = 8, 16

// nextFrame searches the buffer for the header of a batch that is worth a check. Without one, it returns the first position
// whose header is not in the buffer. It allocates nothing, because it can run for each byte of a segment.
func (r *batchReader) nextFrame(from int64, expected, end cluster.Offset) (position int64, found bool) {
	data := r.buffer[:r.filled]
	last := len(data) - record.HeaderSize
	for i := int(from - r.start); i <= last; i++ {
		if data[i+magicAt] != record.CurrentMagic {
			skipped := bytes.IndexByte(data[i+magicAt:last+magicAt+1], record.CurrentMagic)
			if skipped < 0 {
				break
			}
			i += skipped
		}
		header, position := record.Batch(data[i:]), r.start+int64(i)
		size := record.LengthOverhead + int64(binary.BigEndian.Uint32(header[lengthAt:]))
		framed := record.HeaderSize <= size && size <= r.limit-position
		inRange := header.BaseOffset() >= expected && header.LastOffset() < end
		if framed && inRange && header.MayBeHeader() && r.mayCheck(r.inSearch, position, size) {
			return position, true
		}
	}
	return r.start + int64(last) + 1, false
}
