package broker

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/record"
)

// A producer's first batch arrives before its partition has a leader here, and the second one after that.
func TestSecondBatchDoesNotOvertakeAnEarlyOne(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	produce := func(sequence int32, want error) {
		t.Helper()
		options := record.DefaultOptions()
		options.ProducerID, options.ProducerEpoch, options.BaseSequence = 7, 0, sequence
		builder := record.NewBuilder(options)
		builder.Append(time.Now().UnixMilli(), nil, []byte("x"))
		batch, err := builder.Build()
		must.NoError(t, err)
		response, err := c.brokers[1].peers.Ask(t.Context(), 1, &kmsg.ProduceRequest{
			Version: 9, Acks: -1, TimeoutMillis: 30_000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}},
		})
		must.NoError(t, err)
		if got := kerr.ErrorForCode(response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode); !errors.Is(got, want) {
			t.Fatalf("sequence %d: %v instead of %v", sequence, got, want)
		}
	}
	produce(0, kerr.UnknownTopicOrPartition)
	c.createTopic("t", 1, 1, nil)
	produce(1, kerr.NotLeaderForPartition)
	produce(0, nil)
	produce(1, nil)
}
