// Package cluster has the types that the packages of the streaming half share: identifiers, epochs
// and small values. It compares, prints, parses and hashes them, and has no other behaviour.
//
// The integer types are distinct so that the compiler refuses a leader epoch where a controller
// epoch belongs. Sources: Kafka 3.9, ZooKeeper mode.
package cluster

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// BrokerID identifies a broker (broker.id).
type BrokerID int32

// BrokerIDs converts the ids of a message. The result is never nil.
func BrokerIDs(ids []int32) []BrokerID { return convert[BrokerID](ids) }

// Int32s converts ids for a message. The result is never nil.
func Int32s(ids []BrokerID) []int32 { return convert[int32](ids) }

func convert[To, From ~int32](ids []From) []To {
	converted := make([]To, len(ids))
	for i, id := range ids {
		converted[i] = To(id)
	}
	return converted
}

const (
	// NoBroker means that there is no broker: a partition has no leader, or the controller is
	// unknown.
	NoBroker BrokerID = -1
	// LeaderDuringDelete is the leader that UpdateMetadata names for a partition that is
	// being deleted (Kafka: LeaderAndIsr.LeaderDuringDelete).
	LeaderDuringDelete BrokerID = -2
)

// BrokerEpoch is the czxid of the broker's registration znode. It identifies one incarnation of a
// broker.
type BrokerEpoch int64

// UnknownBrokerEpoch is the value on the wire if the sender gives no broker epoch.
const UnknownBrokerEpoch BrokerEpoch = -1

// ControllerEpoch is the value of /controller_epoch; each elected controller has a larger one.
type ControllerEpoch int32

// LeaderEpoch grows with every election of a partition leader, every ISR removal by the controller
// and every reassignment step. It does not grow if the leader requests an ISR change.
type LeaderEpoch int32

const (
	// NoLeaderEpoch is the leader epoch of a replica that never had one, and the wire
	// value for "unknown".
	NoLeaderEpoch LeaderEpoch = -1
	// EpochDuringDelete is the leader epoch in StopReplica for a topic that is being deleted.
	EpochDuringDelete LeaderEpoch = -2
)

// EpochBeginTimestamp is a special timestamp of ListOffsets between understudy's brokers. It asks a
// replica for its epoch begin note: the latest leader epoch that this replica led and that began
// after records that earlier leaders had left. In the response, LeaderEpoch is this epoch, Offset
// is its first offset, and Timestamp is the epoch of the record before that. All are -1 if there is
// no note. Every replica answers, but only to the debugging replica.
const EpochBeginTimestamp = -1001

// Tagged returns the value of a tagged field that kmsg does not know, and whether the field is there.
func Tagged(tags interface{ Each(func(uint32, []byte)) }, tag uint32) (value []byte, found bool) {
	tags.Each(func(other uint32, content []byte) {
		if other == tag {
			value, found = content, true
		}
	})
	return value, found
}

// OtherTopicIDTag is a tagged field of a partition in understudy's DescribeLogDirs responses: the topic
// id in the partition's directory, if the cluster's topic has another one.
const OtherTopicIDTag = 10001

// UnknownTopicIDTag is the same if the cluster has no topic of that name.
const UnknownTopicIDTag = 10004

// StoppedTopicIDTag is a tagged field of a topic in the StopReplica requests of understudy's controllers: its id.
const StoppedTopicIDTag = 10005

// DigestTag is a tagged field of Metadata. In a request it has no value. In the response to a user who may describe the
// cluster, it has a digest of the leaders and leader epochs of all partitions. Only its equality has a meaning.
const DigestTag = 10060

// PartitionEpoch is the data version of the partition's state znode: it grows with every
// change of leader or ISR.
type PartitionEpoch int32

// Offset is the position of a record in a partition. Ends are exclusive: the log end
// offset is the offset that the next record will get.
type Offset int64

// NoOffset is the wire value for an offset that is not known.
const NoOffset Offset = -1

// TopicID is a topic's UUID; the zero value means "no id".
type TopicID [16]byte

// IsZero reports whether there is no id.
func (id TopicID) IsZero() bool { return id == TopicID{} }

// String is Kafka's text form: URL-safe base64 without padding, 22 characters.
func (id TopicID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// ParseTopicID reads Kafka's text form.
func ParseTopicID(text string) (TopicID, error) {
	var id TopicID
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("topic id %.40q is not 22 characters of URL-safe base64", text)
	}
	copy(id[:], raw)
	return id, nil
}

// TopicPartition names one partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String is Kafka's directory form, "topic-0".
func (tp TopicPartition) String() string {
	return tp.Topic + "-" + strconv.Itoa(int(tp.Partition))
}

// Compare orders partitions by topic, then number.
func (tp TopicPartition) Compare(other TopicPartition) int {
	return cmp.Or(strings.Compare(tp.Topic, other.Topic), cmp.Compare(tp.Partition, other.Partition))
}

// Less orders as Compare does.
func (tp TopicPartition) Less(other TopicPartition) bool { return tp.Compare(other) < 0 }

// Endpoint is one advertised listener of a broker.
type Endpoint struct {
	Listener string // listener name, e.g. "PLAINTEXT"
	Protocol string // security protocol, e.g. "PLAINTEXT"
	Host     string // without brackets, also for IPv6
	Port     int32
}

// Address returns HOST:PORT, with an IPv6 address in brackets.
func (e Endpoint) Address() string {
	if strings.Contains(e.Host, ":") {
		return fmt.Sprintf("[%s]:%d", e.Host, e.Port)
	}
	return fmt.Sprintf("%s:%d", e.Host, e.Port)
}

