package replication

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
)

func (c *testCluster) deleteRecords(id cluster.BrokerID, timeout time.Duration, parts ...DeleteRecordsPart) <-chan []DeleteRecordsResult {
	done := make(chan []DeleteRecordsResult, 1)
	c.brokers[id].manager.DeleteRecords(parts, timeout, func(results []DeleteRecordsResult) { done <- results })
	return done
}

func (c *testCluster) awaitDeleted(done <-chan []DeleteRecordsResult) DeleteRecordsResult {
	c.t.Helper()
	select {
	case results := <-done:
		return results[0]
	case <-time.After(20 * time.Second):
		c.t.Fatal("the deletion is not answered")
		panic("unreachable")
	}
}

func TestDeleteRecordsWaitsForTheFollowers(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2, 3))
	c.mustProduce(1, t0, "a", "b", "c", "d")
	for _, before := range []cluster.Offset{2, DeleteToHighWatermark} {
		want := before
		if before == DeleteToHighWatermark {
			want = 4
		}
		if got := c.awaitDeleted(c.deleteRecords(1, time.Minute, DeleteRecordsPart{t0, before})); got.Err != nil || got.LowWatermark != want {
			t.Fatalf("before %d: %+v", before, got)
		}
		for _, id := range ids(1, 2, 3) {
			if start := c.describe(id, t0).LogStart; start != want {
				t.Errorf("before %d: the log of broker %d starts at %d when the answer is there", before, id, start)
			}
		}
	}
	if got := c.awaitDeleted(c.deleteRecords(1, time.Minute, DeleteRecordsPart{t0, 1})); got.Err != nil || got.LowWatermark != 4 {
		t.Errorf("below the log start: %+v", got)
	}
}

// The follower's disk takes its time for the new start. Records are replicated meanwhile, and only the deletion waits.
func TestSavingALogStartDelaysNoRecords(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	var slow atomic.Bool
	writing, written := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(written) })
	defer release()
	c.fs = vfs.WithFaults(vfs.OS(), func(_ vfs.Operation, path string) error {
		if strings.Contains(path, "log-start-offset-checkpoint") && slow.CompareAndSwap(true, false) {
			close(writing)
			<-written
		}
		return nil
	})
	c.kill(2)
	c.restart(2)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a", "b", "c")
	slow.Store(true)
	done := c.deleteRecords(1, time.Minute, DeleteRecordsPart{t0, 2})
	<-writing
	c.mustProduce(1, t0, "d")
	c.mustProduce(1, t0, "e")
	if len(done) > 0 {
		t.Fatalf("answered before the follower has saved its start: %+v", <-done)
	}
	release()
	if got := c.awaitDeleted(done); got.Err != nil || got.LowWatermark != 2 {
		t.Errorf("%+v", got)
	}
}

func TestDeleteRecordsDoesNotWaitForTheDead(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a", "b")
	c.kill(2)
	if got := c.awaitDeleted(c.deleteRecords(1, 20*time.Millisecond, DeleteRecordsPart{t0, 1})); !errors.Is(got.Err,
		kerr.RequestTimedOut) || got.LowWatermark != 0 {
		t.Errorf("before the follower is known to be dead: %+v", got)
	}
	waiting := c.deleteRecords(1, time.Minute, DeleteRecordsPart{t0, 2})
	c.publish()
	c.elect(t0, 1, ids(1))
	if got := c.awaitDeleted(waiting); got.Err != nil || got.LowWatermark != 2 {
		t.Errorf("once it is known to be dead: %+v", got)
	}
}

func TestDeleteRecordsDoesNotWaitForAFollowerThatHasBeenReplaced(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 3, func(config *Config) { config.FollowerSilenceMax = 100 * time.Millisecond })
	c.elect(t0, 1, ids(1, 2, 3))
	c.mustProduce(1, t0, "a")
	c.kill(3) // and metadata still has it
	c.mustProduce(1, t0, "b")
	if got := c.awaitDeleted(c.deleteRecords(1, time.Minute, DeleteRecordsPart{t0, 1})); got.Err != nil || got.LowWatermark != 1 {
		t.Errorf("%+v", got)
	}
}

