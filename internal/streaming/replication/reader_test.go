package replication

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

func TestAFollowerOutOfSyncSendsItsReadersBack(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	for _, test := range []struct {
		isr  []int32
		rack string
		want error
	}{{[]int32{1, 2}, "b", nil}, {[]int32{1}, "b", kerr.NotLeaderForPartition}, {[]int32{1}, "", nil}} {
		update := kmsg.NewPtrUpdateMetadataRequest()
		update.SetVersion(8)
		update.TopicStates = []kmsg.UpdateMetadataRequestTopicState{{Topic: "t", TopicID: testTopicID,
			PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{Leader: 1, ISR: test.isr}}}}
		c.brokers[2].metadata.ApplyUpdateMetadata(update)
		answered := make(chan error, 1)
		c.brokers[2].manager.Fetch(FetchRequest{
			Caller: Client, MaxBytes: 1, NearRack: test.rack,
			Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: cluster.NoLeaderEpoch, LastFetchedEpoch: cluster.NoLeaderEpoch, MaxBytes: 1}},
		}, func(results []FetchResult) { answered <- results[0].Err })
		if err := <-answered; !errors.Is(err, test.want) {
			t.Errorf("ISR %v, rack %q: %v", test.isr, test.rack, err)
		}
	}
}
