package repair

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

func TestAGapCountsOnlyWithTheRepairsBeforeIt(t *testing.T) {
	now := cluster.Repairs{Losses: []cluster.Loss{{From: 3, Next: 5}}, Rewrites: 1}
	leader := peers.Partition{Ask: func(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
		if _, fetch := request.(*kmsg.FetchRequest); fetch {
			gap := []kmsg.FetchResponseTopicPartition{{HighWatermark: 5}}
			return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: gap}}}, nil
		}
		noted := []kmsg.ListOffsetsResponseTopicPartition{{Offset: now.Rewrites}}
		noted[0].UnknownTags.Set(cluster.LossesTag, cluster.EncodeLosses(now.Losses))
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: noted}}}, nil
	}}
	for change, before := range map[string]cluster.Repairs{"gave up": {Rewrites: 1}, "rewrote its log": {Losses: now.Losses}} {
		if got, err := otherSource(t.Context(), 1, leader, before, false, nil).at(3, 5); !errors.Is(err, errSourceRepaired) {
			t.Errorf("the leader %s during the repair: %+v, %v", change, got, err)
		}
	}
	if got, err := otherSource(t.Context(), 1, leader, now, false, nil).at(3, 5); err != nil || got.missing || got.next != 5 {
		t.Errorf("it gave up before: %+v, %v", got, err)
	}
}
