// Package record reads, checks, patches and builds Kafka's record batches (format 2). It works on
// the bytes in which batches arrive and are stored.
//
// A Batch is a slice with exactly one complete batch. Nothing is copied or parsed in advance:
// accessors read the header in place, and setters patch it there. The checksum does not cover the
// base offset and the leader epoch, so a leader can set them without reading the rest. Functions
// that change other fields (attributes, timestamps, sequence) also renew the checksum.
//
// Package messageset converts the older formats 0 and 1. All integers on the wire are big endian.
// Times are milliseconds since 1970.
//
// The package is deterministic: it has no clock, goroutines or I/O.
package record

import (
	"encoding/binary"
	"hash/crc32"

	"understudy/internal/streaming/cluster"
)

// The header of a batch:
//
//	 0  baseOffset           int64
//	 8  batchLength          int32   bytes after this field
//	12  partitionLeaderEpoch int32
//	16  magic                int8    2
//	17  crc                  uint32  CRC-32C of everything from attributes on
//	21  attributes           int16
//	23  lastOffsetDelta      int32
//	27  baseTimestamp        int64   or the delete horizon, if attributes say so
//	35  maxTimestamp         int64
//	43  producerId           int64
//	51  producerEpoch        int16
//	53  baseSequence         int32
//	57  recordCount          int32
//	61  records              compressed as one blob, if attributes say so
const (
	baseOffsetAt      = 0
	batchLengthAt     = 8
	leaderEpochAt     = 12
	magicAt           = 16
	crcAt             = 17
	attributesAt      = 21
	lastOffsetDeltaAt = 23
	baseTimestampAt   = 27
	maxTimestampAt    = 35
	producerIDAt      = 43
	producerEpochAt   = 51
	baseSequenceAt    = 53
	recordCountAt     = 57

	// HeaderSize is the size of a batch without its records.
	HeaderSize = 61
	// LengthOverhead is the size of the fields that batchLength does not count.
	LengthOverhead = 12
	// CurrentMagic is the record format that this package supports.
	CurrentMagic = 2
)

// Attribute bits of a batch.
const (
	codecMask         = 0x07
	appendTimeBit     = 0x08
	transactionalBit  = 0x10
	controlBit        = 0x20
	deleteHorizonBit  = 0x40
	maxSequenceNumber = 1<<31 - 1
)

// Sentinels of the format.
const (
	NoProducerID    int64 = -1
	NoProducerEpoch int16 = -1
	NoSequence      int32 = -1
	NoTimestamp     int64 = -1
)

// TimestampType is the origin of a batch's timestamps.
type TimestampType int8

const (
	CreateTime    TimestampType = 0 // the producer
	LogAppendTime TimestampType = 1 // the leader; maxTimestamp applies to all records
)

// String returns the value for the configuration key message.timestamp.type.
func (t TimestampType) String() string {
	if t == LogAppendTime {
		return "LogAppendTime"
	}
	return "CreateTime"
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli) // by a processor instruction, if possible

// Batch is one complete record batch. Accessors rely on the checks of Next and Check: the batch has
// at least HeaderSize bytes, and its length is the one in the header.
type Batch []byte

// BaseOffset returns the offset of the first record that the batch had when it was produced.
// Compaction may have removed that record.
func (b Batch) BaseOffset() cluster.Offset {
	return cluster.Offset(binary.BigEndian.Uint64(b[baseOffsetAt:]))
}

// LastOffset returns the offset of the last record that the batch had when it was produced.
func (b Batch) LastOffset() cluster.Offset {
	return b.BaseOffset() + cluster.Offset(b.LastOffsetDelta())
}

// NextOffset returns the offset after the batch.
func (b Batch) NextOffset() cluster.Offset { return b.LastOffset() + 1 }

// LeaderEpoch returns the epoch of the leader that appended the batch.
func (b Batch) LeaderEpoch() cluster.LeaderEpoch {
	return cluster.LeaderEpoch(binary.BigEndian.Uint32(b[leaderEpochAt:]))
}

// Magic returns the record format.
func (b Batch) Magic() int8 { return int8(b[magicAt]) }

// CRC returns the checksum in the header.
func (b Batch) CRC() uint32 { return binary.BigEndian.Uint32(b[crcAt:]) }

// Attributes returns the batch's flags.
func (b Batch) Attributes() int16 { return int16(binary.BigEndian.Uint16(b[attributesAt:])) }

// Codec returns the compression type of the records.
func (b Batch) Codec() Codec { return Codec(b.Attributes() & codecMask) }

