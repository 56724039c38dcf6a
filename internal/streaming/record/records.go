package record

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"iter"

	"understudy/internal/streaming/cluster"
)

// Record is one record of a batch. Its slices refer to the batch, or to the buffer with its
// decompressed records.
type Record struct {
	Offset      cluster.Offset
	TimestampMs int64
	Key         []byte // nil is null
	Value       []byte // nil is null, a tombstone in a compacted topic
	Headers     Headers
}

// Records yields the batch's records, and decompresses at most limit bytes. It stops after the
// first error. The records stay valid after the loop. Loops must not be nested; see Codec.Read.
//
// Of a batch that grows to more than inflatedUsual, it has only one record in memory, and those
// that the caller keeps.
func (b Batch) Records(limit int) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		err := b.Codec().Read(b.Payload(), limit,
			func(payload []byte) { b.decode(payload, yield) },
			func(in *bufio.Reader) error { return b.stream(in, limit, yield) })
		if err != nil {
			yield(Record{}, err)
		}
	}
}

// stream decodes each record when it is decompressed.
func (b Batch) stream(in *bufio.Reader, limit int, yield func(Record, error) bool) error {
	for i := range b.Count() {
		body, err := readRecord(in, i, limit)
		if err != nil {
			return err
		}
		limit -= len(body)
		record, err := b.decodeRecord(body)
		if err != nil || !yield(record, nil) {
			return err
		}
	}
	if _, err := in.ReadByte(); !errors.Is(err, io.EOF) {
		return invalid("data follows the batch's %d records", b.Count())
	}
	return nil
}

func readRecord(in *bufio.Reader, index int32, limit int) ([]byte, error) {
	length, err := binary.ReadVarint(in)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case err != nil || length < minimumRecordLength:
		return nil, invalid("record %d does not fit into its batch", index)
	case length > int64(limit):
		return nil, tooLarge(limit)
	}
	body, err := ReadPiece(in, int(length))
	if err == nil && int64(len(body)) < length {
		return nil, invalid("record %d does not fit into its batch", index)
	}
	return body, err
}

// Decode yields the records in the batch's decompressed payload, and stops after the first error.
func (b Batch) Decode(payload []byte) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) { b.decode(payload, yield) }
}

func (b Batch) decode(payload []byte, yield func(Record, error) bool) {
	for i := range b.Count() {
		body, rest, err := cutRecord(payload, i)
		if err != nil {
			yield(Record{}, err)
			return
		}
		record, err := b.decodeRecord(body)
		if !yield(record, err) || err != nil {
			return
		}
		payload = rest
	}
	if len(payload) != 0 {
		yield(Record{}, invalid("%d bytes follow the batch's %d records", len(payload), b.Count()))
	}
}

func cutRecord(payload []byte, index int32) (body, rest []byte, err error) {
	length, width := binary.Varint(payload)
	if width <= 0 || length < minimumRecordLength || length > int64(len(payload)-width) {
		return nil, nil, invalid("record %d does not fit into its batch", index)
	}
	end := width + int(length)
	return payload[width:end:end], payload[end:], nil
}

// decodeRecord reads one record:
//
//	int8 attributes, varint timestampDelta, varint offsetDelta, varint keyLength, key,
//	varint valueLength, value, varint headerCount, headers
func (b Batch) decodeRecord(body []byte) (Record, error) {
	reader := recordReader{data: body[1:]} // attributes are unused
	timestampDelta := reader.varint()
	offsetDelta := reader.varint()
	record := Record{
		Offset:      b.BaseOffset() + cluster.Offset(offsetDelta),
		TimestampMs: b.BaseTimestamp() + timestampDelta,
		Key:         reader.bytes(),
		Value:       reader.bytes(),
		Headers:     reader.headers(),
	}
	if b.TimestampType() == LogAppendTime {
		record.TimestampMs = b.MaxTimestamp()
	}
	switch {
	case reader.failed || len(reader.data) != 0:
		return Record{}, invalid("record at offset delta %d is malformed", offsetDelta)
	case offsetDelta < 0 || offsetDelta > int64(b.LastOffsetDelta()):
		return Record{}, invalid("record's offset delta %d is outside its batch", offsetDelta)
	}
	return record, nil
}

// recordReader reads the fields of a record. After a failure it returns zeros.
type recordReader struct {
	data   []byte
	failed bool
}

func (r *recordReader) varint() int64 {
	if len(r.data) > 0 && r.data[0] < 0x80 { // most have one byte
		value := int64(r.data[0]>>1) ^ -int64(r.data[0]&1)
		r.data = r.data[1:]
		return value
	}
	value, width := binary.Varint(r.data)
	if width <= 0 {
		r.failed = true
		r.data = nil
		return 0
	}
	r.data = r.data[width:]
	return value
}

func (r *recordReader) bytes() []byte {
	length := r.varint()
	if length == -1 || r.failed {
		return nil
	}
	if length < -1 || length > int64(len(r.data)) {
		r.failed = true
		r.data = nil
		return nil
	}
	value := r.data[:length:length]
	r.data = r.data[length:]
	return value
}
