// Package records encodes and decodes the records of __consumer_offsets: offsets and classic groups
// in the schemas that Kafka 3.9 writes in ZooKeeper mode, groups of the consumer protocol in those of
// Kafka 4.
package records

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// Offset is the value of an offset's record.
type Offset struct {
	Offset      int64
	LeaderEpoch int32
	Metadata    string
	CommitMs    int64
	ExpireMs    int64 // NoTimestamp: by the group's retention
	// TopicID tells the topic from others that had its name, or get it. It is zero if Apache's broker
	// has written the record.
	TopicID cluster.TopicID
}

// topicIDHeader is the record header that has Offset.TopicID. The values of Kafka 3.9 have no room for it,
// and programs that read them ignore headers.
const topicIDHeader = "topic-id"

// Headers returns the headers of the offset's record. They refer to the offset.
func (o *Offset) Headers() []record.Header {
	if o.TopicID.IsZero() {
		return nil
	}
	return []record.Header{{Key: topicIDHeader, Value: o.TopicID[:]}}
}

// TopicIDOf returns the topic id in the headers of an offset's record, or the zero id.
func TopicIDOf(headers record.Headers) (id cluster.TopicID) {
	if value := headers.Get(topicIDHeader); len(value) == len(id) {
		return cluster.TopicID(value)
	}
	return id
}

// RewriteRetry is the pause after a group has failed to replace its records.
const RewriteRetry = 5 * time.Second

// NoTimestamp means that an offset has no expiry of its own.
const NoTimestamp int64 = -1

// Versions of the schemas that are written (Kafka from inter.broker.protocol.version 2.3
// on), and the newest that are read.
const (
	offsetKeyVersion       = 1
	groupKeyVersion        = 2
	offsetValueVersion     = 3
	offsetValueWithExpiry  = 1 // the only version with an expiry of its own
	GroupValueVersion      = 3 // of the metadata that package classic writes
	newestValueVersionRead = 4
)

// KeyKind is the kind of a record of __consumer_offsets: the number with which its key begins.
type KeyKind int16

const (
	OffsetKey KeyKind = offsetKeyVersion
	GroupKey  KeyKind = groupKeyVersion

	ConsumerGroupKey     KeyKind = 3
	PartitionMetadataKey KeyKind = 4 // Kafka 4.0 wrote it; later versions only delete it
	ConsumerMemberKey    KeyKind = 5
	TargetEpochKey       KeyKind = 6
	TargetMemberKey      KeyKind = 7
	CurrentMemberKey     KeyKind = 8
	RegexKey             KeyKind = 16

	// OtherKey is a record of groups that this broker does not have, such as share groups: skipped.
	OtherKey KeyKind = -1
)

// named reports whether a key has a name after the group.
func (k KeyKind) named() bool {
	return k == ConsumerMemberKey || k == TargetMemberKey || k == CurrentMemberKey || k == RegexKey
}

// Key is the decoded key of a record.
type Key struct {
	Kind      KeyKind
	Group     string
	Topic     string // OffsetKey only
	Partition int32  // OffsetKey only
	Name      string // the member's id, or the regular expression
}

// DecodeKey reads a record's key:
//
//	int16 version 0 or 1: string group, string topic, int32 partition
//	int16 version 2:      string group
//	int16 kind, 3 to 8 and 16: string group, and for some kinds string name
func DecodeKey(data []byte) (Key, error) {
	if len(data) < 2 {
		return Key{}, errors.New("key of a __consumer_offsets record is shorter than its version")
	}
	switch version := int16(binary.BigEndian.Uint16(data)); version {
	case 0, offsetKeyVersion:
		var key kmsg.OffsetCommitKey
		if err := key.ReadFrom(data); err != nil {
			return Key{}, fmt.Errorf("offset commit key: %w", err)
		}
		return Key{Kind: OffsetKey, Group: key.Group, Topic: key.Topic, Partition: key.Partition}, nil
	case groupKeyVersion:
		var key kmsg.GroupMetadataKey
		if err := key.ReadFrom(data); err != nil {
			return Key{}, fmt.Errorf("group metadata key: %w", err)
		}
		return Key{Kind: GroupKey, Group: key.Group}, nil
	case int16(ConsumerGroupKey), int16(PartitionMetadataKey), int16(ConsumerMemberKey), int16(TargetEpochKey),
		int16(TargetMemberKey), int16(CurrentMemberKey), int16(RegexKey):
		return decodeConsumerKey(KeyKind(version), data)
	default:
		return Key{Kind: OtherKey}, nil
	}
}

// EncodeOffsetKey makes the key of an offset.
func EncodeOffsetKey(group string, tp cluster.TopicPartition) []byte {
	key := kmsg.OffsetCommitKey{Version: offsetKeyVersion, Group: group, Topic: tp.Topic, Partition: tp.Partition}
	return key.AppendTo(nil)
}

// EncodeGroupKey makes the key of a group's metadata.
func EncodeGroupKey(group string) []byte {
	key := kmsg.GroupMetadataKey{Version: groupKeyVersion, Group: group}
	return key.AppendTo(nil)
}

// DecodeOffset reads the value of an offset's record.
func DecodeOffset(data []byte) (Offset, error) {
	if err := checkValueVersion(data); err != nil {
		return Offset{}, fmt.Errorf("offset commit value: %w", err)
	}
	var value kmsg.OffsetCommitValue
	if err := value.ReadFrom(data); err != nil {
		return Offset{}, fmt.Errorf("offset commit value: %w", err)
	}
	// kmsg sets a field that the version lacks to 0, which would mean that the offset has expired.
	if value.Version != offsetValueWithExpiry {
		value.ExpireTimestamp = NoTimestamp
	}
	if value.Version < offsetValueVersion {
		value.LeaderEpoch = int32(cluster.NoLeaderEpoch)
	}
	return Offset{
		Offset: value.Offset, LeaderEpoch: value.LeaderEpoch, Metadata: value.Metadata,
		CommitMs: value.CommitTimestamp, ExpireMs: value.ExpireTimestamp,
	}, nil
}

// EncodeOffset writes the newest version, or the one that holds an expiry.
func EncodeOffset(offset *Offset) []byte {
	value := kmsg.OffsetCommitValue{
		Version: offsetValueVersion, Offset: offset.Offset, LeaderEpoch: offset.LeaderEpoch, Metadata: offset.Metadata,
		CommitTimestamp: offset.CommitMs, ExpireTimestamp: offset.ExpireMs,
	}
	if offset.ExpireMs != NoTimestamp {
		value.Version = offsetValueWithExpiry
	}
	return value.AppendTo(nil)
}

// DecodeGroup reads the value of a group's record.
func DecodeGroup(data []byte) (*kmsg.GroupMetadataValue, error) {
	if err := checkValueVersion(data); err != nil {
		return nil, fmt.Errorf("group metadata value: %w", err)
	}
	var value kmsg.GroupMetadataValue
	if err := value.ReadFrom(data); err != nil {
		return nil, fmt.Errorf("group metadata value: %w", err)
	}
	// As above: use the schema's defaults for fields that the version lacks.
	if value.Version < 2 {
		value.CurrentStateTimestamp = -1
	}
	for i := range value.Members {
		if value.Version < 1 {
			value.Members[i].RebalanceTimeoutMillis = -1
		}
	}
	return &value, nil
}

func checkValueVersion(data []byte) error {
	if len(data) < 2 {
		return errors.New("shorter than its version")
	}
	if version := int16(binary.BigEndian.Uint16(data)); version < 0 || version > newestValueVersionRead {
		return fmt.Errorf("version %d is not known", version)
	}
	return nil
}
