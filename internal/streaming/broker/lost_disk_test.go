package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
)

// crashAll ends all servers so that no election follows.
func (c *pastCluster) crashAll() {
	c.stopEnsemble()
	for id := range c.brokers {
		c.crash(id)
	}
}

// startUpToRegistration runs a process that ends after it has compared its logs with the ensemble.
func (c *pastCluster) startUpToRegistration(id int) *Broker {
	c.t.Helper()
	b := c.newBroker(id)
	must.NoError(c.t, errors.Join(b.openLogs(nil), b.joinEnsemble(c.t.Context()), b.teardown(c.t.Context())))
	return b
}

func (c *pastCluster) logDir(id int) string { return filepath.Join(c.dir, strconv.Itoa(id), "log") }

// Both replicas are in sync when the power fails, and broker 1 loses its records. It starts, and is restarted
// while the partition waits for broker 2.
func TestCleanStopDoesNotClearASuspect(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, nil)
	c.awaitISR("t", 2)
	c.write("t", 3)
	c.crashAll()
	err := errors.Join(os.Truncate(filepath.Join(c.logDir(1), "t-0", fmt.Sprintf("%020d.log", 0)), 0),
		os.RemoveAll(filepath.Join(c.logDir(1), "replication-offset-checkpoint")))
	must.NoError(t, err)
	c.startEnsemble("127.0.0.1:0")
	c.start(1)
	c.await("no leader", func(image *metadata.Image) bool {
		state, found := image.Partition(cluster.TopicPartition{Topic: "t"})
		return found && state.Leader < 0
	})
	c.shutdown(1)
	c.start(1)
	c.start(2)
	c.awaitISR("t", 2)
	c.check("after the power failure", c.reader("t"))
}

// electUncleanly accepts the loss of records, as an operator does.
func (c *pastCluster) electUncleanly(topic string) {
	c.t.Helper()
	set := kadm.TopicsSet{}
	set.Add(topic, 0)
	results, err := kadm.NewClient(c.client()).ElectLeaders(c.t.Context(), kadm.ElectLiveReplica, set)
	if err = errors.Join(err, results[topic][0].Err); err != nil {
		c.t.Fatal(err)
	}
}

func (c *pastCluster) awaitLine(text string) {
	c.t.Helper()
	c.until(text, func() bool { return strings.Contains(c.log.String(), text) })
}

// Broker 1 is the last in sync, and stops cleanly. Then one of its disks is taken out of log.dirs.
func TestMissingFolderEmptiesNoReplica(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 3)
	c.createTopic("t", 1, 3, map[string]*string{"min.insync.replicas": new("2")})
	c.awaitISR("t", 3)
	c.write("t", 3)
	for id := 3; id >= 1; id-- {
		c.shutdown(id)
	}
	must.NoError(t, os.RemoveAll(filepath.Join(c.logDir(1), "t-0")))
	for id := 3; id >= 1; id-- {
		c.start(id)
	}
	c.awaitISR("t", 3)
	c.check("without the folder", c.reader("t"))
}

// Three brokers fail one after the other, and the last does not return. It cannot have committed anything alone.
func TestSurvivorsLeadWithoutTheLastInSyncReplica(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 3)
	c.extra["understudy.election.replica.wait.ms"] = "100"
	c.createTopic("t", 1, 3, map[string]*string{"min.insync.replicas": new("2")})
	c.awaitISR("t", 3)
	for id := 3; id >= 2; id-- {
		c.write("t", 3)
		c.crash(id)
		c.awaitISR("t", id-1)
	}
	c.crashAll()
	c.startEnsemble("127.0.0.1:0")
	c.start(2)
	c.start(3)
	c.awaitISR("t", 2)
	c.write("t", 1)
	c.check("without broker 1", c.reader("t"))
}

