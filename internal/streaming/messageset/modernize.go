package messageset

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// joinedBytes is the size from which Modernize begins a new batch. One for each message would take
// more room than the messages do.
const joinedBytes = 16 << 10

// Modernize appends a part of a log to dst, with batches instead of messages of formats 0 and 1.
// Offsets, timestamps and codecs stay the same. Messages have no leader epoch: the new batches get
// that of the batch before them, and at least the given one. A compressed message may contain at most
// limit bytes.
//
// rest is what Modernize has not appended: an incomplete batch or message at the end or, with an
// error, everything from the one that is wrong.
func Modernize(dst, log []byte, epoch cluster.LeaderEpoch, limit int) (out, rest []byte, err error) {
	for len(log) > 0 {
		var batch record.Batch
		if Holds(log) {
			batch, rest, err = modernizeFirst(log, epoch, limit)
		} else {
			batch, rest, err = record.Next(log)
		}
		if errors.Is(err, errIncomplete) || errors.Is(err, record.ErrIncomplete) {
			return dst, log, nil
		}
		if err != nil {
			return dst, log, err
		}
		epoch = max(epoch, batch.LeaderEpoch())
		dst, log = append(dst, batch...), rest
	}
	return dst, nil, nil
}

// modernizeFirst makes a batch of the first message and, if that is not compressed, of those after it
// that can share the batch.
func modernizeFirst(log []byte, epoch cluster.LeaderEpoch, limit int) (batch record.Batch, rest []byte, err error) {
	first, rest, err := next(log)
	if err != nil {
		return nil, nil, err
	}
	options := record.DefaultOptions()
	options.LeaderEpoch, options.Codec = epoch, first.codec()
	if first.appendTime() {
		options.TimestampType = record.LogAppendTime
	}
	builder := record.NewBuilder(options)
	last := first
	if options.Codec == record.None {
		builder.Append(first.timestamp, first.key, first.value)
		for builder.Size() < joinedBytes {
			m, after, err := next(rest)
			if err != nil || !m.joins(&first, last.offset) {
				break // an error is found again when the message is the first one
			}
			builder.AppendAt(int32(m.offset-first.offset), m.timestamp, m.key, m.value)
			last, rest = m, after
		}
	} else if err := first.unpack(limit, builder); err != nil {
		return nil, nil, err
	}
	if batch, err = builder.Build(); err != nil {
		return nil, nil, err
	}
	batch.SetBaseOffset(last.offset - cluster.Offset(batch.LastOffsetDelta()))
	return batch, rest, nil
}

// joins reports whether a message can be in the same batch as first. last is the offset of the
// message before it. An append time applies to a whole batch.
func (m *message) joins(first *message, last cluster.Offset) bool {
	return m.magic == first.magic && m.attributes == first.attributes && (!m.appendTime() || m.timestamp == first.timestamp) &&
		m.offset > last && m.offset-first.offset <= math.MaxInt32
}

// unpack appends the messages in a compressed one to a batch.
func (m *message) unpack(limit int, builder *record.Builder) error {
	first, last := cluster.NoOffset, cluster.NoOffset
	for inner, err := range m.content(limit) {
		if err != nil {
			return err
		}
		if first == cluster.NoOffset {
			first = inner.offset
		}
		if inner.offset <= last || inner.offset-first > math.MaxInt32 {
			return refuse(kerr.InvalidRecord, "offset %d follows %d in the compressed message at offset %d", inner.offset, last, m.offset)
		}
		timestamp := inner.timestamp
		if m.appendTime() {
			timestamp = m.timestamp
		}
		builder.AppendAt(int32(inner.offset-first), timestamp, inner.key, inner.value)
		last = inner.offset
	}
	if first == cluster.NoOffset {
		return refuse(kerr.InvalidRecord, "the compressed message at offset %d contains no messages", m.offset)
	}
	return nil
}

// TrimFirst returns batches without the records of the first one that are below an offset. It returns them as they are
// unless that batch has the offset in its middle, and is of the kind that Modernize joins.
func TrimFirst(batches []byte, from cluster.Offset, limit int) ([]byte, error) {
	first, rest, err := record.Next(batches)
	if err != nil || first.BaseOffset() >= from || first.LastOffset() < from || first.Codec() != record.None || first.ProducerID() >= 0 {
		return batches, err
	}
	options := record.DefaultOptions()
	options.LeaderEpoch, options.TimestampType = first.LeaderEpoch(), first.TimestampType()
	builder := record.NewBuilder(options)
	for r, err := range first.Records(limit) {
		if err != nil {
			return nil, err
		}
		if r.Offset >= from {
			builder.AppendAt(int32(r.Offset-from), r.TimestampMs, r.Key, r.Value)
		}
	}
	if builder.Count() == 0 { // compaction has removed them
		return rest, nil
	}
	trimmed, err := builder.Build()
	if err != nil {
		return nil, err
	}
	trimmed.SetBaseOffset(from)
	return append(trimmed, rest...), nil
}
