package fetcher

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
)

var testConfig = &Config{Runner: background.New(), MaxWait: time.Minute}

func TestOnlyAResponseWithoutProgressStalls(t *testing.T) {
	var set Set
	s := stall{count: set.stallsOf(2)}
	for received := range int64(100) { // a slow link
		s.check(received/2, 0)
	}
	for range stallAfter { // a leader that holds the fetch
		s.check(49, 5)
	}
	if set.Stalled(2) {
		t.Fatal("stalled too early")
	}
	for range 10 {
		s.check(49, 5)
	}
	if !set.Stalled(2) || set.Stalled(3) {
		t.Errorf("stalled: leader 2 %v, leader 3 %v", set.Stalled(2), set.Stalled(3))
	}
	if s.end(); set.Stalled(2) {
		t.Error("stalled after a response")
	}
}

func TestAConnectionThatQueuesWithTheClientsIsNoStall(t *testing.T) {
	for received, want := range []bool{false, true} {
		s := stall{count: new(atomic.Int32)}
		for range 2 * stallAfter {
			s.check(int64(received), 0)
		}
		if s.stalled != want {
			t.Errorf("after %d bytes it has stalled: %v", received, s.stalled)
		}
	}
}

func TestALargeWriterDoesNotPauseItsFetcher(t *testing.T) {
	for _, test := range []struct {
		pause, ofFetcher time.Duration
		delayed          int
	}{
		{0, 0, 0},
		{diskPauseMin, diskPauseMin, 0},
		{diskPauseMax, 0, 1},
		{3 * diskPauseMax, 2 * diskPauseMax, 1},
	} {
		f := &fetcher{Config: testConfig}
		if rest := f.slowPartition(&fetchState{}, test.pause); rest != test.ofFetcher || len(f.delayed) != test.delayed {
			t.Errorf("of %v, the fetcher pauses %v, with %d partitions delayed", test.pause, rest, len(f.delayed))
		}
	}
}

func TestOnlyCheapSessionsAreInterrupted(t *testing.T) {
	for _, test := range []struct {
		partitions  int32
		grown       bool
		wait, grace time.Duration
	}{
		{1, true, time.Minute, preemptGrace},
		{manyPartitions, true, shortFetchWait, longPreemptGrace},
		{manyPartitions, false, time.Minute, preemptGrace},
		{hugeSession, false, hugeWait, longPreemptGrace},
	} {
		f := &fetcher{Config: testConfig, urgent: test.grown, parts: map[cluster.TopicPartition]*fetchState{}}
		for number := range test.partitions {
			f.parts[cluster.TopicPartition{Partition: number}] = nil
		}
		if wait := f.chooseWaitLocked(); wait != test.wait || f.grace != test.grace {
			t.Errorf("%+v: waits for %v, with a grace of %v", test, wait, f.grace)
		}
	}
}

func TestFetchOfADeletedTopicKeepsItsID(t *testing.T) {
	builder := fetchBuilder{f: &fetcher{Config: testConfig}, request: kmsg.NewPtrFetchRequest()}
	for number, id := range []cluster.TopicID{{2}, {1}} {
		builder.add(&fetchState{Order: Order{TP: cluster.TopicPartition{Topic: "t", Partition: int32(number)}, TopicID: id}})
	}
	if topics := builder.request.Topics; len(topics) != 2 || topics[1].TopicID != (cluster.TopicID{1}) {
		t.Errorf("the request has %+v", topics)
	}
}

func TestAFetchByNameHasNoTagOfALaterVersion(t *testing.T) {
	config := *testConfig
	config.ReplicaID, config.BrokerEpoch = 2, func() cluster.BrokerEpoch { return 7 }
	for nameless, want := range [][2]int64{{2, 7}, {-1, -1}} {
		sent := (&fetcher{Config: &config, nameless: nameless}).buildLocked()
		got := kmsg.FetchRequest{Version: sent.Version}
		if err := got.ReadFrom(sent.AppendTo(nil)); err != nil || [2]int64{int64(got.ReplicaState.ID), got.ReplicaState.Epoch} != want {
			t.Errorf("version %d has %+v: %v", got.Version, got.ReplicaState, err)
		}
	}
}

func TestANewReaderOfAKnownPartitionGetsAFullFetch(t *testing.T) {
	f := &fetcher{Config: testConfig, wake: queue.NewSignal(), parts: map[cluster.TopicPartition]*fetchState{}}
	order := Order{TP: cluster.TopicPartition{Topic: "idle"}}
	f.add(order, Position{})
	f.buildLocked()
	f.sessionEpoch = 1
	f.add(order, Position{})
	if epoch := f.buildLocked().SessionEpoch; epoch != 0 {
		t.Errorf("the request continues the session, in epoch %d", epoch)
	}
}

func TestFetcherNumber(t *testing.T) {
	// abs(31 * "t".hashCode() + partition) % 4, by hand: 31 * 116 = 3596.
	for partition, want := range map[int32]int{0: 0, 1: 1, 5: 1} {
		if got := fetcherNumber(cluster.TopicPartition{Topic: "t", Partition: partition}, 4); got != want {
			t.Errorf("partition %d: %d, want %d", partition, got, want)
		}
	}
}

func TestAThrottledFetchIsNotServedAndTheNextIsSmaller(t *testing.T) {
	f := &fetcher{Config: &Config{Runner: testConfig.Runner, TotalMaxBytes: 16 << 20}}
	answer := func(throttleMs int32) (nextBytes int32) {
		left, err := f.take(&kmsg.FetchResponse{ThrottleMillis: throttleMs})
		must.NoError(t, err)
		f.finish(t.Context(), left)
		return f.buildLocked().MaxBytes
	}
	f.buildLocked()
	if size := answer(6000); size != 5<<20 || !f.answers.Served.IsZero() || f.answers.Throttled.IsZero() {
		t.Errorf("it asks for %d bytes after %+v", size, f.answers)
	}
	for range 10 {
		answer(0)
	}
	if size := answer(0); size != 16<<20 || f.answers.Served.IsZero() {
		t.Errorf("without a quota, it asks for %d bytes after %+v", size, f.answers)
	}
}
