package seam

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/interop/harness"
)

// Apache's leader loses power, and with it its records. Its only follower restarts before that session ends.
func TestAFollowerOutlastsApachesLeader(t *testing.T) {
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, ours, apache}, properties: map[string]string{
		"understudy.election.replica.wait.ms": "300000", // the election must follow from Apache's answer
	}})
	s.open(t, 1)
	follower, leader := s.broker(2), s.broker(3)
	s.create(t, "/brokers/topics/"+topic, assignment(`"0":[3,2]`))
	producer := harness.Client(t, kgo.SeedBrokers(s.Bootstrap()...), kgo.DefaultProduceTopic(topic), kgo.UnknownTopicRetries(-1))
	harness.Produce(t, producer, kgo.StringRecord("one"), kgo.StringRecord("two"))

	must.NoError(t, leader.Process().Pause())
	harness.Stop(t, follower)
	harness.Start(t, follower)
	leader.Kill()
	must.NoError(t, os.Truncate(filepath.Join(leader.DataDir(), topic+"-0", "00000000000000000000.log"), 0))
	s.restart(t, leader)

	next := kgo.StringRecord("three")
	harness.Produce(t, producer, next)
	if next.Offset != 2 {
		t.Errorf("the third record has the offset %d", next.Offset)
	}
	awaitInSync(t, s.admin, 2, topic)
}
