package replication

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/partition"
)

// The followers have gone to another leader, and the old one has not been told.
func TestLeaderInDoubtAcknowledgesOnlyWhatIsReplicated(t *testing.T) {
	for name, doubt := range map[string]func(*Manager){
		"in doubt": func(m *Manager) { m.SetStatus(health.Status{Standing: cluster.Doubtful}) },
		"after a doubt": func(m *Manager) {
			m.SetStatus(health.Status{Standing: cluster.Doubtful})
			m.SetStatus(health.Status{Standing: cluster.Trusted})
		},
		"paused": func(m *Manager) { m.SetStatus(health.Status{Standing: cluster.Trusted, Lease: time.Nanosecond}) },
	} {
		t.Run(name, func(t *testing.T) {
			tp, all := cluster.TopicPartition{Topic: "t"}, []cluster.BrokerID{1, 2, 3}
			c := newTestCluster(t, 3, nil)
			c.elect(tp, 1, all, all...)
			old := c.brokers[1].manager
			doubt(old)
			if result := c.await(c.produce(1, tp, AcksLeader, "replicated")); result.Err != nil {
				t.Fatalf("with its followers: %v", result.Err)
			}
			doubt(old)
			c.elect(tp, 2, all[1:], 2, 3)
			lost := c.produce(1, tp, AcksLeader, "lost")
			c.tell(1, tp)
			if result := c.await(lost); !errors.Is(result.Err, errNotLeader) {
				t.Errorf("without its followers: %v", result.Err)
			}
		})
	}
}

func TestOneLongWriteIsAHungDiskAndManyShortOnesAreNot(t *testing.T) {
	var m Manager
	disk := m.disks.of("/data")
	last := disk.Begin()
	for range 10 { // there is always one in progress
		next := disk.Begin()
		last.Add(-1)
		last = next
		if _, calls := m.LongestWrite(); calls >= 3 {
			t.Fatal("a busy disk hangs")
		}
	}
	for range 2 {
		m.LongestWrite()
		disk.Begin().Add(-1)
	}
	if got, calls := m.LongestWrite(); got != "/data" || calls < 3 {
		t.Errorf("%q hangs for %d calls", got, calls)
	}
	last.Add(-1)
	if _, calls := m.LongestWrite(); calls > 0 {
		t.Error("it still hangs")
	}
}

func TestDoubtDoesNotStopAPartitionWithTooFewReplicas(t *testing.T) {
	tp := cluster.TopicPartition{Topic: "t"}
	c := newTestCluster(t, 2, nil)
	c.elect(tp, 1, []cluster.BrokerID{1, 2})
	c.kill(2)
	c.elect(tp, 1, []cluster.BrokerID{1})
	leader := c.brokers[1].manager
	h := leader.partitions.get(tp)
	h.mu.Lock()
	h.minISR = 2
	h.mu.Unlock()
	leader.SetStatus(health.Status{Standing: cluster.Doubtful})
	if result := c.await(c.produce(1, tp, AcksLeader, "alone")); result.Err != nil {
		t.Error(result.Err)
	}
}

// A change of the role that hangs on the disk holds the partition's lock.
func TestExcludedBrokerRefusesConsumersWithoutThePartitionsLock(t *testing.T) {
	tp, all := t0, []cluster.BrokerID{1, 2, 3}
	c := newTestCluster(t, 3, nil)
	c.elect(tp, 1, all, all...)
	old := c.brokers[1].manager
	old.SetStatus(health.Status{Standing: cluster.Excluded})
	h := old.partitions.get(tp)
	h.mu.Lock()
	defer h.mu.Unlock()
	if result := c.fetchOnce(1, 0); !errors.Is(result.Err, errNotLeader) {
		t.Errorf("a fetch: %v", result.Err)
	}
	if _, err := old.leaderAccess(tp, cluster.NoLeaderEpoch); !errors.Is(err, errNotLeader) || old.LeaderOf(tp).Leader != cluster.NoBroker {
		t.Errorf("a question for offsets: %v, with the leader %v", err, old.LeaderOf(tp))
	}
}