// The operator lets the last replica commit alone. Broker 2 must stop being eligible first.
func TestLowerMinimumEndsEligibility(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, map[string]*string{"min.insync.replicas": new("2")})
	c.awaitISR("t", 2)
	c.write("t", 3)
	eligible := func() []cluster.BrokerID {
		tp := cluster.TopicPartition{Topic: "t"}
		node := c.brokers[1].registry.Execute(t.Context(), nil, []registry.Op{{Kind: registry.OpGet, Path: registry.StatePath(tp)}})[0]
		state, err := registry.DecodePartitionState(tp, node.Data, node.Version)
		must.NoError(t, errors.Join(node.Err, err))
		return state.Eligible.Replicas
	}
	c.crash(2)
	c.awaitISR("t", 1)
	if got := eligible(); len(got) != 1 {
		t.Fatalf("eligible: %v", got)
	}
	_, err := kadm.NewClient(c.client()).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("1")}}, "t")
	must.NoError(t, err)
	c.write("t", 1)
	if got := eligible(); len(got) > 0 {
		t.Errorf("%v are eligible, and lack a committed record", got)
	}
}

// Broker 1 has committed records alone, and returns with an empty disk. A second start does not hide that.
func TestOperatorDecidesAfterALostDisk(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, nil)
	c.awaitISR("t", 2)
	c.write("t", 3)
	c.shutdown(2)
	c.awaitISR("t", 1)
	c.write("t", 1)
	c.shutdown(1)
	must.NoError(t, os.RemoveAll(c.logDir(1)))
	tp := cluster.TopicPartition{Topic: "t"}
	first := c.start(1)
	c.await("the empty log", func(*metadata.Image) bool { return first.logs.Get(tp) != nil })
	c.shutdown(1)
	c.start(1)
	c.start(2)
	c.awaitLine("no leader: committed records are missing")
	c.electUncleanly("t")
	c.awaitISR("t", 2)
	c.written = c.written[:3]
	c.check("after the unclean election", c.reader("t"))
}

// An unclean election lets a replica lead that is behind. The other one keeps what it has to truncate.
func TestCommittedRecordsAreKeptAside(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.extra["understudy.election.replica.wait.ms"] = "100" // for broker 1, which is down then
	c.createTopic("t", 1, 2, map[string]*string{"unclean.leader.election.enable": new("true")})
	c.awaitISR("t", 2)
	c.write("t", 3)
	c.shutdown(2)
	c.awaitISR("t", 1)
	c.write("t", 2)
	c.shutdown(1)
	c.start(2)
	c.awaitISR("t", 1)
	c.start(1)
	c.awaitISR("t", 2)
	c.awaitLine("committed records are truncated")
	c.shutdown(1)
	got := c.start(1).logs.Get(cluster.TopicPartition{Topic: "t"}).Truncations()
	if len(got) != 1 || got[0].From != 3 || got[0].Committed != 5 || got[0].End != 5 {
		t.Fatalf("%+v", got)
	}
	data, err := os.ReadFile(filepath.Join(got[0].Path, fmt.Sprintf("%020d.log", 3)))
	must.NoError(t, err)
	var kept []string
	for batch := range record.All(data) {
		for r := range batch.Records(1 << 20) {
			kept = append(kept, string(r.Value))
		}
	}
	if !slices.Equal(kept, c.written[3:]) {
		t.Errorf("kept %q", kept)
	}
}

