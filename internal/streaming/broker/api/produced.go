package api

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/replication"
)

// produced is what the frames say about one partition's records in a produce request. The log checks
// their content.
type produced struct {
	whole []byte       // without an incomplete batch at the end, which Kafka ignores
	first []byte       // the first batch or message; nil if there is none
	batch record.Batch // first, if it has format 2 and a whole header
	// corruptNext reports that an invalid frame follows the whole batches.
	corruptNext bool
}

// magicAt is where all formats have their number.
const magicAt = 16

// cutProduced returns an error if the first frame is invalid.
func cutProduced(records []byte) (produced, error) {
	first, rest, err := cutBatch(records)
	if first == nil {
		return produced{whole: records}, err
	}
	for {
		batch, after, err := cutBatch(rest)
		if batch == nil {
			p := produced{whole: records[:len(records)-len(rest)], first: first, corruptNext: err != nil}
			if len(first) >= record.HeaderSize && first[magicAt] == record.CurrentMagic {
				p.batch = first
			}
			return p, nil
		}
		rest = after
	}
}

// check refuses what a version does not allow. From version 3 on, the records must be one batch of
// format 2 (ProduceRequest.validateRecords). Before, there may be several batches.
func (p *produced) check(version int16) error {
	var broken string
	switch {
	case version < 3:
	case p.first == nil:
		broken = "must have at least one record batch per partition"
	case p.first[magicAt] != record.CurrentMagic:
		broken = "are only allowed to contain record batches with magic version 2"
	case version < 7 && record.Batch(p.first).Codec() == record.Zstd: // the smallest frame has the attributes
		return refusal.New(kerr.UnsupportedCompressionType,
			"Produce requests with version %d are not allowed to use ZStandard compression", version)
	case len(p.whole) > len(p.first):
		broken = "are only allowed to contain exactly one record batch per partition"
	}
	if broken != "" {
		return refusal.New(kerr.InvalidRecord, "Produce requests with version %d %s", version, broken)
	}
	if p.corruptNext {
		return kerr.CorruptMessage
	}
	return nil
}

// cutBatch returns the first batch and the bytes after it. It reads only the frame. The batch is
// nil if it is incomplete (ByteBufferLogInputStream).
func cutBatch(records []byte) (batch, rest []byte, err error) {
	const leastOverhead = 14 // of a message of format 0
	if len(records) < record.LengthOverhead {
		return nil, nil, nil
	}
	size := int32(binary.BigEndian.Uint32(records[record.LengthOverhead-4:]))
	switch {
	case size < leastOverhead:
		return nil, nil, refusal.New(kerr.CorruptMessage, "Record size %d is less than the minimum record overhead (%d)", size, leastOverhead)
	case len(records) <= magicAt:
		return nil, nil, nil
	case records[magicAt] > record.CurrentMagic:
		return nil, nil, refusal.New(kerr.CorruptMessage, "Invalid magic found in record: %d", int8(records[magicAt]))
	case int64(size) > int64(len(records)-record.LengthOverhead):
		return nil, nil, nil
	}
	end := record.LengthOverhead + int(size)
	return records[:end], records[end:], nil
}

// part returns the records as the part of an append that goes to a partition.
func (p *produced) part(tp cluster.TopicPartition) replication.AppendPart {
	part := replication.AppendPart{TP: tp, Records: p.whole}
	if p.batch != nil && (p.batch.ProducerID() >= 0 || p.batch.Transactional()) {
		part.Sequenced = p.batch
	}
	return part
}