func TestIsolatedBrokerServesOnlyWhereItHearsTheISR(t *testing.T) {
	for _, test := range []struct {
		name   string
		isr    []int32 // the leader first
		serves bool
	}{
		{"it is the only one in sync", []int32{1}, true},
		{"it hears its follower", []int32{1, 2}, true},
		{"it hears its leader", []int32{2, 1}, true},
		{"a follower is silent", []int32{1, 2, 3}, false},
		{"the leader is silent", []int32{3}, false},
	} {
		m := newTestCluster(t, 1, nil).brokers[1].manager
		m.config.Metadata.ApplyUpdateMetadata(&kmsg.UpdateMetadataRequest{Version: 8, TopicStates: []kmsg.UpdateMetadataRequestTopicState{{
			Topic: t0.Topic, PartitionStates: []kmsg.UpdateMetadataRequestTopicPartition{{Leader: test.isr[0], ISR: test.isr}},
		}}})
		if m.SetStatus(health.Status{Standing: cluster.Isolated, Silent: ids(3)}); m.StandsAside(t0) == test.serves {
			t.Errorf("%s: stands aside: %v", test.name, test.serves)
		}
		if m.SetStatus(health.Status{Standing: cluster.Doubtful, Silent: ids(3)}); m.StandsAside(t0) {
			t.Errorf("%s: it stands aside for a mere doubt", test.name)
		}
	}
}

func TestAPauseOnlyDelaysProducers(t *testing.T) {
	for _, expires := range []bool{false, true} {
		var c *testCluster
		begun := make(chan struct{})
		c = newTestCluster(t, 1, func(config *Config) {
			config.PauseLimit = time.Minute
			config.ConfirmSession = func(context.Context) error {
				if <-begun; expires {
					c.brokers[1].manager.SuspendLeadership("test")
					c.brokers[1].epoch++
					c.tell(1, t0)
				}
				return nil
			}
		})
		c.elect(t0, 1, ids(1))
		m := c.brokers[1].manager
		for m.MayLead(t0) {
			m.right.lastTick.Add(-int64(2 * time.Minute))
		}
		close(begun)
		unseen, awaited := c.produce(1, t0, AcksNone, "a"), c.produce(1, t0, AcksAll, "b")
		if err := errors.Join(c.await(unseen).Err, c.await(awaited).Err); err != nil || !slices.Equal(c.values(1, t0), []string{"a", "b"}) {
			t.Errorf("the session expires: %v; %v, and the log has %q", expires, err, c.values(1, t0))
		}
	}
}

func TestAFailedDiskDoesNotWaitForTheEndOfAPause(t *testing.T) {
	c := newTestCluster(t, 2, func(config *Config) {
		config.PauseLimit = time.Hour
		config.ConfirmSession = func(context.Context) error { return errors.New("not now") }
	})
	c.elect(t0, 1, ids(1, 2))
	c.mustProduce(1, t0, "a")
	c.kill(2)
	waiting := c.produce(1, t0, AcksAll, "b")
	m := c.brokers[1].manager
	for m.MayLead(t0) {
		m.right.lastTick.Add(-int64(2 * time.Hour))
	}
	m.LogDirFailed(m.config.Logs.Get(t0).Dir())
	if result := c.await(waiting); !errors.Is(result.Err, kerr.KafkaStorageError) {
		t.Errorf("the producer is answered %v", result.Err)
	}
}

func TestAcks1WaitsOnlyWhileTheLeaderMayBeCutOff(t *testing.T) {
	trusted, supported := health.Status{Lease: time.Hour}, health.Status{Lease: time.Hour, Standing: cluster.Doubtful, Supported: true}
	for name, test := range map[string]struct {
		status        health.Status
		second, third time.Duration // without a confirmation
		holds         bool
	}{
		"one follower confirms":                  {trusted, 0, time.Second, false},
		"none does":                              {trusted, time.Second, time.Second, true},
		"they are far away":                      {health.Status{Lease: time.Hour, RoundTrip: time.Minute}, time.Second, time.Second, false},
		"they have failed, not the leader":       {trusted, 20 * time.Minute, 20 * time.Minute, false},
		"only the links to them are broken":      {health.Status{Lease: time.Hour, Contested: true}, 20 * time.Minute, 20 * time.Minute, true},
		"it is away together with a follower":    {health.Status{Lease: time.Hour, Standing: cluster.Doubtful, Supported: true, Silent: ids(3)}, 0, time.Second, true},
		"most brokers have failed, not this one": {health.Status{Lease: time.Hour, Standing: cluster.Doubtful, Unopposed: true}, time.Second, time.Second, false},
		"the ensemble is away, too":              {supported, 20 * time.Minute, 20 * time.Minute, true},
		"it is away, and one follower confirms":  {supported, 0, 20 * time.Minute, false},
	} {
		c := newTestCluster(t, 3, unhurried)
		c.elect(t0, 1, ids(1, 2, 3), 1)
		m := c.brokers[1].manager
		m.SetStatus(test.status)
		for id, ago := range map[cluster.BrokerID]time.Duration{2: test.second, 3: test.third} {
			if ago > 0 {
				m.activity.answered(id, m.now()-partition.Instant(ago), 0)
			}
		}
		if holds := len(c.produce(1, t0, AcksLeader, "a")) == 0; holds != test.holds {
			t.Errorf("%s: it holds the answer: %v", name, holds)
		}
	}
}

