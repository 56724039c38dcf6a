package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/txn"
)

// Without these sizes a broker finds no coordinator and verifies no transaction, and it cannot read them while the
// ensemble is down.
func TestBrokersReadTopicSizesBeforeAClientAsks(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, map[string]string{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"})
	first := c.client().Broker(1)
	for kind, topic := range []string{group.Topic, txn.Topic} {
		request := kmsg.NewPtrFindCoordinatorRequest()
		request.CoordinatorType, request.CoordinatorKeys = int8(kind), []string{"first"}
		_, err := first.Request(t.Context(), request)
		must.NoError(t, err)
		c.await("the leader of "+topic, func(image *metadata.Image) bool { return image.AllLed(topic) })
	}
	for _, b := range c.brokers {
		c.until("each broker knows both sizes", b.sizes.Known)
	}
}
