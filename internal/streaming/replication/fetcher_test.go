package replication

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/logtest"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

var t1 = cluster.TopicPartition{Topic: "t", Partition: 1}

// A partition that the leader cannot serve is tried again and again. The healthy one next to it
// keeps its connection and its session.
func TestBrokenPartitionDisturbsNoOther(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 2, nil)
	c.kill(1)
	c.brokers[1].second = t.TempDir()
	c.restart(1)
	for _, tp := range []cluster.TopicPartition{t0, t1} {
		c.elect(tp, 1, ids(1, 2))
		c.mustProduce(1, tp, "a")
	}
	leader := c.brokers[1]
	c.failDisk(1)
	connected, asked := leader.connected.Load(), leader.askedForZero.Load()
	c.eventually("the follower tries the broken partition again", func() bool { return leader.askedForZero.Load() > asked+5 })
	c.mustProduce(1, t1, "b")
	if again := leader.connected.Load() - connected; again > 0 {
		t.Errorf("the follower began %d new sessions", again)
	}
}

// The leader has deleted the oldest records of one partition. A new follower asks for the offsets
// that are left, and must not lose the other partition's records, which came in the same response.
func TestOffsetOutOfRangeNextToRecords(t *testing.T) {
	var log logtest.Buffer
	c := newTestCluster(t, 2, func(config *Config) {
		config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})
	for _, tp := range []cluster.TopicPartition{t0, t1} {
		c.elect(tp, 1, ids(1))
		c.mustProduce(1, tp, "a")
		c.mustProduce(1, tp, "b")
	}
	must.NoError(t, c.brokers[1].logs.Get(t0).AdvanceStart(1))
	c.mu.Lock()
	c.replicas[t0], c.replicas[t1] = ids(1, 2), ids(1, 2)
	c.mu.Unlock()
	c.elect(t0, 1, ids(1), 1)
	c.elect(t1, 1, ids(1), 1)
	c.tell(2, t0, t1) // one request, so that one fetch has both
	c.eventually("both partitions are in sync", func() bool {
		return len(c.describe(1, t0).ISR) == 2 && len(c.describe(1, t1).ISR) == 2
	})
	if got := c.values(2, t1); !slices.Equal(got, []string{"a", "b"}) || strings.Contains(log.String(), "CORRUPT_MESSAGE") {
		t.Errorf("the follower has %q, and says: %s", got, log.String())
	}
}

// After a pause of the process, the appends that wait are refused. What they call back may append
// to the same partition, while a change of its role waits, too.
func TestAppendsAfterAPause(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 2, func(config *Config) {
		config.ConfirmSession = func(context.Context) error { return errors.New("no ensemble") }
	})
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	c.kill(2)
	m := c.brokers[1].manager
	request := func(acks int16) AppendRequest {
		return AppendRequest{Parts: []AppendPart{{TP: t0, Records: batchOf("x")}}, Acks: acks, Timeout: time.Minute, Origin: commitlog.Coordinator}
	}
	role := &m.partitions.get(t0).role
	done := make(chan struct{})
	m.Append(request(AcksAll), func([]AppendResult) { // waits for broker 2
		var elected atomic.Bool
		go func() { c.elect(t0, 1, ids(1), 1); elected.Store(true) }()
		for !elected.Load() && role.TryRLock() { // until the change of the role waits for the lock
			role.RUnlock()
			runtime.Gosched()
		}
		m.Append(request(AcksLeader), func([]AppendResult) { close(done) })
	})
	m.right.lastTick.Store(int64(m.now()) - int64(5*time.Second)) // as after SIGSTOP and SIGCONT
	go m.Append(request(AcksLeader), func([]AppendResult) {})
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		panic("an append and a change of the role wait for each other") // the test's cleanup would wait, too
	}
}

func TestAFetcherKeepsItsConnectionWhileItGetsNoOther(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		c := newTestCluster(t, 2, func(config *Config) { config.FetchMaxWait = 50 * time.Millisecond })
		c.elect(t0, 1, ids(1, 2))
		c.mustProduce(1, t0, "a")
		c.brokers[2].dialFails.Store(true)
		c.brokers[2].dialHangs.Store(hangs)
		c.elect(t1, 1, ids(1, 2))
		for _, tp := range []cluster.TopicPartition{t1, t0} {
			if c.mustProduce(1, tp, "b"); !slices.Contains(c.values(2, tp), "b") {
				t.Errorf("hangs %v: the follower lacks the record of %s", hangs, tp)
			}
		}
	}
}
