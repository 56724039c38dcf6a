package lifecycle

import (
	"encoding/binary"
	"hash/fnv"

	"understudy/internal/streaming/cluster"
)

// ReceiptsHeader is the header of a Complete record that has the transaction's Receipts. Apache's brokers ignore it.
const ReceiptsHeader = "markers"

// Receipts say where leaders have written the markers of a transaction. A producer's epoch can have many transactions, so
// nothing else tells which of them a partition's records belong to. Each receipt is a Place:
//
//	uint64 stream, int32 leader epoch, int64 offset
//
// Any may be missing: Apache's leaders give none.
type Receipts []byte

const receiptBytes = 8 + 4 + 8

// Place is the position of a producer's batch. A log that loses its end uses the offsets again, in a later leader epoch.
type Place struct {
	Stream      uint64              `json:"stream"`       // see StreamOf
	LeaderEpoch cluster.LeaderEpoch `json:"leader_epoch"` // negative: not known
	Offset      cluster.Offset      `json:"offset"`
}

// StreamOf identifies the batches of one producer in one partition, by FNV-1a. A topic that is created again has others.
func StreamOf(producerID int64, tp cluster.TopicPartition, topic cluster.TopicID) uint64 {
	name := binary.BigEndian.AppendUint64(topic[:], uint64(producerID))
	name = binary.BigEndian.AppendUint32(name, uint32(tp.Partition))
	hash := fnv.New64a()
	hash.Write(append(name, tp.Topic...))
	return hash.Sum64()
}

// follows reports whether p was written after another batch of its stream.
func (p Place) follows(other Place) bool {
	return p.LeaderEpoch >= other.LeaderEpoch && p.Offset > other.Offset
}

// With appends the receipt for a marker.
func (r Receipts) With(marker Place) Receipts {
	r = binary.BigEndian.AppendUint64(r, marker.Stream)
	r = binary.BigEndian.AppendUint32(r, uint32(marker.LeaderEpoch))
	return binary.BigEndian.AppendUint64(r, uint64(marker.Offset))
}

func (r Receipts) find(stream uint64) (marker Place, found bool) {
	for ; len(r) >= receiptBytes; r = r[receiptBytes:] {
		if binary.BigEndian.Uint64(r) == stream {
			return Place{stream, cluster.LeaderEpoch(binary.BigEndian.Uint32(r[8:])), cluster.Offset(binary.BigEndian.Uint64(r[12:]))}, true
		}
	}
	return Place{}, false
}
