package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/tiering/archive"
	"understudy/internal/streaming/tiering/catalog"
)

// tieredCluster has a store in memory, and a topic "t" whose records leave the disks at once.
type tieredCluster struct {
	*testCluster
	t        *testing.T
	store    *storetest.Memory
	producer *kgo.Client
	admin    *kadm.Client
	began    time.Time // the timestamp of record 0; each later one has a millisecond more
}

func newTieredCluster(t *testing.T, brokers int, partitions int32, extra map[string]string, prepare ...func(*testCluster)) *tieredCluster {
	t.Helper()
	longtest.Slow(t)
	t.Parallel()
	settings := map[string]string{
		"remote.log.storage.system.enable":      "true",
		"remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"rsm.config.dir":                        t.TempDir(),
		"remote.log.manager.task.interval.ms":   "20",
		"understudy.remote.delete.delay.ms":     "0",

		"rlmm.config.remote.log.metadata.topic.num.partitions":     "2",
		"rlmm.config.remote.log.metadata.topic.replication.factor": strconv.Itoa(brokers),

		"transaction.state.log.num.partitions": "1", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
	}
	maps.Copy(settings, extra)
	c := &tieredCluster{testCluster: newTestCluster(t, 0, settings), t: t, store: &storetest.Memory{}, began: time.Now().Add(-time.Hour).Truncate(time.Second)}
	c.archive = archive.Plain(c.store)
	for _, change := range prepare {
		change(c.testCluster)
	}
	for id := 1; id <= brokers; id++ {
		c.start(id)
	}
	c.awaitAlive(brokers)
	c.createTopic("t", partitions, int16(brokers), map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("1"), "segment.bytes": new("2000")})
	c.reconnect()
	return c
}

func (c *tieredCluster) reconnect() {
	c.producer = c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	c.admin = kadm.NewClient(c.producer)
}

func tieredValue(i int) []byte { return fmt.Appendf(nil, "%0300d", i) }

func (c *tieredCluster) produce(partition int32, from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		one := &kgo.Record{Topic: "t", Partition: partition, Value: tieredValue(i), Timestamp: c.began.Add(time.Duration(i) * time.Millisecond)}
		must.NoError(c.t, c.producer.ProduceSync(c.t.Context(), one).FirstErr())
	}
}

func (c *tieredCluster) set(key, value string) {
	c.t.Helper()
	answers, err := c.admin.AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, "t")
	must.NoError(c.t, err)
	must.NoError(c.t, answers[0].Err)
}

func (c *tieredCluster) log(id int, partition int32) *commitlog.Log {
	return c.brokers[id].logs.Get(cluster.TopicPartition{Topic: "t", Partition: partition})
}

func (c *tieredCluster) awaitLocalStart(partition int32, want cluster.Offset) {
	c.t.Helper()
	for id := range c.brokers {
		c.until(fmt.Sprintf("local start %d on broker %d", want, id), func() bool {
			return c.log(id, partition) != nil && c.log(id, partition).LocalStartOffset() == want
		})
	}
}

func (c *tieredCluster) awaitFailure(cause string) {
	c.t.Helper()
	c.until("a report of "+cause, func() bool {
		return strings.Contains(fmt.Sprint(c.brokers[1].tier.Status(c.log(1, 0)).Failures), cause)
	})
}

func (c *tieredCluster) expect(from, to int) {
	c.t.Helper()
	client := c.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	for i, got := range consume(c.t, client, to-from) {
		if !bytes.Equal(got.Value, tieredValue(from+i)) {
			c.t.Fatalf("record %d is %s", from+i, bytes.TrimLeft(got.Value, "0"))
		}
	}
}

// fetch reads partitions 0, 1 and so on from broker 1, in one request.
func (c *tieredCluster) fetch(offsets ...int64) []kmsg.FetchResponseTopicPartition {
	c.t.Helper()
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.ReplicaID, request.MinBytes, request.Topics = 12, -1, 1, []kmsg.FetchRequestTopic{{Topic: "t"}}
	for i, offset := range offsets {
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = int32(i), offset, 1<<20
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, part)
	}
	response, err := c.connect(c.brokers[1].Endpoints()[0].Address(), "test").Do(c.t.Context(), request)
	must.NoError(c.t, err)
	return response.(*kmsg.FetchResponse).Topics[0].Partitions
}

