package feed

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
)

// Cache keeps a snapshot of each shard, so that a start reads only the end of the topic. It may lose or damage them. A
// snapshot has the offset and the epoch of its last event, so the first fetch shows whether the topic still agrees with it.
type Cache interface {
	Load(shard int) []byte
	Save(shard int, snapshot []byte)
}

const (
	snapshotVersion = 1
	snapshotEvery   = 10_000 // events
)

func (f *Feed) keepSnapshots(ctx context.Context) {
	for background.Sleep(ctx, f.Runner, 5*time.Second) {
		f.saveSnapshots()
	}
}

// saveSnapshots has one caller at a time.
func (f *Feed) saveSnapshots() {
	f.mu.RLock()
	id, shards := f.topicID, f.shards
	f.mu.RUnlock()
	for i, s := range shards {
		var snapshot []byte
		f.mu.RLock()
		if s.next-s.saved >= snapshotEvery && s.failure == nil {
			snapshot, s.saved = s.snapshot(id), s.next
		}
		f.mu.RUnlock()
		if snapshot != nil {
			f.Cache.Save(i, snapshot)
		}
	}
}

// snapshot encodes a shard with the types of Kafka's protocol:
//
//	version, the topic's id, next, lastEpoch, [dropped topic id, partition], events as bytes, CRC-32 of all that
func (s *shard) snapshot(id cluster.TopicID) []byte {
	b := kbin.AppendUuid([]byte{snapshotVersion}, id)
	b = kbin.AppendInt32(kbin.AppendInt64(b, int64(s.next)), int32(s.lastEpoch))
	b = kbin.AppendArrayLen(b, len(s.dropped))
	for k := range s.dropped {
		b = kbin.AppendInt32(kbin.AppendUuid(b, k.topic), k.partition)
	}
	for _, copies := range s.copies {
		for _, event := range copies.Summary() {
			b = kbin.AppendBytes(b, event.Encode())
		}
	}
	return kbin.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// MayBeSnapshot reports whether the events in the beginning of a file have possible sizes.
func MayBeSnapshot(beginning []byte, _ int64) bool {
	const (
		headerBytes   = 1 + 16 + 8 + 4
		droppedBytes  = 16 + 4
		eventBytesMax = 1 << 20
	)
	r := kbin.Reader{Src: beginning}
	if header := r.Span(headerBytes); !r.Ok() || header[0] != snapshotVersion {
		return false
	}
	for r.Span(int(r.Uint32()) * droppedBytes); len(r.Src) > 2*crc32.Size; { // the last four bytes can be the checksum
		size := r.Uint32()
		if size == 0 || size > eventBytesMax {
			return false
		}
		r.Span(int(size))
	}
	return true
}

// decodeSnapshot returns an empty shard unless the snapshot is whole, and of the topic with this id.
func decodeSnapshot(id cluster.TopicID, data []byte) *shard {
	size := len(data) - crc32.Size
	if size < 0 || binary.BigEndian.Uint32(data[size:]) != crc32.ChecksumIEEE(data[:size]) {
		return newShard(0)
	}
	r := kbin.Reader{Src: data[:size]}
	if r.Int8() != snapshotVersion || r.Uuid() != id {
		return newShard(0)
	}
	s := newShard(cluster.Offset(r.Int64()))
	s.lastEpoch, s.saved = cluster.LeaderEpoch(r.Int32()), s.next
	for range r.ArrayLen() {
		s.dropped[key{r.Uuid(), r.Int32()}] = true
	}
	for len(r.Src) > 0 {
		if s.applyEvent(r.Bytes()) != nil {
			return newShard(0)
		}
	}
	return s
}
