package replication

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/partition"
)

func ids(ids ...cluster.BrokerID) []cluster.BrokerID { return ids }

func TestAcksAllWaitsForTheISR(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2, 3))
	for i := range 20 {
		c.mustProduce(1, t0, fmt.Sprintf("v%d", i))
	}
	want := c.values(1, t0)
	if len(want) != 20 {
		t.Fatalf("leader has %q", want)
	}
	for _, follower := range ids(2, 3) {
		if got := c.values(follower, t0); !slices.Equal(got, want) {
			t.Errorf("broker %d has %q", follower, got)
		}
		c.eventually("the follower learns the high watermark", func() bool { return c.describe(follower, t0).HighWatermark == 20 })
	}
}

func TestRefusals(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	result := c.await(c.produce(2, t0, AcksAll, "x"))
	if !errors.Is(result.Err, kerr.NotLeaderForPartition) || result.Leader != (LeaderHint{1, 0}) {
		t.Errorf("produce to a follower: %+v", result)
	}
	result = c.await(c.produce(1, cluster.TopicPartition{Topic: "nowhere"}, AcksAll, "x"))
	if !errors.Is(result.Err, kerr.UnknownTopicOrPartition) {
		t.Errorf("produce to an unknown topic: %+v", result)
	}
	result = c.await(c.produce(1, t0, 7, "x"))
	if !errors.Is(result.Err, kerr.InvalidRequiredAcks) {
		t.Errorf("acks 7: %+v", result)
	}
}

func TestMinISR(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.topic.MinInsyncReplicas = 2
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	c.kill(2)
	c.publish()
	waiting := c.produce(1, t0, AcksAll, "b") // appended while the ISR was large enough
	c.elect(t0, 1, ids(1))
	if result := c.await(c.produce(1, t0, AcksAll, "c")); !errors.Is(result.Err, kerr.NotEnoughReplicas) {
		t.Errorf("below min ISR: %v", result.Err)
	}
	if result := c.await(c.produce(1, t0, AcksLeader, "d")); result.Err != nil {
		t.Errorf("acks=1 below min ISR: %v", result.Err)
	}
	if hw := c.describe(1, t0).HighWatermark; hw != 1 {
		t.Errorf("high watermark %d moved below min ISR", hw)
	}
	c.restart(2)
	c.tell(2, t0)
	if result := c.await(waiting); result.Err != nil {
		t.Errorf("the waiting append: %v", result.Err)
	}
}

func TestLowerMinISRCommitsWhatWaited(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.topic.MinInsyncReplicas = 2
	c.elect(t0, 1, ids(1, 2))
	c.elect(t0, 1, ids(1))
	if result := c.await(c.produce(1, t0, AcksLeader, "a")); result.Err != nil || c.describe(1, t0).HighWatermark != 0 {
		t.Fatalf("%+v, high watermark %d", result, c.describe(1, t0).HighWatermark)
	}
	c.topic.MinInsyncReplicas = 1
	c.brokers[1].manager.UpdateTopicConfig("t")
	if hw := c.describe(1, t0).HighWatermark; hw != 1 {
		t.Errorf("high watermark %d", hw)
	}
}

func TestUnreadTopicConfigIsReadAgain(t *testing.T) {
	longtest.Slow(t)
	var reads atomic.Int32
	c := newTestCluster(t, 1, func(config *Config) {
		read := config.TopicConfig
		config.TopicConfig = func(topic string) (commitlog.LogConfig, error) {
			if reads.Add(1) < 3 {
				return commitlog.LogConfig{}, errors.New("no connection to the ensemble")
			}
			return read(topic)
		}
	})
	c.elect(t0, 1, ids(1))
	if c.brokers[1].manager.Hosted(t0) {
		t.Fatal("hosted without a configuration")
	}
	c.eventually("broker 1 leads", func() bool { return c.describe(1, t0).IsLeader })
	c.mustProduce(1, t0, "a")
}

