package broker

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/txn/leaders"
	"understudy/internal/streaming/txn/lifecycle"
)

// orphanage has two coordinators without followers, and the topic t. Its tests make the sweeps themselves.
type orphanage struct {
	*testCluster
	leader  *Broker // of t
	log     *commitlog.Log
	orphans *leaders.Orphans
}

func newOrphanage(t *testing.T) *orphanage {
	settings := transactions(1)
	settings["offsets.topic.num.partitions"] = "1"
	o := &orphanage{testCluster: newTestCluster(t, 2, settings)}
	for _, b := range o.brokers {
		b.background.Stop()
	}
	_, _, err := o.client(kgo.TransactionalID("tx")).ProducerID(t.Context()) // creates the coordinators' topic
	must.NoError(t, err)
	o.await("all coordinators", func(image *metadata.Image) bool { return image.AllLed(cluster.TransactionsTopic) })
	for _, b := range o.brokers {
		o.until("loaded coordinators", func() bool { return b.transactions.PartitionOf("tx") >= 0 && !b.transactions.Loading() })
	}
	o.createT()
	return o
}

func (o *orphanage) createT() {
	o.createTopic("t", 1, 1, nil)
	o.leader = o.brokers[o.testCluster.leader("t", 0)]
	o.log, o.orphans = o.leader.logs.Get(cluster.TopicPartition{Topic: "t"}), o.leader.newOrphans()
}

// orphan appends a transactional batch without a word to any coordinator, as if that had lost its record.
func (o *orphanage) orphan(id int64, epoch int16) {
	o.t.Helper()
	done, sequence := make(chan error, 1), int32(o.log.EndOffset()) // it has no other producer yet
	o.leader.replicas.Append(replication.AppendRequest{
		Parts: []replication.AppendPart{{TP: o.log.TopicPartition(), Records: laterBatch(id, epoch, sequence).Topics[0].Partitions[0].Records}},
		Acks:  1, Origin: commitlog.Client,
	}, func(results []replication.AppendResult) { done <- results[0].Err })
	must.NoError(o.t, <-done)
}

// sweep returns when a sweep has had its answers. The first one only notes the transactions.
func (o *orphanage) sweep() {
	o.t.Helper()
	_ = o.orphans.Sweep(o.t.Context())
	o.until("a sweep with all answers", func() bool { return o.orphans.Sweep(o.t.Context()) == nil })
}

// committed writes a last record, and returns what a consumer with read_committed gets before it.
func (o *orphanage) committed() (values []string) {
	o.t.Helper()
	client := o.client(kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	must.NoError(o.t, client.ProduceSync(o.t.Context(), kgo.StringRecord("last")).FirstErr())
	o.until("no open transaction", func() bool { return o.log.LastStableOffset() == o.log.EndOffset() })
	for !slices.Contains(values, "last") {
		fetches := client.PollFetches(o.t.Context())
		must.NoError(o.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values[:len(values)-1]
}

func TestOnlyTheTransactionThatNoCoordinatorKnowsIsAborted(t *testing.T) {
	t.Parallel()
	o := newOrphanage(t)
	o.orphan(1<<40, 0)
	var clients []*kgo.Client
	for _, id := range []string{"a", "b", "c"} { // one for each partition of the coordinators
		client := o.client(kgo.TransactionalID(id), kgo.DefaultProduceTopic("t"))
		must.NoError(t, errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), kgo.StringRecord(id)).FirstErr()))
		clients = append(clients, client)
	}
	o.sweep()
	for _, client := range clients {
		endTransaction(t, client, kgo.TryCommit)
	}
	if got := o.committed(); !slices.Equal(got, []string{"a", "b", "c"}) {
		t.Errorf("committed are %v", got)
	}
}

