package record

import (
	"encoding/binary"

	"understudy/internal/streaming/cluster"
)

// ControlType is the meaning of a control record.
type ControlType int16

const (
	Abort  ControlType = 0
	Commit ControlType = 1
)

// Marker is the content of the control record that ends a transaction. It is the only record of its
// batch.
//
//	key:   int16 version 0, int16 type
//	value: int16 version 0, int32 coordinatorEpoch
type Marker struct {
	Type             ControlType
	CoordinatorEpoch int32
}

const (
	controlKeySize   = 4
	markerValueSize  = 6
	controlReadLimit = 1 << 20 // a control record has a few bytes
)

// Marker returns the marker in a control batch. ok is false for other batches, whatever their keys are, and for types
// other than Abort and Commit. Logs in ZooKeeper mode do not have such types, but later versions may write them.
func (b Batch) Marker() (marker Marker, ok bool, err error) {
	if !b.Control() {
		return Marker{}, false, nil
	}
	for record, err := range b.Records(controlReadLimit) {
		if err != nil {
			return Marker{}, false, err
		}
		if len(record.Key) < controlKeySize {
			return Marker{}, false, invalid("control record's key has %d bytes", len(record.Key))
		}
		marker.Type = ControlType(binary.BigEndian.Uint16(record.Key[2:]))
		if marker.Type != Abort && marker.Type != Commit {
			return marker, false, nil
		}
		if len(record.Value) < markerValueSize {
			return Marker{}, false, invalid("transaction marker's value has %d bytes", len(record.Value))
		}
		marker.CoordinatorEpoch = int32(binary.BigEndian.Uint32(record.Value[2:]))
		return marker, true, nil
	}
	return Marker{}, false, nil // compacted away
}

// BuildMarker returns the control batch that ends a producer's transaction.
func BuildMarker(marker Marker, producerID int64, producerEpoch int16, leaderEpoch cluster.LeaderEpoch, timestampMs int64) Batch {
	options := DefaultOptions()
	options.LeaderEpoch = leaderEpoch
	options.ProducerID, options.ProducerEpoch = producerID, producerEpoch
	options.Transactional, options.Control = true, true
	key, value := marker.encode()
	builder := NewBuilder(options)
	builder.Append(timestampMs, key, value)
	return builder.mustBuild()
}

// GapProducerID is the producer of a marker that earlier versions wrote in a standby's failover, after offsets that they left
// out. It is far above the ids that producers get, and must not count as one.
const GapProducerID int64 = 1 << 48

// OnlyControl reports whether all of some batches are control batches.
func OnlyControl(batches []byte) bool {
	for batch, err := range All(batches) {
		if err != nil || !batch.Control() {
			return false
		}
	}
	return true
}

func (m Marker) encode() (key, value []byte) {
	return binary.BigEndian.AppendUint16([]byte{0, 0}, uint16(m.Type)), binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(m.CoordinatorEpoch))
}
