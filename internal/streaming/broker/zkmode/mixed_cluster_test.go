package zkmode

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

func TestFeaturesTakeALockOnlyAfterAChange(t *testing.T) {
	m := &MixedCluster{Broker: &Broker{Metadata: metadata.New(), Runner: background.New()}}
	m.mu.apache, m.mu.ours, m.mu.read = cluster.NoBroker, map[cluster.BrokerID]bool{1: true, 2: false}, time.Now().Add(time.Hour)
	for _, test := range []struct {
		absent        int32
		ours, refuses bool
	}{{1, true, false}, {2, false, true}, {3, false, false}, {1, true, false}} {
		m.Metadata.ApplyUpdateMetadata(&kmsg.UpdateMetadataRequest{
			PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{Topic: "t", Leader: -1, Replicas: []int32{test.absent}}},
		})
		err := m.Check()
		m.mu.Lock()
		_, ours := m.Features()
		m.mu.Unlock()
		if ours != test.ours || (err != nil) != test.refuses {
			t.Errorf("broker %d is down: features %v, %v", test.absent, ours, err)
		}
	}
}