// The log is in a failed directory, and the topic's configuration cannot be read. The response must name the
// first cause: the controller hears nothing of later attempts.
func TestFailedDirectoryIsReportedWithoutAConfig(t *testing.T) {
	c := newTestCluster(t, 1, func(config *Config) {
		config.TopicConfig = func(string) (commitlog.LogConfig, error) {
			return commitlog.LogConfig{}, errors.New("no connection to the ensemble")
		}
	})
	log, err := c.brokers[1].logs.GetOrCreate(t0, testTopicID, c.topic, true)
	if err == nil {
		_, err = log.AppendLeader(batchOf("a"), commitlog.AppendOptions{})
	}
	must.NoError(t, err)
	c.failDisk(1)
	c.elect(t0, 1, ids(1))
	if code := c.tell(1, t0).Topics[0].Partitions[0].ErrorCode; code != kerr.KafkaStorageError.Code {
		t.Errorf("answered %v", kerr.ErrorForCode(code))
	}
}

// The topic is deleted before its configuration can be read. The late attempt must not recreate its
// log, which would block the next topic of that name.
func TestADeletedReplicaIsNotHostedLate(t *testing.T) {
	var readable atomic.Bool
	c := newTestCluster(t, 1, func(config *Config) {
		read := config.TopicConfig
		config.TopicConfig = func(topic string) (commitlog.LogConfig, error) {
			if !readable.Load() {
				return commitlog.LogConfig{}, errors.New("no connection to the ensemble")
			}
			return read(topic)
		}
	})
	t1 := cluster.TopicPartition{Topic: "t", Partition: 1}
	c.elect(t0, 1, ids(1))
	c.elect(t1, 1, ids(1))
	m := c.brokers[1].manager
	if response := m.StopReplica(stopReplica(c.brokers[1].epoch, t0, -2, true)); response.ErrorCode != 0 || response.Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v", response)
	}
	readable.Store(true)
	c.eventually("the other partition is hosted, and nothing is tried again", func() bool {
		m.control.Lock()
		defer m.control.Unlock()
		return m.Hosted(t1) && len(m.control.unread) == 0
	})
	if m.Hosted(t0) || c.brokers[1].logs.Get(t0) != nil {
		t.Error("the deleted replica has a log again")
	}
}

// A change that is announced while a topic's first partition is being hosted reaches its log.
func TestConfigChangeDuringHostingIsNotLost(t *testing.T) {
	longtest.Slow(t)
	var c *testCluster
	var reads atomic.Int32
	c = newTestCluster(t, 1, func(config *Config) {
		config.TopicConfig = func(topic string) (commitlog.LogConfig, error) {
			read := commitlog.DefaultLogConfig()
			switch reads.Add(1) {
			case 1:
				c.brokers[1].manager.UpdateTopicConfig(topic) // it changes after it was read
				return read, nil
			case 3:
				return read, errors.New("no connection to the ensemble")
			}
			read.RetentionMs = 1000
			return read, nil
		}
	})
	c.elect(t0, 1, ids(1))
	c.eventually("the log has the new configuration", func() bool { return c.brokers[1].logs.Get(t0).Config().RetentionMs == 1000 })
}

func TestAppendTimesOut(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, ids(1, 2)) // broker 2 does not exist
	done := make(chan AppendResult, 1)
	c.brokers[1].manager.Append(AppendRequest{Parts: []AppendPart{{TP: t0, Records: batchOf("x")}}, Acks: AcksAll, Timeout: 20 * time.Millisecond},
		func(results []AppendResult) { done <- results[0] })
	if result := c.await(done); !errors.Is(result.Err, kerr.RequestTimedOut) {
		t.Errorf("%+v", result)
	}
}

func TestFailover(t *testing.T) {
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2, 3))
	c.mustProduce(1, t0, "a", "b")
	c.kill(1)
	c.publish()
	c.elect(t0, 2, ids(2, 3))
	c.mustProduce(2, t0, "c")
	c.restart(1)
	c.tell(1, t0)
	c.eventually("broker 1 is back in the ISR", func() bool { return len(c.describe(2, t0).ISR) == 3 })
	c.mustProduce(2, t0, "d")
	for _, id := range ids(1, 2, 3) {
		if got := c.values(id, t0); strings.Join(got, "") != "abcd" {
			t.Errorf("broker %d has %q", id, got)
		}
	}
}

