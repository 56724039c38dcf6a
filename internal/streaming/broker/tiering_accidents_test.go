package broker

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/objectstore"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/feed"
)

// An operator's mistakes with a tiered cluster.

func (c *tieredCluster) fill(from, to int) {
	c.t.Helper()
	c.produce(0, from, to)
	c.awaitLocalStart(0, cluster.Offset(to))
}

func (c *tieredCluster) deleteBefore(offset int64) {
	c.t.Helper()
	answers, err := c.admin.DeleteRecords(c.t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: offset}}})
	must.NoError(c.t, cmp.Or(err, answers.Error()))
}

// whileStopped restarts broker 1. change gets its log directory.
func (c *tieredCluster) whileStopped(change func(dir string)) {
	c.shutdown(1)
	change(filepath.Join(c.dir, "1", "log"))
	c.start(1)
	c.reconnect()
}

func (c *tieredCluster) lose(which func(key string) bool) {
	for key := range c.store.Objects() {
		if which(key) {
			c.store.Damage(key, func([]byte) []byte { return nil })
		}
	}
}

func (c *tieredCluster) perform(broker int, task cluster.TierTask) (result cluster.TierResult) {
	c.t.Helper()
	for !result.Done {
		result = c.brokers[broker].tier.Perform(task)
	}
	if result.Error != "" {
		c.t.Fatal(result.Error)
	}
	return result
}

func (c *tieredCluster) undelete() cluster.RestoredPartition {
	c.t.Helper()
	leader := c.leader("t", 0)
	return c.perform(leader, cluster.TierTask{
		Action: cluster.TierRevive, Names: []string{"t"}, TopicID: c.log(leader, 0).TopicID(), Partitions: []int32{0}, Undelete: true,
	}).Partitions[0]
}

// awaitCalls waits until the store has had some more calls for keys with a suffix. fault may be nil.
func (c *tieredCluster) awaitCalls(count int32, want storetest.Op, suffix string, fault error) {
	c.t.Helper()
	var calls atomic.Int32
	c.store.SetHook(func(_ context.Context, op storetest.Op, key string) storetest.Fault {
		if op != want || !strings.HasSuffix(key, suffix) {
			return storetest.Fault{}
		}
		calls.Add(1)
		return storetest.Fault{Err: fault}
	})
	c.until("calls of the store", func() bool { return calls.Load() >= count })
}

var withUndo = map[string]string{"understudy.remote.delete.delay.ms": "86400000"}

func (c *tieredCluster) markAsClone() {
	must.NoError(c.t, c.znodes().Do(c.t.Context(), zkclient.SetData(jute.CopyMarkPath, []byte(jute.CopyMarkPrefix+"1"), -1)).Err)
}

func TestACloneChangesNothingUntilItClaims(t *testing.T) {
	for name, lost := range map[string]func(string) bool{"with markers": func(string) bool { return false }, "without": isMarker} {
		t.Run(name, func(t *testing.T) {
			c := newTieredCluster(t, 1, 1, nil)
			c.fill(0, 20)
			var before map[string][]byte
			c.whileStopped(func(string) {
				c.lose(lost)
				before = c.store.Objects()
				c.markAsClone()
			})
			c.produce(0, 20, 30)
			c.deleteBefore(10)
			c.awaitFailure("not been handed over")
			c.expect(10, 30)
			c.awaitCalls(6, storetest.Get, ".json", nil)
			byID := cluster.TierTask{Action: cluster.TierClaim, Names: []string{c.log(1, 0).TopicID().String()}, DryRun: true}
			_, err := c.admin.DeleteTopic(t.Context(), "t")
			must.NoError(t, err)
			c.until("the deletion", func() bool { return c.log(1, 0) == nil && len(c.perform(1, byID).Claims) > 0 })
			if taken := c.perform(1, cluster.TierTask{Action: cluster.TierClaim}).Claims; len(taken) > 0 {
				t.Fatalf("a claim without names takes what only the clone has deleted: %+v", taken)
			}
			c.awaitCalls(6, storetest.Get, ".json", nil)
			if !reflect.DeepEqual(before, c.store.Objects()) {
				t.Fatalf("the clone has changed the store: %v", c.segmentObjects())
			}
			byID.DryRun = false
			c.perform(1, byID)
			c.until("an empty store", func() bool { return len(c.store.Objects()) == 0 })
		})
	}
}

