package cluster

import "encoding/binary"

// LossesTimestamp is a timestamp of ListOffsets with which a repair asks any replica which records it has given up. The
// answer has them in LossesTag, and Repairs.Rewrites as its offset.
const (
	LossesTimestamp = -1002
	LossesTag       = 10025
)

// Loss has the offsets of a missing segment that no running replica could return.
type Loss struct{ From, Next Offset }

// Repairs is what repairs have done to a replica. Two reads of it fit together only if this stays the same.
type Repairs struct {
	Losses   []Loss
	Rewrites int64 // how often segments were replaced by copies since the log was opened
}

// EncodeLosses returns the value of LossesTag: both offsets of each loss, in 64 bits.
func EncodeLosses(losses []Loss) (data []byte) {
	for _, loss := range losses {
		data = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(data, uint64(loss.From)), uint64(loss.Next))
	}
	return data
}

// LossesIn returns the losses among the tagged fields of an answer.
func LossesIn(tags interface{ Each(func(uint32, []byte)) }) (losses []Loss) {
	for data, _ := Tagged(tags, LossesTag); len(data) >= 16; data = data[16:] {
		losses = append(losses, Loss{Offset(binary.BigEndian.Uint64(data)), Offset(binary.BigEndian.Uint64(data[8:]))})
	}
	return losses
}