// Its election would bring the records back.
func TestDeleteRecordsWaitsForASilentFollowerThatHasAllCommittedRecords(t *testing.T) {
	c := newTestCluster(t, 2, func(config *Config) { config.FollowerSilenceMax = time.Nanosecond })
	c.topic.MinInsyncReplicas = 2
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	c.kill(2) // and metadata still has it
	c.elect(t0, 1, ids(1))
	c.eventually("a silence", func() bool { return c.brokers[1].manager.silent(2) })
	if got := c.awaitDeleted(c.deleteRecords(1, time.Millisecond, DeleteRecordsPart{t0, 1})); !errors.Is(got.Err, kerr.RequestTimedOut) {
		t.Errorf("%+v", got)
	}
}

func TestDeleteRecordsEndsWithTheLeadership(t *testing.T) {
	for name, test := range map[string]struct {
		end  func(c *testCluster)
		want *kerr.Error
	}{
		"another leads": {func(c *testCluster) { c.elect(t0, 2, ids(1, 2), 1) }, kerr.NotLeaderForPartition},
		"disk failed":   {func(c *testCluster) { c.failDisk(1) }, kerr.KafkaStorageError},
		"closed":        {func(c *testCluster) { c.kill(1) }, kerr.NotLeaderForPartition},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t, 2, nil)
			c.elect(t0, 1, ids(1, 2))
			c.mustProduce(1, t0, "a", "b")
			c.kill(2)
			waiting := c.deleteRecords(1, time.Minute, DeleteRecordsPart{t0, 1})
			test.end(c)
			if got := c.awaitDeleted(waiting); !errors.Is(got.Err, test.want) || got.LowWatermark != cluster.NoOffset {
				t.Errorf("%+v, want %v", got, test.want)
			}
		})
	}
}

func TestDeleteRecordsRefusals(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a", "b")
	refused := func(what string, id cluster.BrokerID, part DeleteRecordsPart, want *kerr.Error) {
		t.Helper()
		if got := c.awaitDeleted(c.deleteRecords(id, time.Minute, part)); !errors.Is(got.Err, want) || got.LowWatermark != cluster.NoOffset {
			t.Errorf("%s: %+v, want %v", what, got, want)
		}
	}
	refused("by a follower", 2, DeleteRecordsPart{t0, 1}, kerr.NotLeaderForPartition)
	refused("of an unknown topic", 1, DeleteRecordsPart{cluster.TopicPartition{Topic: "nowhere"}, 1}, kerr.UnknownTopicOrPartition)
	refused("beyond the high watermark", 1, DeleteRecordsPart{t0, 3}, kerr.OffsetOutOfRange)
	refused("before a negative offset", 1, DeleteRecordsPart{t0, -2}, kerr.OffsetOutOfRange)
	c.topic = commitlog.DefaultLogConfig()
	c.topic.Delete, c.topic.Compact = false, true
	c.brokers[1].manager.UpdateTopicConfig("t")
	refused("of a compacted topic", 1, DeleteRecordsPart{t0, 1}, kerr.PolicyViolation)
}

// A new replica joins after records were deleted up to an offset within a batch. Kafka Streams does
// that: it deletes records up to its committed offset.
func TestANewReplicaJoinsAfterADeletionWithinABatch(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a", "b", "c", "d")
	if got := c.awaitDeleted(c.deleteRecords(1, time.Minute, DeleteRecordsPart{t0, 2})); got.Err != nil {
		t.Fatal(got)
	}
	c.mu.Lock()
	c.replicas[t0] = ids(1, 2, 3)
	c.mu.Unlock()
	c.elect(t0, 1, ids(1, 2))
	c.eventually("the new replica is in sync", func() bool { return len(c.describe(1, t0).ISR) == 3 })
	if got := c.describe(3, t0); got.LogStart != 2 || got.LogEnd != 4 {
		t.Errorf("its log goes from %d to %d", got.LogStart, got.LogEnd)
	}
}
