package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

// librdkafka ignores metadata with a lower leader epoch than it knows, even those of a new topic.
func TestRecreatedTopicContinuesAfterAGap(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	epoch := func(topic string) cluster.LeaderEpoch {
		p, _ := c.brokers[1].metadata.Image().Partition(cluster.TopicPartition{Topic: topic})
		return p.LeaderEpoch
	}
	restart := func() {
		c.shutdown(1)
		c.start(1)
		c.awaitAlive(1)
	}
	c.createTopic("t", 1, 1, nil)
	restart()
	c.until("a gap", func() bool { return epoch("t").FollowsGap(0) })
	for _, newController := range []bool{false, true} {
		before := epoch("t")
		_, err := kadm.NewClient(c.client()).DeleteTopic(t.Context(), "t")
		must.NoError(t, err)
		c.until("the deletion", func() bool {
			marked, err := c.brokers[1].registry.TopicsMarkedDeleted(t.Context())
			return err == nil && len(marked) == 0
		})
		if newController {
			restart()
		}
		c.createTopic("t", 1, 1, nil)
		must.NoError(t, c.client().ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		if epoch("t") <= before {
			t.Errorf("new controller %v: epoch %d follows %d", newController, epoch("t"), before)
		}
	}
	if c.createTopic("other", 1, 1, nil); epoch("other") != 0 {
		t.Errorf("another topic begins with epoch %d", epoch("other"))
	}
}
