package broker

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
)

func TestAnOldClientGetsPastARemoteMarker(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.producer = c.client(kgo.TransactionalID("x"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	must.NoError(t, c.producer.BeginTransaction())
	c.produce(0, 0, 1)
	must.NoError(t, c.producer.EndTransaction(t.Context(), kgo.TryCommit))
	c.awaitLocalStart(0, 2)
	c.reconnect()
	c.produce(0, 1, 2)
	c.awaitLocalStart(0, 3)

	connection := c.connect(c.seeds()[0], "test")
	c.until("the record after the marker", func() bool {
		response, err := connection.Do(t.Context(), &kmsg.FetchRequest{Version: 2, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
			{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 1, PartitionMaxBytes: 1 << 20}}},
		}})
		must.NoError(t, err)
		got := response.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		must.NoError(t, kerr.ErrorForCode(got.ErrorCode))
		return bytes.Contains(got.RecordBatches, tieredValue(1))
	})
}
