package replication

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// coldLeader has 20 records from before its start, on a disk whose reads last until thaw is called.
type coldLeader struct {
	*testCluster
	*testBroker
	reads atomic.Int32
	thaw  func()
}

func newColdLeader(t *testing.T) *coldLeader {
	c := newTestCluster(t, 2, nil)
	c.kill(2)
	c.elect(t0, 1, ids(1, 2))
	c.elect(t0, 1, ids(1))
	c.fill(20)
	c.stopCleanly(1)
	var frozen atomic.Bool
	thawed := make(chan struct{})
	l := &coldLeader{testCluster: c, testBroker: c.brokers[1], thaw: sync.OnceFunc(func() { close(thawed) })}
	t.Cleanup(l.thaw)
	c.fs = vfs.WithFaults(vfs.OS(), func(op vfs.Operation, _ string) error {
		if op == vfs.OpRead && frozen.Load() {
			l.reads.Add(1)
			<-thawed
		}
		return nil
	})
	c.restart(1)
	c.elect(t0, 1, ids(1))
	frozen.Store(true)
	return l
}

func consumerAt(offset cluster.Offset, minBytes int32, maxWait time.Duration) FetchRequest {
	return FetchRequest{
		Caller: Client, MinBytes: minBytes, MaxWait: maxWait, MaxBytes: 1 << 20,
		Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, FetchOffset: offset, MaxBytes: 1 << 20}},
	}
}

func (b *testBroker) fetchInto(answers chan<- FetchResult, request FetchRequest) (cancel func()) {
	return b.manager.Fetch(request, func(results []FetchResult) {
		closeSlices(results)
		answers <- results[0]
	})
}

func (l *coldLeader) follower() FetchRequest {
	request := consumerAt(0, 1, 0)
	request.Caller, request.Replica, request.ReplicaEpoch = Follower, 2, cluster.UnknownBrokerEpoch
	request.Parts[0].CurrentLeaderEpoch = l.logs.Get(t0).LatestEpoch()
	return request
}

func TestColdReadsWaitInLine(t *testing.T) {
	const consumers = 4000
	l := newColdLeader(t)
	line, answers := &l.logs.Directories().Find(l.dir).Turns.Clients, make(chan FetchResult, consumers+1)
	for i := range int32(consumers) { // half of them want more than there is
		l.fetchInto(answers, consumerAt(1, 1+i%2<<20, time.Millisecond))
	}
	l.eventually("few read", func() bool { return int(l.reads.Load()) == line.Limit && line.Waiting() == consumers-line.Limit })

	l.fetchInto(answers, consumerAt(20, 1, time.Millisecond))
	<-answers // timers still run
	l.fetchInto(answers, consumerAt(1, 1, time.Hour))()
	<-answers // a closed connection leaves the line
	l.fetchInto(answers, l.follower())
	l.eventually("the follower passes the line", func() bool { return int(l.reads.Load()) > line.Limit })

	l.thaw()
	for range consumers + 1 {
		if result := <-answers; result.Slice == nil {
			t.Fatalf("no records: %+v", result)
		}
	}
}

func TestALeaderEpochEndsDuringAColdRead(t *testing.T) {
	l, answers := newColdLeader(t), make(chan FetchResult, 1)
	l.fetchInto(answers, l.follower())
	l.eventually("it reads", func() bool { return l.reads.Load() > 0 })
	l.elect(t0, 1, ids(1))
	l.thaw()
	if result := <-answers; result.Slice != nil || !errors.Is(result.Err, kerr.FencedLeaderEpoch) {
		t.Errorf("%+v", result)
	}
}

func TestAnEpochIsReadWithoutThePartitionsLock(t *testing.T) {
	l, answers := newColdLeader(t), make(chan FetchResult, 1)
	request := l.follower()
	request.Parts[0].FetchOffset, request.Parts[0].LastFetchedEpoch = 5, 99
	l.fetchInto(answers, request)
	l.eventually("it reads", func() bool { return l.reads.Load() > 0 })
	l.fetchInto(answers, consumerAt(20, 1, 0))
	if result := <-answers; result.Err != nil || result.Diverging != nil {
		t.Errorf("the consumer gets %+v", result)
	}
	l.thaw()
	if result := <-answers; result.Diverging == nil {
		t.Errorf("the follower gets %+v", result)
	}
}

func TestAnAbandonedSearchLeavesTheLine(t *testing.T) {
	l, answers := newColdLeader(t), make(chan error, 1)
	for line := &l.logs.Directories().Find(l.dir).Turns.Clients; line.Try(); {
		defer line.Done()
	}
	parts := []ListOffsetsPart{{TP: t0, CurrentLeaderEpoch: -1, Timestamp: 1}}
	l.manager.ListOffsets(cluster.ConsumerReplica, ReadUncommitted, parts, func(results []ListOffsetsResult) { answers <- results[0].Err })()
	if err := <-answers; !errors.Is(err, errNotLeader) {
		t.Error(err)
	}
}

func TestAStopDoesNotWaitForTheLine(t *testing.T) {
	l, answers := newColdLeader(t), make(chan FetchResult, 2)
	line := &l.logs.Directories().Find(l.dir).Turns.Clients
	for line.Try() {
		defer line.Done()
	}
	l.fetchInto(answers, consumerAt(1, 1, time.Hour))
	l.fetchInto(answers, consumerAt(1, 1<<20, time.Hour))
	l.eventually("both wait", func() bool { return line.Waiting() == 2 })
	l.manager.Close()
	if len(answers) != 2 || l.reads.Load() > 0 {
		t.Errorf("%d answers after %d reads", len(answers), l.reads.Load())
	}
}

func TestAFollowerIsNotSilentWhileItsResponseIsRead(t *testing.T) {
	l, answers := newColdLeader(t), make(chan FetchResult, 1)
	l.thaw()
	l.manager.Fetch(l.follower(), func(results []FetchResult) { answers <- results[0] })
	slice, line := (<-answers).Slice, &l.logs.Directories().Find(l.dir).Turns.Brokers
	defer slice.Close()
	for range line.Limit {
		line.Wait(nil, true)
	}
	var sending sync.WaitGroup
	sending.Go(func() { _, _ = slice.ReadAll() })
	silent := func() bool { return l.manager.activity.silent(2, l.manager.now(), -time.Hour) }
	l.eventually("the follower is not silent", func() bool { return !silent() })
	for range line.Limit {
		line.Done()
	}
	sending.Wait()
	if !silent() {
		t.Error("the follower can never be silent again")
	}
}

func TestAProducerDoesNotWaitForACrowd(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, ids(1))
	const consumers = 14_000
	answers := make(chan FetchResult) // no answer ends before the test takes it
	var begun atomic.Bool
	for range consumers {
		c.brokers[1].manager.Fetch(consumerAt(0, 1, time.Hour), func(results []FetchResult) {
			begun.Store(true)
			closeSlices(results)
			answers <- results[0]
		})
	}
	c.mustProduce(1, t0, "a")
	c.eventually("the first answer has begun", begun.Load) // until then, the next producer may give that one
	c.mustProduce(1, t0, "b")
	for range consumers {
		if result := <-answers; result.Slice == nil {
			t.Errorf("no records: %+v", result)
		}
	}
}