func TestLeavingBrokerDoesNotFollow(t *testing.T) {
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 3, ids(1, 2, 3))
	manager := c.brokers[3].manager
	fetches := func() bool { return manager.partitions.get(t0).fetching != fetcher.Handle{} }
	manager.Leave()
	if c.elect(t0, 1, ids(1, 2)); fetches() {
		t.Error("it fetches after leadership went to brokers 1 and 2")
	}
	if c.elect(t0, 2, ids(1, 2, 3)); !fetches() {
		t.Error("it does not fetch, and acks=all waits for this broker")
	}
	c.mustProduce(2, t0, "a")
}

func TestDivergentTailIsTruncated(t *testing.T) {
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2, 3))
	c.mustProduce(1, t0, "a")
	c.kill(2)
	c.kill(3)
	c.publish()
	lost := c.produce(1, t0, AcksAll, "never acknowledged")
	c.produce(1, t0, AcksLeader, "nor this")
	c.kill(1)
	if result := c.await(lost); !errors.Is(result.Err, kerr.NotLeaderForPartition) {
		t.Errorf("the append of a leader that stopped: %+v", result)
	}
	c.restart(2)
	c.restart(3)
	c.elect(t0, 2, ids(2, 3))
	c.mustProduce(2, t0, "b")
	c.mustProduce(2, t0, "c")
	c.mustProduce(2, t0, "d")
	c.restart(1)
	c.tell(1, t0)
	c.eventually("broker 1 is back in the ISR", func() bool { return len(c.describe(2, t0).ISR) == 3 })
	c.mustProduce(2, t0, "e")
	for _, id := range ids(1, 2, 3) {
		if got := c.values(id, t0); strings.Join(got, "") != "abcde" {
			t.Errorf("broker %d has %q", id, got)
		}
	}
}

// divergedCluster returns a cluster in which broker 2 leads and has one record. Broker 1 is dead, and
// has two more that were never committed.
func divergedCluster(t *testing.T) *testCluster {
	t.Helper()
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	c.kill(2)
	c.produce(1, t0, AcksLeader, "never committed")
	c.produce(1, t0, AcksLeader, "nor this")
	c.kill(1)
	c.restart(2)
	c.elect(t0, 2, ids(2))
	return c
}

// A replica returns with records that were never committed. The leader has deleted the committed
// records at their offsets, and no longer knows where its epoch began.
func TestDivergentRecordsBelowTheLeadersStartAreRemoved(t *testing.T) {
	c := divergedCluster(t)
	for _, value := range []string{"b", "c", "d"} {
		c.mustProduce(2, t0, value)
	}
	must.NoError(t, c.brokers[2].logs.Get(t0).AdvanceStart(2))
	c.restart(1)
	c.tell(1, t0)
	c.eventually("broker 1 is back in the ISR", func() bool { return len(c.describe(2, t0).ISR) == 2 })
	segments, err := filepath.Glob(filepath.Join(c.brokers[1].dir, "t-0", "*.log"))
	if err != nil || len(segments) != 1 || filepath.Base(segments[0]) != "00000000000000000002.log" {
		t.Errorf("broker 1 has the segments %v, %v; want one from offset 2 on", segments, err)
	}
}

// The leader's start is within a batch, and the end of the returning replica, too.
func TestDivergentRecordsUpToTheLeadersStartAreRemoved(t *testing.T) {
	c := divergedCluster(t)
	c.mustProduce(2, t0, "b", "c", "d", "e")
	must.NoError(t, c.brokers[2].logs.Get(t0).AdvanceStart(3))
	c.restart(1)
	c.tell(1, t0)
	c.eventually("broker 1 is back in the ISR", func() bool { return len(c.describe(2, t0).ISR) == 2 })
}

