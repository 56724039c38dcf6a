package repair

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
)

func TestAGapCountsOnlyWithItsLoss(t *testing.T) {
	losses := []cluster.Loss{{From: 3, Next: 5}}
	leader := peers.Partition{Ask: func(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
		if _, fetch := request.(*kmsg.FetchRequest); fetch {
			gap := []kmsg.FetchResponseTopicPartition{{HighWatermark: 5}}
			return &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: gap}}}, nil
		}
		noted := make([]kmsg.ListOffsetsResponseTopicPartition, 1)
		noted[0].UnknownTags.Set(cluster.LossesTag, cluster.EncodeLosses(losses))
		return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Partitions: noted}}}, nil
	}}
	if got, err := otherSource(t.Context(), 1, leader, nil, false, nil).at(3, 5); !errors.Is(err, errOtherLosses) {
		t.Errorf("the leader gave up during the repair: %+v, %v", got, err)
	}
	if got, err := otherSource(t.Context(), 1, leader, losses, false, nil).at(3, 5); err != nil || got.missing || got.next != 5 {
		t.Errorf("it gave up before: %+v, %v", got, err)
	}
}