// The original is of an earlier version, and has no copy of t yet.
func TestACloneBeginsOnlyTheTopicsThatItTiersItself(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.createTopic("old", 1, 1, nil)
	c.until("a marker", func() bool { return len(c.store.Objects()) == 1 })
	c.whileStopped(func(string) {
		c.lose(isMarker)
		c.markAsClone()
	})
	c.produce(0, 0, 10)
	c.awaitFailure("not been handed over")
	if objects := c.store.Objects(); len(objects) > 0 {
		t.Fatalf("the clone has written %d objects", len(objects))
	}
	c.createTopic("new", 1, 1, map[string]*string{"remote.storage.enable": new("true")})
	_, err := c.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("true")}}, "old")
	must.NoError(t, err)
	c.until("the markers of both", func() bool { return len(c.store.Objects()) == 2 })
	c.perform(1, cluster.TierTask{Action: cluster.TierClaim})
	c.awaitLocalStart(0, 10)
}

func TestASlowRestoreReportsItsProgress(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 20)
	copies := int64(len(c.segmentObjects()) / 3)
	id, other := c.log(1, 0).TopicID(), cluster.TopicID{1}
	for key, data := range c.store.Objects() { // the same copies, of a topic that the cluster lacks
		key = strings.ReplaceAll(key, id.String(), other.String())
		must.NoError(t, c.store.Put(t.Context(), key, int64(len(data)), bytes.NewReader(data)))
	}
	seen, release := context.WithCancel(t.Context())
	defer release()
	c.store.SetHook(func(_ context.Context, _ storetest.Op, key string) storetest.Fault {
		if strings.Contains(key, other.String()+"/0/00000000000000000000-") {
			<-seen.Done()
		}
		return storetest.Fault{}
	})
	task := cluster.TierTask{Action: cluster.TierImport, Names: []string{"t"}, TopicID: other, Partitions: []int32{0}, DryRun: true}
	c.until("all but one segment", func() bool {
		result := c.brokers[1].tier.Perform(task)
		return !result.Done && result.Segments == copies-1
	})
	release()
	if result := c.perform(1, task); copies < 2 || result.Segments != copies {
		t.Errorf("of %d copies: %+v", copies, result)
	}
}

func TestAStoreWithoutMarkersIsAdoptedWithoutThePermissionToList(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 10)
	c.whileStopped(func(string) {
		c.lose(isMarker)
		c.store.SetHook(func(_ context.Context, op storetest.Op, key string) (fault storetest.Fault) {
			if op != storetest.Put && op != storetest.Delete && c.store.Objects()[key] == nil {
				fault.Err = objectstore.ErrDenied
			}
			return fault
		})
	})
	c.fill(10, 20)
	c.deleteBefore(20)
	c.until("an empty store", func() bool { return len(c.segmentObjects()) == 0 })
}

func TestAWrongStoreGetsNoCopy(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 10)
	other := &storetest.Memory{}
	c.whileStopped(func(string) { c.archive = archive.Plain(other) })
	c.produce(0, 10, 20)
	c.awaitFailure("copy a segment")
	c.awaitFailure("key.prefix")
	if len(other.Objects()) > 0 || c.log(1, 0).LocalStartOffset() != 10 {
		t.Errorf("%d objects, and the local start is %d", len(other.Objects()), c.log(1, 0).LocalStartOffset())
	}
}

func TestAMissingObjectIsFoundWithoutAConsumer(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 20)
	objects := c.store.Objects()
	for _, key := range c.segmentObjects()[6:9] { // the third copy
		c.lose(func(other string) bool { return other == key })
		c.awaitFailure(key)
		must.NoError(t, c.store.Put(t.Context(), key, objectstore.UnknownSize, bytes.NewReader(objects[key])))
	}
	c.until("no failure", func() bool { return len(c.brokers[1].tier.Status(c.log(1, 0)).Failures) == 0 })
}

