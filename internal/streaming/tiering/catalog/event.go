package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"understudy/internal/streaming/cluster"
)

// Partition names a partition of a tiered topic.
type Partition struct {
	Topic   string
	TopicID cluster.TopicID
	Index   int32
}

// MetadataPartition returns which of the count partitions of __remote_log_metadata has the events of p
// (RemoteLogMetadataTopicPartitioner).
func (p Partition) MetadataPartition(count int) int32 {
	word := func(i int) uint32 { return binary.BigEndian.Uint32(p.TopicID[4*i:]) }
	hash := uint32(1) // Java's Objects.hash
	for _, part := range []uint32{word(2) ^ word(3), word(0) ^ word(1), uint32(p.Index)} {
		hash = 31*hash + part
	}
	return int32(murmur2([4]byte(binary.BigEndian.AppendUint32(nil, hash)))&math.MaxInt32) % int32(count)
}

// murmur2 is Kafka's hash of a key, for a key of one word.
func murmur2(key [4]byte) uint32 {
	const seed, factor = 0x9747b28c, 0x5bd1e995
	k := binary.LittleEndian.Uint32(key[:]) * factor
	h := seed ^ uint32(len(key))
	h = h*factor ^ (k^k>>24)*factor
	h = (h ^ h>>13) * factor
	return h ^ h>>15
}

// SegmentID names one attempt to copy a segment.
type SegmentID [16]byte

// String is Kafka's text form of a UUID.
func (id SegmentID) String() string { return cluster.TopicID(id).String() }

// Epoch is a leader epoch with its first offset in a segment.
type Epoch struct {
	Epoch       int32
	StartOffset int64
}

// EpochsOf converts the epochs of a log.
func EpochsOf(starts []cluster.EpochStart) (epochs []Epoch) {
	for _, e := range starts {
		epochs = append(epochs, Epoch{int32(e.Epoch), int64(e.Start)})
	}
	return epochs
}

// Segment describes the copy of a segment.
type Segment struct {
	Partition    Partition
	ID           SegmentID
	First, Last  int64 // offsets, both inclusive
	MaxTimestamp int64
	Time         int64   // of the event, in milliseconds since 1970
	Broker       int32   // the author of the event
	Size         int32   // of the log, before compression and encryption
	Epochs       []Epoch // ascending
	Custom       []byte  // belongs to the archive; may be nil
}

// State is how far the life of a copy has come.
type State int8

const (
	CopyStarted State = iota
	CopyFinished
	DeletionStarted
	DeletionFinished
)

// Kind is the type of an event. It decides which fields of the event's Segment count.
type Kind int8

const (
	Added            Kind = iota // all
	Updated                      // Partition, ID, Broker, Time and Custom
	PartitionDeleted             // Partition, Broker and Time; its states are 0 marked, 1 started, 2 finished
)

// Event is the value of a record in __remote_log_metadata.
type Event struct {
	Kind    Kind
	Segment Segment
	State   State
}

const (
	frameVersion = 1
	eventVersion = 0
	noTags       = 0
)

// Encode returns the event in Kafka's flexible encoding. Each pair of braces ends with tagged fields.
//
//	all               1, kind, 0 (unsigned varints)
//	partition         {topic, topic id, index}
//	Added             {{partition, id}, first, last, broker, max timestamp, time, [{epoch, offset}], size, custom, state}
//	Updated           {{partition, id}, broker, time, custom, state}
//	PartitionDeleted  {partition, broker, time, state}
func (e Event) Encode() []byte {
	s := e.Segment
	b := kbin.AppendCompactString([]byte{frameVersion, byte(e.Kind), eventVersion}, s.Partition.Topic)
	b = append(kbin.AppendInt32(kbin.AppendUuid(b, s.Partition.TopicID), s.Partition.Index), noTags)
	if e.Kind != PartitionDeleted {
		b = append(kbin.AppendUuid(b, s.ID), noTags)
	}
	if e.Kind == Added {
		b = kbin.AppendInt32(kbin.AppendInt64(kbin.AppendInt64(b, s.First), s.Last), s.Broker)
		b = kbin.AppendInt64(kbin.AppendInt64(b, s.MaxTimestamp), s.Time)
		b = kbin.AppendCompactArrayLen(b, len(s.Epochs))
		for _, epoch := range s.Epochs {
			b = append(kbin.AppendInt64(kbin.AppendInt32(b, epoch.Epoch), epoch.StartOffset), noTags)
		}
		b = kbin.AppendInt32(b, s.Size)
	} else {
		b = kbin.AppendInt64(kbin.AppendInt32(b, s.Broker), s.Time)
	}
	if e.Kind != PartitionDeleted {
		b = kbin.AppendCompactNullableBytes(b, s.Custom)
	}
	return append(b, byte(e.State), noTags)
}

// DecodeEvent reads what Encode or Apache's broker wrote. The result shares no memory with value.
func DecodeEvent(value []byte) (Event, error) {
	r := &kbin.Reader{Src: value}
	frame, kind, version := r.Uvarint(), r.Uvarint(), r.Uvarint()
	if frame != frameVersion || kind > uint32(PartitionDeleted) || version != eventVersion {
		return Event{}, fmt.Errorf("remote log metadata of frame %d, type %d and version %d is unknown", frame, kind, version)
	}
	e := Event{Kind: Kind(kind)}
	s := &e.Segment
	s.Partition = Partition{r.CompactString(), r.Uuid(), r.Int32()}
	skipTags(r)
	if e.Kind != PartitionDeleted {
		s.ID = r.Uuid()
		skipTags(r)
	}
	if e.Kind == Added {
		s.First, s.Last, s.Broker, s.MaxTimestamp, s.Time = r.Int64(), r.Int64(), r.Int32(), r.Int64(), r.Int64()
		for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
			s.Epochs = append(s.Epochs, Epoch{r.Int32(), r.Int64()})
			skipTags(r)
		}
		slices.SortStableFunc(s.Epochs, func(a, b Epoch) int { return cmp.Compare(a.Epoch, b.Epoch) })
		s.Size = r.Int32()
	} else {
		s.Broker, s.Time = r.Int32(), r.Int64()
	}
	if e.Kind != PartitionDeleted {
		s.Custom = bytes.Clone(r.CompactNullableBytes())
	}
	e.State = State(r.Int8())
	skipTags(r)
	switch {
	case !r.Ok() || len(r.Src) > 0:
		return Event{}, errors.New("remote log metadata has the wrong length")
	case e.State < CopyStarted || e.State > DeletionFinished:
		return Event{}, fmt.Errorf("remote log metadata has the unknown state %d", e.State)
	case e.Kind == Added && (s.First < 0 || s.Last < s.First || s.Size < 0 || len(s.Epochs) == 0):
		return Event{}, fmt.Errorf("remote segment %s is impossible: offsets %d to %d, %d bytes, %d leader epochs", s.ID, s.First, s.Last, s.Size, len(s.Epochs))
	}
	return e, nil
}

// PartitionIn returns the partition of an encoded event, without its name. It is much faster than DecodeEvent.
func PartitionIn(value []byte) (p Partition, ok bool) {
	r := kbin.Reader{Src: value}
	frame, kind, version := r.Uvarint(), r.Uvarint(), r.Uvarint()
	r.CompactBytes()
	p.TopicID, p.Index = r.Uuid(), r.Int32()
	return p, r.Ok() && frame == frameVersion && kind <= uint32(PartitionDeleted) && version == eventVersion
}

func skipTags(r *kbin.Reader) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		r.Uvarint()
		r.Span(int(r.Uvarint()))
	}
}
