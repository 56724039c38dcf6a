package streaming

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
	"understudy/sim/engine"
)

// Some runs have transactions. They have a topic of their own, with readers of committed records.

const transactionTimeout = 1500 * time.Millisecond

// drawTransactions draws the producers, and when their processes end.
func (c *config) drawTransactions(rng *rand.Rand) (all []engine.Action) {
	if rng.IntN(4) > 0 {
		return nil
	}
	c.transactors, c.transactionalPartitions = 1+rng.IntN(2), 1+rng.IntN(3)
	for at := time.Second; at < c.duration; at += time.Duration(200+rng.IntN(3000)) * time.Millisecond {
		all = append(all, engine.Action{
			At: at, Kind: actTransactor, Who: rng.IntN(c.transactors), For: time.Duration(rng.IntN(3000)) * time.Millisecond, Flag: rng.IntN(2) == 0,
		})
	}
	c.compactsTransactions, c.keepsDeletions = rng.IntN(2) == 0, rng.IntN(2) == 0
	return all
}

func (w *world) beginTransactions() {
	w.createTopic(txn.Topic, w.config.statePartitions) // first, because the checker compares the other topic with it
	w.createTopic(transactional, w.config.transactionalPartitions)
	for i := range w.config.transactors {
		w.transactors = append(w.transactors, nil)
		w.startTransactor(i)
	}
	for i := range w.config.transactionalPartitions {
		r := &committedReader{w: w, tp: cluster.TopicPartition{Topic: transactional, Partition: int32(i)}}
		r.links = newLinks(w, firstTransactor+node(w.config.transactors+i))
		r.fetching = newFetching(w, &r.links)
		r.fetching.committed = true
		w.committedReaders = append(w.committedReaders, r)
		w.After(w.Between(0, time.Second), r.read)
	}
}

// transactor is a process that produces transactions, one at a time.
type transactor struct {
	w            *world
	index        int
	id           string // transactional.id, and the name of the group whose offsets it commits
	links        links
	over         bool // the process has ended
	idle         bool // it has no transaction, and begins no other one
	producer     lifecycle.Producer
	sequences    map[cluster.TopicPartition]int32
	leaders      map[cluster.TopicPartition]cluster.BrokerID
	coordinators map[int8]cluster.BrokerID // by kind
	current      *transaction              // to which records are sent
	ending       *transaction              // whose outcome is asked for
	sending      int                       // partitions whose records are not all acknowledged
}

// startTransactor starts the next process with a transactional id. It does not know whether the one
// before is still there.
func (w *world) startTransactor(index int) {
	t := &transactor{
		w: w, index: index, id: fmt.Sprintf("id-%d", index), links: newLinks(w, firstTransactor+node(index)),
		producer: lifecycle.Producer{ID: lifecycle.NoProducer, Epoch: -1},
		leaders:  map[cluster.TopicPartition]cluster.BrokerID{}, coordinators: map[int8]cluster.BrokerID{},
	}
	w.transactors[index] = t
	w.After(w.Between(0, 100*time.Millisecond), t.initialise)
}

// replace ends the process of a producer, which returns after a while. With stays, the next process
// starts while this one continues.
func (t *transactor) replace(pause time.Duration, stays bool) {
	t.w.Trace("transactor", "%s is replaced after %v (stays %v)", t.id, pause, stays)
	t.over = !stays
	t.w.After(pause, func() {
		if t.w.transactors[t.index] == t {
			t.w.startTransactor(t.index)
		}
	})
}

// fail ends a process that cannot continue. If it is the latest one, another one follows.
func (t *transactor) fail(err error) {
	t.w.Trace("transactor", "%s (producer %v) gives up: %v", t.id, t.producer, err)
	t.over = true
	if t.w.transactors[t.index] == t {
		t.w.startTransactor(t.index)
	}
}

// coordinate sends a request to a coordinator until it succeeds, unless the producer has turned to
// another transaction by then.
func (t *transactor) coordinate(kind int8, request kmsg.Request, done func(kmsg.Response)) {
	w, x := t.w, t.current
	var try func()
	again := func() { w.After(w.Between(5*time.Millisecond, 60*time.Millisecond), try) }
	try = func() {
		switch {
		case t.over || t.current != x:
		case t.coordinators[kind] < 1:
			findCoordinator(&t.links, kind, t.id, func(id cluster.BrokerID) {
				t.coordinators[kind] = id
				again()
			})
		default:
			t.ask(t.coordinators[kind], request, new(error), func(response kmsg.Response, err error) {
				switch {
				case t.over || t.current != x:
				case err == nil:
					done(response)
				case isFatal(err):
					t.fail(err)
				default:
					t.coordinators[kind] = cluster.NoBroker
					again()
				}
			})
		}
	}
	try()
}