func TestISRShrinksAndExpands(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 3, func(config *Config) { config.ReplicaLagTimeMax = 300 * time.Millisecond })
	c.elect(t0, 1, ids(1, 2, 3))
	c.mustProduce(1, t0, "a")
	c.kill(3)
	done := c.produce(1, t0, AcksAll, "b") // has to wait for the shrink
	if result := c.await(done); result.Err != nil {
		t.Fatal(result.Err)
	}
	if isr := c.describe(1, t0).ISR; !slices.Equal(isr, ids(1, 2)) {
		t.Fatalf("ISR %v", isr)
	}
	c.restart(3)
	c.tell(3, t0)
	c.eventually("broker 3 is back", func() bool { return slices.Equal(c.describe(1, t0).ISR, ids(1, 2, 3)) })
	if got, want := c.brokers[1].manager.ISRChanges(), (ISRChanges{Slow: 1, Expanded: 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// A follower that gets a response and sends no other fetch delays acks=all only for a moment.
func TestSilentFollowerLeavesTheISR(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, func(config *Config) { config.FollowerSilenceMax = 100 * time.Millisecond })
	c.elect(t0, 1, ids(1, 2, 3), 1, 2) // broker 3 is a script
	answered := make(chan struct{})
	c.brokers[1].manager.Fetch(FetchRequest{
		Replica: 3, ReplicaEpoch: c.brokers[3].epoch, MaxWait: time.Hour, MinBytes: 1, Parts: []FetchPart{{TP: t0, LastFetchedEpoch: -1}},
	}, func([]FetchResult) { close(answered) })
	done := c.produce(1, t0, AcksAll, "a")
	<-answered
	if result := c.await(done); result.Err != nil {
		t.Fatal(result.Err)
	}
	if isr := c.describe(1, t0).ISR; !slices.Equal(isr, ids(1, 2)) {
		t.Errorf("ISR %v", isr)
	}
	if got, want := c.brokers[1].manager.ISRChanges(), (ISRChanges{Silent: 1}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestSilentFollowerStaysIfSilencesAreIgnored(t *testing.T) {
	c := newTestCluster(t, 3, func(config *Config) { config.FollowerSilenceMax, config.WaitForSilent = time.Nanosecond, true })
	c.elect(t0, 1, ids(1, 2, 3), 1, 2)
	c.produce(1, t0, AcksAll, "a")
	m := c.brokers[1].manager
	m.shrinkISRs((*partition.Replica).DropSilent)
	h := m.partitions.get(t0)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.replica.ChangePending() || len(h.replica.ISR()) != 3 {
		t.Errorf("the follower leaves the ISR %v", h.replica.ISR())
	}
}

// The link to the follower was broken before this leader started.
func TestFollowerThatNeverFetchesLeavesTheISR(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, func(config *Config) {
		config.FollowerSilenceMax, config.ReplicaLagTimeMax = 100*time.Millisecond, time.Hour
	})
	c.elect(t0, 1, ids(1, 2, 3), 1, 2)
	if result := c.await(c.produce(1, t0, AcksAll, "a")); result.Err != nil {
		t.Fatal(result.Err)
	}
	if isr := c.describe(1, t0).ISR; !slices.Equal(isr, ids(1, 2)) {
		t.Errorf("ISR %v", isr)
	}
}

// The high watermark waits for a follower that is about to join the ISR, but not forever: that follower
// may end now.
func TestFollowerEndsBeforeItJoins(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, func(config *Config) { config.ReplicaLagTimeMax = 300 * time.Millisecond })
	c.refuse = kerr.OperationNotAttempted
	c.elect(t0, 1, ids(1, 2), 1) // broker 2 is a script
	c.elect(t0, 1, ids(1), 1)
	answered := make(chan struct{})
	c.brokers[1].manager.Fetch(FetchRequest{
		Caller: Follower, Replica: 2, ReplicaEpoch: c.brokers[2].epoch, MaxWait: time.Hour, MinBytes: 1,
		Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}},
	}, func([]FetchResult) { close(answered) })
	done := c.produce(1, t0, AcksAll, "a")
	<-answered
	if result := c.await(done); result.Err != nil {
		t.Fatal(result.Err)
	}
}