func TestAWrongDigitOfTheLogStartDeletesNothing(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 40)
	c.deleteBefore(10)
	c.whileStopped(func(dir string) {
		path := filepath.Join(dir, "log-start-offset-checkpoint")
		text, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(text, []byte("t 0 10")) {
			t.Fatalf("%s, %v", text, err)
		}
		must.NoError(t, os.WriteFile(path, bytes.Replace(text, []byte("t 0 10"), []byte("t 0 30"), 1), 0o600))
	})
	c.expect(10, 40)
}

func TestRetentionReachesSegmentsThatCannotBeCopied(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 10)
	c.refuse("expired keys")
	c.produce(0, 10, 50)
	c.set("retention.bytes", "3000")
	c.until("room on the disk", func() bool {
		c.brokers[1].logs.RunRetention()
		return c.log(1, 0).Size() < 5000
	})
	if size := c.log(1, 0).Size(); size < 3000 {
		t.Errorf("only %d bytes are left", size)
	}
}

func TestDeniedUploadsAddFewEvents(t *testing.T) {
	c := newTieredCluster(t, 1, 1, map[string]string{"rlmm.config.remote.log.metadata.topic.num.partitions": "1"})
	c.awaitCalls(0, storetest.Put, ".log", objectstore.ErrDenied)
	c.produce(0, 0, 1)
	c.awaitCalls(3, storetest.Put, ".log", objectstore.ErrDenied)
	events := c.brokers[1].logs.Get(cluster.TopicPartition{Topic: feed.Topic})
	before := events.EndOffset()
	c.awaitCalls(2, storetest.Put, ".log", objectstore.ErrDenied)
	if after := events.EndOffset(); after > before+1 { // two jobs can finish the deletion of an attempt
		t.Errorf("%d events, then %d", before, after)
	}
	c.store.SetHook(nil)
	c.awaitLocalStart(0, 1)
	c.expect(0, 1)
}

