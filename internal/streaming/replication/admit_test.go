package replication

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/partition"
	"understudy/internal/streaming/wire"
)

// sleepCounter counts the waits that nothing can end early, and skips them.
type sleepCounter struct {
	background.Runner
	sleeps atomic.Int64
}

func (s *sleepCounter) Wait(ctx context.Context, until time.Time, wake ...<-chan struct{}) bool {
	if ctx.Done() != nil || len(wake) > 0 {
		return s.Runner.Wait(ctx, until, wake...)
	}
	s.sleeps.Add(1)
	return true
}

func TestProducersPauseWhileTheDiskIsBehind(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 1, nil)
	c.kill(1)
	thawed := make(chan struct{})
	defer close(thawed)
	c.fs = vfs.WithFaults(vfs.OS(), func(op vfs.Operation, path string) error {
		if op == vfs.OpSync && strings.HasSuffix(path, ".log") {
			<-thawed
		}
		return nil
	})
	runner := &sleepCounter{Runner: background.New()}
	c.runner = runner
	c.restart(1)
	c.elect(t0, 1, ids(1))
	megabyte, written := strings.Repeat("x", 1_000_000), 0
	for ; runner.sleeps.Load() == 0 && written < 400; written++ {
		c.mustProduce(1, t0, megabyte)
	}
	if written < 200 || written == 400 {
		t.Errorf("the producer wrote %d MB without a pause and without an fsync", written)
	}
}

// The leader counts itself among the replicas that have the records.
func TestAFailedDiskAcknowledgesNothing(t *testing.T) {
	c, done := produceNextToADrain(t)
	c.tell(2, t0)
	c.eventually("the first part is committed", func() bool { return c.describe(1, t0).HighWatermark == 1 })
	c.failDisk(1)
	if results := <-done; !errors.Is(results[0].Err, kerr.KafkaStorageError) {
		t.Errorf("got %+v", results)
	}
}

func TestAFollowerStoresNothingOfProducers(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	if result := c.await(c.produce(2, t0, AcksNone, "a")); !errors.Is(result.Err, errNotLeader) || len(c.values(2, t0)) > 0 {
		t.Errorf("got %v, and the follower has %q", result.Err, c.values(2, t0))
	}
}

// holdingTier has copies that every new leader has to continue.
type holdingTier struct{ Tier }

func (holdingTier) Holds(*commitlog.Log, cluster.LeaderEpoch, bool) bool { return true }
func (holdingTier) Wake()                                                {}

// The records would get the offsets of those in the store.
func TestALeaderStoresNothingBeforeItContinuesAfterItsCopies(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	b := c.brokers[1]
	b.manager.SetTier(holdingTier{})
	c.elect(t0, 1, ids(1))
	if result := c.await(c.produce(1, t0, AcksAll, "early")); !errors.Is(result.Err, errNotLeader) || len(c.values(1, t0)) > 0 {
		t.Errorf("got %v, and the log has %q", result.Err, c.values(1, t0))
	}
	must.NoError(t, b.manager.Release(b.logs.Get(t0), 0, nil))
	c.mustProduce(1, t0, "in time")
}

// leadWithEligible has broker 1 lead alone, below min.insync.replicas. Broker 2 is eligible. The controller's part is
// the test's: it gets the leader's requests.
func leadWithEligible(t *testing.T) (*testCluster, <-chan *wire.Request) {
	c := newTestCluster(t, 2, unhurried)
	c.topic.MinInsyncReplicas = 2
	asked := make(chan *wire.Request, 10)
	c.intercept = func(request *wire.Request) bool {
		asked <- request
		return true
	}
	c.elect(t0, 1, ids(1, 2), 1)
	c.states[t0] = &cluster.PartitionState{Leader: 1, LeaderEpoch: 1, PartitionEpoch: 2, ISR: ids(1)}
	request := c.leaderAndISR(c.brokers[1].epoch, t0)
	cluster.Eligible{Replicas: ids(2)}.Tell(&request.TopicStates[0].PartitionStates[0].UnknownTags)
	c.brokers[1].manager.LeaderAndISR(request)
	return c, asked
}

// agreeAsApache answers a request for the present ISR as Apache's controller does: without a write.
func agreeAsApache(request *wire.Request) {
	request.Reply(&kmsg.AlterPartitionResponse{Topics: []kmsg.AlterPartitionResponseTopic{{
		TopidID:    testTopicID,
		Partitions: []kmsg.AlterPartitionResponseTopicPartition{{LeaderID: 1, LeaderEpoch: 1, ISR: []int32{1}, PartitionEpoch: 2}},
	}}})
}

func TestAcks1WaitsUntilAControllerHasEndedTheList(t *testing.T) {
	c, asked := leadWithEligible(t)
	held := c.produce(1, t0, AcksLeader, "a")
	if len(held) > 0 {
		t.Error("it answers, although broker 2 could be elected")
	}
	agreeAsApache(<-asked)
	must.NoError(t, c.await(held).Err)
}

// The follower fetches other partitions, so it confirms the leader. An election would still lose all that it lacks.
func TestAcks1WaitsWhileAllFollowersLag(t *testing.T) {
	c := newTestCluster(t, 2, unhurried)
	c.intercept = func(*wire.Request) bool { return true } // the leader does not come to be ahead
	c.elect(t0, 1, ids(1, 2), 1)
	m := c.brokers[1].manager
	m.SetStatus(health.Status{Lease: time.Hour})
	h := m.partitions.get(t0)
	h.confirmedDoubt.Store(m.doubt().count)
	must.NoError(t, c.await(c.produce(1, t0, AcksLeader, "a")).Err)
	h.mu.Lock()
	h.replica.Age(m.now()+partition.Instant(time.Second), 0)
	h.mu.Unlock()
	held := c.produce(1, t0, AcksLeader, "b")
	if len(held) > 0 {
		t.Error("it answers, although the follower lacks an earlier record")
	}
	c.tell(2, t0)
	must.NoError(t, c.await(held).Err)
}
