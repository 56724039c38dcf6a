package cluster

import "encoding/binary"

// LogTailTag is a tagged field of a partition in the answer to the controller's question where a log ends: an
// encoded LogTail. In the answer to a follower's question where a log starts, it has the epochs of the deleted records.
const LogTailTag = 10003

// LogStartTag is another tagged field of the answer to the controller: the log start offset in 64 bits, unless it is 0.
const LogStartTag = 10004

// OwnFolderTag is another, without a value. The log has lost its end, but not its folder.
const OwnFolderTag = 10013

// CleanStopTag is another, without a value. The broker's last process has flushed and closed the log.
const CleanStopTag = 10033

// EpochHistoryTag is a tagged field of an OffsetForLeaderEpoch request, without a value. The leader then also answers
// for epochs that ended before its log start. Without it, all of these seem to end at the log start, as in Kafka.
const EpochHistoryTag = 10008

// EncodeLogStart returns the value of LogStartTag.
func EncodeLogStart(start Offset) []byte { return binary.BigEndian.AppendUint64(nil, uint64(start)) }

// LogStartIn returns the log start offset among the tagged fields of an answer, or 0.
func LogStartIn(tags interface{ Each(func(uint32, []byte)) }) Offset {
	if value, _ := Tagged(tags, LogStartTag); len(value) == 8 {
		return Offset(binary.BigEndian.Uint64(value))
	}
	return 0
}

// LogTail describes a log from its last committed record on.
type LogTail struct {
	Committed Offset // the replica knows that the records below it are committed
	// Epochs has the leader epoch of the last committed record, if the log knows it, and the later ones.
	Epochs []EpochStart
}

// EpochStart is the first offset of a leader epoch in a log.
type EpochStart struct {
	Epoch LeaderEpoch
	Start Offset
}

// EpochAt returns the leader epoch of a record of the tail, or NoLeaderEpoch.
func (t LogTail) EpochAt(offset Offset) LeaderEpoch {
	epoch := NoLeaderEpoch
	for _, e := range t.Epochs {
		if e.Start <= offset {
			epoch = e.Epoch
		}
	}
	return epoch
}

// CommittedEpoch returns the leader epoch of the last committed record, or NoLeaderEpoch.
func (t LogTail) CommittedEpoch() LeaderEpoch { return t.EpochAt(t.Committed - 1) }

// Encode returns Committed, and then each epoch and its start, as numbers of 64 bits.
func (t LogTail) Encode() []byte {
	data := binary.BigEndian.AppendUint64(nil, uint64(t.Committed))
	for _, e := range t.Epochs {
		data = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(data, uint64(e.Epoch)), uint64(e.Start))
	}
	return data
}

// LogTailIn returns the tail among the tagged fields of an answer, or an empty one.
func LogTailIn(tags interface{ Each(func(uint32, []byte)) }) LogTail {
	value, _ := Tagged(tags, LogTailTag)
	return DecodeLogTail(value)
}

// DecodeLogTail returns a tail without committed records if data has another format.
func DecodeLogTail(data []byte) (t LogTail) {
	if len(data)%16 != 8 {
		return t
	}
	number := func(at int) int64 { return int64(binary.BigEndian.Uint64(data[at:])) }
	t.Committed = Offset(number(0))
	for at := 8; at < len(data); at += 16 {
		t.Epochs = append(t.Epochs, EpochStart{LeaderEpoch(number(at)), Offset(number(at + 8))})
	}
	return t
}