// segmentObjects returns the keys of all objects but the markers, by partition and offset.
func (c *tieredCluster) segmentObjects() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.store.Objects())), isMarker)
}

func isMarker(key string) bool { return strings.HasPrefix(key, "understudy/") }

// unaudited hides the background's reads from a test that watches those of a client.
type unaudited struct{ archive.Archive }

func (unaudited) Verify(context.Context, catalog.Segment) error { return nil }

func (c *tieredCluster) restartWithoutAudits() {
	c.shutdown(1)
	c.archive = unaudited{c.archive}
	c.start(1)
	c.reconnect()
}

func (c *tieredCluster) refuse(cause string) {
	c.store.SetHook(func(context.Context, storetest.Op, string) storetest.Fault {
		return storetest.Fault{Err: errors.New(cause)}
	})
}

func TestAReplicaThatBeganAtTheLocalStartServesAllRecords(t *testing.T) {
	c := newTieredCluster(t, 2, 1, nil)
	c.produce(0, 0, 20)
	first := c.leader("t", 0)
	c.shutdown(first)
	must.NoError(t, os.RemoveAll(filepath.Join(c.dir, strconv.Itoa(first), "log", "t-0")))
	c.produce(0, 20, 40)
	c.awaitLocalStart(0, 40)
	c.start(first)
	c.await("full ISRs", func(image *metadata.Image) bool {
		return !slices.ContainsFunc(slices.Concat(image.Topic("t").Partitions, image.Topic(cluster.RemoteMetadataTopic).Partitions),
			func(p *metadata.Partition) bool { return len(p.ISR) < 2 })
	})
	if producers := c.log(first, 0).Producers().List(); len(producers) != 1 || producers[0].LastSequence != 39 {
		t.Errorf("the new replica knows the producers %+v", producers)
	}
	c.shutdown(3 - first)
	c.expect(0, 40)
}

func TestRemoteRecordsOutliveTheSmallFiles(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	for round, lost := range []string{"nothing", "t-0/leader-epoch-checkpoint", "log-start-offset-checkpoint", "t-0/remote-records"} {
		c.produce(0, 10*round, 10*round+10)
		c.awaitLocalStart(0, cluster.Offset(10*round+10))
		c.crash(1)
		must.NoError(t, os.RemoveAll(filepath.Join(c.dir, "1", "log", lost)))
		c.start(1)
		c.reconnect()
		c.expect(0, 10*round+10)
	}
}

func TestOffsetsOfBothTiers(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 30)
	c.awaitLocalStart(0, 30)
	_, err := c.admin.DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 12}}})
	must.NoError(t, err)
	ms := c.began.UnixMilli()
	for timestamp, want := range map[int64]int64{-2: 12, -3: 29, -4: 30, -5: 29, 0: 12, ms + 17: 17, ms + 29: 29, ms + 30: -1} {
		request := &kmsg.ListOffsetsRequest{Version: 9, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}},
		}}
		response, err := c.connect(c.seeds()[0], "test").Do(t.Context(), request)
		must.NoError(t, err)
		if got := response.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; got.Offset != want || got.ErrorCode != 0 {
			t.Errorf("at time %d: %+v, want offset %d", timestamp, got, want)
		}
	}
	c.expect(12, 30)
	c.set("retention.ms", "1000")
	c.until("an empty store", func() bool { return len(c.segmentObjects()) == 0 })
	if start := c.log(1, 0).StartOffset(); start != 30 {
		t.Errorf("the log starts at %d, want 30", start)
	}
}

func TestOneFetchServesAllRemotePartitions(t *testing.T) {
	c := newTieredCluster(t, 1, 3, map[string]string{"remote.fetch.max.wait.ms": "600000"})
	for partition := range int32(3) {
		c.produce(partition, 0, 2)
		c.awaitLocalStart(partition, 2)
	}
	c.until("records of all partitions in one answer", func() bool {
		return !slices.ContainsFunc(c.fetch(0, 0, 0), func(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) == 0 })
	})
	c.shutdown(1)
	c.start(1)
	c.until("a leader", func() bool { return c.brokers[1].replicas.Leads(c.log(1, 0)) })
	if got := c.fetch(0)[0]; len(got.RecordBatches) == 0 {
		t.Errorf("the first fetch after a start has not waited for the catalog: error %d", got.ErrorCode)
	}
}

