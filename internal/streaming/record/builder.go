package record

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"

	"understudy/internal/streaming/cluster"
)

// BuilderOptions has the header fields of a new batch. Start from DefaultOptions: the zero value
// would be a batch of producer 0.
type BuilderOptions struct {
	BaseOffset    cluster.Offset
	LeaderEpoch   cluster.LeaderEpoch
	Codec         Codec
	Level         int // of compression; 0 is the codec's default
	TimestampType TimestampType
	ProducerID    int64
	ProducerEpoch int16
	BaseSequence  int32
	Transactional bool
	Control       bool
}

// DefaultOptions returns the options for an uncompressed batch without a producer.
func DefaultOptions() BuilderOptions {
	return BuilderOptions{
		LeaderEpoch:   cluster.NoLeaderEpoch,
		ProducerID:    NoProducerID,
		ProducerEpoch: NoProducerEpoch,
		BaseSequence:  NoSequence,
	}
}

// uncompressedMax bytes of records are collected before they are compressed.
const uncompressedMax = 4 << 20

// Builder builds one batch from records. Use it once, from one goroutine.
type Builder struct {
	options       BuilderOptions
	payload       []byte
	headers       []byte      // room to encode those of one record
	compressor    *Compressor // of the payload before, if the batch is large
	count         int32
	lastDelta     int32
	baseTimestamp int64
	maxTimestamp  int64

	hasDeleteHorizon bool // baseTimestamp is a delete horizon

	failed error // of the compressor
}

// NewBuilder begins a batch.
func NewBuilder(options BuilderOptions) *Builder {
	return &Builder{options: options, lastDelta: -1, maxTimestamp: NoTimestamp}
}

// Single returns an uncompressed batch of one record, without key and producer.
func Single(timestampMs int64, value []byte) []byte {
	b := NewBuilder(DefaultOptions())
	b.Append(timestampMs, nil, value)
	return b.mustBuild()
}

// Append adds a record at the next offset. A nil key or value is null.
func (b *Builder) Append(timestampMs int64, key, value []byte, headers ...Header) {
	b.AppendAt(b.lastDelta+1, timestampMs, key, value, headers...)
}

// AppendAt adds a record at an offset delta that must be greater than the last one's. It allows
// gaps, such as compaction leaves.
func (b *Builder) AppendAt(offsetDelta int32, timestampMs int64, key, value []byte, headers ...Header) {
	b.headers = b.headers[:0]
	for _, header := range headers {
		b.headers = append(binary.AppendVarint(b.headers, int64(len(header.Key))), header.Key...)
		b.headers = append(appendLength(b.headers, header.Value), header.Value...)
	}
	b.add(offsetDelta, &Record{TimestampMs: timestampMs, Key: key, Value: value, Headers: Headers{len(headers), b.headers}})
}

func (b *Builder) add(offsetDelta int32, r *Record) {
	if offsetDelta <= b.lastDelta {
		panic(fmt.Sprintf("record: offset delta %d follows %d", offsetDelta, b.lastDelta))
	}
	if b.count == 0 && !b.hasDeleteHorizon {
		b.baseTimestamp = r.TimestampMs
	}
	b.maxTimestamp = max(b.maxTimestamp, r.TimestampMs)
	b.count++
	b.lastDelta = offsetDelta

	timestampDelta := r.TimestampMs - b.baseTimestamp
	length := 1 + varintSize(timestampDelta) + varintSize(int64(offsetDelta)) +
		bytesSize(r.Key) + bytesSize(r.Value) + varintSize(int64(r.Headers.count)) + len(r.Headers.encoded)
	b.payload = binary.AppendVarint(b.payload, int64(length))
	b.payload = append(b.payload, 0)
	b.payload = binary.AppendVarint(b.payload, timestampDelta)
	b.payload = binary.AppendVarint(b.payload, int64(offsetDelta))
	b.payload = appendLength(b.payload, r.Key)
	b.write(r.Key)
	b.payload = appendLength(b.payload, r.Value)
	b.write(r.Value)
	b.payload = binary.AppendVarint(b.payload, int64(r.Headers.count))
	b.write(r.Headers.encoded)
}

// write appends to the payload. A huge field is compressed in pieces, so that it is not in memory twice.
func (b *Builder) write(data []byte) {
	for b.options.Codec != None && len(b.payload)+len(data) > uncompressedMax {
		room := max(uncompressedMax-len(b.payload), 0)
		b.payload, data = append(b.payload, data[:room]...), data[room:]
		b.compress()
	}
	b.payload = append(b.payload, data...)
}

// compress makes room in memory for more records.
func (b *Builder) compress() {
	if b.compressor == nil && b.failed == nil {
		b.compressor, b.failed = b.options.Codec.NewCompressor(make([]byte, HeaderSize), b.options.Level)
	}
	if b.failed == nil {
		_, b.failed = b.compressor.Write(b.payload)
	}
	b.payload = b.payload[:0]
}

// Count returns the number of records so far.
func (b *Builder) Count() int { return int(b.count) }

// Size returns the size of the batch so far, if it is not compressed.
func (b *Builder) Size() int { return HeaderSize + len(b.payload) }

