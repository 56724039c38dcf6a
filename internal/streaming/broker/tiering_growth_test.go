package broker

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

func TestTheListOfRemoteSegmentsGetsNoMorePartitions(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 1)
	c.awaitLocalStart(0, 1)
	answers, err := c.admin.UpdatePartitions(t.Context(), 7, cluster.RemoteMetadataTopic)
	must.NoError(t, err)
	if !errors.Is(answers.Error(), kerr.InvalidTopicException) {
		t.Errorf("the answer is %v", answers.Error())
	}
}
