package kafka

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/messageset"
	"understudy/internal/streaming/record"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// batchView is a decoded batch. The bytes after the last whole batch of an answer become one with
// BaseOffset -1.
type batchView struct {
	BaseOffset           int64
	Length               int32
	PartitionLeaderEpoch int32
	Magic                int8
	CRCHolds             bool
	Attributes           int16
	LastOffsetDelta      int32
	FirstTimestamp       int64
	MaxTimestamp         int64
	ProducerID           int64
	ProducerEpoch        int16
	BaseSequence         int32
	Count                int32
	Payload              []byte
}

func batches(records []byte) []batchView {
	var out []batchView
	for len(records) >= record.HeaderSize {
		var batch kmsg.RecordBatch
		size := 12 + int(int32(binary.BigEndian.Uint32(records[8:])))
		if size < record.HeaderSize || size > len(records) {
			break
		}
		if batch.ReadFrom(records[:size]) != nil {
			break
		}
		out = append(out, batchView{
			BaseOffset: batch.FirstOffset, Length: batch.Length, PartitionLeaderEpoch: batch.PartitionLeaderEpoch, Magic: batch.Magic,
			CRCHolds:   crc32.Checksum(records[21:size], castagnoli) == uint32(batch.CRC),
			Attributes: batch.Attributes, LastOffsetDelta: batch.LastOffsetDelta, FirstTimestamp: batch.FirstTimestamp, MaxTimestamp: batch.MaxTimestamp,
			ProducerID: batch.ProducerID, ProducerEpoch: batch.ProducerEpoch, BaseSequence: batch.FirstSequence, Count: batch.NumRecords, Payload: batch.Records,
		})
		records = records[size:]
	}
	if len(records) > 0 {
		out = append(out, batchView{BaseOffset: -1, Payload: records})
	}
	return out
}

// endsWithPart reports whether records are whole batches up to a length and then less than one.
func endsWithPart(records []byte, length int) bool {
	at := 0
	for at < length && len(records)-at >= 12 {
		at += 12 + int(int32(binary.BigEndian.Uint32(records[at+8:])))
	}
	if at != length {
		return false
	}
	rest := records[at:]
	return len(rest) < 12 || 12+int(int32(binary.BigEndian.Uint32(rest[8:]))) > len(rest)
}

// batch compares two batches; the payload of one that the broker stamped may differ in times.
func (c *comparison) batch(path string, a, b *batchView) {
	payloads := bytes.Equal(a.Payload, b.Payload)
	left, right := *a, *b
	left.Payload, right.Payload = nil, nil
	if left.ProducerID > 0 && right.ProducerID > 0 && c.bindings.bind(producerID, left.ProducerID, right.ProducerID) {
		right.ProducerID = left.ProducerID
	}
	const logAppendTime = 1 << 3
	if apart := left.MaxTimestamp - right.MaxTimestamp; left.Attributes&logAppendTime != 0 && max(apart, -apart) < 60_000 {
		right.MaxTimestamp, right.FirstTimestamp = left.MaxTimestamp, left.FirstTimestamp
	}
	if own := time.Now().Add(-time.Hour).UnixMilli(); left.FirstTimestamp > own && right.FirstTimestamp > own {
		// The coordinator's own: its records hold times and member ids.
		payloads = len(left.Payload) == len(right.Payload)
		right.FirstTimestamp, right.MaxTimestamp = left.FirstTimestamp, left.MaxTimestamp
		right.BaseSequence = left.BaseSequence // 0 in Apache's for commits, where there is no producer
	}
	if show(left) != show(right) || !payloads {
		c.differ(path, *a, *b)
	}
}

// messages describes the whole messages of a message set, which old versions of Fetch return. What
// they compress to depends on the program.
func messages(set []byte) (found []string) {
	const most = 4 << 20
	for len(set) >= record.LengthOverhead {
		size := record.LengthOverhead + int(binary.BigEndian.Uint32(set[8:]))
		if size > len(set) {
			break
		}
		text := fmt.Sprintf("offset %d, format %d, attributes %#x", binary.BigEndian.Uint64(set), set[16], set[17])
		batch, err := messageset.Upgrade(bytes.Clone(set[:size]), most, most)
		if err != nil {
			return append(found, fmt.Sprintf("%s: %v", text, err))
		}
		for r, err := range batch.Records(most) {
			text += fmt.Sprintf("; at %d %q (%t) = %q (%t) %v", r.TimestampMs, r.Key, r.Key == nil, r.Value, r.Value == nil, err)
		}
		found, set = append(found, text), set[size:]
	}
	return found
}

// messages compares message sets. One that compresses better can have more messages, but both have
// the first one.
func (c *comparison) messages(path string, a, b []string) {
	if common := min(len(a), len(b)); common == 0 || !slices.Equal(a[:common], b[:common]) {
		c.differ(path, a, b)
	}
	c.uneven = c.uneven || slices.ContainsFunc(a, compressedMessage.MatchString)
}

var compressedMessage = regexp.MustCompile(`^offset \d+, format \d, attributes 0x[^08]`)

// batchSpec is a batch to be produced, right or wrong.
type batchSpec struct {
	count         int
	valueBytes    int
	codec         record.Codec
	producerID    int64
	epoch         int16
	sequence      int32
	firstTime     int64
	transactional bool
	control       bool
	appendTime    bool
	nullKeys      bool
	spoil         func(batch []byte) []byte // after the checksum
	edit          func(batch []byte)        // before the checksum
}

func (s batchSpec) build() []byte {
	options := record.DefaultOptions()
	options.Codec, options.Transactional, options.Control = s.codec, s.transactional, s.control
	options.ProducerID, options.ProducerEpoch, options.BaseSequence = s.producerID, s.epoch, s.sequence
	if s.appendTime {
		options.TimestampType = record.LogAppendTime
	}
	builder := record.NewBuilder(options)
	for i := range s.count {
		key := []byte{'k', byte('0' + i%10)}
		if s.nullKeys {
			key = nil
		}
		builder.Append(s.firstTime+int64(i), key, bytes.Repeat([]byte{byte('a' + i%26)}, s.valueBytes), record.Header{Key: "h", Value: []byte("v")})
	}
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	out := []byte(batch)
	if s.edit != nil {
		s.edit(out)
		resum(out)
	}
	if s.spoil != nil {
		out = s.spoil(out)
	}
	return out
}

func resum(batch []byte) {
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], castagnoli))
}

// translateBatches replaces the producer ids of sound batches.
func (b *bindings) translateBatches(records []byte) []byte {
	records = bytes.Clone(records)
	for rest := records; len(rest) >= record.HeaderSize && rest[16] == 2; {
		size := 12 + int(int32(binary.BigEndian.Uint32(rest[8:])))
		if size < record.HeaderSize || size > len(rest) {
			break
		}
		batch := rest[:size]
		sound := crc32.Checksum(batch[21:], castagnoli) == binary.BigEndian.Uint32(batch[17:])
		id := int64(binary.BigEndian.Uint64(batch[43:]))
		if known, found := b.forward[producerID][show(id)]; found {
			binary.BigEndian.PutUint64(batch[43:], uint64(known.(int64)))
			if sound {
				resum(batch)
			}
		}
		rest = rest[size:]
	}
	return records
}
