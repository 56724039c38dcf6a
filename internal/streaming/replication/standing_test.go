package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
)

// The followers have gone to another leader, and the old one has not been told.
func TestLeaderInDoubtAcknowledgesOnlyWhatIsReplicated(t *testing.T) {
	for name, doubt := range map[string]func(*Manager){
		"in doubt": func(m *Manager) { m.SetStanding(cluster.Doubtful, 0) },
		"after a doubt": func(m *Manager) {
			m.SetStanding(cluster.Doubtful, 0)
			m.SetStanding(cluster.Trusted, 0)
		},
		"paused": func(m *Manager) { m.SetStanding(cluster.Trusted, time.Nanosecond) },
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
	leader.SetStanding(cluster.Doubtful, 0)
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
	old.SetStanding(cluster.Excluded, 0)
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
		if m.SetStanding(cluster.Isolated, 0, 3); m.StandsAside(t0) == test.serves {
			t.Errorf("%s: stands aside: %v", test.name, test.serves)
		}
		if m.SetStanding(cluster.Doubtful, 0, 3); m.StandsAside(t0) {
			t.Errorf("%s: it stands aside for a mere doubt", test.name)
		}
	}
}
