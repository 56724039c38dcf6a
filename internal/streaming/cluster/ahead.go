package cluster

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AheadTag is a tagged field of a partition in AlterPartition: PartitionState.AheadOf, as 32-bit integers in big-endian
// order. Without the field, the list is empty.
const AheadTag = 10030

// AppendIDs encodes a list in a tagged field.
func AppendIDs(value []byte, ids []BrokerID) []byte {
	for _, id := range ids {
		value = binary.BigEndian.AppendUint32(value, uint32(id))
	}
	return value
}

// DecodeIDs is the reverse of AppendIDs.
func DecodeIDs(value []byte) (ids []BrokerID) {
	for ; len(value) >= 4; value = value[4:] {
		ids = append(ids, BrokerID(binary.BigEndian.Uint32(value)))
	}
	return ids
}

// AheadOfAll reports whether a leader is ahead of its whole ISR. Neither a silence nor a broken link then moves the partition.
func AheadOfAll(leader BrokerID, isr, aheadOf []BrokerID) bool {
	return len(aheadOf) > 0 && !slices.ContainsFunc(isr, func(id BrokerID) bool { return id != leader && !slices.Contains(aheadOf, id) })
}

// DrainTimestamp is a timestamp of ListOffsets with which the controller prepares a planned election. For DrainLease, the
// leader takes no records with acks=1, and none with acks=all without idempotence. It answers OFFSET_NOT_AVAILABLE while
// a member of the ISR lacks some.
const (
	DrainTimestamp = -1010
	DrainLease     = 3 * time.Second
)

// CallOffTimestamp ends a drain before its lease does, because its election will not be held.
const CallOffTimestamp = -1012

// FlushTimestamp is a timestamp of ListOffsets with which the controller prepares the deletion of a replica. Any other
// replica answers it, when it has fsynced the records that it had.
const FlushTimestamp = -1013

// DrainID tells apart the drains of a partition, which can overlap.
type DrainID uint64

// NewDrainID returns the id of a controller's drain with a number.
func NewDrainID(controller ControllerEpoch, number uint32) DrainID {
	return DrainID(controller)<<32 | DrainID(number)
}

// Predates reports whether an earlier controller has asked for the drain.
func (id DrainID) Predates(controller ControllerEpoch) bool {
	return id != FinalDrain && ControllerEpoch(id>>32) < controller
}

// FinalDrain cannot be called off.
const FinalDrain DrainID = 0

// DrainTag is a tagged field of a ListOffsets request: the DrainID, in big-endian order.
const DrainTag = 10035

// AddTo sets DrainTag.
func (id DrainID) AddTo(tags *kmsg.Tags) {
	tags.Set(DrainTag, binary.BigEndian.AppendUint64(nil, uint64(id)))
}

// DrainIn reads DrainTag. Without it, the drain is final.
func DrainIn(tags *kmsg.Tags) DrainID {
	if value, _ := Tagged(tags, DrainTag); len(value) == 8 {
		return DrainID(binary.BigEndian.Uint64(value))
	}
	return FinalDrain
}

// SenderTag is a tagged field of a request that has no controller epoch of its own, and that the controller's broker
// sends on its behalf. It has that epoch, in four bytes.
const SenderTag = 10036

// AddTo sets SenderTag.
func (e ControllerEpoch) AddTo(tags *kmsg.Tags) {
	tags.Set(SenderTag, binary.BigEndian.AppendUint32(nil, uint32(e)))
}

// SenderIn reads SenderTag.
func SenderIn(tags *kmsg.Tags) (controller ControllerEpoch, found bool) {
	value, _ := Tagged(tags, SenderTag)
	if len(value) != 4 {
		return 0, false
	}
	return ControllerEpoch(binary.BigEndian.Uint32(value)), true
}