func TestNoTransactionIsAbortedWithoutProof(t *testing.T) {
	t.Parallel()
	o := newOrphanage(t)
	const id = 1 << 40
	o.orphan(id, 0)
	expectOpen := func(why string) {
		t.Helper()
		if !o.log.Producers().HasTransaction(id, 0) {
			t.Fatalf("aborted, although %s", why)
		}
	}
	states, asked := o.orphans.States, false
	sweepWith := func(change func([]journal.State)) {
		asked, o.orphans.States = false, func(ctx context.Context, partitions []cluster.TopicPartition) ([]journal.State, error) {
			found, err := states(ctx, partitions)
			if asked = err == nil; asked {
				change(found)
			}
			return found, err
		}
		o.until("the ensemble is asked", func() bool { _ = o.orphans.Sweep(t.Context()); return asked })
	}
	sweepWith(func(states []journal.State) { states[2].LeaderEpoch++ })
	expectOpen("a coordinator has been replaced")
	sweepWith(func([]journal.State) { o.orphan(id, 0) })
	expectOpen("its producer has written since")

	o.orphans.States = states
	other := 3 - int(o.leader.id)
	o.crash(other)
	o.awaitAlive(1)
	if err := errors.Join(o.orphans.Sweep(t.Context()), o.orphans.Sweep(t.Context())); err == nil {
		t.Error("a sweep has succeeded without a coordinator")
	}
	expectOpen("a coordinator is down")
}

func TestALostCommitIsWrittenAgain(t *testing.T) {
	t.Parallel()
	o := newOrphanage(t)
	client := o.client(kgo.TransactionalID("tx"))
	id, epoch, err := client.ProducerID(t.Context())
	must.NoError(t, err)
	coordinator := o.brokers[o.testCluster.leader(cluster.TransactionsTopic, o.leader.transactions.PartitionOf("tx"))]
	producer, added, ended := lifecycle.Producer{ID: id, Epoch: epoch}, make(chan *kerr.Error, 1), make(chan error, 1)
	coordinator.transactions.AddPartitions("tx", producer, []cluster.TopicPartition{{Topic: "t"}}, func(code *kerr.Error) { added <- code })
	if code := <-added; code != nil {
		t.Fatal(code)
	}
	coordinator.transactions.End("tx", producer, true, true, nil, func(_ lifecycle.Producer, err error) { ended <- err })
	must.NoError(t, <-ended)
	o.until("the commit is complete", func() bool {
		state, _, _ := coordinator.transactions.Describe("tx")
		return state.Status == lifecycle.CompleteCommit
	})
	o.shutdown(int(coordinator.id)) // it has to find the partitions in its log
	o.start(int(coordinator.id))

	_, err = kadm.NewClient(o.client()).DeleteTopic(t.Context(), "t") // the new log has the batch, and no marker
	must.NoError(t, err)
	o.until("the end of the deletion", func() bool {
		marked, err := o.brokers[1].registry.TopicsMarkedDeleted(t.Context())
		return err == nil && len(marked) == 0
	})
	o.await("the deletion", func(image *metadata.Image) bool { return image.Topic("t") == nil })
	o.createT()
	o.orphan(id, epoch)
	o.sweep()
	if got := o.committed(); !slices.Equal(got, []string{"x"}) {
		t.Errorf("committed are %v", got)
	}
}

func TestOffsetsOfAnOrphanAreDropped(t *testing.T) {
	t.Parallel()
	o := newOrphanage(t)
	admin, committed := kadm.NewClient(o.client()), kadm.Offsets{}
	committed.AddOffset("t", 0, 1, -1)
	must.NoError(t, admin.CommitAllOffsets(t.Context(), "g", committed))
	o.await("the groups' coordinator", func(image *metadata.Image) bool { return image.AllLed(cluster.OffsetsTopic) })
	coordinator, done := o.brokers[o.testCluster.leader(cluster.OffsetsTopic, 0)], make(chan offsets.CommitResult, 1)
	coordinator.groups.Commit("g", &offsets.CommitRequest{Producer: &lifecycle.Producer{ID: 1 << 40}, Generation: -1,
		Offsets: []offsets.CommitOffset{{TP: cluster.TopicPartition{Topic: "t"}, Offset: 2, Retention: -1}},
	}, func(r offsets.CommitResult) { done <- r })
	if code := (<-done).Errs[0]; code != nil {
		t.Fatal(code)
	}
	o.orphans = coordinator.newOrphans()
	o.sweep()
	fetched, err := admin.FetchOffsets(kadm.RequireStable(t.Context()), "g")
	if got, _ := fetched.Lookup("t", 0); err != nil || got.Err != nil || got.At != 1 {
		t.Errorf("the stable offset is %+v, %v", got, err)
	}
}
