package tools

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/txn/lifecycle"
)

// recordDecoder returns the texts that kafka-dump-log prints for a key and a value. A nil text is left out.
type recordDecoder func(one *kgo.Record) (key, value []byte, err error)

const tombstoneText = "<DELETE>"

// decoderOf returns nil if the options ask for no keys and values.
func decoderOf(args *arguments) recordDecoder {
	switch {
	case args.has("offsets-decoder"):
		return decodeOffsetsRecord
	case args.has("transaction-log-decoder"):
		return decodeTransactionRecord
	case args.has("print-data-log"):
		return func(one *kgo.Record) ([]byte, []byte, error) { return one.Key, one.Value, nil }
	}
	return nil
}

// versionOf returns the number with which a key or a value begins. A decoder has checked its length.
func versionOf(data []byte) int16 { return int16(binary.BigEndian.Uint16(data)) }

func decodeTransactionRecord(one *kgo.Record) (key, value []byte, err error) {
	id, known, err := lifecycle.DecodeKey(one.Key)
	if err != nil {
		return nil, nil, err
	}
	if !known {
		return fmt.Appendf(nil, "unknown::version=%d", versionOf(one.Key)), nil, nil
	}
	if key = []byte("transaction_metadata::transactionalId=" + id); one.Value == nil {
		return key, []byte(tombstoneText), nil
	}
	state, err := lifecycle.DecodeValue(one.Value)
	if err != nil {
		return key, nil, err
	}
	transactionOrder(state.Partitions)
	partitions := make([]string, len(state.Partitions))
	for i, tp := range state.Partitions {
		partitions[i] = fmt.Sprintf("%s-%d", tp.Topic, tp.Partition)
	}
	return key, fmt.Appendf(nil, "producerId:%d,producerEpoch:%d,state=%v,partitions=[%s],txnLastUpdateTimestamp=%d,txnTimeoutMs=%d",
		state.ProducerID, state.ProducerEpoch, state.Status, strings.Join(partitions, ","), state.UpdateMs, state.Timeout.Milliseconds()), nil
}

func decodeOffsetsRecord(one *kgo.Record) (key, value []byte, err error) {
	decoded, err := records.DecodeKey(one.Key)
	if err != nil {
		return nil, nil, err
	}
	var data jsonText
	switch decoded.Kind {
	case records.OffsetKey:
		data = objectJSON("group", decoded.Group, "topic", decoded.Topic, "partition", decoded.Partition)
	case records.GroupKey:
		data = objectJSON("group", decoded.Group)
	case records.ConsumerGroupKey, records.PartitionMetadataKey, records.TargetEpochKey:
		data = objectJSON("groupId", decoded.Group)
	case records.ConsumerMemberKey, records.TargetMemberKey, records.CurrentMemberKey:
		data = objectJSON("groupId", decoded.Group, "memberId", decoded.Name)
	default:
		return fmt.Appendf(nil, "Unknown record type %d at offset %d, skipping.", versionOf(one.Key), one.Offset), nil, nil
	}
	if key = objectJSON("type", fmt.Sprint(versionOf(one.Key)), "data", data); one.Value == nil {
		return key, []byte(tombstoneText), nil
	}
	if data, err = offsetsValueJSON(decoded.Kind, one.Value); err != nil {
		return key, nil, err
	}
	return key, objectJSON("version", fmt.Sprint(versionOf(one.Value)), "data", data), nil
}

func offsetsValueJSON(kind records.KeyKind, value []byte) (jsonText, error) {
	topics := func(t records.TopicPartitions) any {
		return objectJSON("topicId", t.Topic.String(), "partitions", t.Partitions)
	}
	switch kind {
	case records.OffsetKey:
		m, err := records.DecodeOffset(value)
		if err != nil {
			return nil, err
		}
		version := versionOf(value)
		return objectJSON("offset", m.Offset, onlyIf(version >= 3, "leaderEpoch"), m.LeaderEpoch, "metadata", m.Metadata,
			"commitTimestamp", m.CommitMs, onlyIf(version == 1, "expireTimestamp"), m.ExpireMs), nil
	case records.GroupKey:
		m, err := records.DecodeGroup(value)
		if err != nil {
			return nil, err
		}
		return classicGroupJSON(m), nil
	case records.ConsumerGroupKey:
		var m records.ConsumerGroup
		err := records.Decode(value, &m)
		return objectJSON("epoch", m.Epoch), err
	case records.ConsumerMemberKey:
		var m records.ConsumerMember
		err := records.Decode(value, &m)
		return consumerMemberJSON(&m), err
	case records.TargetEpochKey:
		var m records.TargetEpoch
		err := records.Decode(value, &m)
		return objectJSON("assignmentEpoch", m.Epoch), err
	case records.TargetMemberKey:
		var m records.TargetMember
		err := records.Decode(value, &m)
		return objectJSON("topicPartitions", arrayJSON(m.Partitions, topics)), err
	case records.CurrentMemberKey:
		var m records.CurrentMember
		err := records.Decode(value, &m)
		return objectJSON("memberEpoch", m.Epoch, "previousMemberEpoch", m.PreviousEpoch, "state", m.State,
			"assignedPartitions", arrayJSON(m.Assigned, topics), "partitionsPendingRevocation", arrayJSON(m.Revoking, topics)), err
	default:
		return nil, fmt.Errorf("values of type %d need Apache's tool", kind)
	}
}

