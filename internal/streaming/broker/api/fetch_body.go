package api

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
)

// copiedSliceBytes is the size up to which records are copied into the response's buffer, because a
// sendfile costs more.
const copiedSliceBytes = 32 << 10

// copiedBytesMax bounds the buffer of one response, because the client may never read it.
const copiedBytesMax = 1 << 20

// slice is what fetchBody needs of a *commitlog.Slice.
type slice interface {
	Size() int
	AppendTo(dst []byte) ([]byte, error)
	SendTo(conn net.Conn) (int64, error)
	Close() error
}

// fetchBody is a response body: encoded bytes, with slices of files between them. It is a
// wire.RawResponse, because kmsg cannot encode without copying the records.
type fetchBody struct {
	buffer []byte
	pieces []piece
	extra  int // bytes in pieces
}

// piece is a slice between two bytes of the buffer.
type piece struct {
	at    int // index of the byte after it
	slice slice
}

var fetchBodies = sync.Pool{New: func() any { return new(fetchBody) }}

func newFetchBody() *fetchBody { return fetchBodies.Get().(*fetchBody) }

func (o *fetchBody) int16(v int16) { o.buffer = binary.BigEndian.AppendUint16(o.buffer, uint16(v)) }
func (o *fetchBody) int32(v int32) { o.buffer = binary.BigEndian.AppendUint32(o.buffer, uint32(v)) }
func (o *fetchBody) int64(v int64) { o.buffer = binary.BigEndian.AppendUint64(o.buffer, uint64(v)) }
func (o *fetchBody) uvarint(v int) { o.buffer = binary.AppendUvarint(o.buffer, uint64(v)) }

func (o *fetchBody) arrayLen(count int, flexible bool) {
	if flexible {
		o.uvarint(count + 1)
	} else {
		o.int32(int32(count))
	}
}

func (o *fetchBody) string(text string, flexible bool) {
	if flexible {
		o.uvarint(len(text) + 1)
	} else {
		o.int16(int16(len(text)))
	}
	o.buffer = append(o.buffer, text...)
}

func (o *fetchBody) nullableString(text *string) {
	if text == nil {
		o.uvarint(0)
		return
	}
	o.string(*text, true)
}

func (o *fetchBody) noTags(flexible bool) {
	if flexible {
		o.buffer = append(o.buffer, 0)
	}
}

// tagged writes a section of tagged fields. The only tags are 0 and 1.
func (o *fetchBody) tagged(tags map[int]func(*fetchBody)) {
	o.uvarint(len(tags))
	for tag := range 2 {
		if write := tags[tag]; write != nil {
			var field fetchBody
			write(&field)
			o.uvarint(tag)
			o.uvarint(len(field.buffer))
			o.buffer = append(o.buffer, field.buffer...)
		}
	}
}

// records takes ownership of a slice. It copies a small one, and keeps a large one as a piece.
// After an error the slice is closed.
func (o *fetchBody) records(records slice, flexible bool) error {
	size := 0
	if records != nil {
		size = records.Size()
	}
	if flexible {
		o.uvarint(size + 1)
	} else {
		o.int32(int32(size))
	}
	switch {
	case size == 0:
		if records != nil {
			_ = records.Close()
		}
		return nil
	case size > copiedSliceBytes || len(o.buffer) > copiedBytesMax:
		o.pieces = append(o.pieces, piece{at: len(o.buffer), slice: records})
		o.extra += size
		return nil
	}
	before := len(o.buffer)
	buffer, err := records.AppendTo(o.buffer)
	closeErr := records.Close()
	if err == nil && len(buffer)-before != size {
		err = fmt.Errorf("%d bytes instead of %d", len(buffer)-before, size)
	}
	if err = errors.Join(err, closeErr); err != nil {
		return err
	}
	o.buffer = buffer
	return nil
}

// Size returns the size of the body.
func (o *fetchBody) Size() int { return len(o.buffer) + o.extra }

// Memory returns the part that is not in files.
func (o *fetchBody) Memory() []byte { return o.buffer }

// WriteTo sends the prefix and the body. It sends slices by sendfile, and the bytes between two
// slices in one write.
func (o *fetchBody) WriteTo(conn net.Conn, prefix []byte) (int64, error) {
	var sent int64
	at := 0
	for i := 0; i <= len(o.pieces); i++ {
		end := len(o.buffer)
		if i < len(o.pieces) {
			end = o.pieces[i].at
		}
		n, err := writeBoth(conn, prefix, o.buffer[at:end])
		sent += n
		if err != nil {
			return sent, err
		}
		prefix, at = nil, end
		if i < len(o.pieces) {
			n, err := o.pieces[i].slice.SendTo(conn)
			sent += n
			if err != nil {
				return sent, err
			}
			if n != int64(o.pieces[i].slice.Size()) {
				return sent, fmt.Errorf("sent %d bytes of a slice of %d", n, o.pieces[i].slice.Size())
			}
		}
	}
	return sent, nil
}

func writeBoth(conn net.Conn, first, second []byte) (int64, error) {
	if len(first) == 0 {
		if len(second) == 0 {
			return 0, nil
		}
		n, err := conn.Write(second)
		return int64(n), err
	}
	buffers := net.Buffers{first, second}
	return buffers.WriteTo(conn)
}

// Release closes the slices and returns the body to the pool.
func (o *fetchBody) Release() {
	for i := range o.pieces {
		_ = o.pieces[i].slice.Close()
		o.pieces[i] = piece{}
	}
	if cap(o.buffer) > 1<<20 {
		return
	}
	o.buffer, o.pieces, o.extra = o.buffer[:0], o.pieces[:0], 0
	fetchBodies.Put(o)
}
