package record

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"math"
)

// Summary is what the records of a batch say, whatever its header says.
type Summary struct {
	MaxTimestamp int64 // NoTimestamp if no record has a larger one
	MinTimestamp int64 // of the records that have one; math.MaxInt64 if none has
	Keyless      bool  // a record has no key
	Misnumbered  bool  // the offset deltas are not 0, 1, 2 …
}

// Inspect reads all records of a batch as Kafka's Java consumer does, and returns an error where
// that consumer would stop. It decompresses at most limit bytes, within the bounds of Codec.Read.
//
// The error is INVALID_RECORD, and never CORRUPT_MESSAGE, after which producers send the same
// bytes again.
func (b Batch) Inspect(limit int) (Summary, error) { return b.inspect(limit, nil) }

// A Visitor is called with what a Summary takes from one record.
type Visitor func(index int32, timestamp int64, keyless bool)

// Visit reads the records as Inspect does. Unlike Records, it accepts any offset deltas.
func (b Batch) Visit(limit int, visit Visitor) error {
	_, err := b.inspect(limit, visit)
	return err
}

func (b Batch) inspect(limit int, visit Visitor) (Summary, error) {
	if offsets := int64(b.LastOffsetDelta()) + 1; int64(b.Count()) > offsets { // Records refuses the surplus
		return Summary{}, invalid("batch has %d records and %d offsets", b.Count(), offsets)
	}
	in := inspection{base: b.BaseTimestamp(), visit: visit, Summary: Summary{MaxTimestamp: NoTimestamp, MinTimestamp: math.MaxInt64}}
	if b.Codec() == None {
		err := in.whole(b.Payload(), b.Count())
		return in.Summary, err
	}
	if err := b.Codec().checkFraming(b.Payload()); err != nil {
		return Summary{}, invalid("consumers could not decompress the %s records: %v", b.Codec(), err)
	}
	var malformed error
	err := decompressor{Codec: b.Codec(), strict: true, pooled: true}.read(b.Payload(), limit,
		func(payload []byte) { malformed = in.whole(payload, b.Count()) },
		func(pieces *bufio.Reader) error { return in.stream(pieces, b.Count(), limit) })
	if refused, ok := errors.AsType[*Error](err); ok {
		return Summary{}, invalid("%s", refused.Reason)
	}
	return in.Summary, malformed
}

type inspection struct {
	Summary
	base  int64   // of the timestamps
	visit Visitor // may be nil
}

func (in *inspection) whole(payload []byte, count int32) error {
	at := 0
	for i := range count {
		length, start := varint32At(payload, at)
		if start < 0 || length < minimumRecordLength || length > len(payload)-start {
			return invalid("record %d of %d does not fit into its batch", i, count)
		}
		if at = start + length; !in.record(payload[start:at], i) {
			return invalid("record %d of %d is malformed", i, count)
		}
	}
	if at != len(payload) {
		return invalid("%d bytes follow the batch's %d records", len(payload)-at, count)
	}
	return nil
}

func (in *inspection) stream(pieces *bufio.Reader, count int32, limit int) error {
	for i := range count {
		body, err := readRecord(pieces, i, limit)
		if err != nil {
			return err
		}
		if limit -= len(body); !in.record(body, i) {
			return invalid("record %d of %d is malformed", i, count)
		}
	}
	if _, err := pieces.ReadByte(); !errors.Is(err, io.EOF) {
		return invalid("data follows the batch's %d records", count)
	}
	return nil
}

// record adds a record to the summary, and reports whether it is well-formed. It runs for every
// record that is produced, so it builds nothing; decodeRecord has the layout.
func (in *inspection) record(body []byte, index int32) bool {
	timestampDelta, width := binary.Varint(body[1:])
	if width <= 0 {
		return false
	}
	if timestamp := in.base + timestampDelta; timestamp != NoTimestamp {
		in.MaxTimestamp, in.MinTimestamp = max(in.MaxTimestamp, timestamp), min(in.MinTimestamp, timestamp)
	}
	offsetDelta, at := varint32At(body, 1+width)
	key, at := skipBytes(body, at)
	_, at = skipBytes(body, at)
	headers, at := varint32At(body, at)
	for ; headers > 0 && at >= 0; headers-- {
		var name int
		if name, at = skipBytes(body, at); name < 0 {
			return false
		}
		_, at = skipBytes(body, at)
	}
	if in.visit != nil {
		in.visit(index, in.base+timestampDelta, key < 0)
	}
	in.Keyless = in.Keyless || key < 0
	in.Misnumbered = in.Misnumbered || offsetDelta != int(index)
	return headers == 0 && at == len(body)
}

// varint32At returns a varint of at most five bytes, and the position after it. That position is
// negative if there is no such varint, or if at is negative.
func varint32At(data []byte, at int) (value, next int) {
	var zigzag uint32
	for shift := uint(0); shift < 32 && uint(at) < uint(len(data)); shift += 7 {
		b := data[at]
		at++
		if zigzag |= uint32(b&0x7f) << (shift & 31); b < 0x80 {
			if shift == 28 && b > 0x0f {
				break
			}
			return int(int32(zigzag>>1) ^ -int32(zigzag&1)), at
		}
	}
	return 0, -1
}

// skipBytes returns the length of a key or value, -1 for null, and the position after it as varint32At does.
func skipBytes(data []byte, at int) (length, next int) {
	length, next = varint32At(data, at)
	if length < -1 || length > len(data)-next {
		return 0, -1
	}
	return length, next + max(length, 0)
}

// Renumber returns a producer's batch with the offset deltas 0, 1, 2 …. Some clients send others.
func (b Batch) Renumber(limit int) (Batch, error) {
	builder := NewBuilder(BuilderOptions{
		BaseOffset: b.BaseOffset(), LeaderEpoch: b.LeaderEpoch(), Codec: b.Codec(), TimestampType: b.TimestampType(),
		ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence(),
		Transactional: b.Transactional(), Control: b.Control(),
	})
	wide := append(Batch(nil), b...) // Records refuses offsets beyond the header's last one
	binary.BigEndian.PutUint32(wide[lastOffsetDeltaAt:], math.MaxInt32)
	for record, err := range wide.Records(limit) {
		if err != nil {
			return nil, err
		}
		builder.add(builder.count, &record)
	}
	return builder.Build()
}
