package messageset

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// uncompressedBytes of messages are collected before they are compressed.
const uncompressedBytes = 1 << 20

// Downgrade appends a batch's records to a message set of format magic (0 or 1), with their offsets
// and the batch's codec. What these formats do not have is left out: headers, producers, control
// records, and in format 0 timestamps. The client must support the codec; Zstandard came later, so
// the error is UNSUPPORTED_COMPRESSION_TYPE.
//
// Records before from are left out if the batch is not compressed. Some versions of librdkafka
// depend on it (RecordsUtil.downConvert).
//
// A batch's records may have at most limit bytes when they are decompressed, and as messages. They
// are not in memory all at the same time.
func Downgrade(set []byte, batch record.Batch, magic int8, from cluster.Offset, limit int) ([]byte, error) {
	codec := batch.Codec()
	switch {
	case batch.Control():
		return set, nil
	case codec > record.LZ4:
		return set, refuse(kerr.UnsupportedCompressionType, "format %d has no codec %s", magic, codec)
	}
	inner, sum := set, 0
	var compressor *record.Compressor
	if codec != record.None {
		inner, from = nil, 0
		var err error
		if compressor, err = codec.NewCompressor(nil, 0); err != nil {
			return set, err
		}
	}
	m := message{magic: magic}
	if magic > 0 && batch.TimestampType() == record.LogAppendTime {
		m.attributes = appendTimeBit
	}
	wrapper := m
	wrapper.timestamp = record.NoTimestamp
	first := cluster.NoOffset
	for r, err := range batch.Records(limit) {
		if err != nil {
			return set, err
		}
		if r.Offset < from {
			continue
		}
		if first == cluster.NoOffset {
			first = r.Offset
		}
		wrapper.offset, wrapper.timestamp = r.Offset, max(wrapper.timestamp, r.TimestampMs)
		m.offset, m.timestamp, m.key, m.value = r.Offset, r.TimestampMs, r.Key, r.Value
		if codec != record.None && magic > 0 {
			m.offset -= first
		}
		if sum += m.size(); sum > limit {
			return set, refuse(kerr.InvalidRecord, "the batch at offset %d has more than %d bytes in format %d", batch.BaseOffset(), limit, magic)
		}
		if compressor == nil || len(inner)+m.size() <= uncompressedBytes {
			inner = m.appendTo(inner)
			continue
		}
		if _, err := compressor.Write(inner); err != nil {
			return set, err
		}
		if err := m.writeTo(compressor); err != nil {
			return set, err
		}
		inner = inner[:0]
	}
	switch {
	case compressor == nil:
		return inner, nil
	case sum == 0:
		return set, nil
	}
	_, err := compressor.Write(inner)
	if err == nil {
		wrapper.value, err = compressor.Finish()
	}
	if err != nil {
		return set, err
	}
	if codec == record.LZ4 && magic == 0 {
		setFrameChecksum(wrapper.value, true)
	}
	wrapper.attributes |= int8(codec)
	return wrapper.appendTo(set), nil
}
