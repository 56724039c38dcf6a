package record

import (
	"encoding/binary"
	"fmt"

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
	if offsetDelta <= b.lastDelta {
		panic(fmt.Sprintf("record: offset delta %d follows %d", offsetDelta, b.lastDelta))
	}
	if b.count == 0 && !b.hasDeleteHorizon {
		b.baseTimestamp = timestampMs
	}
	b.maxTimestamp = max(b.maxTimestamp, timestampMs)
	b.count++
	b.lastDelta = offsetDelta

	timestampDelta := timestampMs - b.baseTimestamp
	length := 1 + varintSize(timestampDelta) + varintSize(int64(offsetDelta)) +
		bytesSize(key) + bytesSize(value) + varintSize(int64(len(headers)))
	for _, header := range headers {
		length += varintSize(int64(len(header.Key))) + len(header.Key) + bytesSize(header.Value)
	}
	b.payload = binary.AppendVarint(b.payload, int64(length))
	b.payload = append(b.payload, 0)
	b.payload = binary.AppendVarint(b.payload, timestampDelta)
	b.payload = binary.AppendVarint(b.payload, int64(offsetDelta))
	b.payload = appendBytes(b.payload, key)
	b.payload = appendBytes(b.payload, value)
	b.payload = binary.AppendVarint(b.payload, int64(len(headers)))
	for _, header := range headers {
		b.payload = binary.AppendVarint(b.payload, int64(len(header.Key)))
		b.payload = append(b.payload, header.Key...)
		b.payload = appendBytes(b.payload, header.Value)
	}
	if len(b.payload) > uncompressedMax && b.options.Codec != None {
		b.compress()
	}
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
	payload, done, err := b.Codec().Inflate(b.Payload(), limit)
	defer done()
	if err != nil {
		return nil, err
	}
	data := make([]byte, HeaderSize, HeaderSize+len(payload)/2)
	copy(data, b[:HeaderSize])
	if data, err = codec.Compress(data, payload, level); err != nil {
		return nil, fmt.Errorf("record: recompress a batch: %w", err)
	}
	binary.BigEndian.PutUint32(data[batchLengthAt:], uint32(len(data)-LengthOverhead))
	binary.BigEndian.PutUint16(data[attributesAt:], uint16(b.Attributes()&^codecMask|int16(codec)))
	batch := Batch(data)
	batch.RenewCRC()
	return batch, nil
}

func appendBytes(dst, value []byte) []byte {
	if value == nil {
		return binary.AppendVarint(dst, -1)
	}
	dst = binary.AppendVarint(dst, int64(len(value)))
	return append(dst, value...)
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
