package broker

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/kafka4"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// Two groups have changed their protocol in an order that Kafka 4 refuses. The tombstone of one is last, and that
// of the other is missing. After a restart, Kafka 4 can load every replica, and the offsets are still there.
func TestOffsetsAreRepairedForKafka4(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, map[string]string{"offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "2"})
	c.createTopic("t", 1, 1, nil)
	groups, offsets := []string{"late", "missing"}, kadm.Offsets{}
	offsets.AddOffset("t", 0, 42, -1)
	builder := record.NewBuilder(record.DefaultOptions())
	for _, id := range groups {
		must.NoError(t, kadm.NewClient(c.client()).CommitAllOffsets(t.Context(), id, offsets))
		classic, now := kmsg.GroupMetadataValue{Version: 3, ProtocolType: "consumer", Generation: 2}, time.Now().UnixMilli()
		builder.Append(now, records.EncodeGroupKey(id), classic.AppendTo(nil))
		builder.Append(now, records.EncodeConsumerKey(records.ConsumerGroupKey, id, ""), records.Encode(&records.ConsumerGroup{Epoch: 3}))
		builder.Append(now, records.EncodeConsumerKey(records.TargetEpochKey, id, ""), records.Encode(&records.TargetEpoch{Epoch: 3}))
	}
	builder.Append(time.Now().UnixMilli(), records.EncodeGroupKey("late"), nil)
	batch, err := builder.Build()
	must.NoError(t, err)
	tp, written := cluster.TopicPartition{Topic: group.Topic}, make(chan error, 1)
	internalTopicLog{c.brokers[c.leader(group.Topic, 0)].replicas}.Append(tp, batch, 0, -1, time.Minute, func(err error) { written <- err })
	must.NoError(t, <-written)
	loads := func(id int) bool {
		log, loader := c.brokers[id].logs.Get(tp), kafka4.Loader{}
		for at := log.StartOffset(); at < log.EndOffset(); {
			slice, err := log.Read(at, 1<<20, log.EndOffset(), true)
			if err != nil {
				return false
			}
			data, err := slice.ReadAll()
			if at = slice.NextOffset(); errors.Join(err, slice.Close()) != nil {
				return false
			}
			for batch, err := range record.All(data) {
				if err != nil || loader.Batch(batch) != nil {
					return false
				}
			}
		}
		return true
	}
	if loads(1) || loads(2) {
		t.Fatal("the records are not refused")
	}
	refused := func(id int) bool { return len(c.brokers[id].kafka4.Report(c.brokers[id].logs.All()).Unloadable) > 0 }
	c.until("the brokers report it", func() bool { return refused(1) && refused(2) })
	c.shutdown(1)
	c.shutdown(2)
	c.start(1)
	c.start(2)
	c.until("Kafka 4 can load the replicas", func() bool { return loads(1) && loads(2) })
	for _, id := range groups {
		fetched, err := kadm.NewClient(c.client()).FetchOffsets(t.Context(), id)
		if got, _ := fetched.Lookup("t", 0); err != nil || got.At != 42 {
			t.Errorf("%s: offset %d, %v", id, got.At, err)
		}
	}
}