func TestADrainingLeaderRefusesWhenTheNextOneIsKnown(t *testing.T) {
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2, 3))
	c.mustProduce(1, t0, "a")
	h := c.brokers[1].manager.partitions.get(t0)
	if err := h.drain(currentDrain); err != nil {
		t.Fatal(err)
	}
	refused := c.produce(1, t0, AcksLeader, "b")
	if len(refused) > 0 {
		t.Error("the producer would use up its retries")
	}
	must.NoError(t, c.await(c.produceIdempotent(1, t0, "c")).Err) // it does not queue after the refused one
	c.elect(t0, 2, ids(1, 2, 3))
	if got := c.await(refused); !errors.Is(got.Err, errNotLeader) || got.Leader.Leader != 2 || h.log.EndOffset() != 2 {
		t.Errorf("got %+v, and the log ends at %d", got, h.log.EndOffset())
	}
}

func TestADrainWithoutAnElectionAcknowledgesNothingThatItRefused(t *testing.T) {
	longtest.Slow(t)
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2, 3))
	if err := c.brokers[1].manager.partitions.get(t0).drain(currentDrain); err != nil {
		t.Fatal(err)
	}
	if got := c.await(c.produce(1, t0, AcksLeader, "a")); !errors.Is(got.Err, errNotLeader) {
		t.Errorf("got %+v", got)
	}
}

func TestAcks1AlsoWaitsBelowMinInsyncReplicas(t *testing.T) {
	c := newTestCluster(t, 3, unhurried)
	c.topic.MinInsyncReplicas = 3
	c.elect(t0, 1, ids(1, 2, 3), 1)
	c.elect(t0, 1, ids(1, 2), 1)
	m := c.brokers[1].manager
	m.SetStatus(health.Status{Lease: time.Hour})
	m.activity.answered(2, m.now()-partition.Instant(time.Second), 0)
	held := c.produce(1, t0, AcksLeader, "a")
	if len(held) > 0 {
		t.Error("it answers, although its follower could be elected")
	}
	if c.tell(2, t0); c.await(held).Err != nil {
		t.Error("it refuses after the follower has confirmed")
	}
}

func TestAnIsolatedLeaderStoresOnlyWhatNoProducerRepeats(t *testing.T) {
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2, 3))
	c.brokers[1].manager.SetStatus(health.Status{Standing: cluster.Isolated, Silent: ids(2, 3)})
	c.await(c.produce(1, t0, AcksLeader, "repeated"))
	c.await(c.produce(1, t0, AcksNone, "sent once"))
	if got := c.values(1, t0); !slices.Equal(got, []string{"sent once"}) {
		t.Errorf("the log has %q", got)
	}
}

func TestALeaderThatIsAboutToCloseStoresOnlyWhatNoProducerRepeats(t *testing.T) {
	c := newTestCluster(t, 3, nil)
	c.elect(t0, 1, ids(1, 2, 3))
	c.brokers[1].manager.SetEnding(true)
	c.await(c.produce(1, t0, AcksAll, "repeated"))
	c.await(c.produce(1, t0, AcksNone, "sent once"))
	c.brokers[1].manager.SetEnding(false)
	c.await(c.produce(1, t0, AcksAll, "with the ensemble"))
	if got := c.values(1, t0); !slices.Equal(got, []string{"sent once", "with the ensemble"}) {
		t.Errorf("the log has %q", got)
	}
}

func TestADoubtLastsUntilTheSessionCanHaveReturned(t *testing.T) {
	m := newTestCluster(t, 1, func(*Config) {}).brokers[1].manager
	supported := health.Status{Lease: time.Hour, Standing: cluster.Doubtful, Supported: true}
	m.SetStatus(health.Status{Lease: time.Hour, Standing: cluster.Isolated})
	if m.SetStatus(supported); !m.doubt().lasts {
		t.Error("the peers alone have ended the doubt")
	}
	m.standing.reconnectsBy -= int64(health.FirstAnswer)
	if m.SetStatus(supported); m.doubt().lasts {
		t.Error("the doubt lasts for as long as the ensemble is down")
	}
}
