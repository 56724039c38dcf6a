package seam

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

// Apache's leader loses power, and with it its records. Its only follower restarts before that session ends.
func TestAFollowerOutlastsApachesLeader(t *testing.T) {
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, ours, apache}, properties: map[string]string{
		"understudy.election.replica.wait.ms": "300000", // the election must follow from Apache's answer
	}})
	s.open(t, 1)
	follower, leader := s.broker(2), s.broker(3)
	s.keepsRecords(t, `"0":[3,2]`, func() {
		must.NoError(t, leader.Process().Pause())
		harness.Stop(t, follower)
		harness.Start(t, follower)
		losePower(t, leader)
		s.restart(t, leader)
	})
}

// Our leader loses power, and Apache's follower is killed before that session ends.
func TestApachesFollowerOutlastsOurLeader(t *testing.T) {
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, ours, apache}, properties: map[string]string{
		"understudy.election.replica.wait.ms": "300000",
	}})
	s.open(t, 1)
	leader, follower := s.broker(2), s.broker(3)
	s.keepsRecords(t, `"0":[2,3]`, func() {
		must.NoError(t, leader.Process().Pause())
		follower.Kill()
		awaitLine(t, s.broker(1), `"evidence":"refused"`)
		losePower(t, leader)
		s.restart(t, follower)
		harness.Start(t, leader)
	})
}

// Our leader loses power, and returns while Apache's controller cannot notice that.
func TestABrokerReturnsAfterApachesControllerHasMissedIt(t *testing.T) {
	s := setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, apache}, properties: map[string]string{
		"zookeeper.session.timeout.ms": "18000",
	}})
	s.open(t, 2)
	leader, controller := s.broker(1), s.broker(2)
	s.keepsRecords(t, `"0":[1,2]`, func() {
		must.NoError(t, controller.Process().Pause())
		losePower(t, leader)
		started, ctx := make(chan error, 1), harness.Limited(t)
		go func() { started <- leader.Start(ctx) }()
		awaitLine(t, leader, "waiting until a controller has noticed")
		s.awaitNode(t, "/brokers/ids/1", false)
		must.NoError(t, controller.Process().Resume())
		must.NoError(t, <-started)
	})
}

// keepsRecords checks that the records of a partition with two replicas outlast a fault.
func (s *stage) keepsRecords(t *testing.T, replicas string, fault func()) {
	t.Helper()
	s.create(t, "/brokers/topics/"+topic, assignment(replicas))
	producer := harness.Client(t, kgo.SeedBrokers(s.Bootstrap()...), kgo.DefaultProduceTopic(topic), kgo.UnknownTopicRetries(-1))
	harness.Produce(t, producer, kgo.StringRecord("one"), kgo.StringRecord("two"))
	fault()
	next := kgo.StringRecord("three")
	harness.Produce(t, producer, next)
	if next.Offset != 2 {
		t.Errorf("the third record has the offset %d", next.Offset)
	}
	awaitInSync(t, s.admin, 2, topic)
}

// losePower kills a broker, and takes the records that it has not flushed: all.
func losePower(t *testing.T, node *fleet.Node) {
	t.Helper()
	node.Kill()
	must.NoError(t, os.Truncate(filepath.Join(node.DataDir(), topic+"-0", "00000000000000000000.log"), 0))
}
