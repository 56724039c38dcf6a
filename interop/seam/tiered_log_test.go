package seam

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
	"understudy/internal/tools/trial"
)

// localRetention is the key that limits the local part of a log.
type localRetention string

const (
	keepEnd     localRetention = "local.retention.bytes" // the local start is inside the longest transaction
	keepNothing localRetention = "local.retention.ms"

	logStart, localStart = -2, -4 // times of ListOffsets
	oldRecords           = 8      // begin each log. They are so old that the next record begins a segment.
)

// tieredLog is a tiered topic of one partition, and the records that it must have.
type tieredLog struct {
	tieredStage
	topic          string
	keep           localRetention
	leader         int
	all, committed []*kgo.Record
}

func (s tieredStage) newLog(t *testing.T, topic string, broker int, keep localRetention) *tieredLog {
	t.Helper()
	l := &tieredLog{tieredStage: s, topic: topic, keep: keep, leader: broker}
	client := l.client(t)
	defer client.Close()
	harness.Until(t, "the topic", func() error { // the controller may not know the broker yet
		return trial.CreateTopic(t.Context(), client, topic, [][]int32{{int32(broker)}}, map[string]string{
			"remote.storage.enable": "true", string(keep): "800", "retention.ms": "-1", "segment.bytes": "2000", "index.interval.bytes": "500",
		})
	})
	l.committed = l.produce(t, client, oldRecords, 30*24*time.Hour)
	l.write(t, kgo.TryAbort)
	return l
}

func (l *tieredLog) client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	return harness.Client(t, append(options, kgo.SeedBrokers(l.broker(l.leader).Addr), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(10*time.Millisecond))...)
}

// produce writes batches of one record. Five fill a segment.
func (l *tieredLog) produce(t *testing.T, client *kgo.Client, count int, age time.Duration) (records []*kgo.Record) {
	t.Helper()
	for range count {
		r := &kgo.Record{Topic: l.topic, Key: fmt.Append(nil, len(l.all)), Value: make([]byte, 300), Timestamp: time.Now().Add(-age)}
		harness.Produce(t, client, r)
		records, l.all = append(records, r), append(l.all, r)
	}
	return records
}

// write adds transactions that are longer than segments, and waits until they have left the leader's disk.
func (l *tieredLog) write(t *testing.T, longest kgo.TransactionEndTry) {
	t.Helper()
	client := l.client(t, kgo.TransactionalID(l.topic))
	defer client.Close()
	transact := func(count int, end kgo.TransactionEndTry) int64 {
		must.NoError(t, client.BeginTransaction())
		records := l.produce(t, client, count, 0)
		must.NoError(t, client.EndTransaction(harness.Limited(t), end))
		if end == kgo.TryCommit {
			l.committed = append(l.committed, records...)
		}
		return records[0].Offset
	}
	transact(2, kgo.TryAbort)
	transact(6, kgo.TryCommit)
	lastRemote := transact(12, longest)
	if marker := transact(1, kgo.TryCommit) + 1; l.keep == keepNothing {
		lastRemote = marker
	}
	l.awaitOffset(t, localStart, func(offset int64) bool { return offset > lastRemote })
}

// awaitOffset asks the leader for the offset at a time, until the answer is good.
func (l *tieredLog) awaitOffset(t *testing.T, timestamp int64, good func(int64) bool) (offset int64) {
	t.Helper()
	harness.Until(t, fmt.Sprintf("%s at time %d on broker %d (%s)", l.topic, timestamp, l.leader, l.kinds[l.leader]), func() error {
		client := l.client(t)
		defer client.Close()
		request := kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: l.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}},
		}}
		response, err := request.RequestWith(t.Context(), client.SeedBrokers()[0])
		if err != nil {
			return err
		}
		answer := response.Topics[0].Partitions[0]
		if offset = answer.Offset; answer.ErrorCode == 0 && !good(offset) {
			return fmt.Errorf("the offset is %d", offset)
		}
		return kerr.ErrorForCode(answer.ErrorCode)
	})
	return offset
}

// assign sets the replicas, and waits until the first one leads.
func (l *tieredLog) assign(t *testing.T, leader, follower int) {
	t.Helper()
	moves, err := l.admin.AlterPartitionAssignments(harness.Limited(t), kadm.AlterPartitionAssignmentsReq{l.topic: {0: {int32(leader), int32(follower)}}})
	must.NoError(t, errors.Join(err, moves.Error()))
	awaitInSync(t, l.admin, 2, l.topic)
	harness.Until(t, "the new leader", func() error {
		_, err := l.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{l.topic: {0: {}}})
		for _, broker := range []int{leader, follower} {
			view := l.ask(t, broker, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &l.topic}}}).(*kmsg.MetadataResponse)
			if got := view.Topics[0].Partitions[0].Leader; int(got) != leader {
				return errors.Join(err, fmt.Errorf("broker %d leads", got))
			}
		}
		return nil
	})
	l.leader = leader
}

