package broker

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// transactionalBatch is for partition 0 of t, from the transactional id tx.
func transactionalBatch(id int64, epoch int16) *kmsg.ProduceRequest { return laterBatch(id, epoch, 0) }

func laterBatch(id int64, epoch int16, sequence int32) *kmsg.ProduceRequest {
	one := kmsg.Record{Value: []byte("x")}
	one.Length = int32(len(one.AppendTo(nil)) - 1)
	const transactional, lengthEnd, checksumEnd = 0x10, 12, 21
	batch := kmsg.RecordBatch{
		Magic: 2, Attributes: transactional, ProducerID: id, ProducerEpoch: epoch, FirstSequence: sequence, NumRecords: 1, Records: one.AppendTo(nil),
	}
	batch.Length = int32(len(batch.AppendTo(nil)) - lengthEnd)
	raw := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[checksumEnd-4:], crc32.Checksum(raw[checksumEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return &kmsg.ProduceRequest{TransactionID: kmsg.StringPtr("tx"), Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}},
	}}}
}

// Such a batch would begin a transaction that no coordinator ends.
func TestBatchOutsideOfItsTransactionIsRefused(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, nil)
	client := c.client(kgo.TransactionalID("tx"), kgo.MaxVersions(kversion.V3_5_0()))
	id, epoch, err := client.ProducerID(t.Context())
	must.NoError(t, err)
	request := transactionalBatch(id, epoch)
	response, err := request.RequestWith(t.Context(), client.Broker(1))
	must.NoError(t, err)
	if code := response.Topics[0].Partitions[0].ErrorCode; code != kerr.InvalidTxnState.Code {
		t.Errorf("the batch gets %v", kerr.ErrorForCode(code))
	}
}

// The coordinator is paused, and no witness reports it. A broker that does not lead, or no longer, must not wait for it.
func TestOnlyALeaderWaitsForTheCoordinator(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	client := c.client(kgo.TransactionalID("tx"))
	id, epoch, err := client.ProducerID(t.Context())
	must.NoError(t, err)
	for _, b := range c.brokers {
		b.witness.Stop()
	}
	controller, _ := c.pick(true)
	coordinator := c.brokers[int(controller.id)%3+1]
	third := c.brokers[6-int(controller.id)-int(coordinator.id)]
	tp := cluster.TopicPartition{Topic: "t"}
	c.await("all replicas of the transactions", func(image *metadata.Image) bool { return isWhole(image, 3) })
	must.NoError(t, controller.MoveLeader(t.Context(), cluster.TopicPartition{Topic: cluster.TransactionsTopic}, coordinator.id))
	must.NoError(t, controller.MoveLeader(t.Context(), tp, third.id))
	c.await("the two leaders", func(image *metadata.Image) bool {
		return image.Topic("t").Partitions[0].Leader == third.id && image.Topic(cluster.TransactionsTopic).Partitions[0].Leader == coordinator.id
	})
	c.cutOff(coordinator)
	request := transactionalBatch(id, epoch)
	request.Version = 11
	conn, answers := c.connect(third.Endpoints()[0].Address(), "test"), make(chan error, 2)
	for range 2 {
		conn.Start(request, func(response kmsg.Response, err error) {
			if err == nil {
				err = kerr.ErrorForCode(response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
			}
			answers <- err
		})
	}
	must.NoError(t, controller.MoveLeader(t.Context(), tp, controller.id))
	for range 2 {
		if err := <-answers; !kerr.IsRetriable(err) {
			t.Errorf("the batch gets %v", err)
		}
	}
}