func TestRefusedExpansionIsTriedAgain(t *testing.T) {
	c := newTestCluster(t, 2, func(config *Config) { config.FetchMaxWait = 20 * time.Millisecond })
	c.mu.Lock()
	c.refuse = kerr.IneligibleReplica
	c.mu.Unlock()
	c.elect(t0, 1, ids(1, 2))
	c.elect(t0, 1, ids(1))
	c.mustProduce(1, t0, "a")
	c.eventually("broker 2 has everything", func() bool { return c.describe(2, t0).LogEnd == 1 })
	c.mu.Lock()
	c.refuse = nil
	c.mu.Unlock()
	c.eventually("broker 2 is in the ISR", func() bool { return len(c.describe(1, t0).ISR) == 2 })
}

func TestFollowerToldBeforeItsLeader(t *testing.T) {
	c := newTestCluster(t, 2, func(config *Config) { config.FetchBackoff = time.Hour })
	// The follower asks for a partition that its leader does not host yet, and later in an
	// epoch that the leader does not know yet. Neither may cost a backoff.
	c.elect(t0, 1, ids(1, 2), 2)
	c.tell(1, t0)
	c.mustProduce(1, t0, "a")
	c.elect(t0, 1, ids(1, 2), 2)
	c.tell(1, t0)
	c.mustProduce(1, t0, "b")
}

func TestNewPartitionDoesNotWaitForALongPoll(t *testing.T) {
	c := newTestCluster(t, 2, func(config *Config) { config.FetchMaxWait = time.Hour })
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	t1 := cluster.TopicPartition{Topic: "t", Partition: 1}
	c.elect(t1, 1, ids(1, 2))
	c.mustProduce(1, t1, "b")
	c.mustProduce(1, t0, "c")
}

// A log directory with idle partitions fails. The controller learns from its next LeaderAndIsr that
// all of them are offline, and clients get errors.
func TestIdlePartitionsOfAFailedDirectoryAreOffline(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	t1 := cluster.TopicPartition{Topic: "t", Partition: 1}
	c.elect(t0, 1, ids(1, 2))
	c.elect(t1, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	c.mustProduce(1, t1, "a")
	c.kill(2)
	waiting := c.produce(1, t1, AcksAll, "b")
	c.failDisk(1)
	if result := c.await(waiting); !errors.Is(result.Err, kerr.KafkaStorageError) {
		t.Errorf("the append that waited for a follower: %v", result.Err)
	}
	if code := c.tell(1, t1).Topics[0].Partitions[0].ErrorCode; code != kerr.KafkaStorageError.Code {
		t.Errorf("the controller is answered %v", kerr.ErrorForCode(code))
	}
	if result := c.await(c.produce(1, t1, AcksLeader, "c")); !errors.Is(result.Err, kerr.KafkaStorageError) {
		t.Errorf("a producer is answered %v, leader %+v", result.Err, result.Leader)
	}
	if result := c.fetchOnce(1, 0); !errors.Is(result.Err, kerr.KafkaStorageError) {
		t.Errorf("a consumer is answered %v", result.Err)
	}
}

// Apache's controllers call in-sync replicas new when they continue a reassignment. While a log
// directory is offline, the log of such a replica may be there, with records that no other log has.
func TestInSyncReplicaGetsNoEmptyLogWhileADirectoryIsOffline(t *testing.T) {
	var unreadable atomic.Bool
	c := newTestCluster(t, 2, func(config *Config) {
		read, self := config.TopicConfig, config.Self
		config.TopicConfig = func(topic string) (commitlog.LogConfig, error) {
			if self == 1 && unreadable.Load() {
				return commitlog.LogConfig{}, errors.New("no connection to the ensemble")
			}
			return read(topic)
		}
	})
	c.kill(1)
	c.brokers[1].second = t.TempDir()
	c.restart(1)
	c.elect(t0, 1, ids(1))
	c.mustProduce(1, t0, "a")
	c.failDisk(1)
	announce := func(number int32, leader cluster.BrokerID, isr ...cluster.BrokerID) error {
		tp := cluster.TopicPartition{Topic: "t", Partition: number}
		if c.states[tp] == nil {
			c.elect(tp, 2, ids(2, 1), 2)
		}
		c.elect(tp, leader, isr, 2)
		return kerr.ErrorForCode(c.tell(1, tp).Topics[0].Partitions[0].ErrorCode)
	}
	if err := announce(1, 1, 1); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("the last in-sync replica: %v", err)
	}
	if err := announce(2, 2, 2); err != nil {
		t.Errorf("a replica that is added: %v", err)
	}
	t3 := cluster.TopicPartition{Topic: "t", Partition: 3}
	c.elect(t3, 1, ids(1, 2))
	c.mustProduce(1, t3, "a")
	unreadable.Store(true)
	if err := announce(4, 1, 1); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("the last in-sync replica, without the topic's configuration: %v", err)
	}
}