// ask sends a request to a broker. The checker sees a response without an error when it leaves the
// broker. Requests that are sent at the same time share closed: if the broker closes the connection after
// one of them, it reads none of the rest.
func (t *transactor) ask(to cluster.BrokerID, request kmsg.Request, closed *error, done func(kmsg.Response, error)) {
	b, truth := t.w.brokers[to-1], t.w.check.transactions
	asker, current := asker{t.id, t.producer, t.ending}, t.current
	t.links.linkTo(to).call(t.w.Between(150*time.Millisecond, 600*time.Millisecond), func(reply func(any)) {
		if _, commits := request.(*kmsg.TxnOffsetCommitRequest); commits && t.current != current {
			return // it would count for the next transaction, in Kafka, too (see docs/compatibility.md)
		}
		if *closed != nil {
			reply(served{nil, *closed})
			return
		}
		latest, offset := truth.latest[t.id], truth.offsetOf(t.id)
		b.serve(request, t.links.me, func(response kmsg.Response, err error) {
			if *closed = cmp.Or(*closed, err); err == nil && transactionError(response) == nil {
				truth.answered(b, asker, latest, offset, request, response)
			}
			reply(served{response, err})
		})
	}, func(answer any, err error) {
		response, err := responseOf[kmsg.Response](answer, err)
		if err == nil {
			err = transactionError(response)
		}
		done(response, err)
	})
}

// transactionError returns the error in a response.
func transactionError(response kmsg.Response) error {
	switch response := response.(type) {
	case *kmsg.ProduceResponse:
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.InitProducerIDResponse:
		return kerr.ErrorForCode(response.ErrorCode)
	case *kmsg.EndTxnResponse:
		return kerr.ErrorForCode(response.ErrorCode)
	case *kmsg.AddOffsetsToTxnResponse:
		return kerr.ErrorForCode(response.ErrorCode)
	case *kmsg.TxnOffsetCommitResponse:
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.OffsetFetchResponse:
		if of := &response.Groups[0]; of.ErrorCode != 0 {
			return kerr.ErrorForCode(of.ErrorCode)
		}
		return kerr.ErrorForCode(response.Groups[0].Topics[0].Partitions[0].ErrorCode)
	case *kmsg.AddPartitionsToTxnResponse:
		for _, topic := range response.Topics {
			for _, partition := range topic.Partitions {
				if partition.ErrorCode != 0 {
					return kerr.ErrorForCode(partition.ErrorCode)
				}
			}
		}
	}
	return nil
}

// isFatal reports whether a producer cannot continue after an error: another one has its
// transactional id, or its transaction was aborted.
func isFatal(err error) bool {
	for _, fatal := range []error{
		kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping, kerr.InvalidTxnState, kerr.TransactionAbortable,
		kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID,
	} {
		if errors.Is(err, fatal) {
			return true
		}
	}
	return false
}

// initialise asks for the right to use the transactional id, or for the next epoch.
func (t *transactor) initialise() {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.Version, request.TransactionalID, request.TransactionTimeoutMillis = 4, &t.id, int32(transactionTimeout.Milliseconds())
	request.ProducerID, request.ProducerEpoch = t.producer.ID, t.producer.Epoch
	t.coordinate(transactionCoordinator, request, func(response kmsg.Response) {
		given := response.(*kmsg.InitProducerIDResponse)
		t.producer = lifecycle.Producer{ID: given.ProducerID, Epoch: given.ProducerEpoch}
		t.sequences = map[cluster.TopicPartition]int32{}
		t.w.Trace("transactor", "%s is producer %v", t.id, t.producer)
		t.askOffset()
	})
}

// rest waits for the next transaction.
func (t *transactor) rest() {
	if t.idle = t.w.Calm; !t.idle {
		t.w.After(t.w.Between(0, 60*time.Millisecond), t.begin)
	}
}

// begin adds some partitions to a new transaction.
func (t *transactor) begin() {
	if t.over {
		return
	}
	w := t.w
	t.current = w.check.transactions.begin(t.id)
	request := kmsg.NewPtrAddPartitionsToTxnRequest()
	request.Version, request.TransactionalID, request.ProducerID, request.ProducerEpoch = 3, t.id, t.producer.ID, t.producer.Epoch
	topic := kmsg.NewAddPartitionsToTxnRequestTopic()
	topic.Topic = transactional
	for _, p := range w.Rand.Perm(w.config.transactionalPartitions)[:1+w.Rand.IntN(w.config.transactionalPartitions)] {
		topic.Partitions = append(topic.Partitions, int32(p))
	}
	request.Topics = append(request.Topics, topic)
	t.coordinate(transactionCoordinator, request, func(kmsg.Response) {
		if w.OneIn(2) {
			t.fill(topic.Partitions, false)
			return
		}
		request := kmsg.NewPtrAddOffsetsToTxnRequest()
		request.Version, request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Group = 3, t.id, t.producer.ID, t.producer.Epoch, t.id
		t.coordinate(transactionCoordinator, request, func(kmsg.Response) { t.fill(topic.Partitions, true) })
	})
}

