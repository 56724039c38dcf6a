package leaders

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// A transaction must not end without its marker in a partition of which the broker has not heard yet.
func TestMarkersAreOwedToUnknownPartitions(t *testing.T) {
	leaders := &Markers{Broker: &Broker{Metadata: metadata.New()}}
	for _, last := range []bool{false, true} {
		request := &kmsg.UpdateMetadataRequest{Version: 8}
		if last {
			metadata.MarkEverything(request, nil)
		}
		leaders.Metadata.ApplyUpdateMetadata(request)
		if leader, exists := leaders.LeaderOf(cluster.TopicPartition{Topic: "t"}); exists == last || leader != cluster.NoBroker {
			t.Errorf("all topics announced: %v, leader %d, exists %v", last, leader, exists)
		}
	}
}
