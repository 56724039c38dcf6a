package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/internal/tools/trial"
)

// transactions has the settings of a cluster whose transactional ids survive the loss of a broker.
func transactions(brokers int) map[string]string {
	return map[string]string{
		"transaction.state.log.num.partitions":     "3",
		"transaction.state.log.replication.factor": fmt.Sprint(min(brokers, 3)),
		"transaction.state.log.min.isr":            "1",
		"offsets.topic.replication.factor":         fmt.Sprint(min(brokers, 3)),
	}
}

func endTransaction(t *testing.T, client *kgo.Client, commit kgo.TransactionEndTry) {
	t.Helper()
	if err := client.EndTransaction(t.Context(), commit); err != nil {
		t.Fatalf("end the transaction (commit %v): %v", commit, err)
	}
}

// TestReadCommitted: a consumer of committed records reads all records of a transaction or none. It
// waits for an open transaction.
func TestReadCommitted(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, transactions(3))
	c.createTopic("t", 6, 3, nil)
	producer := c.client(kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("t"))
	want := map[string]bool{}
	for i := range 20 {
		must.NoError(t, producer.BeginTransaction())
		commit := i%3 != 0
		for j := range 5 {
			value := fmt.Sprintf("%d-%d", i, j)
			must.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
			if commit {
				want[value] = true
			}
		}
		endTransaction(t, producer, kgo.TransactionEndTry(commit))
	}
	reader := c.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for _, r := range consume(t, reader, len(want)) {
		if !want[string(r.Value)] {
			t.Errorf("%s was aborted, or read twice", r.Value)
		}
		delete(want, string(r.Value))
	}

	must.NoError(t, producer.BeginTransaction())
	must.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord("open")).FirstErr())
	short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if got := reader.PollFetches(short); got.NumRecords() > 0 {
		t.Errorf("%d records of an open transaction", got.NumRecords())
	}
	endTransaction(t, producer, kgo.TryCommit)
	if got := consume(t, reader, 1); string(got[0].Value) != "open" {
		t.Errorf("got %s", got[0].Value)
	}
}

// TestExactlyOnceThroughFailures copies numbers from one topic to another in transactions, with
// their offsets, while brokers crash. Each number arrives once.
func TestExactlyOnceThroughFailures(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 3, transactions(3))
	c.createTopic("in", 3, 3, nil)
	c.createTopic("out", 3, 3, nil)
	copying := trial.ExactlyOnce{Bootstrap: c.seeds(), ID: "copier", In: "in", Out: "out", Total: 600}
	crash := func() { // of the transaction coordinator
		victim := c.leader(txn.Topic, cluster.InternalPartition("copier", 3))
		c.crash(victim)
		c.start(victim)
	}
	must.NoError(t, copying.Run(t.Context(), crash, crash))
}

// TestLateOffsetsOpenNoTransaction: a transaction is aborted while the group coordinator handles
// its TxnOffsetCommit. Offsets that were written after the abort's marker would begin a transaction
// that never ends, and block all readers of committed offsets. Newer producers have another epoch by
// then.
func TestLateOffsetsOpenNoTransaction(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, nil)
	client := c.client(kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("t"), kgo.MaxVersions(kversion.V3_9_0()))
	committed := kadm.Offsets{}
	committed.AddOffset("t", 0, 0, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", committed); err != nil { // creates the topic
		t.Fatal(err)
	}
	send := func() {
		must.NoError(t, errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr()))
	}
	send()
	id, epoch, err := client.ProducerID(t.Context())
	must.NoError(t, err)
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "tx", ProducerID: id, ProducerEpoch: epoch, Group: "g"}
	if response, err := add.RequestWith(t.Context(), client); err != nil || response.ErrorCode != 0 {
		t.Fatal(response, err)
	}
	b := c.brokers[1]
	producer, tp := lifecycle.Producer{ID: id, Epoch: epoch}, cluster.TopicPartition{Topic: group.Topic, Partition: b.groups.PartitionOf("g")}
	if code := b.groups.Prepare("g"); code != nil {
		t.Fatal(code)
	}
	guard, _ := b.logs.Get(tp).Producers().BeginVerification(id, epoch)
	if code := b.verifier.Verify("tx", producer, []cluster.TopicPartition{tp}, false)[0]; code != nil {
		t.Fatal(code)
	}

	endTransaction(t, client, kgo.TryAbort)
	send() // accepted once all markers of the aborted transaction are written

	done := make(chan offsets.CommitResult, 1)
	b.groups.Commit("g", &offsets.CommitRequest{Producer: &producer, Guard: uint64(guard), Generation: -1,
		Offsets: []offsets.CommitOffset{{TP: cluster.TopicPartition{Topic: "t"}, Offset: 1, Retention: -1}},
	}, func(r offsets.CommitResult) { done <- r })
	if result := <-done; result.Errs[0] != kerr.InvalidTxnState {
		t.Errorf("offsets after the end of their transaction: %v", result.Errs[0])
	}
	log := b.logs.Get(cluster.TopicPartition{Topic: group.Topic, Partition: b.groups.PartitionOf("g")})
	if stable, end := log.LastStableOffset(), log.EndOffset(); stable != end {
		t.Errorf("the last stable offset hangs at %d of %d", stable, end)
	}
}

// TestALaterProducerFencesTheEarlierOne: the later producer also aborts the open transaction.
func TestALaterProducerFencesTheEarlierOne(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, nil)
	options := []kgo.Opt{kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("t")}
	first, second := c.client(options...), c.client(options...)
	for _, producer := range []*kgo.Client{first, second} {
		must.NoError(t, producer.BeginTransaction())
		must.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr())
	}
	if err := first.EndTransaction(t.Context(), kgo.TryCommit); !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) {
		t.Errorf("the fenced producer's commit: %v", err)
	}
	endTransaction(t, second, kgo.TryCommit)
	reader := c.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if got := consume(t, reader, 1); got[0].ProducerEpoch == 0 {
		t.Errorf("the first producer's record was committed: %+v", got[0])
	}
}

