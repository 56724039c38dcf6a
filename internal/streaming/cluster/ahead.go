package cluster

import (
	"encoding/binary"
	"slices"
	"time"
)

// AheadTag is a tagged field of a partition in AlterPartition: PartitionState.AheadOf, as 32-bit integers in big-endian
// order. Without the field, the list is empty.
const AheadTag = 10030

// EncodeAheadOf returns the value of AheadTag.
func EncodeAheadOf(followers []BrokerID) (value []byte) {
	for _, id := range followers {
		value = binary.BigEndian.AppendUint32(value, uint32(id))
	}
	return value
}

// DecodeAheadOf returns those of the replicas that a value of AheadTag names.
func DecodeAheadOf(value []byte, replicas []BrokerID) (followers []BrokerID) {
	for ; len(value) >= 4; value = value[4:] {
		if id := BrokerID(binary.BigEndian.Uint32(value)); slices.Contains(replicas, id) && !slices.Contains(followers, id) {
			followers = append(followers, id)
		}
	}
	return followers
}

// AheadOfAll reports whether a leader is ahead of its whole ISR. Neither a silence nor a broken link then moves the partition.
func AheadOfAll(leader BrokerID, isr, aheadOf []BrokerID) bool {
	return len(aheadOf) > 0 && !slices.ContainsFunc(isr, func(id BrokerID) bool { return id != leader && !slices.Contains(aheadOf, id) })
}

// DrainTimestamp is a timestamp of ListOffsets with which the controller prepares a planned election. For DrainLease, the
// leader takes no records with acks=1. It answers OFFSET_NOT_AVAILABLE while a member of the ISR lacks some.
const (
	DrainTimestamp = -1010
	DrainLease     = 3 * time.Second
)