func TestAStoreThatHangsDelaysNothingLocal(t *testing.T) {
	c := newTieredCluster(t, 1, 2, map[string]string{"remote.fetch.max.wait.ms": "600000"})
	c.restartWithoutAudits()
	c.produce(0, 0, 10)
	c.awaitLocalStart(0, 10)
	searching, repaired := queue.NewSignal(), make(chan struct{})
	c.store.SetHook(func(ctx context.Context, op storetest.Op, key string) storetest.Fault {
		if op == storetest.Get && !isMarker(key) {
			searching.Wake()
		}
		select {
		case <-ctx.Done():
		case <-repaired:
		}
		return storetest.Fault{Err: ctx.Err()}
	})
	found, searcher := make(chan kadm.ListedOffsets, 1), kadm.NewClient(c.client())
	go func() {
		offsets, _ := searcher.ListOffsetsAfterMilli(t.Context(), c.began.UnixMilli()+7, "t")
		found <- offsets
	}()
	<-searching.Ready()
	c.produce(1, 0, 20)
	if got := c.fetch(0, 0); len(got[0].RecordBatches) > 0 || len(got[1].RecordBatches) == 0 {
		t.Errorf("%d remote and %d local bytes", len(got[0].RecordBatches), len(got[1].RecordBatches))
	}
	if status := c.brokers[1].tier.Status(c.log(1, 1)); status.LocalStart != 0 || status.Remote.CopyLagSegments < 3 {
		t.Errorf("without a copy: %+v, %+v", status, status.Remote)
	}
	close(repaired)
	if got := (<-found)["t"][0]; got.Offset != 7 {
		t.Errorf("the search has found %+v", got)
	}
	c.awaitLocalStart(1, 20)
}

func TestTieringBeginsWhenItsCausesOfFailureEnd(t *testing.T) {
	c := newTieredCluster(t, 1, 1, map[string]string{"rlmm.config.remote.log.metadata.topic.replication.factor": "2"})
	c.refuse("wrong keys")
	c.produce(0, 0, 20)
	c.awaitFailure("start more brokers")
	c.start(2)
	c.awaitFailure("wrong keys")
	c.store.SetHook(nil)
	c.until("all copies", func() bool { return c.log(1, 0).LocalStartOffset() == 20 })
	c.expect(0, 20)
}

func TestADamagedObjectIsNotServed(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 1)
	c.awaitLocalStart(0, 1)
	for key := range c.store.Objects() {
		if strings.HasSuffix(key, ".log") {
			c.store.Damage(key, func(data []byte) []byte { data[100] ^= 1; return data })
		}
	}
	c.until("CORRUPT_MESSAGE", func() bool { return c.fetch(0)[0].ErrorCode == kerr.CorruptMessage.Code })
	c.awaitFailure("damaged")
}

func TestAFutureTimestampKeepsNoLocalSegment(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.began = time.Now().Add(1000 * time.Hour)
	c.produce(0, 0, 10)
	c.awaitLocalStart(0, 10)
	c.expect(0, 10)
}

func TestRemoteTransactions(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.producer = c.client(kgo.TransactionalID("x"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	for _, from := range []int{0, 100, 12, 200, 24} { // each is longer than two segments
		must.NoError(t, c.producer.BeginTransaction())
		c.produce(0, from, from+12)
		must.NoError(t, c.producer.EndTransaction(t.Context(), from < 100))
	}
	c.awaitLocalStart(0, 65)
	c.restartWithoutAudits()
	c.store.SetHook(func(_ context.Context, _ storetest.Op, key string) storetest.Fault {
		if first, _ := strconv.Atoi(path.Base(key)[:20]); first > 55 {
			t.Errorf("the first records have needed %s", key)
		}
		return storetest.Fault{}
	})
	c.until("the first records", func() bool { return len(c.fetch(0)[0].RecordBatches) > 0 })
	c.store.SetHook(nil)
	c.expect(0, 36)
}

func TestADeletedTopicLeavesNoObjects(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 20)
	c.awaitLocalStart(0, 20)
	c.refuse("down")
	c.shutdown(1)
	must.NoError(t, c.znodes().Do(t.Context(), zkclient.Create("/admin/delete_topics/t", nil, zkclient.Persistent)).Err)
	c.start(1)
	c.until("the deletion of the log", func() bool { return c.log(1, 0) == nil })
	c.crash(1)
	c.store.SetHook(nil)
	c.start(1)
	c.until("an empty store", func() bool {
		notes, _ := filepath.Glob(filepath.Join(c.dir, "1", "log", "remote-deletion.*"))
		return len(c.store.Objects())+len(notes) == 0
	})
}

func TestRemoteRecordsStayWhenTieringIsTurnedOff(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 20)
	c.awaitLocalStart(0, 20)
	c.set("remote.storage.enable", "false")
	c.shutdown(1)
	c.extra["remote.log.storage.system.enable"] = "false"
	if err := c.tryStart(1); err == nil || !strings.Contains(err.Error(), "before offset 20 in tiered storage") {
		t.Fatalf("a start without tiered storage: %v", err)
	}
	c.extra["remote.log.storage.system.enable"] = "true"
	c.start(1)
	c.reconnect()
	c.produce(0, 20, 40)
	c.brokers[1].logs.RunRetention()
	c.expect(0, 40)
	c.set("retention.ms", "1000")
	c.until("retention in both tiers", func() bool {
		c.brokers[1].logs.RunRetention()
		return len(c.segmentObjects()) == 0 && c.log(1, 0).StartOffset() == 40
	})
}

