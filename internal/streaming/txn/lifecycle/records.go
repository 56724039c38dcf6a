package lifecycle

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// The records of __transaction_state, as Kafka writes them:
//
//	key:   int16 version 0, string transactional id
//	value: see kmsg.TxnMetadataValue; nil: the id is forgotten
//
// Values have version 0, which every broker can read, unless they need the fields of version 1.

const (
	newestValueVersionRead = 1
	// renewingVersion is the version of transactions (KIP-890) that gives each one its own epoch.
	renewingVersion = 2
)

// EncodeKey returns the key of a transactional id's records.
func EncodeKey(id string) []byte {
	key := kmsg.TxnMetadataKey{TransactionalID: id}
	return key.AppendTo(nil)
}

// DecodeKey returns the transactional id; ok is false for records of later kinds.
func DecodeKey(data []byte) (id string, ok bool, err error) {
	if len(data) < 2 {
		return "", false, errors.New("key of a __transaction_state record is shorter than its version")
	}
	if binary.BigEndian.Uint16(data) != 0 {
		return "", false, nil
	}
	var key kmsg.TxnMetadataKey
	if err := key.ReadFrom(data); err != nil {
		return "", false, fmt.Errorf("transaction key: %w", err)
	}
	return key.TransactionalID, true, nil
}

func encodeValue(m *Metadata) []byte {
	value := kmsg.TxnMetadataValue{
		ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, TimeoutMillis: int32(m.Timeout / time.Millisecond),
		State: kmsg.TransactionState(m.Status), LastUpdateTimestamp: m.UpdateMs, StartTimestamp: m.StartMs,
	}
	if m.Renewed || m.PreviousID != NoProducer || m.NextID != NoProducer {
		value.Version, value.PreviousProducerID, value.NextProducerID, value.NextProducerEpoch = 1, m.PreviousID, m.NextID, noEpoch
	}
	if m.Renewed {
		value.ClientTransactionVersion = renewingVersion
	}
	if m.Status != Empty { // Topics is nil only in the state Empty
		value.Topics = []kmsg.TxnMetadataValueTopic{}
	}
	for _, tp := range m.Partitions {
		if last := len(value.Topics) - 1; last < 0 || value.Topics[last].Topic != tp.Topic {
			value.Topics = append(value.Topics, kmsg.TxnMetadataValueTopic{Topic: tp.Topic})
		}
		topic := &value.Topics[len(value.Topics)-1]
		topic.Partitions = append(topic.Partitions, tp.Partition)
	}
	return value.AppendTo(nil)
}

// DecodeValue decodes the state of an id from its record.
func DecodeValue(data []byte) (Metadata, error) {
	if len(data) < 2 {
		return Metadata{}, errors.New("value of a __transaction_state record is shorter than its version")
	}
	if version := binary.BigEndian.Uint16(data); version > newestValueVersionRead {
		return Metadata{}, fmt.Errorf("version %d of a __transaction_state value is unknown", version)
	}
	var value kmsg.TxnMetadataValue
	if err := value.ReadFrom(data); err != nil {
		return Metadata{}, fmt.Errorf("transaction value: %w", err)
	}
	if value.State < 0 || int(value.State) >= len(statusNames) {
		return Metadata{}, fmt.Errorf("transaction state %d is never written", value.State)
	}
	m := Metadata{
		ProducerID: value.ProducerID, ProducerEpoch: value.ProducerEpoch, Timeout: time.Duration(value.TimeoutMillis) * time.Millisecond,
		Status: Status(value.State), StartMs: value.StartTimestamp, UpdateMs: value.LastUpdateTimestamp,
		NextID: value.NextProducerID, PreviousID: value.PreviousProducerID, Renewed: value.ClientTransactionVersion >= renewingVersion,
	}
	for i := range value.Topics {
		for _, partition := range value.Topics[i].Partitions {
			m.Partitions = append(m.Partitions, cluster.TopicPartition{Topic: value.Topics[i].Topic, Partition: partition})
		}
	}
	slices.SortFunc(m.Partitions, cluster.TopicPartition.Compare)
	return m, nil
}