// TestTimedOutTransactionsAreAborted: they can be listed as long as they are open.
func TestTimedOutTransactionsAreAborted(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, nil)
	producer := c.client(kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("t"), kgo.TransactionTimeout(300*time.Millisecond))
	must.NoError(t, producer.BeginTransaction())
	must.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord("forgotten")).FirstErr())
	admin := kadm.NewClient(c.client())
	for {
		list, err := admin.ListTransactions(t.Context(), nil, nil)
		must.NoError(t, err)
		if list["tx"].State == "CompleteAbort" {
			break
		}
	}
	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("a transaction that had timed out was committed")
	}
}

// TestIdleProducersAreForgotten: the broker forgets their sequences after
// producer.id.expiration.ms, and transactional ids after transactional.id.expiration.ms.
func TestIdleProducersAreForgotten(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, nil)
	producer := c.client(kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("t"))
	must.NoError(t, errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr()))
	endTransaction(t, producer, kgo.TryCommit)
	remembered := func(admin *kadm.Client) (producers, ids int, err error) {
		var partitions kadm.TopicsSet
		partitions.Add("t", 0)
		described, err := admin.DescribeProducers(t.Context(), partitions)
		if err != nil {
			return 0, 0, err
		}
		list, err := admin.ListTransactions(t.Context(), nil, nil)
		return len(described["t"].Partitions[0].ActiveProducers), len(list), err
	}
	if producers, ids, err := remembered(kadm.NewClient(c.client())); producers != 1 || ids != 1 || err != nil {
		t.Errorf("%d producers and %d transactional ids are remembered, %v", producers, ids, err)
	}
	c.shutdown(1)
	for _, key := range []string{
		"producer.id.expiration.ms", "producer.id.expiration.check.interval.ms",
		"transactional.id.expiration.ms", "transaction.remove.expired.transaction.cleanup.interval.ms",
	} {
		c.extra[key] = "1"
	}
	c.start(1)
	admin := kadm.NewClient(c.client())
	for { // until the coordinator has loaded its partitions, and looked for idle ids
		if producers, ids, err := remembered(admin); err == nil && producers+ids == 0 {
			break
		}
	}
}

// librdkafka adds the partitions of its records in the background, often after the group's.
func TestStuckProducerIsFreedAfterItAddsPartitions(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, transactions(2))
	c.createTopic("t", 1, 2, nil)
	c.createTopic(group.Topic, 1, 2, nil)
	victim := c.leader(group.Topic, 0)
	_, _, err := c.client(kgo.TransactionalID("first")).ProducerID(t.Context()) // creates the coordinators' topic
	must.NoError(t, err)
	c.shutdown(victim)
	id, epoch, err := c.client(kgo.TransactionalID("tx")).ProducerID(t.Context())
	must.NoError(t, err)

	conn, err := net.Dial("tcp", c.seeds()[0])
	must.NoError(t, err)
	defer func() { _ = conn.Close() }()
	must.NoError(t, conn.SetDeadline(time.Now().Add(30*time.Second)))
	for _, request := range []kmsg.Request{
		&kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "librdkafka", ClientSoftwareVersion: "2.16.0"},
		&kmsg.AddOffsetsToTxnRequest{TransactionalID: "tx", ProducerID: id, ProducerEpoch: epoch, Group: "g"},
		&kmsg.AddPartitionsToTxnRequest{TransactionalID: "tx", ProducerID: id, ProducerEpoch: epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}},
	} {
		_, err = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 0))
		must.NoError(t, err)
		var size int32
		must.NoError(t, binary.Read(conn, binary.BigEndian, &size))
		_, err = io.CopyN(io.Discard, conn, int64(size))
		must.NoError(t, err)
	}
	if _, err := io.ReadAll(conn); err != nil {
		t.Errorf("the broker did not close the connection: %v", err)
	}
}

// The commit of an earlier transaction arrives after a cut in the network, on a connection that its producer has closed.
func TestALateCommitDoesNotEndTheNextTransaction(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, transactions(1))
	c.createTopic("t", 1, 1, nil)
	givenUp, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", c.brokers[1].Endpoints()[0].Address())
	must.NoError(t, err)
	defer givenUp.Close()
	pooled := c.stranger(1)
	pooled(0, kmsg.NewPtrApiVersionsRequest()) // now both connections have their numbers

	producer := c.client(kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("t"))
	must.NoError(t, producer.BeginTransaction())
	record, err := producer.ProduceSync(t.Context(), kgo.StringRecord("half")).First()
	must.NoError(t, err)
	c.stranger(1)(3, &kmsg.AddPartitionsToTxnRequest{ // as producers before Kafka 4 do
		TransactionalID: "tx", ProducerID: record.ProducerID, ProducerEpoch: record.ProducerEpoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}},
	})
	end := &kmsg.EndTxnRequest{Version: 3, TransactionalID: "tx", ProducerID: record.ProducerID, ProducerEpoch: record.ProducerEpoch, Commit: true}
	_, err = givenUp.Write(kmsg.NewRequestFormatter().AppendRequest(nil, end, 1))
	must.NoError(t, err)
	must.NoError(t, givenUp.(*net.TCPConn).CloseWrite())
	_, _ = io.Copy(io.Discard, givenUp) // until the broker has closed it, too

	end.Commit = false
	if codes := pooled(3, end); len(codes) > 0 {
		t.Errorf("an abort on an older connection that is open: error codes %v", codes)
	}
}