// A broker refuses a LeaderAndIsr, for example because a log directory is offline, and then gets an
// earlier one that was delayed.
func TestReplicaDoesNotBeginInAnEarlierEpoch(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 2, ids(2, 1), 2)
	delayed := c.leaderAndISR(c.brokers[1].epoch, t0)
	update := kmsg.NewPtrUpdateMetadataRequest()
	update.SetVersion(8)
	update.TopicStates = []kmsg.UpdateMetadataRequestTopicState{{Topic: "t", TopicID: testTopicID,
		PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{Leader: 1, LeaderEpoch: 1}}}}
	c.brokers[1].metadata.ApplyUpdateMetadata(update)
	if code := c.brokers[1].manager.LeaderAndISR(delayed).Topics[0].Partitions[0].ErrorCode; code != kerr.StaleControllerEpoch.Code {
		t.Errorf("an earlier leader epoch than the metadata has: %v", kerr.ErrorForCode(code))
	}
}

func TestLostSessionSuspendsLeadership(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	c.kill(2)
	waiting := c.produce(1, t0, AcksAll, "b")
	leader := c.brokers[1]
	leader.manager.SuspendLeadership("test")
	if result := c.await(waiting); !errors.Is(result.Err, kerr.NotLeaderForPartition) {
		t.Errorf("the waiting append: %v", result.Err)
	}
	if result := c.await(c.produce(1, t0, AcksLeader, "c")); !errors.Is(result.Err, kerr.NotLeaderForPartition) {
		t.Errorf("a new append: %v", result.Err)
	}
	if _, err := leader.manager.leaderAccess(t0, cluster.NoLeaderEpoch); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Errorf("a question for the end of the partition: %v", err)
	}
	// A request to the old incarnation may have been sent before the loss.
	c.tell(1, t0)
	if leader.manager.MayLead(t0) {
		t.Error("an old LeaderAndIsr gave leadership back")
	}
	leader.epoch++
	c.tell(1, t0)
	if result := c.await(c.produce(1, t0, AcksLeader, "d")); result.Err != nil {
		t.Errorf("after a new LeaderAndIsr: %v", result.Err)
	}
}

func TestPausedLeaderDoesNotAcknowledge(t *testing.T) {
	longtest.Slow(t)
	var confirm atomic.Bool
	c := newTestCluster(t, 1, func(config *Config) {
		config.ConfirmSession = func(context.Context) error {
			if confirm.Load() {
				return nil
			}
			return errors.New("not now")
		}
	})
	c.elect(t0, 1, ids(1))
	c.mustProduce(1, t0, "a")
	m := c.brokers[1].manager
	m.right.lastTick.Add(-int64(10 * time.Second)) // as if the ticker had slept
	if result := c.await(c.produce(1, t0, AcksLeader, "b")); !errors.Is(result.Err, kerr.NotLeaderForPartition) {
		t.Errorf("acknowledged after a pause: %+v", result)
	}
	if result := c.await(c.produce(1, t0, AcksLeader, "retry")); result.Err == nil {
		t.Error("a retry is acknowledged")
	}
	if m.MayLead(t0) {
		t.Error("a coordinator would answer after a pause")
	}
	confirm.Store(true)
	c.eventually("leadership is resumed", func() bool { return m.MayLead(t0) })
	if result := c.await(c.produce(1, t0, AcksAll, "c")); result.Err != nil {
		t.Error(result.Err)
	}
	if got := c.values(1, t0); strings.Join(got, "") != "ac" {
		t.Errorf("log %q", got)
	}
}

