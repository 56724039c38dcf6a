// Package messageset converts between record batches (format 2) and message sets, in which clients
// from before Kafka 0.11 send and expect records (formats 0 and 1).
//
// Logs hold batches only. Upgrade makes a batch of what such a client produces, and Downgrade makes
// messages of a batch for one that fetches. Modernize converts logs that old brokers have written.
// Times are milliseconds since 1970.
//
// The package is deterministic: it has no clock, goroutines or I/O.
package messageset

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// A message set is a sequence of messages, without a header of its own:
//
//	 0  offset      int64
//	 8  size        int32   bytes after this field
//	12  crc         uint32  CRC-32 (IEEE) of everything from magic on
//	16  magic       int8    0 or 1
//	17  attributes  int8    bits 0 to 2: codec; bit 3: the timestamp is the append time
//	18  timestamp   int64   only in format 1
//	    keyLength   int32   -1: null
//	    key
//	    valueLength int32   -1: null
//	    value
//
// With a codec, the message is a wrapper. Its value is a compressed message set, and its offset and
// timestamp are the largest of these messages. In format 0 they have their own offsets. In format 1
// their offsets are relative to each other: the last one has the wrapper's.
const (
	sizeAt       = 8
	crcAt        = 12
	magicAt      = 16
	attributesAt = 17
	timestampAt  = 18

	overhead      = sizeAt + 4        // bytes that size does not count
	sizeMin       = 4 + 1 + 1 + 4 + 4 // of a message of format 0 with a null key and value
	codecMask     = 0x07              // in attributes
	appendTimeBit = 0x08              // in attributes
	keyAt0        = timestampAt       // where keyLength is in format 0
	keyAt1        = timestampAt + 8   // and in format 1
)

// Holds reports whether data begins with a message of format 0 or 1.
func Holds(data []byte) bool {
	return len(data) > magicAt && (data[magicAt] == 0 || data[magicAt] == 1)
}

// message is one message of a set. Key and value refer to the set's bytes.
type message struct {
	offset     cluster.Offset
	magic      int8
	attributes int8
	timestamp  int64 // record.NoTimestamp in format 0
	key, value []byte
}

func (m *message) codec() record.Codec { return record.Codec(m.attributes & codecMask) }

func (m *message) appendTime() bool { return m.attributes&appendTimeBit != 0 && m.magic > 0 }

var errIncomplete = errors.New("messageset: message is incomplete")

// next returns the first message of a set, and the rest. errIncomplete means that the set ends
// within the message.
func next(set []byte) (m message, rest []byte, err error) {
	if len(set) < overhead {
		return m, nil, errIncomplete
	}
	size := int64(int32(binary.BigEndian.Uint32(set[sizeAt:])))
	if size < sizeMin {
		return m, nil, refuse(kerr.CorruptMessage, "message of %d bytes is smaller than its fields", size)
	}
	if size > int64(len(set)-overhead) {
		return m, nil, errIncomplete
	}
	data, rest := set[:overhead+int(size)], set[overhead+int(size):]
	if stored, computed := binary.BigEndian.Uint32(data[crcAt:]), crc32.ChecksumIEEE(data[magicAt:]); stored != computed {
		return m, nil, refuse(kerr.CorruptMessage, "computed checksum %#x, but the message has %#x", computed, stored)
	}
	m = message{
		offset: cluster.Offset(binary.BigEndian.Uint64(data)), magic: int8(data[magicAt]), attributes: int8(data[attributesAt]),
		timestamp: record.NoTimestamp,
	}
	fields := data[keyAt0:]
	switch {
	case m.magic == 1 && len(data) >= keyAt1:
		m.timestamp, fields = int64(binary.BigEndian.Uint64(data[timestampAt:])), data[keyAt1:]
	case m.magic != 0:
		return m, nil, refuse(kerr.InvalidRecord, "message of format %d, or too short for it", m.magic)
	}
	var keyFits, valueFits bool
	m.key, fields, keyFits = nullable(fields)
	m.value, _, valueFits = nullable(fields)
	if !keyFits || !valueFits {
		return m, nil, refuse(kerr.InvalidRecord, "message at offset %d is shorter than its key and value", m.offset)
	}
	return m, rest, nil
}

// nullable reads a field that begins with its length. A negative length means null.
func nullable(data []byte) (field, rest []byte, ok bool) {
	if len(data) < 4 {
		return nil, nil, false
	}
	length := int64(int32(binary.BigEndian.Uint32(data)))
	data = data[4:]
	if length < 0 {
		return nil, data, true
	}
	if length > int64(len(data)) {
		return nil, nil, false
	}
	return data[:length:length], data[length:], true
}

// appendTo appends the message to a set, in its format.
func (m *message) appendTo(set []byte) []byte {
	start := len(set)
	set = binary.BigEndian.AppendUint64(set, uint64(m.offset))
	set = append(set, 0, 0, 0, 0, 0, 0, 0, 0, byte(m.magic), byte(m.attributes)) // size and crc follow below
	if m.magic > 0 {
		set = binary.BigEndian.AppendUint64(set, uint64(m.timestamp))
	}
	set = append(appendLength(set, m.key), m.key...)
	set = append(appendLength(set, m.value), m.value...)
	data := set[start:]
	binary.BigEndian.PutUint32(data[sizeAt:], uint32(len(data)-overhead))
	binary.BigEndian.PutUint32(data[crcAt:], crc32.ChecksumIEEE(data[magicAt:]))
	return set
}

// size returns the bytes of the message in a set.
func (m *message) size() int {
	return magicAt + 2 + 8*int(m.magic) + 4 + len(m.key) + 4 + len(m.value)
}

// writeTo is appendTo for a huge message, whose key and value it does not copy.
func (m *message) writeTo(out io.Writer) error {
	empty := *m
	empty.key, empty.value = nil, nil
	head := empty.appendTo(nil)
	head = head[:len(head)-8]
	fields := [][]byte{appendLength(nil, m.key), m.key, appendLength(nil, m.value), m.value}
	sum := crc32.ChecksumIEEE(head[magicAt:])
	for _, field := range fields {
		sum = crc32.Update(sum, crc32.IEEETable, field)
	}
	binary.BigEndian.PutUint32(head[sizeAt:], uint32(m.size()-overhead))
	binary.BigEndian.PutUint32(head[crcAt:], sum)
	for _, piece := range append([][]byte{head}, fields...) {
		if _, err := out.Write(piece); err != nil {
			return err
		}
	}
	return nil
}

func appendLength(set, field []byte) []byte {
	if field == nil {
		return append(set, 0xff, 0xff, 0xff, 0xff)
	}
	return binary.BigEndian.AppendUint32(set, uint32(len(field)))
}

func refuse(code *kerr.Error, format string, args ...any) error {
	return &record.Error{Code: code, Reason: fmt.Sprintf(format, args...)}
}