// check reads and searches the whole log at its leader. It returns the last record's leader epoch.
func (l *tieredLog) check(t *testing.T) int32 {
	t.Helper()
	t.Logf("reading %s from broker %d (%s)", l.topic, l.leader, l.kinds[l.leader])
	start := l.all[0]
	l.awaitOffset(t, logStart, func(offset int64) bool { return offset == start.Offset })
	if l.kinds[l.leader] == apache { // it gives errors and wrong offsets until it has loaded its metadata
		l.awaitOffset(t, 0, func(offset int64) bool { return offset == start.Offset })
	}
	l.read(t, l.committed, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	stored := l.read(t, l.all, kgo.KeepControlRecords())
	for some := range slices.Chunk(stored, 4) {
		at := some[0].Timestamp
		want := stored[slices.IndexFunc(stored, func(r *kgo.Record) bool { return !r.Timestamp.Before(at) })].Offset
		if got := l.awaitOffset(t, at.UnixMilli(), func(int64) bool { return true }); got != want {
			t.Errorf("%s: the search for the time of offset %d finds %d", l.topic, want, got)
		}
	}
	return stored[len(stored)-1].LeaderEpoch
}

func (l *tieredLog) read(t *testing.T, want []*kgo.Record, option kgo.Opt) (stored []*kgo.Record) {
	t.Helper()
	client := l.client(t, option, kgo.ConsumeTopics(l.topic))
	defer client.Close()
	for len(want) > 0 {
		for _, r := range harness.Consume(t, client, 1) {
			if stored = append(stored, r); r.Attrs.IsControl() {
				continue
			}
			if len(want) == 0 || describeOld(r) != describeOld(want[0]) {
				t.Fatalf("%s: record %s at offset %d is not the next of the %d that remain", l.topic, r.Key, r.Offset, len(want))
			}
			want = want[1:]
		}
	}
	return stored
}

// expire lets retention delete the old records, and waits until the replicas and the store show that.
func (l *tieredLog) expire(t *testing.T, replicas ...int) {
	t.Helper()
	if len(l.objectsBelow(t, oldRecords)) == 0 {
		t.Fatalf("%s: the old records are not in the store", l.topic)
	}
	l.alter(t, l.leader, kmsg.ConfigResourceTypeTopic, l.topic, "retention.ms", "86400000")
	l.all, l.committed = l.all[oldRecords:], l.committed[oldRecords:]
	for _, broker := range replicas {
		l.awaitStart(t, broker)
	}
	l.awaitNoObjectsBelow(t, oldRecords)
}

// awaitStart waits until a replica's log starts at the first record. A follower says that only in the answer to a fetch.
func (l *tieredLog) awaitStart(t *testing.T, broker int) {
	t.Helper()
	topics, err := l.admin.ListTopics(harness.Limited(t), l.topic)
	must.NoError(t, err)
	request, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset = l.all[len(l.all)-1].Offset + 2 // after the marker
	request.Topics = []kmsg.FetchRequestTopic{{Topic: l.topic, TopicID: topics[l.topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	harness.Until(t, fmt.Sprintf("the start of %s on broker %d (%s)", l.topic, broker, l.kinds[broker]), func() error {
		if got := l.ask(t, broker, request).(*kmsg.FetchResponse).Topics[0].Partitions[0]; got.LogStartOffset != l.all[0].Offset {
			return fmt.Errorf("offset %d, error code %d", got.LogStartOffset, got.ErrorCode)
		}
		return nil
	})
}

func (l *tieredLog) delete(t *testing.T) {
	t.Helper()
	_, err := l.admin.DeleteTopic(harness.Limited(t), l.topic)
	must.NoError(t, err)
	l.awaitNoObjectsBelow(t, l.all[len(l.all)-1].Offset)
}

func (l *tieredLog) objectsBelow(t *testing.T, offset int64) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(l.store, "kafka-tiered-storage", l.topic+"-0-*", "*"))
	must.NoError(t, err)
	return slices.DeleteFunc(paths, func(path string) bool { return filepath.Base(path) > fmt.Sprintf("%020d", offset) })
}

func (l *tieredLog) awaitNoObjectsBelow(t *testing.T, offset int64) {
	t.Helper()
	harness.Until(t, "the deletion of objects", func() error {
		if left := l.objectsBelow(t, offset); len(left) > 0 {
			return fmt.Errorf("%d are left, such as %s", len(left), left[0])
		}
		return nil
	})
}
