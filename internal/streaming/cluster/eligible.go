package cluster

import (
	"encoding/binary"
	"math"
	"time"
)

// KafkaSession is how long Kafka takes a silent broker for alive by default.
const KafkaSession = 18 * time.Second

// Eligible has the replicas that have left the ISR of a partition, and have every committed record even so: nothing is
// committed while the list is not empty (KIP-966, eligible leader replicas). controller/outside_isr.go has the rules.
type Eligible struct {
	Replicas []BrokerID
	// AsOf is the PartitionState.AsOf of the last state in which all of them were in sync.
	AsOf BrokerEpoch
	// MinEnd is the committed offset: a replica is elected only if its log goes that far. Only the leader knows it. If a
	// replica has to leave the ISR before the leader can be asked, as in Kafka, no log reaches it (NoOffset) until then.
	MinEnd Offset
	// Silent is set if all of them have left only for their silence. Producers then wait for them, as in Kafka.
	Silent bool
}

// Outlasted is the MinEnd of replicas that had gone silent before the rest of the ISR failed, so that no leader has named
// the committed offset. No log reaches it. controller/outlasted.go says when they are elected.
const Outlasted Offset = math.MaxInt64

// Any reports whether there is such a replica.
func (e Eligible) Any() bool { return len(e.Replicas) > 0 }

// DoubtEligible is for a controller that has read a state. If another controller has come between the one that wrote it and
// this one, that may have been Apache's. It leaves the znode as it is, but the leader has then ended the list, and may have
// acknowledged records that these replicas lack. So no log reaches MinEnd until the leader has named it again.
//
// Each controller of understudy writes the lists again when it begins, so that its successor finds no such gap.
func (s *PartitionState) DoubtEligible(reader ControllerEpoch) {
	if s.Eligible.Any() && s.Leader != NoBroker && s.ControllerEpoch+1 < reader {
		s.Eligible.MinEnd = NoOffset
	}
}

// EligibleTag is a tagged field of a partition in LeaderAndIsr and in the answer to AlterPartition: MinEnd in 64 bits,
// Silent in 8, and the replicas in 32 each. In an AlterPartition request it has the leader's MinEnd, or ends the list.
const EligibleTag = 10031

// Encode returns the value of EligibleTag.
func (e Eligible) Encode() []byte {
	data := append(binary.BigEndian.AppendUint64(nil, uint64(e.MinEnd)), 0)
	if e.Silent {
		data[8] = 1
	}
	return AppendIDs(data, e.Replicas)
}

// Tell adds EligibleTag to the tagged fields of a message to a leader, unless the list is empty.
func (e Eligible) Tell(tags interface{ Set(uint32, []byte) }) {
	if e.Any() {
		tags.Set(EligibleTag, e.Encode())
	}
}

// EligibleIn returns the value of EligibleTag among tagged fields.
func EligibleIn(tags interface{ Each(func(uint32, []byte)) }) (e Eligible, found bool) {
	data, _ := Tagged(tags, EligibleTag)
	if len(data) < 9 {
		return e, false
	}
	return Eligible{Replicas: DecodeIDs(data[9:]), MinEnd: Offset(binary.BigEndian.Uint64(data)), Silent: data[8] == 1}, true
}

// CommittedTag is a tagged field of a partition in LeaderAndIsr, without a value. The leader's answer then has it, too,
// with the MinEnd for a list that would begin now, in 64 bits.
const CommittedTag = 10034

// EncodeCommitted returns the value of CommittedTag in an answer.
func EncodeCommitted(end Offset) []byte { return binary.BigEndian.AppendUint64(nil, uint64(end)) }

// CommittedIn returns the value of CommittedTag among the tagged fields of an answer.
func CommittedIn(tags interface{ Each(func(uint32, []byte)) }) (end Offset, found bool) {
	if data, _ := Tagged(tags, CommittedTag); len(data) == 8 {
		return Offset(binary.BigEndian.Uint64(data)), true
	}
	return NoOffset, false
}