// Broker is one registered broker.
type Broker struct {
	ID        BrokerID
	Epoch     BrokerEpoch // UnknownBrokerEpoch if the source does not have it (UpdateMetadata)
	Endpoints []Endpoint
	Rack      string // "" if none
	// Ours is set if the broker runs understudy. Only a registration says so.
	Ours bool
	// IgnoresEligible is set for a version of understudy that does not know PartitionState.Eligible.
	IgnoresEligible bool
	// IgnoresPacked is set for one that needs a report for each broken link: see journal.Pack.
	IgnoresPacked bool
	// IgnoresProbes is set for one that knows no sick brokers.
	IgnoresProbes bool
	// Ancient is set if the format of the registration shows a protocol before Kafka 2.7.
	Ancient bool
	// FirstEpoch is the epoch of the first registration of the broker's process, if this is a later one:
	// the session had expired. Otherwise it is 0.
	FirstEpoch BrokerEpoch
	// RegisteredMs is when the registration was created, by the ensemble's clock; 0 if the source does
	// not have it.
	RegisteredMs int64
	// EpochFloor is not 0 if the ensemble's data are older than the broker's logs, after a restored
	// backup or a lost ensemble. Then the logs have leader epochs below it that the ensemble does not
	// know of.
	EpochFloor LeaderEpoch
	// OrphanedTopics are then the topics of which the broker has partitions that the ensemble does not
	// know. The zero id represents any topic.
	OrphanedTopics []TopicID
	// UnassignedLogs are the logs with records that the broker had at its start, of partitions that were
	// assigned to other brokers only, or that the ensemble had forgotten.
	UnassignedLogs []UnassignedLog
	// LacksRecords is set if, at the broker's start, a partition had lost its folder with a disk, or one without other
	// replicas had lost its folder or committed records.
	LacksRecords bool
}

// UnassignedLog is where a log ends that a move has left over, or that has moved since a restored backup.
type UnassignedLog struct {
	Topic     TopicID
	Partition int32
	Epoch     LeaderEpoch // of the last record
	End       Offset
}

// HasOrphaned reports whether a topic is among OrphanedTopics.
func (b *Broker) HasOrphaned(id TopicID) bool {
	return slices.Contains(b.OrphanedTopics, id) || slices.Contains(b.OrphanedTopics, TopicID{})
}

// EpochReserve is how many leader epochs are left out above those that the logs show. Replicas that
// return later, and clients, may know some that are higher.
const EpochReserve = 1000

// Plausible excludes leader epochs that no cluster reaches. No checksum covers an epoch in a log.
func (e LeaderEpoch) Plausible() bool { return e < 1<<30 }

// Behind reports whether the epoch has to rise because the ensemble has forgotten some (Broker.EpochFloor).
// That includes epochs just above the forgotten ones: they are from elections before any broker had noticed
// the loss.
func (e LeaderEpoch) Behind(floor LeaderEpoch) bool {
	return floor > 0 && e < floor+EpochReserve/2
}

// Above returns the epoch, or a higher one if it is Behind.
func (e LeaderEpoch) Above(floor LeaderEpoch) LeaderEpoch {
	if e.Behind(floor) {
		return floor + EpochReserve
	}
	return e
}

// FollowsGap reports whether epochs may have been left out since an earlier one. understudy's controller does that
// when it elects a leader that has not been in sync all the time, and so may lack committed records.
func (e LeaderEpoch) FollowsGap(earlier LeaderEpoch) bool { return e-EpochReserve >= earlier }

// Endpoint returns the broker's endpoint for a listener name.
func (b *Broker) Endpoint(listener string) (Endpoint, bool) {
	for _, endpoint := range b.Endpoints {
		if endpoint.Listener == listener {
			return endpoint, true
		}
	}
	return Endpoint{}, false
}

// LeaderRecoveryState is Recovering after an unclean election of the leader (KIP-704).
type LeaderRecoveryState int8

const (
	Recovered  LeaderRecoveryState = 0
	Recovering LeaderRecoveryState = 1
)

// PartitionState is the committed leadership of a partition: the content of its state
// znode and that znode's version.
type PartitionState struct {
	Leader          BrokerID
	LeaderEpoch     LeaderEpoch
	ISR             []BrokerID // in order of joining; never sorted
	Recovery        LeaderRecoveryState
	ControllerEpoch ControllerEpoch // of the controller that wrote it
	PartitionEpoch  PartitionEpoch
	// AsOf is the newest broker registration that the controller knew of when it decided on this
	// state. Newer registrations may have been made before the state was written. 0 means unknown,
	// as in the states that Apache's controllers write.
	AsOf     BrokerEpoch
	Eligible Eligible
	// AheadOf has the followers that lag behind the leader's records with acks=1, by the leader's word.
	AheadOf []BrokerID
}

// Predates reports whether the state was decided before the controller knew of a registration.
func (s *PartitionState) Predates(registration BrokerEpoch) bool {
	return s.AsOf > 0 && registration > s.AsOf
}

// JavaStringHash is Java's String.hashCode over UTF-16 units. It decides the coordinator
// partition of a group or transactional id and the fetcher of a partition, so it must agree
// with Kafka's.
func JavaStringHash(text string) int32 {
	var hash int32
	for _, r := range text {
		if r > 0xffff {
			r -= 0x10000
			hash = 31*hash + 0xd800 + r>>10
			r = 0xdc00 + r&0x3ff
		}
		hash = 31*hash + r
	}
	return hash
}

// InternalPartition returns the partition of an internal topic that a key belongs to:
// abs(hash) mod count, with Kafka's abs (Utils.abs: the smallest integer becomes 0).
func InternalPartition(key string, partitionCount int32) int32 {
	hash := JavaStringHash(key)
	if hash == -1<<31 {
		hash = 0
	}
	if hash < 0 {
		hash = -hash
	}
	return hash % partitionCount
}