// fill sends the content of a transaction: records, and an offset.
func (t *transactor) fill(partitions []int32, offset bool) {
	x := t.current
	t.sending = len(partitions)
	if offset {
		t.sending++
		t.commitOffset(x)
	}
	for _, p := range partitions {
		t.produce(x, cluster.TopicPartition{Topic: transactional, Partition: p}, 1+t.w.Rand.IntN(4))
	}
	if t.w.OneIn(10) {
		t.end(false) // without waiting for the answers
	}
}

// sent: one part of the content is stored. After the last one, the transaction ends.
func (t *transactor) sent() {
	if t.sending--; t.sending == 0 {
		t.end(!t.w.OneIn(5))
	}
}

// commitOffset commits the transaction's number as the group's offset.
func (t *transactor) commitOffset(x *transaction) {
	request := kmsg.NewPtrTxnOffsetCommitRequest()
	request.Version, request.TransactionalID, request.Group, request.ProducerID, request.ProducerEpoch = 3, t.id, t.id, t.producer.ID, t.producer.Epoch
	topic, part := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Offset, part.Metadata = int64(x.number), kmsg.StringPtr("0")
	topic.Topic, topic.Partitions = transactional, append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	t.coordinate(groupCoordinator, request, func(kmsg.Response) {
		x.offset = true
		t.sent()
	})
}

// askOffset asks for the group's offset before the next transaction.
func (t *transactor) askOffset() {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Version, request.RequireStable = 8, true
	asked := kmsg.NewOffsetFetchRequestGroup()
	asked.Group, asked.Topics = t.id, []kmsg.OffsetFetchRequestGroupTopic{{Topic: transactional, Partitions: []int32{0}}}
	request.Groups = append(request.Groups, asked)
	t.coordinate(groupCoordinator, request, func(kmsg.Response) { t.rest() })
}

// produce sends batches to a partition, all at the same time.
func (t *transactor) produce(x *transaction, tp cluster.TopicPartition, count int) {
	records := 0
	x.next[tp] = int(t.sequences[tp])
	var batches [][]byte
	for range count {
		data, added := t.build(x, tp, t.sequences[tp]+int32(records))
		batches = append(batches, data)
		records += added
	}
	t.send(x, tp, batches, func() {
		t.sequences[tp] += int32(records)
		x.stored[tp] += records
		t.sent()
	})
}

// build makes a batch of some records.
func (t *transactor) build(x *transaction, tp cluster.TopicPartition, sequence int32) (batch []byte, count int) {
	options := record.DefaultOptions()
	options.ProducerID, options.ProducerEpoch, options.BaseSequence, options.Transactional = t.producer.ID, t.producer.Epoch, sequence, true
	builder := record.NewBuilder(options)
	count = 1 + t.w.Rand.IntN(3)
	for i := range count {
		number := int(sequence) + i
		value := []byte("content")
		if deletes(number) {
			value = nil
		}
		name := record.Header{Value: fmt.Append(nil, x.number, " ", number)}
		builder.Append(1_700_000_000_000+t.w.Now().Milliseconds(), fmt.Append(nil, "key-", t.w.Rand.IntN(rows)), value, name)
	}
	batch, err := builder.Build()
	if err != nil {
		panic(err)
	}
	return batch, count
}

// send sends batches until the leader has stored them. After a failure, it sends all again from the first
// one that failed on.
func (t *transactor) send(x *transaction, tp cluster.TopicPartition, batches [][]byte, done func()) {
	w := t.w
	again := func(from int) {
		w.After(w.Between(time.Millisecond, 40*time.Millisecond), func() {
			t.refresh(tp, func() { t.send(x, tp, batches[from:], done) })
		})
	}
	if t.over || t.current != x {
		return
	}
	if t.leaders[tp] < 1 {
		again(0)
		return
	}
	leader, unanswered := t.leaders[tp], len(batches)
	failed, first, closed := len(batches), error(nil), new(error)
	for i, data := range batches {
		request := kmsg.NewPtrProduceRequest()
		request.Version, request.Acks, request.TimeoutMillis, request.TransactionID = 11, -1, 400, &t.id
		topic, part := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
		part.Partition, part.Records = tp.Partition, data
		topic.Topic, topic.Partitions = tp.Topic, append(topic.Partitions, part)
		request.Topics = append(request.Topics, topic)
		t.ask(leader, request, closed, func(_ kmsg.Response, err error) {
			if err != nil && i < failed {
				failed, first = i, err
			}
			unanswered--
			switch {
			case unanswered > 0 || t.over || t.current != x:
			case first == nil:
				done()
			case isFatal(first):
				t.fail(first)
			default:
				t.leaders[tp] = cluster.NoBroker
				again(failed)
			}
		})
	}
}

