package record

import (
	"encoding/binary"
	"math"

	"understudy/internal/streaming/cluster"
)

// NoHorizon makes Clean set no delete horizon.
const NoHorizon int64 = math.MinInt64

// Clean returns the batch with the records that keep accepts, for log compaction. Offsets, sequence
// numbers and the range of offsets in the header stay the same. So the batch may have gaps, or no
// records at all.
//
// If a tombstone or a control record remains, consumers must have time to read it. The batch then
// carries the time at which the cleaner may remove these records. Clean sets this delete horizon to
// horizonMs, unless the batch already has one. A batch that does not change is returned itself.
// keep may be called twice for a record, and must return the same.
func (b Batch) Clean(limit int, keep func(Record) bool, horizonMs int64) (Batch, error) {
	var kept []Record // the first ones, up to inflatedUsual
	count, bytes, temporary := 0, 0, false
	for record, err := range b.Records(limit) {
		if err != nil {
			return nil, err
		}
		if !keep(record) {
			continue
		}
		count++
		temporary = temporary || record.Value == nil || b.Control()
		if bytes += record.bytes(); bytes <= inflatedUsual {
			kept = append(kept, record)
		}
	}
	setHorizon := temporary && !b.HasDeleteHorizon() && horizonMs != NoHorizon
	if count == int(b.Count()) && !setHorizon {
		return b, nil
	}
	if count == 0 {
		return b.emptied(), nil
	}
	builder := NewBuilder(BuilderOptions{
		BaseOffset: b.BaseOffset(), LeaderEpoch: b.LeaderEpoch(), Codec: b.Codec(), TimestampType: b.TimestampType(),
		ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence(),
		Transactional: b.Transactional(), Control: b.Control(),
	})
	switch {
	case setHorizon:
		builder.setDeleteHorizon(horizonMs)
	case b.HasDeleteHorizon():
		builder.setDeleteHorizon(b.BaseTimestamp())
	}
	add := func(record Record) { builder.add(int32(record.Offset-b.BaseOffset()), &record) }
	if len(kept) == count {
		for _, record := range kept {
			add(record)
		}
	} else {
		for record, err := range b.Records(limit) { // again, rather than keep them all
			if err != nil {
				return nil, err
			}
			if keep(record) {
				add(record)
			}
		}
	}
	builder.lastDelta = b.LastOffsetDelta()
	return builder.Build()
}

// bytes is the memory of a record, about.
func (r *Record) bytes() int {
	return 120 + len(r.Key) + len(r.Value) + len(r.Headers.encoded)
}

// DeleteHorizon returns the time from which the cleaner may remove the batch's tombstones or its
// control record. ok is false if no cleaner has set it. A negative one is a sum that has overflowed:
// delete.retention.ms was meant to be for ever.
func (b Batch) DeleteHorizon() (timeMs int64, ok bool) {
	if b.BaseTimestamp() < 0 {
		return math.MaxInt64, b.HasDeleteHorizon()
	}
	return b.BaseTimestamp(), b.HasDeleteHorizon()
}

// emptied returns the batch without its records. The header keeps the range of offsets and sequence
// numbers.
func (b Batch) emptied() Batch {
	out := append(Batch(nil), b[:HeaderSize]...)
	binary.BigEndian.PutUint32(out[batchLengthAt:], HeaderSize-LengthOverhead)
	binary.BigEndian.PutUint16(out[attributesAt:], uint16(b.Attributes()&^(codecMask|deleteHorizonBit)))
	binary.BigEndian.PutUint64(out[baseTimestampAt:], ^uint64(0)) // NoTimestamp
	binary.BigEndian.PutUint32(out[recordCountAt:], 0)
	out.RenewCRC()
	return out
}

// Placeholder returns a batch without records that occupies one offset of a log.
func Placeholder(offset cluster.Offset, epoch cluster.LeaderEpoch) Batch {
	options := DefaultOptions()
	options.BaseOffset, options.LeaderEpoch = offset, epoch
	builder := NewBuilder(options)
	builder.baseTimestamp = NoTimestamp
	return builder.mustBuild()
}

// Bridge returns a batch that leads a consumer from one offset to another if there are no records
// between them. All client libraries that are known to us get past it, although some cannot handle
// a batch without records: they start again at offset 1, or fetch it forever. So it has one record,
// which all of them skip. The record is at the offset before from, and a control record, because
// librdkafka takes other batches without new records for a sign of a limit that is too small.
func Bridge(from, to cluster.Offset, epoch cluster.LeaderEpoch) Batch {
	options := DefaultOptions()
	options.BaseOffset, options.LeaderEpoch, options.Control = max(from-1, 0), epoch, true
	builder := NewBuilder(options)
	if from > 0 {
		key, value := Marker{Type: Commit}.encode()
		builder.Append(NoTimestamp, key, value)
	}
	builder.lastDelta = int32(min(to-1-options.BaseOffset, math.MaxInt32))
	return builder.mustBuild()
}

// setDeleteHorizon replaces the base timestamp with a delete horizon. Call it before the first
// record is added, because timestamps are stored as deltas to it.
func (b *Builder) setDeleteHorizon(timeMs int64) { b.baseTimestamp, b.hasDeleteHorizon = timeMs, true }
