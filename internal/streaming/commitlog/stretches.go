package commitlog

import (
	"errors"
	"io"
	"iter"
	"math"

	"understudy/internal/streaming/record"
)

// Stretch is a part of a segment's file: a batch, or bytes in which none can be told apart.
type Stretch struct {
	From, To int64
	IsBatch  bool // it has the frame of one; its checksum can be wrong
}

// Stretches divides the first bytes of a segment's file. It is for tools: it continues after damage as a start does, but
// judges no offsets. An error ends the sequence, and comes with the position.
func Stretches(path string, file io.ReaderAt, size int64) iter.Seq2[Stretch, error] {
	return func(yield func(Stretch, error) bool) {
		reader := &batchReader{file: file, path: func() string { return path }, limit: size, buffer: make([]byte, recoveryBuffer)}
		intact := int64(0) // the result of the last search
		for position := int64(0); position < size; {
			_, length, err := reader.check(position)
			stretch := Stretch{From: position, To: position + length, IsBatch: true}
			damaged := errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrOldFormat)
			if damaged {
				err = nil
			}
			if damaged && intact <= position {
				intact, err = reader.nextIntact(position+1, 0, math.MaxInt64)
			}
			if damaged && err == nil {
				stretch, err = reader.damagedStretch(position, intact)
			}
			if !yield(stretch, err) || err != nil {
				return
			}
			position = stretch.To
		}
	}
}

// damagedStretch returns the stretch at a position that has no intact batch. intact is the position of the next one. That one
// is passed over if it is within the damaged batch: a record's value can have batches of another log.
func (r *batchReader) damagedStretch(position, intact int64) (Stretch, error) {
	stretch := Stretch{From: position, To: intact}
	if position+record.HeaderSize > r.limit {
		return stretch, nil
	}
	enclosed, err := r.encloses(position, intact)
	if err != nil {
		return stretch, err
	}
	header, size, err := r.frame(position)
	framed := err == nil && size >= record.HeaderSize && header.Magic() == record.CurrentMagic
	switch {
	case framed && (enclosed || position+size <= intact):
		stretch.To = position + size
		stretch.IsBatch = true
	case enclosed: // the file ends within it
		stretch.To = r.limit
	}
	return stretch, nil
}