func TestGapsOfAFormerCompactionStopNoReader(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.set("remote.storage.enable", "false")
	c.until("the setting", func() bool { return !c.log(1, 0).Config().Tiered })
	c.produce(0, 0, 20)
	c.shutdown(1)
	folder := filepath.Join(c.dir, "1", "log", "t-0")
	for _, emptied := range []string{"offset-gaps", "00000000000000000000.log", "00000000000000000000.timeindex"} {
		must.NoError(t, os.WriteFile(filepath.Join(folder, emptied), nil, 0o600))
	}
	must.NoError(t, os.Remove(filepath.Join(folder, "00000000000000000005.log")))
	must.NoError(t, os.Remove(filepath.Join(folder, "segment-list.deleted"))) // as Apache's broker does
	c.start(1)
	c.reconnect()
	c.set("remote.storage.enable", "true")
	c.awaitLocalStart(0, 20)
	c.expect(10, 20)
}

func TestLostSettingsDeleteNoRemoteRecord(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 20)
	c.awaitLocalStart(0, 20)
	c.shutdown(1)
	for _, topic := range []string{"t", cluster.RemoteMetadataTopic} {
		must.NoError(t, c.znodes().Do(t.Context(), zkclient.Delete(registry.TopicConfigPath(topic), registry.AnyVersion)).Err)
	}
	c.extra["log.retention.ms"] = "1"
	c.start(1)
	c.awaitFailure("has lost its settings")
	c.brokers[1].logs.RunRetention()
	c.shutdown(1)
	c.start(1)
	c.expect(0, 20)
}

func TestALongInitialDelayHoldsRemoteRetentionBack(t *testing.T) {
	c := newTieredCluster(t, 1, 1, map[string]string{"log.initial.task.delay.ms": "86400000", "log.retention.ms": "1000"})
	c.produce(0, 0, 20)
	c.awaitLocalStart(0, 20)
	before := len(c.store.Objects())
	_, err := c.admin.DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 5}}})
	must.NoError(t, err)
	c.until("a deletion", func() bool { return len(c.store.Objects()) < before })
	c.expect(5, 20)
}

func TestCompactionWaitsForRemoteRecords(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 5)
	c.awaitLocalStart(0, 5)
	c.set("remote.storage.enable", "false")
	c.until("the setting", func() bool { return !c.log(1, 0).Config().Tiered })
	c.produce(0, 5, 20) // without keys, so a cleaner would drop them
	c.set("cleanup.policy", "compact")
	c.awaitFailure("compaction waits")
	c.brokers[1].logs.Compact()
	c.expect(0, 20)
}

func TestTruncatedRemoteRecordsAreReported(t *testing.T) {
	c := newTieredCluster(t, 1, 1, nil)
	c.produce(0, 0, 20)
	c.awaitLocalStart(0, 20)
	must.NoError(t, c.log(1, 0).BeforeTruncation(7, 20, 1))
	if got := c.log(1, 0).Truncations(); len(got) != 1 || !got[0].Remote || got[0].From != 7 || got[0].End != 20 {
		t.Errorf("truncations: %+v", got)
	}
}
