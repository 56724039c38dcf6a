package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/wire"
)

// startProduce sends a batch to partition 0 of topic t, and delivers the answer.
func startProduce(t *testing.T, client *wire.Client, batch []byte) <-chan kmsg.ProduceResponseTopicPartition {
	request := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
	answer := make(chan kmsg.ProduceResponseTopicPartition, 1)
	client.Start(request, func(response kmsg.Response, err error) {
		defer close(answer)
		if err != nil {
			t.Error(err)
			return
		}
		answer <- response.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	})
	return answer
}

func oneRecord(t *testing.T, options record.BuilderOptions) record.Batch {
	t.Helper()
	builder := record.NewBuilder(options)
	builder.Append(time.Now().UnixMilli(), nil, []byte("value"))
	batch, err := builder.Build()
	must.NoError(t, err)
	return batch
}

func TestProducerLearnsWhyItsBatchIsUndecodable(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("t", 1, 1, nil)
	client := c.connect(c.seeds()[0], "")
	options := record.DefaultOptions()
	options.Codec = record.LZ4
	linked := oneRecord(t, options)
	copy(linked.Payload()[4:], "\x40\x40\xc0")
	linked.RenewCRC()
	if got := <-startProduce(t, client, linked); got.ErrorCode != kerr.InvalidRecord.Code || !strings.Contains(*got.ErrorMessage, "linked") {
		t.Errorf("linked blocks: %+v", got)
	}
	if got := <-startProduce(t, client, oneRecord(t, options)); got.ErrorCode != 0 || got.BaseOffset != 0 {
		t.Errorf("the next batch: %+v", got)
	}
}

// Next to Apache's broker, a producer's second batch is not appended while the first waits for a follower.
// Here the wait ends with a new leader epoch, which the second batch therefore has.
func TestOneUnansweredBatchNextToApacheBrokers(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{"understudy.silence.timeout.ms": "0", "replica.lag.time.max.ms": "600000"})
	b, tp := c.brokers[1], cluster.TopicPartition{Topic: "t"}
	c.registerApacheBroker(9)
	c.awaitAlive(2)
	must.NoError(t, b.registry.CreateTopics(t.Context(), []registry.NewTopic{{Name: "t", Assignment: registry.TopicAssignment{
		ID: cluster.TopicID{1}, Partitions: map[int32]registry.Assignment{0: {Replicas: []cluster.BrokerID{1, 9}}},
	}}})[0])
	c.await("the leader", func(image *metadata.Image) bool { return image.AllLed("t") })
	client := c.connect(c.seeds()[0], "")

	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence = 7, 0, 0
	first := startProduce(t, client, oneRecord(t, options))
	options.BaseSequence++
	second := startProduce(t, client, oneRecord(t, options))
	for deadline := time.Now().Add(time.Minute); b.logs.Get(tp) == nil || b.logs.Get(tp).EndOffset() == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the first batch was not appended: %+v", <-first)
		}
	}
	must.NoError(t, b.registry.DeleteTree(t.Context(), nil, registry.BrokerPath(9)))
	<-first
	if got := <-second; got.ErrorCode != 0 || got.BaseOffset != 1 {
		t.Fatalf("the second batch: %+v", got)
	}
	if log := b.logs.Get(tp); log.EpochForOffset(1) <= log.EpochForOffset(0) {
		t.Errorf("both batches were appended in leader epoch %d", log.EpochForOffset(0))
	}
}