// Build returns the finished batch.
func (b *Builder) Build() (Batch, error) {
	data, err := b.compressed()
	if err != nil {
		return nil, fmt.Errorf("record: compress a batch: %w", err)
	}
	return assemble(b.options, header{
		lastOffsetDelta: max(b.lastDelta, 0), baseTimestamp: b.baseTimestamp, maxTimestamp: b.maxTimestamp, count: b.count,
		hasDeleteHorizon: b.hasDeleteHorizon,
	}, data)
}

// compressed returns the batch with an empty header.
func (b *Builder) compressed() ([]byte, error) {
	if b.compressor != nil || b.failed != nil {
		if b.compress(); b.failed != nil {
			return nil, b.failed
		}
		return b.compressor.Finish()
	}
	capacity := HeaderSize
	if b.options.Codec == None {
		capacity += len(b.payload)
	}
	return b.options.Codec.Compress(make([]byte, HeaderSize, capacity), b.payload, b.options.Level)
}

// mustBuild returns a small uncompressed batch, which cannot fail.
func (b *Builder) mustBuild() Batch {
	batch, err := b.Build()
	if err != nil {
		panic("record: build a batch: " + err.Error())
	}
	return batch
}

type header struct {
	lastOffsetDelta int32
	baseTimestamp   int64
	maxTimestamp    int64
	count           int32

	hasDeleteHorizon bool
}

// assemble fills in the header.
func assemble(options BuilderOptions, fields header, data []byte) (Batch, error) {
	if len(data)-LengthOverhead > 1<<31-1 {
		return nil, invalid("batch of %d bytes exceeds the format's limit", len(data))
	}
	attributes := uint16(options.Codec)
	if options.TimestampType == LogAppendTime {
		attributes |= appendTimeBit
	}
	if options.Transactional {
		attributes |= transactionalBit
	}
	if options.Control {
		attributes |= controlBit
	}
	if fields.hasDeleteHorizon {
		attributes |= deleteHorizonBit
	}
	binary.BigEndian.PutUint64(data[baseOffsetAt:], uint64(options.BaseOffset))
	binary.BigEndian.PutUint32(data[batchLengthAt:], uint32(len(data)-LengthOverhead))
	binary.BigEndian.PutUint32(data[leaderEpochAt:], uint32(options.LeaderEpoch))
	data[magicAt] = CurrentMagic
	binary.BigEndian.PutUint16(data[attributesAt:], attributes)
	binary.BigEndian.PutUint32(data[lastOffsetDeltaAt:], uint32(fields.lastOffsetDelta))
	binary.BigEndian.PutUint64(data[baseTimestampAt:], uint64(fields.baseTimestamp))
	binary.BigEndian.PutUint64(data[maxTimestampAt:], uint64(fields.maxTimestamp))
	binary.BigEndian.PutUint64(data[producerIDAt:], uint64(options.ProducerID))
	binary.BigEndian.PutUint16(data[producerEpochAt:], uint16(options.ProducerEpoch))
	binary.BigEndian.PutUint32(data[baseSequenceAt:], uint32(options.BaseSequence))
	binary.BigEndian.PutUint32(data[recordCountAt:], uint32(fields.count))
	batch := Batch(data)
	batch.RenewCRC()
	return batch, nil
}

// Recompress returns the batch with its records compressed by another codec, for topics that set
// compression.type. Everything else stays the same. It decompresses at most limit bytes.
func (b Batch) Recompress(codec Codec, level, limit int) (Batch, error) {
	data := append(make([]byte, 0, len(b)), b[:HeaderSize]...)
	var failed error
	err := b.Codec().Read(b.Payload(), limit,
		func(payload []byte) { data, failed = codec.Compress(data, payload, level) },
		func(pieces *bufio.Reader) (err error) {
			data, err = codec.compressPieces(data, pieces, level, limit)
			return err
		})
	if err = cmp.Or(err, failed); err != nil {
		return nil, err
	}
	binary.BigEndian.PutUint32(data[batchLengthAt:], uint32(len(data)-LengthOverhead))
	binary.BigEndian.PutUint16(data[attributesAt:], uint16(b.Attributes()&^codecMask|int16(codec)))
	batch := Batch(data)
	batch.RenewCRC()
	return batch, nil
}

// compressPieces is Compress for at most limit bytes of a reader.
func (c Codec) compressPieces(dst []byte, pieces io.Reader, level, limit int) ([]byte, error) {
	if c == None {
		return readBounded(dst, pieces, limit)
	}
	compressor, err := c.NewCompressor(dst, level)
	if err != nil {
		return nil, err
	}
	if copied, err := io.Copy(compressor, io.LimitReader(pieces, int64(limit)+1)); err != nil || copied > int64(limit) {
		return nil, cmp.Or(err, tooLarge(limit))
	}
	return compressor.Finish()
}

func appendLength(dst, value []byte) []byte {
	if value == nil {
		return binary.AppendVarint(dst, -1)
	}
	return binary.AppendVarint(dst, int64(len(value)))
}

func bytesSize(value []byte) int {
	if value == nil {
		return 1
	}
	return varintSize(int64(len(value))) + len(value)
}

func varintSize(value int64) int {
	zigzag := uint64(value)<<1 ^ uint64(value>>63)
	size := 1
	for zigzag >= 0x80 {
		zigzag >>= 7
		size++
	}
	return size
}