// refresh asks some broker for the leader of a partition.
func (t *transactor) refresh(tp cluster.TopicPartition, then func()) {
	t.links.askMetadata([]string{tp.Topic}, func(response *kmsg.MetadataResponse, err error) {
		if err == nil {
			for _, part := range response.Topics[0].Partitions {
				if part.Partition == tp.Partition {
					t.leaders[tp] = cluster.BrokerID(part.Leader)
				}
			}
		}
		then()
	})
}

// end commits or aborts the transaction.
func (t *transactor) end(commit bool) {
	request := kmsg.NewPtrEndTxnRequest()
	request.Version, request.TransactionalID, request.ProducerID, request.ProducerEpoch, request.Commit = 3, t.id, t.producer.ID, t.producer.Epoch, commit
	inFlight := t.sending > 0
	t.ending, t.current = t.current, nil
	t.coordinate(transactionCoordinator, request, func(kmsg.Response) {
		if inFlight {
			// Records may still arrive. With the next epoch, they cannot get into a later
			// transaction (KIP-360).
			t.initialise()
			return
		}
		if t.w.OneIn(3) {
			t.askOffset()
			return
		}
		t.rest()
	})
}

// committedReader reads the committed records of a partition.
type committedReader struct {
	w        *world
	tp       cluster.TopicPartition
	links    links
	fetching *fetching
	position cluster.Offset
}

// read fetches from any replica. Of a compacted topic, it reads everything several times.
func (r *committedReader) read() {
	w := r.w
	again := func() { w.After(w.Between(3*time.Millisecond, 50*time.Millisecond), r.read) }
	from := w.brokers[w.Rand.IntN(len(w.brokers))].id
	if ledger := w.check.live[r.tp].ledger; w.config.compactsTransactions && int(r.position) == len(ledger) && !w.Calm && w.OneIn(8) {
		r.position = 0
	}
	position := r.position
	wants := map[cluster.TopicPartition]wanted{r.tp: {position: position, epoch: cluster.NoLeaderEpoch}}
	r.fetching.fetch(from, wants, []cluster.TopicPartition{r.tp}, func(answers map[cluster.TopicPartition]found, err error) {
		if answer := answers[r.tp]; err == nil && answer.err == nil && len(answer.data) > 0 && r.position == position {
			shown, next := committedIn(w, from, &answer, r.position)
			if next > r.position {
				w.check.transactions.wasRead(r.tp, from, r.position, next, shown)
				r.position = next
			}
		} else if errors.Is(answer.err, kerr.OffsetOutOfRange) {
			r.position = max(r.position, cluster.Offset(w.check.live[r.tp].trimmed))
		}
		again()
	})
}

// committedIn returns the records that a consumer with isolation.level=read_committed takes from a
// response, and the offset after the last batch.
func committedIn(w *world, from cluster.BrokerID, answer *found, position cluster.Offset) (shown map[cluster.Offset]string, next cluster.Offset) {
	shown, next = map[cluster.Offset]string{}, position
	skipped := map[int64]bool{} // producers whose transaction was aborted
	abortedLeft := slices.SortedFunc(slices.Values(answer.aborted), func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	for batch, err := range record.All(answer.data) {
		if err == nil {
			err = batch.Check()
		}
		if err != nil && w.brokers[from-1].corrupted {
			return shown, next
		}
		if err != nil {
			w.Fail("corrupt-read", "broker %d sent a batch that is damaged: %v", from, err)
		}
		for len(abortedLeft) > 0 && abortedLeft[0].FirstOffset <= int64(batch.LastOffset()) {
			skipped[abortedLeft[0].ProducerID] = true
			abortedLeft = abortedLeft[1:]
		}
		next = batch.NextOffset()
		if batch.Control() {
			if marker, _, err := batch.Marker(); err == nil && marker.Type == record.Abort {
				delete(skipped, batch.ProducerID())
			}
			continue
		}
		if skipped[batch.ProducerID()] {
			continue
		}
		for r, err := range batch.Records(1 << 20) {
			if err != nil {
				w.Fail("corrupt-read", "broker %d sent a record that is damaged: %v", from, err)
			}
			if r.Offset >= position {
				shown[r.Offset] = describeTransactional(batch, &r)
			}
		}
	}
	return shown, next
}