func TestPeersEndAPauseWithoutTheEnsemble(t *testing.T) {
	c := newTestCluster(t, 1, func(config *Config) {
		config.ConfirmSession = func(context.Context) error { return errors.New("no ensemble") }
	})
	c.elect(t0, 1, ids(1))
	m := c.brokers[1].manager
	m.right.lastTick.Add(-int64(10 * time.Second))
	if m.MayLead(t0) {
		t.Fatal("it has not noticed the pause")
	}
	if m.right.confirmByPeers(time.Now().Add(m.config.PauseLimit / 2)); m.MayLead(t0) {
		t.Fatal("the ensemble had no time to answer")
	}
	m.SetStatus(health.Status{ListedAt: time.Now().Add(time.Hour)})
	c.eventually("leadership is resumed", func() bool { return m.MayLead(t0) })
}

func TestControlValidation(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, ids(1))
	b := c.brokers[1]
	response := b.manager.LeaderAndISR(c.leaderAndISR(b.epoch, t0))
	if code := response.Topics[0].Partitions[0].ErrorCode; code != kerr.StaleControllerEpoch.Code {
		t.Errorf("the same again: code %d", code)
	}
	if response := b.manager.LeaderAndISR(c.leaderAndISR(b.epoch-1, t0)); response.ErrorCode != kerr.StaleBrokerEpoch.Code {
		t.Errorf("an old broker epoch: code %d", response.ErrorCode)
	}
	request := c.leaderAndISR(b.epoch, t0)
	request.ControllerEpoch = 0
	if response := b.manager.LeaderAndISR(request); response.ErrorCode != kerr.StaleControllerEpoch.Code {
		t.Errorf("an old controller: code %d", response.ErrorCode)
	}
}

func TestRoleChangesAreTold(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	told := make(chan string, 10)
	c.brokers[1].manager.OnRoleChange("t", func(partition int32, epoch cluster.LeaderEpoch, leader bool) {
		told <- fmt.Sprint(partition, epoch, leader)
	})
	c.elect(t0, 1, ids(1, 2))
	c.elect(t0, 2, ids(1, 2))
	c.elect(t0, 2, ids(1, 2))
	c.elect(t0, 1, ids(1, 2))
	close(told)
	var got []string
	for event := range told {
		got = append(got, event)
	}
	if want := []string{"0 0 true", "0 1 false", "0 3 true"}; !slices.Equal(got, want) {
		t.Errorf("told %q, want %q", got, want)
	}
}

func TestConsumerFetch(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	fetch := func(offset cluster.Offset, wait time.Duration, minBytes int32) <-chan FetchResult {
		done := make(chan FetchResult, 1)
		c.brokers[1].manager.Fetch(FetchRequest{
			Caller: Client, MaxWait: wait, MinBytes: minBytes, MaxBytes: 1 << 20,
			Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, FetchOffset: offset, MaxBytes: 1 << 20}},
		}, func(results []FetchResult) { done <- results[0] })
		return done
	}
	waiting := fetch(0, time.Hour, 1)
	c.mustProduce(1, t0, "a")
	result := <-waiting
	if result.Err != nil || result.Slice == nil || result.HighWatermark != 1 {
		t.Fatalf("%+v", result)
	}
	data, _ := result.Slice.ReadAll()
	_ = result.Slice.Close()
	if got := valuesOf(t, data); !slices.Equal(got, []string{"a"}) {
		t.Errorf("read %q", got)
	}
	if result := <-fetch(1, 10*time.Millisecond, 1); result.Err != nil || result.Slice != nil {
		t.Errorf("an empty fetch: %+v", result)
	}
	if result := <-fetch(9, time.Hour, 1); !errors.Is(result.Err, kerr.OffsetOutOfRange) {
		t.Errorf("out of range: %+v", result)
	}
	waiting = fetch(1, time.Hour, 150)
	c.mustProduce(1, t0, "b")
	select {
	case result := <-waiting:
		t.Errorf("answered with too few bytes: %+v", result)
	default:
	}
	c.mustProduce(1, t0, strings.Repeat("c", 150))
	if result := <-waiting; result.Slice == nil || result.Slice.Size() < 150 {
		t.Errorf("%+v", result)
	} else {
		_ = result.Slice.Close()
	}
	waiting = fetch(3, time.Hour, 1)
	c.elect(t0, 2, ids(1, 2))
	// A follower serves consumers unless they require the leader. This one still waits.
	c.mustProduce(2, t0, "d")
	if result := <-waiting; result.Err != nil || result.Slice == nil {
		t.Errorf("after the leader changed: %+v", result)
	} else {
		_ = result.Slice.Close()
	}
}