// abortAcrossTiers commits the records 0 to 4, and aborts one more, whose marker has no copy.
func (c *tieredCluster) abortAcrossTiers() {
	c.fill(0, 5)
	c.producer = c.client(kgo.TransactionalID("x"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	must.NoError(c.t, c.producer.BeginTransaction())
	c.produce(0, 100, 101)
	c.until("a closed segment", func() bool {
		_, err := os.Stat(filepath.Join(c.log(1, 0).Path(), "00000000000000000006.log"))
		return err == nil
	})
	c.set("local.retention.ms", "-2")
	c.set("local.retention.bytes", "1")
	c.until("the settings", func() bool { return c.log(1, 0).Config().LocalRetentionBytes == 1 })
	must.NoError(c.t, c.producer.EndTransaction(c.t.Context(), kgo.TryAbort))
	c.awaitLocalStart(0, 6)
	c.reconnect()
}

func TestAbortedRecordsStayHiddenWithoutIndexesAndSnapshots(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.abortAcrossTiers()
	c.whileStopped(func(dir string) {
		indexes, _ := filepath.Glob(filepath.Join(dir, "t-0", "*index"))
		snapshots, _ := filepath.Glob(filepath.Join(dir, "t-0", "*.snapshot"))
		for _, path := range append(indexes, snapshots...) {
			must.NoError(t, os.Remove(path))
		}
	})
	c.produce(0, 5, 7)
	c.expect(0, 7)
}

func TestASingleReplicaContinuesAfterItsLastCopy(t *testing.T) {
	for name, lost := range map[string]string{"its folder": "t-0", "the disk with the catalog": ""} {
		t.Run(name, func(t *testing.T) {
			c := newTieredCluster(t, 1, 1, map[string]string{"unclean.leader.election.enable": "true"})
			c.abortAcrossTiers()
			c.whileStopped(func(dir string) {
				must.NoError(t, os.RemoveAll(filepath.Join(dir, lost)))
				c.refuse("down")
			})
			c.awaitFailure(cluster.TierToResume)
			c.whileStopped(func(string) { c.store.SetHook(nil) })
			c.produce(0, 5, 20)
			c.expect(0, 20)
			if known := c.log(1, 0).Producers().List(); len(known) != 2 { // the aborted one, and the new one
				t.Errorf("the log expects outdated sequences: %+v", known)
			}
			c.until("further copies", func() bool { return c.log(1, 0).LocalStartOffset() > 6 })
		})
	}
}

func TestAnUndoLeadsPastRecordsWithoutACopy(t *testing.T) {
	c := newTieredCluster(t, 1, 1, withUndo)
	c.abortAcrossTiers()
	c.refuse("down")
	c.produce(0, 200, 202)
	c.deleteBefore(9)
	c.brokers[1].logs.RunRetention()
	c.store.SetHook(nil)
	c.produce(0, 5, 7)
	if got := c.undelete(); got.Start != 0 || fmt.Sprint(got.Gaps) != "[[6 9]]" {
		t.Errorf("%+v", got)
	}
	c.expect(0, 7)
	c.whileStopped(func(string) {})
	c.expect(0, 7)
}

func TestAReplicaThatHasMissedAnUndoFollowsIt(t *testing.T) {
	c := newTieredCluster(t, 2, 1, withUndo)
	c.fill(0, 20)
	c.deleteBefore(17)
	leader := c.leader("t", 0)
	c.shutdown(3 - leader)
	c.undelete()
	c.start(3 - leader)
	c.until("the follower's start", func() bool { return c.log(3-leader, 0).StartOffset() == 0 })
	c.await("full ISRs", func(image *metadata.Image) bool {
		all := slices.Concat(image.Topic("t").Partitions, image.Topic(feed.Topic).Partitions)
		return !slices.ContainsFunc(all, func(p *metadata.Partition) bool { return len(p.ISR) < 2 })
	})
	c.reconnect()
	c.deleteBefore(3)
	c.shutdown(leader)
	c.expect(3, 20)
}

func TestObjectsGoAfterTheDelay(t *testing.T) {
	c := newTieredCluster(t, 1, 1, withUndo)
	c.fill(0, 10)
	c.fill(10, 20)
	before := c.segmentObjects()
	c.deleteBefore(10)
	c.awaitCalls(20, storetest.Size, ".log", nil) // rounds of the background
	if !slices.Equal(before, c.segmentObjects()) {
		t.Fatalf("left: %v", c.segmentObjects())
	}
	c.whileStopped(func(string) { c.extra["understudy.remote.delete.delay.ms"] = "300" })
	c.until("the deletion", func() bool { return strings.Contains(c.segmentObjects()[0], "/00000000000000000010-") })
	_, err := c.admin.DeleteTopic(t.Context(), "t")
	must.NoError(t, err)
	c.until("an empty store", func() bool { return len(c.store.Objects()) == 0 })
}

func TestALeaderThatHasMissedAnUndoRepeatsIt(t *testing.T) {
	c := newTieredCluster(t, 1, 1, withUndo)
	c.fill(0, 20)
	c.deleteBefore(17)
	checkpoint := filepath.Join(c.log(1, 0).Dir(), "log-start-offset-checkpoint")
	before, err := os.ReadFile(checkpoint)
	must.NoError(t, err)
	c.undelete()
	c.whileStopped(func(string) { must.NoError(t, os.WriteFile(checkpoint, before, 0o600)) })
	c.until("the start of the undo", func() bool { return c.log(1, 0).StartOffset() == 0 })
	c.expect(0, 20)
}

func TestTheDeletionOfATopicThatIsBackEnds(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.fill(0, 5)
	note := filepath.Join(c.log(1, 0).Dir(), fmt.Sprintf("remote-deletion.%s.0", c.log(1, 0).TopicID()))
	c.whileStopped(func(string) { must.NoError(t, os.WriteFile(note, nil, 0o600)) })
	c.until("the end of the note", func() bool { _, err := os.Stat(note); return err != nil })
	c.expect(0, 5)
}