// A folder is left over from a topic that has been deleted, and perhaps created again.
func TestLeftoverFolderIsNoRestore(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 1)
	c.createTopic("t", 1, 1, nil)
	c.write("t", 1)
	old := c.brokers[1].logs.Get(cluster.TopicPartition{Topic: "t"}).TopicID()
	c.shutdown(1)
	leave := func(tp cluster.TopicPartition, id cluster.TopicID) {
		b := c.newBroker(1)
		must.NoError(t, b.openLogs(nil))
		l, err := b.logs.GetOrCreate(tp, id, commitlog.DefaultLogConfig(), true)
		if err == nil {
			err = l.NoteEpochBegin(commitlog.EpochBegin{Epoch: 9}, true)
		}
		if err = errors.Join(err, b.teardown(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	must.NoError(t, os.RemoveAll(filepath.Join(c.logDir(1), "t-0")))
	for _, topic := range []string{"deleted", "t"} {
		leave(cluster.TopicPartition{Topic: topic}, cluster.TopicID{7})
		if c.startUpToRegistration(1).session.Self().EpochFloor != 0 {
			t.Errorf("the folder of topic %s counts as a sign of a restore", topic)
		}
	}
	leave(cluster.TopicPartition{Topic: "t", Partition: 1}, old)
	if b := c.startUpToRegistration(1).session.Self(); b.EpochFloor == 0 || !slices.Contains(b.OrphanedTopics, old) {
		t.Error("a forgotten partition of a known topic is not reported")
	}
}

// A running broker still hosts a partition of a deleted topic, and one of the next topic of that name.
func TestRunningBrokerComparesByTopicID(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 2)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}, {Partition: 1, Replicas: []int32{2}}},
	}}
	if _, err := create.RequestWith(t.Context(), c.client()); err != nil {
		t.Fatal(err)
	}
	b := c.brokers[2]
	c.await("the new partition", func(*metadata.Image) bool {
		_, hosted := b.replicas.Describe(cluster.TopicPartition{Topic: "t", Partition: 1})
		return hosted
	})
	leftover := &kmsg.LeaderAndISRRequest{Version: 7, ControllerEpoch: 1, BrokerEpoch: int64(b.Epoch())}
	leftover.TopicStates = []kmsg.LeaderAndISRRequestTopicState{{
		Topic: "t", TopicID: [16]byte{7},
		PartitionStates: []kmsg.LeaderAndISRRequestTopicPartition{{Leader: 2, LeaderEpoch: 9, ZKVersion: 9, ISR: []int32{2}, Replicas: []int32{2}}},
	}}
	b.replicas.LeaderAndISR(leftover)
	if hosted, _ := b.replicas.Describe(cluster.TopicPartition{Topic: "t"}); hosted.PartitionEpoch != 9 {
		t.Fatalf("the leftover is not hosted: %+v", hosted)
	}
	if err := b.session.CheckMemory(t.Context(), b.session.Client()); err != nil {
		t.Error(err)
	}
}

// A broker that registers again says that it is the same process.
func TestSecondRegistrationNamesTheFirst(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 1)
	b := c.brokers[1]
	first := b.Epoch()
	must.NoError(t, b.session.Client().Do(t.Context(), zkclient.Delete(registry.BrokerPath(1), registry.AnyVersion)).Err)
	must.NoError(t, b.register(t.Context()))
	if got, err := b.registry.Brokers(t.Context(), false); err != nil || len(got) != 1 || got[0].FirstEpoch != first || got[0].Epoch <= first {
		t.Errorf("%+v, %v; the first epoch was %d", got, err, first)
	}
}

// A follower gets a new disk, and is in sync again with a partition that has no records.
func TestEmptyCopyOfAnEmptyLogLacksNothing(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.extra["auto.leader.rebalance.enable"] = "false" // as the leader, it would have no doubts either
	c.stopAll()
	c.startAll()
	c.createTopic("t", 1, 2, nil)
	c.shutdown(2)
	c.awaitISR("t", 1)
	must.NoError(t, os.RemoveAll(c.logDir(2)))
	b := c.start(2)
	c.awaitISR("t", 2)
	c.until("the follower has no doubts", func() bool { return !b.logs.Get(cluster.TopicPartition{Topic: "t"}).LostTail() })
}

