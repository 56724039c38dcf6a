package broker

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/must"
)

// Such a batch would begin a transaction that no coordinator ends.
func TestBatchOutsideOfItsTransactionIsRefused(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, nil)
	client := c.client(kgo.TransactionalID("tx"), kgo.MaxVersions(kversion.V3_5_0()))
	id, epoch, err := client.ProducerID(t.Context())
	must.NoError(t, err)
	one := kmsg.Record{Value: []byte("x")}
	one.Length = int32(len(one.AppendTo(nil)) - 1)
	const transactional, lengthEnd, checksumEnd = 0x10, 12, 21
	batch := kmsg.RecordBatch{Magic: 2, Attributes: transactional, ProducerID: id, ProducerEpoch: epoch, NumRecords: 1, Records: one.AppendTo(nil)}
	batch.Length = int32(len(batch.AppendTo(nil)) - lengthEnd)
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[checksumEnd-4:], crc32.Checksum(raw[checksumEnd:], crc32.MakeTable(crc32.Castagnoli)))
	request := &kmsg.ProduceRequest{TransactionID: kmsg.StringPtr("tx"), Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}},
	}}}
	response, err := request.RequestWith(t.Context(), client.Broker(1))
	must.NoError(t, err)
	if code := response.Topics[0].Partitions[0].ErrorCode; code != kerr.InvalidTxnState.Code {
		t.Errorf("the batch gets %v", kerr.ErrorForCode(code))
	}
}