// TimestampType returns the origin of the timestamps.
func (b Batch) TimestampType() TimestampType {
	if b.Attributes()&appendTimeBit != 0 {
		return LogAppendTime
	}
	return CreateTime
}

// Transactional reports whether the batch belongs to a transaction.
func (b Batch) Transactional() bool { return b.Attributes()&transactionalBit != 0 }

// Control reports whether the batch holds a control record.
func (b Batch) Control() bool { return b.Attributes()&controlBit != 0 }

// HasDeleteHorizon reports whether the header has a delete horizon instead of the base timestamp.
// The log cleaner sets it.
func (b Batch) HasDeleteHorizon() bool { return b.Attributes()&deleteHorizonBit != 0 }

// LastOffsetDelta returns the difference between the last offset and the base offset.
func (b Batch) LastOffsetDelta() int32 {
	return int32(binary.BigEndian.Uint32(b[lastOffsetDeltaAt:]))
}

// BaseTimestamp returns the timestamp to which the records' timestamp deltas are added.
func (b Batch) BaseTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[baseTimestampAt:])) }

// MaxTimestamp returns the largest timestamp of the records.
func (b Batch) MaxTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[maxTimestampAt:])) }

// ProducerID returns the idempotent producer's id, or NoProducerID.
func (b Batch) ProducerID() int64 { return int64(binary.BigEndian.Uint64(b[producerIDAt:])) }

// ProducerEpoch returns the producer's epoch.
func (b Batch) ProducerEpoch() int16 { return int16(binary.BigEndian.Uint16(b[producerEpochAt:])) }

// BaseSequence returns the sequence number of the first record, or NoSequence.
func (b Batch) BaseSequence() int32 { return int32(binary.BigEndian.Uint32(b[baseSequenceAt:])) }

// LastSequence returns the sequence number of the last record, or NoSequence.
func (b Batch) LastSequence() int32 {
	if base := b.BaseSequence(); base != NoSequence {
		return AddSequence(base, b.LastOffsetDelta())
	}
	return NoSequence
}

// Count returns the number of records according to the header.
func (b Batch) Count() int32 { return int32(binary.BigEndian.Uint32(b[recordCountAt:])) }

// Payload returns the records as stored, possibly compressed.
func (b Batch) Payload() []byte { return b[HeaderSize:] }

// SetBaseOffset sets the offset of the first record. The checksum does not cover it.
func (b Batch) SetBaseOffset(offset cluster.Offset) {
	binary.BigEndian.PutUint64(b[baseOffsetAt:], uint64(offset))
}

// SetLeaderEpoch sets the leader's epoch. The checksum does not cover it.
func (b Batch) SetLeaderEpoch(epoch cluster.LeaderEpoch) {
	binary.BigEndian.PutUint32(b[leaderEpochAt:], uint32(epoch))
}

// SetLogAppendTime sets the append time, which applies to all records, and renews the checksum.
func (b Batch) SetLogAppendTime(timestampMs int64) {
	binary.BigEndian.PutUint16(b[attributesAt:], uint16(b.Attributes()|appendTimeBit))
	b.SetMaxTimestamp(timestampMs)
}

// SetMaxTimestamp sets the largest timestamp of the records, and renews the checksum.
func (b Batch) SetMaxTimestamp(timestampMs int64) {
	binary.BigEndian.PutUint64(b[maxTimestampAt:], uint64(timestampMs))
	b.RenewCRC()
}

// SetProducer sets the producer's id, epoch and the first record's sequence number, and
// renews the checksum.
func (b Batch) SetProducer(id int64, epoch int16, baseSequence int32) {
	binary.BigEndian.PutUint64(b[producerIDAt:], uint64(id))
	binary.BigEndian.PutUint16(b[producerEpochAt:], uint16(epoch))
	binary.BigEndian.PutUint32(b[baseSequenceAt:], uint32(baseSequence))
	b.RenewCRC()
}

// RenewCRC computes the checksum again.
func (b Batch) RenewCRC() { binary.BigEndian.PutUint32(b[crcAt:], b.computeCRC()) }

func (b Batch) computeCRC() uint32 { return crc32.Checksum(b[attributesAt:], castagnoli) }

// AddSequence advances a sequence number, which wraps from 2^31-1 to 0.
func AddSequence(sequence, increment int32) int32 {
	if sequence > maxSequenceNumber-increment {
		return increment - (maxSequenceNumber - sequence) - 1
	}
	return sequence + increment
}

// SubtractSequence subtracts from a sequence number, which wraps from 0 to 2^31-1.
func SubtractSequence(sequence, decrement int32) int32 {
	if sequence < decrement {
		return maxSequenceNumber - (decrement - sequence) + 1
	}
	return sequence - decrement
}
