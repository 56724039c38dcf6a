package replication

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
)

// produceIdempotent appends the first batch of a producer with acks=all.
func (c *testCluster) produceIdempotent(id cluster.BrokerID, tp cluster.TopicPartition, value string) <-chan AppendResult {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence = 7, 0, 0
	builder := record.NewBuilder(options)
	builder.Append(time.Now().UnixMilli(), nil, []byte(value))
	batch, err := builder.Build()
	must.NoError(c.t, err)
	done := make(chan AppendResult, 1)
	c.brokers[id].manager.Append(AppendRequest{
		Parts: []AppendPart{{TP: tp, Records: batch, Sequenced: batch}}, Acks: AcksAll, Timeout: 30 * time.Second, Origin: commitlog.Client,
	}, func(results []AppendResult) { done <- results[0] })
	return done
}

// unhurried has followers stay in the ISR that have not been told of their role.
func unhurried(config *Config) {
	config.FollowerSilenceMax = 10 * time.Minute
	config.ConfirmationWaitMax = 10 * time.Minute
	config.StallCheckEvery = 10 * time.Minute
}

func TestAHandoverDoublesNothingWithAcksAll(t *testing.T) {
	c := newTestCluster(t, 2, unhurried)
	c.elect(t0, 1, ids(1, 2), 1)
	h := c.brokers[1].manager.partitions.get(t0)
	waiting := c.produce(1, t0, AcksAll, "before")
	if h.drain(currentDrain) == nil {
		t.Fatal("drained while a producer waits for the follower")
	}
	refused := c.produce(1, t0, AcksAll, "during")
	c.tell(2, t0)
	must.NoError(t, c.await(waiting).Err)
	must.NoError(t, h.drain(currentDrain))
	c.elect(t0, 2, ids(1, 2))
	if got := c.await(refused); !errors.Is(got.Err, errNotLeader) || !slices.Equal(c.values(2, t0), []string{"before"}) {
		t.Errorf("got %+v, and the next leader has %q", got, c.values(2, t0))
	}
}

// produceNextToADrain sends one request whose first part waits for a follower, and whose second part meets a drain.
func produceNextToADrain(t *testing.T) (*testCluster, <-chan []AppendResult) {
	c := newTestCluster(t, 2, unhurried)
	c.elect(t0, 1, ids(1, 2), 1)
	c.elect(t1, 1, ids(1, 2), 1)
	m := c.brokers[1].manager
	must.NoError(t, m.partitions.get(t1).drain(currentDrain))
	done := make(chan []AppendResult, 1)
	m.Append(AppendRequest{
		Parts: []AppendPart{{TP: t0, Records: batchOf("stored")}, {TP: t1, Records: batchOf("refused")}},
		Acks:  AcksAll, Timeout: time.Minute, Origin: commitlog.Client,
	}, func(results []AppendResult) { done <- results })
	return c, done
}

func TestADrainDoesNotShortenTheTimeOfOtherPartitions(t *testing.T) {
	longtest.Slow(t)
	c, done := produceNextToADrain(t)
	h := c.brokers[1].manager.partitions.get(t1)
	c.eventually("the refusal is due", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.replica.Waiting() == 0
	})
	c.tell(2, t0)
	if results := <-done; results[0].Err != nil || !errors.Is(results[1].Err, errNotLeader) {
		t.Errorf("got %+v", results)
	}
}

func TestCommittedRecordsAreAcknowledgedAfterTheirReplicaHasMoved(t *testing.T) {
	c, done := produceNextToADrain(t)
	c.tell(2, t0)
	b := c.brokers[1]
	c.eventually("the first part is committed", func() bool { return c.describe(1, t0).HighWatermark == 1 })
	b.manager.StopReplica(stopReplica(b.epoch, t0, 1, true))
	b.manager.StopReplica(stopReplica(b.epoch, t1, 1, true))
	if results := <-done; results[0].Err != nil || !errors.Is(results[1].Err, errNotLeader) {
		t.Errorf("got %+v", results)
	}
}

func TestAStopWaitsOnlyForAFollowerThatFetchesAndLacksRecords(t *testing.T) {
	c := newTestCluster(t, 2, unhurried)
	c.elect(t0, 1, ids(1, 2), 1)
	m := c.brokers[1].manager
	if m.CatchingUp(time.Hour) {
		t.Error("it waits without a record")
	}
	must.NoError(t, c.await(c.produce(1, t0, AcksLeader, "a")).Err)
	m.activity.reset(m.now().Add(-time.Minute))
	if recent, silent := m.CatchingUp(time.Hour), m.CatchingUp(time.Second); !recent || silent {
		t.Errorf("it waits for a follower that fetches: %v; for a silent one: %v", recent, silent)
	}
	c.tell(2, t0)
	c.eventually("the follower has the record", func() bool { return !m.CatchingUp(time.Hour) })
}

func TestADrainThatIsCalledOffHoldsNoProducer(t *testing.T) {
	c := newTestCluster(t, 2, unhurried)
	c.elect(t0, 1, ids(1, 2), 1)
	h := c.brokers[1].manager.partitions.get(t0)
	waiting := c.produce(1, t0, AcksAll, "before")
	if h.drain(currentDrain) == nil {
		t.Fatal("drained while a producer waits for the follower")
	}
	refused := c.produce(1, t0, AcksAll, "during")
	h.callOff(currentDrain)
	h.mu.Lock()
	held := h.replica.Waiting()
	h.mu.Unlock()
	if got := c.await(refused); held != 1 || !errors.Is(got.Err, errNotLeader) {
		t.Errorf("got %+v, and %d appends wait", got, held)
	}
	after := c.produce(1, t0, AcksAll, "after")
	c.tell(2, t0)
	must.NoError(t, c.await(waiting).Err)
	must.NoError(t, c.await(after).Err)
	if got := c.values(1, t0); !slices.Equal(got, []string{"before", "after"}) {
		t.Errorf("the log has %q", got)
	}
}

// currentDrain is one of the test cluster's controller.
var currentDrain = cluster.NewDrainID(1, 1)

func TestADeposedControllerHoldsNoProducer(t *testing.T) {
	c := newTestCluster(t, 2, unhurried)
	c.elect(t0, 1, ids(1, 2), 1, 2)
	b := c.brokers[1]
	h := b.manager.partitions.get(t0)
	draining := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.replica.Draining(h.m.now())
	}
	must.NoError(t, h.drain(currentDrain))
	request := c.leaderAndISR(b.epoch, t0)
	b.manager.LeaderAndISR(request)
	if !draining() {
		t.Fatal("a request of the same controller has ended its drain")
	}
	request.ControllerEpoch++
	b.manager.LeaderAndISR(request)
	if draining() {
		t.Error("the drain has outlasted its controller")
	}
	err := h.drain(currentDrain)
	if !errors.Is(err, kerr.StaleControllerEpoch) || draining() {
		t.Errorf("the deposed controller gets %v, and the leader drains: %v", err, draining())
	}
	must.NoError(t, c.await(c.produce(1, t0, AcksAll, "after")).Err)
}