// A single replica leads with an empty log, and says so.
func TestSingleReplicaReportsItsLoss(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 1)
	c.createTopic("t", 1, 1, nil)
	c.write("t", 3)
	c.shutdown(1)
	must.NoError(t, os.RemoveAll(c.logDir(1)))
	b := c.start(1)
	c.awaitLine("leading with a log that may lack committed records")
	if got := b.logs.Get(cluster.TopicPartition{Topic: "t"}).Truncations(); len(got) != 1 || got[0].From != 0 || got[0].Committed < 3 {
		t.Errorf("%+v", got)
	}
}

// The power fails, and broker 1 loses unflushed records. Broker 2 has them, does not know that they were committed, and is late.
func TestLateReplicaKeepsWhatMayBeCommitted(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.extra["understudy.election.replica.wait.ms"] = "100"
	c.createTopic("t", 1, 2, nil)
	c.awaitISR("t", 2)
	c.write("t", 3)
	c.crashAll()
	err := errors.Join(os.Truncate(filepath.Join(c.logDir(1), "t-0", fmt.Sprintf("%020d.log", 0)), 0),
		os.RemoveAll(filepath.Join(c.logDir(1), "replication-offset-checkpoint")),
		os.RemoveAll(filepath.Join(c.logDir(2), "replication-offset-checkpoint")))
	must.NoError(t, err)
	c.startEnsemble("127.0.0.1:0")
	c.start(1)
	c.awaitLine("elected the furthest log")
	c.start(2)
	c.awaitLine("records that may have been committed are truncated")
	c.awaitISR("t", 2)
	if got := c.brokers[2].logs.Get(t0).Truncations(); len(got) != 1 || !got[0].Permanent() || got[0].End != 3 {
		t.Errorf("%+v", got)
	}
}

// The first leader stops with a record that its successor never gets. Then the whole cluster restarts.
func TestRecordInFlightAtAnOrderlyStopIsNoLoss(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, nil)
	c.awaitISR("t", 2)
	c.write("t", 3)
	first := c.leader("t", 0)
	c.brokers[first].controlledShutdown(t.Context())
	c.awaitISR("t", 1)
	builder := record.NewBuilder(record.DefaultOptions())
	builder.Append(1_700_000_000_000, nil, []byte("in flight"))
	batch, err := builder.Build()
	must.NoError(t, err)
	_, err = c.brokers[first].logs.Get(t0).AppendLeader(batch, commitlog.AppendOptions{})
	must.NoError(t, err)
	c.shutdown(first)
	c.write("t", 2)
	c.stopAll()
	c.startAll()
	c.awaitISR("t", 2)
	if got := c.brokers[first].logs.Get(t0).Truncations(); len(got) != 1 || got[0].Permanent() || got[0].From != 3 || got[0].Path == "" {
		t.Errorf("%+v", got)
	}
	c.check("after the restart", c.reader("t"))
}

// Broker 1 is the preferred leader. It misses the deletion, or all brokers are killed right after it.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for _, killed := range []bool{false, true} {
		c := newPastCluster(t, 2)
		c.createOn("t", 1, 2)
		c.write("t", 3)
		if !killed {
			c.shutdown(1)
			c.awaitISR("t", 1)
			c.awaitAlive(1)
		}
		var before kadm.Offsets
		before.AddOffset("t", 0, 2, -1)
		deleted, err := kadm.NewClient(c.client()).DeleteRecords(t.Context(), before)
		if err = errors.Join(err, deleted.Error()); err != nil {
			t.Fatal(err)
		}
		c.crashAll()
		c.startAll()
		var leader cluster.BrokerID
		c.await("an election", func(image *metadata.Image) bool {
			state, found := image.Partition(t0)
			if !found || state.Leader < 0 || !state.LeaderEpoch.FollowsGap(0) {
				return false
			}
			leader = state.Leader
			return true
		})
		for id, b := range c.brokers {
			if start := b.logs.Get(t0).StartOffset(); start != 2 && (killed || int(leader) == id) {
				t.Errorf("killed: %v: the log of broker %d starts at %d", killed, id, start)
			}
		}
	}
}
