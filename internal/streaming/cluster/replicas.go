package cluster

import (
	"strconv"
	"strings"
)

// Replicas names some replicas of a broker, as in "orders 0 3,logs 1". It is a text, so that reports can be compared.
type Replicas string

// AllReplicas also includes those that the broker will get.
const AllReplicas Replicas = "*"

// replicasBytesMax keeps a list well below the size of a znode.
const replicasBytesMax = 512 << 10

// ReplicasOf names partitions, which are sorted. If their list is too long, it returns AllReplicas.
func ReplicasOf(partitions []TopicPartition) Replicas {
	var text []byte
	for i, tp := range partitions {
		if i == 0 || tp.Topic != partitions[i-1].Topic {
			text = append(append(text, ','), tp.Topic...)
		}
		text = strconv.AppendInt(append(text, ' '), int64(tp.Partition), 10)
	}
	if len(text) > replicasBytesMax {
		return AllReplicas
	}
	return Replicas(strings.TrimPrefix(string(text), ","))
}

// Set returns a function that reports whether the replica of a partition is among them.
func (r Replicas) Set() func(TopicPartition) bool {
	if r == "" || r == AllReplicas {
		return func(TopicPartition) bool { return r == AllReplicas }
	}
	set := map[TopicPartition]bool{}
	for entry := range strings.SplitSeq(string(r), ",") {
		topic, numbers, _ := strings.Cut(entry, " ")
		for word := range strings.FieldsSeq(numbers) {
			if number, err := strconv.ParseInt(word, 10, 32); err == nil {
				set[TopicPartition{Topic: topic, Partition: int32(number)}] = true
			}
		}
	}
	return func(tp TopicPartition) bool { return set[tp] }
}

// The replica ids in requests that are not from followers.
const (
	ConsumerReplica BrokerID = -1
	// DebugReplica fetches committed records from any replica. ListOffsets tells it the log end.
	DebugReplica BrokerID = -2
	// FutureReplica is the id with which Apache's broker copies a log to another directory. Ours never use it.
	FutureReplica BrokerID = -3
)