func TestFetchIsCancelled(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.elect(t0, 1, ids(1))
	done := make(chan struct{})
	cancel := c.brokers[1].manager.Fetch(FetchRequest{
		Caller: Client, MaxWait: time.Hour, MinBytes: 1,
		Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}},
	}, func([]FetchResult) { close(done) })
	cancel()
	<-done
	cancel()
}

func TestListOffsetsAndEndOffsets(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a", "b")
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "c")
	m := c.brokers[1].manager
	for timestamp, want := range map[int64]cluster.Offset{-1: 3, -2: 0, 0: 0} {
		got := listOffsets(m, cluster.ConsumerReplica, ReadUncommitted, []ListOffsetsPart{{TP: t0, CurrentLeaderEpoch: -1, Timestamp: timestamp}})[0]
		if got.Err != nil || got.Offset != want {
			t.Errorf("timestamp %d: %+v", timestamp, got)
		}
	}
	if got := m.EndOffsetForLeaderEpoch([]EndOffsetPart{{t0, 1, 0, false, Takeover{}}})[0]; got != (EndOffsetResult{nil, 0, 2}) {
		t.Errorf("end of epoch 0: %+v", got)
	}
	if got := m.EndOffsetForLeaderEpoch([]EndOffsetPart{{t0, 5, 0, false, Takeover{}}})[0]; !errors.Is(got.Err, kerr.UnknownLeaderEpoch) {
		t.Errorf("unknown epoch: %+v", got)
	}
	data, next, end, err := m.ReadLocal(t0, 0, 1<<20, nil)
	if err != nil || next != 3 || end != 3 || len(valuesOf(t, data)) != 3 {
		t.Errorf("local read: next %d end %d err %v", next, end, err)
	}
}

func TestStopReplicaDeletes(t *testing.T) {
	c := newTestCluster(t, 2, nil)
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	waiting := make(chan FetchResult, 1)
	m := c.brokers[1].manager
	m.Fetch(FetchRequest{
		Caller: Client, MaxWait: time.Hour, MinBytes: 1,
		Parts: []FetchPart{{TP: t0, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, FetchOffset: 1}},
	}, func(results []FetchResult) { waiting <- results[0] })
	request := stopReplica(c.brokers[1].epoch, t0, -2, true)
	if response := m.StopReplica(request); response.ErrorCode != 0 || response.Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v", response)
	}
	if result := <-waiting; !errors.Is(result.Err, kerr.UnknownTopicOrPartition) {
		t.Errorf("the waiting fetch: %+v", result)
	}
	if m.Hosted(t0) || c.brokers[1].logs.Get(t0) != nil {
		t.Error("still there")
	}
}

func TestManyPartitionsAndTopicsOfWork(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 3, func(config *Config) { config.NumFetchers = 2 })
	var parts []AppendPart
	for i := range int32(30) {
		tp := cluster.TopicPartition{Topic: "t", Partition: i}
		c.elect(tp, 1, ids(1, 2, 3))
		parts = append(parts, AppendPart{TP: tp})
	}
	for round := range 10 {
		for _, b := range c.brokers {
			go b.manager.SetNumFetchers(1 + round%3) // partitions move in the middle of their fetches
		}
		for i := range parts {
			parts[i].Records = batchOf("x")
		}
		done := make(chan []AppendResult, 1)
		c.brokers[1].manager.Append(AppendRequest{Parts: parts, Acks: AcksAll, Timeout: 10 * time.Second, Origin: commitlog.Client},
			func(results []AppendResult) { done <- results })
		for i, result := range <-done {
			if result.Err != nil {
				t.Fatalf("partition %d: %v", i, result.Err)
			}
		}
	}
}
