package streaming

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/sim/engine"
)

// Orphans checks the transactions that a power failure leaves open. Its partitions have one replica, and each log loses
// another part of its end. Then the application restarts, or works in another partition, or stays away.
var Orphans = engine.World{
	Name: "orphans",
	Draw: func(uint64, float64) []engine.Action { return []engine.Action{} },
	Live: func(r *engine.Run) { newApplication(r).live() },
}

const (
	// struckPartitions are in use before the power failure, and one more after it.
	struckPartitions = 3
	// orphanBound covers a restart, the time that a coordinator gives its producers, and two sweeps.
	orphanBound = 30 * time.Second
)

// application has one transactional id, and waits for each answer.
type application struct {
	*world
	name      string
	links     links
	producer  lifecycle.Producer
	sequences map[int32]int32
	written   []writtenRecord
	fates     []fate // by transaction, as the application was told
	durable   int    // the transactions that are on the coordinator's disk; it loses all records of the others
}

type writtenRecord struct {
	transaction int
	partition   int32
	offset      cluster.Offset
}

func newApplication(r *engine.Run) *application {
	w := newCluster(r, "sim", config{
		brokers: 3, partitions: 1, factor: 1, minISR: 1, dirs: 1, statePartitions: 3, segmentBytes: 1 << 20, flushBytes: 1 << 20,
		sessionTimeout: time.Second, lagTime: 30 * time.Second, losesRecords: true,
	}, nil)
	w.Calm = true
	w.begin()
	w.createTopic(txn.Topic, w.config.statePartitions)
	w.createTopic(transactional, struckPartitions+1)
	return &application{world: w, name: fmt.Sprint("id-", r.Seed), links: newLinks(w, firstTransactor)}
}

func (a *application) live() {
	a.Advance(2*time.Second, nil)
	for _, p := range a.check.parts {
		a.flush(p)
	}
	a.initialise()
	for range 2 + a.Rand.IntN(5) {
		a.transact(a.Rand.Perm(struckPartitions)[:1+a.Rand.IntN(struckPartitions)], true)
	}
	victims := slices.DeleteFunc(slices.Clone(a.brokers), func(*broker) bool { return a.OneIn(4) })
	if slices.Contains(victims, a.holder(a.home())) {
		a.transact([]int{0}, false)
	} else {
		a.durable = len(a.fates)
	}
	for _, b := range victims {
		a.Trace("kill", "broker %d loses all that is not synced", b.id)
		b.dieByPower, b.deathDisk = true, b.disk.Crash(nil)
		b.finishDeath()
		b.lostData = false // it need not wait for other replicas
	}
	a.Advance(a.Now()+3*time.Second, nil)
	a.judge()
}

func (a *application) judge() {
	var orphaned []writtenRecord
	for _, r := range a.written {
		p := a.partition(r.partition)
		log := p.logOf(a.holder(p))
		if r.offset >= log.LastStableOffset() && r.offset < log.EndOffset() {
			orphaned = append(orphaned, r)
		}
	}
	recorded := a.fates[:a.durable]
	for range a.Rand.IntN(3) {
		a.initialise()
		if a.OneIn(2) {
			a.transact([]int{struckPartitions}, true)
		}
	}
	a.Advance(a.Now()+orphanBound, nil)
	for _, r := range orphaned {
		want, kind := aborted, "forgotten"
		if r.transaction < len(recorded) {
			want, kind = recorded[r.transaction], recorded[r.transaction].String()
		}
		a.Counts["orphans"]++
		a.Counts["orphans that were "+kind]++
		if got := a.read(r); got != want {
			a.Fail("orphan-outcome", "the record %+v is %v; its transaction was %s", r, got, kind)
		}
	}
}

func (a *application) home() *partitionTruth { return a.check.transactions.home(a.name) }

func (a *application) partition(number int32) *partitionTruth {
	return a.check.live[cluster.TopicPartition{Topic: transactional, Partition: number}]
}

func (a *application) holder(p *partitionTruth) *broker { return a.brokers[p.replicas[0]-1] }

func (a *application) flush(p *partitionTruth) {
	if err := p.logOf(a.holder(p)).Flush(); err != nil {
		panic(err)
	}
}

// do repeats a request to a partition's broker until it succeeds.
func (a *application) do(p *partitionTruth, request kmsg.Request) (response kmsg.Response) {
	for deadline := a.Now() + orphanBound; response == nil; a.Advance(a.Now()+100*time.Millisecond, nil) {
		if a.Now() > deadline {
			a.Fail("transaction-hangs", "%v takes no %s", p, kmsg.NameForKey(request.Key()))
			a.Stop("the application hangs")
		}
		ask(&a.links, p.replicas[0], 90*time.Millisecond, request, func(got kmsg.Response, err error) {
			if err == nil && transactionError(got) == nil {
				response = got
			}
		})
	}
	return response
}

func (a *application) initialise() {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.Version, request.TransactionalID, request.TransactionTimeoutMillis = 4, &a.name, 10_000
	given := a.do(a.home(), request).(*kmsg.InitProducerIDResponse)
	a.producer, a.sequences = lifecycle.Producer{ID: given.ProducerID, Epoch: given.ProducerEpoch}, map[int32]int32{}
}

// transact writes one record to each of some partitions. Some logs reach their disks on the way.
func (a *application) transact(partitions []int, ends bool) {
	for _, number := range partitions {
		a.produce(int32(number))
	}
	if !ends {
		a.fates = append(a.fates, undecided)
		return
	}
	outcome := []fate{committed, aborted}[a.Rand.IntN(2)]
	a.do(a.home(), &kmsg.EndTxnRequest{
		Version: 3, TransactionalID: a.name, ProducerID: a.producer.ID, ProducerEpoch: a.producer.Epoch, Commit: outcome == committed,
	})
	a.fates = append(a.fates, outcome)
	if a.OneIn(4) {
		a.initialise()
	}
	if a.OneIn(2) {
		a.flush(a.home())
		a.durable = len(a.fates)
	}
}

func (a *application) produce(number int32) {
	a.do(a.home(), &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: a.name, ProducerID: a.producer.ID, ProducerEpoch: a.producer.Epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: transactional, Partitions: []int32{number}}},
	})
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence, options.Transactional = a.producer.ID, a.producer.Epoch, a.sequences[number], true
	a.sequences[number]++
	builder := record.NewBuilder(options)
	builder.Append(1_700_000_000_000+a.Now().Milliseconds(), nil, nil)
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	response := a.do(a.partition(number), &kmsg.ProduceRequest{Version: 11, Acks: -1, TimeoutMillis: 400, TransactionID: &a.name,
		Topics: []kmsg.ProduceRequestTopic{{Topic: transactional, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: number, Records: batch}}}},
	}).(*kmsg.ProduceResponse)
	a.written = append(a.written, writtenRecord{len(a.fates), number, cluster.Offset(response.Topics[0].Partitions[0].BaseOffset)})
	if a.OneIn(2) {
		a.flush(a.partition(number))
	}
}

// read returns what a consumer with read_committed makes of a record.
func (a *application) read(r writtenRecord) fate {
	request, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = r.partition, int64(r.offset), 1<<10
	request.Version, request.IsolationLevel = 12, 1
	request.Topics = []kmsg.FetchRequestTopic{{Topic: transactional, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	p := a.partition(r.partition)
	got := &a.do(p, request).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	switch shown, next := committedIn(a.world, p.replicas[0], &found{data: got.RecordBatches, aborted: got.AbortedTransactions}, r.offset); {
	case next == r.offset:
		return undecided
	case shown[r.offset] == "":
		return aborted
	}
	return committed
}
