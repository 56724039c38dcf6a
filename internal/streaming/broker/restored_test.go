package broker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/registry"
)

var t0 = cluster.TopicPartition{Topic: "t"}

func (c *pastCluster) createOn(topic string, replicas ...int32) {
	c.t.Helper()
	c.createWithISR(topic, len(replicas), replicas...)
}

func (c *pastCluster) createWithISR(topic string, inSync int, replicas ...int32) {
	c.t.Helper()
	create := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000}
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}
	response, err := create.RequestWith(c.t.Context(), c.client())
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	must.NoError(c.t, err)
	c.awaitISR(topic, inSync)
}

// Broker 2 is away while more records are written, and then all are deleted. An empty log has no last epoch.
func TestEmptiedLogBeatsAnOldOne(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createOn("t", 1, 2)
	c.write("t", 2)
	c.shutdown(2)
	c.write("t", 2)
	all := kadm.Offsets{}
	all.AddOffset("t", 0, 4, -1)
	if _, err := kadm.NewClient(c.client()).DeleteRecords(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	c.stopAll()
	c.startAll()
	c.awaitISR("t", 2)
	if log := c.brokers[c.leader("t", 0)].logs.Get(t0); log.StartOffset() != 4 || log.EndOffset() != 4 {
		t.Errorf("the leader has the offsets from %d to %d", log.StartOffset(), log.EndOffset())
	}
}

// The controller has no folder of the topic. A client must not create it: the default retention would apply.
func TestForgottenTopicOnOtherBrokers(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 3)
	c.createOn("t", 2, 3)
	c.createOn(group.Topic, 2, 3)
	c.write("t", 3)
	c.stopAll()
	c.restore(t.TempDir())
	for id := 1; id <= 3; id++ {
		must.NoError(t, os.Remove(filepath.Join(c.logDir(id), "meta.properties")))
	}
	c.startAll()
	c.stopAll() // meta.properties no longer shows the loss
	c.startAll()
	for _, b := range c.brokers {
		c.until("all registrations are read", func() bool { return len(b.witness.Brokers()) == 3 })
	}
	for _, topic := range []string{"t", group.Topic} {
		ask := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		if _, err := ask.RequestWith(t.Context(), c.client()); err != nil {
			t.Fatal(err)
		}
		c.awaitLine("topic=" + topic + " remedy=")
	}
	if logs := c.brokers[2].session.Self().UnassignedLogs; len(logs) != 1 || logs[0].End != 3 {
		t.Errorf("the controller cannot know where the forgotten logs end: %+v", logs)
	}
	c.createOn("t", 2, 3)
	c.check("with a new ensemble", c.reader("t"))
}

// The backup has a deletion that was under way. The topic was created again after it.
func TestRepeatedDeletionSparesTheNextTopic(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createOn("t", 1, 2)
	gone := func() {
		c.until("the deletion has ended", func() bool {
			read := c.brokers[1].registry.Execute(t.Context(), nil, []registry.Op{{Kind: registry.OpGet, Path: registry.TopicPath("t")}})
			return errors.Is(read[0].Err, registry.ErrNoNode)
		})
	}
	c.shutdown(2)
	mark := registry.Op{Kind: registry.OpCreate, Path: registry.PathDeleteTopics + "/t"}
	must.NoError(t, c.brokers[1].registry.Execute(t.Context(), nil, []registry.Op{mark})[0].Err)
	c.stopAll()
	backup := c.backup()
	c.startAll()
	gone()
	c.createOn("t", 1, 2)
	c.write("t", 3)
	c.stopAll()
	c.restore(backup)
	c.startAll()
	gone()
	for id, b := range c.brokers {
		if log := b.logs.Get(t0); log == nil || log.EndOffset() != 3 {
			t.Errorf("broker %d has lost the records", id)
		}
	}
}

// No leader has changed since the backup, so only the id of the topic shows that the ensemble is older.
func TestTopicNewerThanTheBackup(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 1)
	c.stopAll()
	backup := c.backup()
	c.startAll()
	c.createOn("t", 1)
	c.write("t", 3)
	c.stopAll()
	c.restore(backup)
	c.startAll()
	c.createOn("other", 1) // neither this nor a restart hides it
	c.stopAll()
	c.startAll()
	c.until("the registration is read", func() bool { return len(c.brokers[1].witness.Brokers()) == 1 })
	c.createOn("t", 1)
	c.check("after the restore", c.reader("t"))
}

// A folder is left over from a topic that was deleted before the backup. A restore does not bring it back.
func TestDeletedTopicIsNotForgotten(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 1)
	c.createOn("t", 1)
	c.write("t", 3)
	deleted := c.brokers[1].logs.Get(t0).TopicID()
	must.NoError(t, c.brokers[1].registry.DeleteTree(t.Context(), nil, registry.TopicPath("t")))
	c.stopAll()
	backup := c.backup()
	c.startAll()
	c.createOn("newer", 1)
	c.write("newer", 1)
	c.stopAll()
	c.restore(backup)
	c.startAll()
	if self := c.brokers[1].session.Self(); len(self.OrphanedTopics) != 1 || self.HasOrphaned(deleted) {
		t.Errorf("forgotten: %v, deleted: %v", self.OrphanedTopics, deleted)
	}
}

// The only replica has moved since the backup. Both brokers say so when they register.
func TestSingleReplicaMovedSinceTheBackup(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createOn("t", 1)
	c.write("t", 3)
	c.stopAll()
	backup := c.backup()
	move := func() {
		moved, err := kadm.NewClient(c.client()).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {2}}})
		if err = errors.Join(err, moved.Error()); err != nil {
			t.Fatal(err)
		}
	}
	c.startAll()
	move()
	c.until("the move has ended", func() bool { return c.brokers[1].logs.Get(t0) == nil })
	c.write("t", 2)
	c.stopAll()
	c.restore(backup)
	c.startAll()
	if one, two := c.brokers[1].session.Self(), c.brokers[2].session.Self(); !one.LacksRecords || len(two.UnassignedLogs) != 1 {
		t.Fatalf("registrations: %+v, %+v", one, two)
	}
	move()
	c.until("an unclean election succeeds", func() bool {
		results, err := kadm.NewClient(c.client()).ElectLeaders(t.Context(), kadm.ElectLiveReplica, kadm.TopicsSet{"t": {0: {}}})
		return err == nil && results["t"][0].Err == nil
	})
	c.check("after the restore", c.reader("t"))
}

// Broker 2 has a folder of a deleted topic. It cannot serve the new topic of that name, so it must not lead it.
func TestLeftoverFolderDoesNotLead(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createOn("t", 2)
	must.NoError(t, c.brokers[1].registry.DeleteTree(t.Context(), nil, registry.TopicPath("t")))
	c.stopAll()
	c.startAll()
	c.until("all registrations are read", func() bool { return len(c.brokers[1].witness.Brokers()) == 2 })
	c.createWithISR("t", 1, 2, 1)
	c.write("t", 3)
	c.check("in the new topic", c.reader("t"))
}