func classicGroupJSON(group *kmsg.GroupMetadataValue) jsonText {
	members := arrayJSON(group.Members, func(m kmsg.GroupMetadataValueMember) any {
		var subscription, assignment any = m.Subscription, m.Assignment
		if group.ProtocolType == "consumer" {
			subscription, assignment = subscriptionJSON(m.Subscription), assignmentJSON(m.Assignment)
		}
		return objectJSON("memberId", m.MemberID, onlyIf(group.Version >= 3, "groupInstanceId"), m.InstanceID,
			"clientId", m.ClientID, "clientHost", m.ClientHost, onlyIf(group.Version >= 1, "rebalanceTimeout"), m.RebalanceTimeoutMillis,
			"sessionTimeout", m.SessionTimeoutMillis, "subscription", subscription, "assignment", assignment)
	})
	return objectJSON("protocolType", group.ProtocolType, "generation", group.Generation, "protocol", group.Protocol, "leader", group.Leader,
		onlyIf(group.Version >= 2, "currentStateTimestamp"), group.CurrentStateTimestamp, "members", members)
}

// newestConsumerProtocol is the last version of subscriptions and assignments that Kafka 3.9 knows. Others stay bytes.
const newestConsumerProtocol = 3

func subscriptionJSON(data []byte) any {
	var m kmsg.ConsumerMemberMetadata
	if m.ReadFrom(data) != nil || uint16(m.Version) > newestConsumerProtocol {
		return data
	}
	owned := arrayJSON(m.OwnedPartitions, func(t kmsg.ConsumerMemberMetadataOwnedPartition) any {
		return objectJSON("topic", t.Topic, "partitions", t.Partitions)
	})
	return objectJSON("topics", m.Topics, "userData", m.UserData, onlyIf(m.Version >= 1, "ownedPartitions"), owned,
		onlyIf(m.Version >= 2, "generationId"), m.Generation, onlyIf(m.Version >= 3, "rackId"), m.Rack)
}

func assignmentJSON(data []byte) any {
	var m kmsg.ConsumerMemberAssignment
	if m.ReadFrom(data) != nil || uint16(m.Version) > newestConsumerProtocol {
		return data
	}
	assigned := arrayJSON(m.Topics, func(t kmsg.ConsumerMemberAssignmentTopic) any {
		return objectJSON("topic", t.Topic, "partitions", t.Partitions)
	})
	return objectJSON("assignedPartitions", assigned, "userData", m.UserData)
}

func consumerMemberJSON(m *records.ConsumerMember) jsonText {
	classic := jsonText("null")
	if m.Classic != nil {
		protocols := arrayJSON(m.Classic.Protocols, func(p records.ClassicProtocol) any {
			return objectJSON("name", p.Name, "metadata", base64.StdEncoding.EncodeToString(p.Metadata))
		})
		classic = objectJSON("sessionTimeoutMs", m.Classic.SessionTimeoutMs, "supportedProtocols", protocols)
	}
	return objectJSON("instanceId", m.InstanceID, "rackId", m.RackID, "clientId", m.ClientID, "clientHost", m.ClientHost,
		"subscribedTopicNames", m.Topics, "subscribedTopicRegex", m.Regex, "rebalanceTimeoutMs", m.RebalanceTimeoutMs,
		"serverAssignor", m.Assignor, "classicMemberMetadata", classic)
}

// jsonText is JSON as Apache's tools write it. Package json escapes other characters, and writes null for an empty list.
type jsonText []byte

// objectJSON takes names and values in turn. It leaves out the fields whose name is empty.
func objectJSON(fields ...any) jsonText {
	var parts []string
	for field := range slices.Chunk(fields, 2) {
		if field[0] != "" {
			parts = append(parts, valueJSON(field[0])+":"+valueJSON(field[1]))
		}
	}
	return jsonText("{" + strings.Join(parts, ",") + "}")
}

// onlyIf returns the name of a field that only some versions have.
func onlyIf(present bool, name string) string {
	if !present {
		return ""
	}
	return name
}

func arrayJSON[T any](items []T, value func(T) any) jsonText {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = valueJSON(value(item))
	}
	return jsonText("[" + strings.Join(parts, ",") + "]")
}

func valueJSON(value any) string {
	switch v := value.(type) {
	case jsonText:
		return string(v)
	case string:
		return stringJSON(v)
	case *string:
		if v != nil {
			return stringJSON(*v)
		}
	case []byte:
		if v != nil {
			return `"` + base64.StdEncoding.EncodeToString(v) + `"`
		}
	case []string:
		return string(arrayJSON(v, func(item string) any { return item }))
	case []int32:
		return string(arrayJSON(v, func(item int32) any { return item }))
	default: // a number
		return fmt.Sprint(v)
	}
	return "null"
}

func stringJSON(text string) string {
	quoted := []byte{'"'}
	for _, b := range []byte(text) {
		if i := strings.IndexByte("\"\\\b\f\n\r\t", b); i >= 0 {
			quoted = append(quoted, '\\', `"\bfnrt`[i])
		} else if b < ' ' {
			quoted = fmt.Appendf(quoted, `\u%04X`, b)
		} else {
			quoted = append(quoted, b)
		}
	}
	return string(append(quoted, '"'))
}
