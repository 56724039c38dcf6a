package lifecycle

import (
	"cmp"
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/statemachine"
)

var (
	begin = time.UnixMilli(1_700_000_000_000)
	part0 = []cluster.TopicPartition{{Topic: "t"}}
	part1 = []cluster.TopicPartition{{Topic: "t", Partition: 1}}
)

// bench drives one transactional id. It completes writes with the error fail, and keeps the log.
type bench struct {
	t       *testing.T
	tx      *Transaction
	now     time.Time
	fail    error
	log     []statemachine.Record
	replies []any
	markers []Markers
}

func newBench(t *testing.T) *bench {
	b := &bench{t: t, now: begin}
	b.tx = New("tx", b.settings(), begin)
	return b
}

func (b *bench) settings() *Settings { return &Settings{Expiration: time.Hour, Markers: "markers"} }

// run runs an event with all that follows from it, and returns the reply to the token "client".
func (b *bench) run(event func(out *statemachine.Effects)) any {
	b.t.Helper()
	b.replies = nil
	var out statemachine.Effects
	event(&out)
	for len(out.Writes)+len(out.Replies) > 0 {
		for _, r := range out.Replies {
			if r.To == "markers" {
				b.markers = append(b.markers, r.Body.(Markers))
			} else {
				b.replies = append(b.replies, r.Body)
			}
		}
		writes := out.Writes
		out = statemachine.Effects{}
		for _, w := range writes {
			if b.fail == nil {
				b.log = append(b.log, w.Records...)
			}
			w.Complete(b.now, b.fail, &out)
		}
	}
	if len(b.replies) > 1 {
		b.t.Fatalf("%d replies: %v", len(b.replies), b.replies)
	}
	if len(b.replies) == 0 {
		return nil
	}
	return b.replies[0]
}

func (b *bench) init(known Producer, newID int64) Result {
	b.t.Helper()
	return b.run(func(out *statemachine.Effects) {
		b.tx.Init(b.now, &InitRequest{Token: "client", Timeout: time.Minute, Known: known, NewProducerID: newID}, out)
	}).(Result)
}

func (b *bench) add(p Producer, partitions []cluster.TopicPartition) *kerr.Error {
	b.t.Helper()
	return b.run(func(out *statemachine.Effects) { b.tx.Add(b.now, "client", p, partitions, out) }).(*kerr.Error)
}

func (b *bench) end(p Producer, commit bool) *kerr.Error {
	b.t.Helper()
	return b.endAs(EndRequest{Producer: p, Commit: commit}).Err
}

func (b *bench) endAs(r EndRequest) Result {
	b.t.Helper()
	r.Token = "client"
	return b.run(func(out *statemachine.Effects) { b.tx.End(b.now, &r, out) }).(Result)
}

// marked reports that the latest requested markers are written.
func (b *bench) marked() {
	b.run(func(out *statemachine.Effects) { b.tx.MarkersWritten(b.now, &b.markers[len(b.markers)-1], out) })
}

// asked returns the requested markers without their internal fields.
func (b *bench) asked() (asked []Markers) {
	for _, m := range b.markers {
		m.of, m.decision = nil, 0
		asked = append(asked, m)
	}
	return asked
}

func (b *bench) expect(what string, got, want any) {
	b.t.Helper()
	if !reflect.DeepEqual(got, want) {
		b.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

var ok *kerr.Error

func TestATransaction(t *testing.T) {
	b := newBench(t)
	b.expect("a new id", b.init(nobody, NoProducer), Result{NeedsProducerID: true})
	p := Producer{ID: 7}
	b.expect("its first producer", b.init(nobody, 7), Result{Producer: p})
	b.expect("end without a transaction", b.end(p, true), kerr.InvalidTxnState)
	b.expect("add", b.add(p, part0), ok)
	b.expect("add another", b.add(p, part1), ok)
	records := len(b.log)
	b.expect("add again", b.add(p, part0), ok)
	b.expect("records for a partition that is there", len(b.log), records)
	b.expect("verify", b.tx.Verify(p, append(part0, cluster.TopicPartition{Topic: "u"})), []*kerr.Error{nil, kerr.TransactionAbortable})
	b.expect("commit", b.end(p, true), ok)
	b.expect("markers", b.asked(), []Markers{{TransactionalID: "tx", Producer: p, Commit: true, Partitions: append(part0, part1...)}})
	b.expect("while the markers are written: commit again", b.end(p, true), kerr.ConcurrentTransactions)
	b.expect("abort after the commit", b.end(p, false), kerr.InvalidTxnState)
	b.expect("the next transaction waits", b.run(func(out *statemachine.Effects) { b.tx.Add(b.now, "client", p, part0, out) }), nil)
	b.now = b.tx.Wake()
	b.expect("but not for long", b.run(func(out *statemachine.Effects) { b.tx.Tick(b.now, out) }), kerr.ConcurrentTransactions)
	b.marked()
	b.expect("commit, whose answer was lost", b.end(p, true), ok)
	b.expect("the next transaction", b.add(p, part0), ok)
	b.expect("abort", b.end(p, false), ok)
	b.expect("its marker", b.markers[1].Commit, false)
}

func TestProducersOfOneID(t *testing.T) {
	b := newBench(t)
	first := b.init(nobody, 7).Producer
	second := b.init(nobody, NoProducer).Producer
	b.expect("the next producer", second, Producer{ID: 7, Epoch: 1})
	b.expect("the fenced one", b.add(first, part0), kerr.ProducerFenced)
	b.expect("one of another id", b.add(Producer{ID: 8, Epoch: 1}, part0), kerr.InvalidProducerIDMapping)

	third := b.init(second, NoProducer).Producer
	b.expect("a producer that recovers", third, Producer{ID: 7, Epoch: 2})
	b.expect("the same, asked again because the answer was lost", b.init(second, NoProducer).Producer, third)
	b.expect("a fenced one that recovers", b.init(first, NoProducer).Err, kerr.ProducerFenced)

	b.add(third, part0)
	b.expect("a new one, while a transaction is open", b.run(func(out *statemachine.Effects) {
		b.tx.Init(b.now, &InitRequest{Token: "client", Timeout: time.Minute, Known: nobody, NewProducerID: NoProducer}, out)
	}), nil)
	b.expect("abort in its name", b.asked(), []Markers{{TransactionalID: "tx", Producer: Producer{ID: 7, Epoch: 3}, Partitions: part0}})
	b.marked()
	b.expect("the new one, when that has ended", b.replies, []any{Result{Producer: Producer{ID: 7, Epoch: 4}}})
}

func TestEpochsAreUsedUp(t *testing.T) {
	b := newBench(t)
	b.init(nobody, 7)
	b.tx.ProducerEpoch = lastEpoch
	last := b.tx.Producer()
	b.expect("another id is needed", b.init(last, NoProducer), Result{NeedsProducerID: true})
	b.expect("it begins with epoch 0", b.init(last, 9).Producer, Producer{ID: 9})
	b.expect("the answer was lost", b.init(last, NoProducer).Err, ok)
}

// TestEachTransactionHasItsEpoch is about producers that get a new epoch when a transaction ends.
func TestEachTransactionHasItsEpoch(t *testing.T) {
	b := newBench(t)
	p := b.init(nobody, 7).Producer
	commit := EndRequest{Producer: p, Commit: true, Renew: true, NewProducerID: NoProducer}
	b.add(p, part0)
	next := Producer{ID: 7, Epoch: 1}
	b.expect("commit", b.endAs(commit), Result{Producer: next})
	b.expect("its marker, later than all batches", b.markers[0].Producer, next)
	b.expect("commit again, while the marker is written", b.endAs(commit).Err, kerr.ConcurrentTransactions)
	b.marked()
	b.expect("commit again, because the answer was lost", b.endAs(commit), Result{Producer: next})
	b.expect("commit again, with an older version", b.endAs(EndRequest{Producer: p, Commit: true}), Result{Producer: next})
	b.expect("abort it, with an older version", b.endAs(EndRequest{Producer: p}).Err, kerr.ProducerFenced)
	b.expect("a late batch of that transaction", b.add(p, part0), kerr.ProducerFenced)
	b.expect("commit of nothing", b.endAs(EndRequest{Producer: next, Commit: true, Renew: true}).Err, kerr.InvalidTxnState)
	b.expect("abort of nothing", b.endAs(EndRequest{Producer: next, Renew: true}), Result{Producer: Producer{ID: 7, Epoch: 2}})
	b.marked()

	b.tx.ProducerEpoch = lastEpoch
	last := b.tx.Producer()
	b.add(last, part0)
	commit.Producer = last
	b.expect("the epochs are used up", b.endAs(commit), Result{NeedsProducerID: true})
	commit.NewProducerID = 9
	b.expect("commit with another id", b.endAs(commit), Result{Producer: Producer{ID: 9}})
	b.expect("the next transaction waits", b.run(func(out *statemachine.Effects) { b.tx.Add(b.now, "client", Producer{ID: 9}, part0, out) }), nil)
	stored, err := DecodeValue(b.log[len(b.log)-1].Value)
	must.NoError(t, err)
	b.tx = Restore("tx", b.settings(), stored, b.now) // another broker takes over
	b.run(func(out *statemachine.Effects) { b.tx.Tick(b.now, out) })
	b.marked()
	b.expect("commit again", b.endAs(commit), Result{Producer: Producer{ID: 9}})
	b.expect("the next transaction", b.add(Producer{ID: 9}, part0), ok)
}

func TestTimeoutAndExpiry(t *testing.T) {
	b := newBench(t)
	p := b.init(nobody, 7).Producer
	b.add(p, part0)
	b.expect("wake", b.tx.Wake(), begin.Add(time.Minute))
	b.now = begin.Add(time.Minute)
	b.fail = kerr.NotEnoughReplicas
	b.run(func(out *statemachine.Effects) { b.tx.Tick(b.now, out) })
	b.expect("a write that fails is tried again", b.tx.Wake(), b.now.Add(writeRetry))
	b.fail, b.now = nil, b.tx.Wake()
	b.run(func(out *statemachine.Effects) { b.tx.Tick(b.now, out) })
	b.expect("the producer's commit", b.end(p, true), kerr.ProducerFenced)
	b.marked()
	b.expect("state", b.tx.Status, CompleteAbort)

	b.run(func(out *statemachine.Effects) { b.tx.Expire(b.now.Add(time.Hour-1), out) })
	b.expect("expired early", b.tx.Over(), false)
	b.run(func(out *statemachine.Effects) { b.tx.Expire(b.now.Add(time.Hour), out) })
	b.expect("expired", b.tx.Over(), true)
	b.expect("its tombstone", b.log[len(b.log)-1].Value, []byte(nil))
}

// TestTheNextCoordinatorContinues restarts the coordinator from the last record in the log, in
// several states.
func TestTheNextCoordinatorContinues(t *testing.T) {
	b := newBench(t)
	p := b.init(nobody, 7).Producer
	restart := func() {
		b.t.Helper()
		metadata, err := DecodeValue(b.log[len(b.log)-1].Value)
		must.NoError(t, err)
		b.expect("as it was written", metadata, b.tx.Metadata)
		b.tx = Restore("tx", b.settings(), metadata, b.now)
	}
	restart()
	b.add(p, append(part1, part0...))
	b.now = b.now.Add(time.Hour) // there was no coordinator for an hour
	restart()
	b.expect("time to continue", b.tx.Wake(), b.now.Add(takeoverGrace))
	b.end(p, true)
	b.markers = nil
	restart()
	b.expect("wake", b.tx.Wake(), b.now)
	b.run(func(out *statemachine.Effects) { b.tx.Tick(b.now, out) })
	b.expect("markers again", b.asked(), []Markers{{TransactionalID: "tx", Producer: p, Commit: true, Partitions: append(part0, part1...)}})
	b.marked()
	restart()
	b.expect("state", b.tx.Status, CompleteCommit)
}

// TestTheNextCoordinatorsClockIsBehind: a transaction that began in its future times out all the same.
func TestTheNextCoordinatorsClockIsBehind(t *testing.T) {
	b := newBench(t)
	p := b.init(nobody, 7).Producer
	b.add(p, part0)
	b.now = b.now.Add(-time.Hour)
	b.tx = Restore("tx", b.settings(), b.tx.Metadata, b.now)
	b.expect("end of the transaction", b.tx.Wake(), b.now.Add(b.tx.Timeout))
}

// TestTheNextCoordinatorsClockIsAhead: a producer that continues its transaction keeps the time that it
// gets after the change of coordinators.
func TestTheNextCoordinatorsClockIsAhead(t *testing.T) {
	b := newBench(t)
	p := b.init(nobody, 7).Producer
	b.add(p, part0)
	b.now = b.now.Add(time.Hour)
	b.tx = Restore("tx", b.settings(), b.tx.Metadata, b.now)
	b.expect("adding a partition", b.add(p, part1), ok)
	b.expect("end of the transaction", b.tx.Wake(), b.now.Add(takeoverGrace))
}

// TestALoadedStateIsWrittenAgain: the new coordinator's log may have records that are not
// replicated. If it dies, too, the next one does not know them.
func TestALoadedStateIsWrittenAgain(t *testing.T) {
	b := newBench(t)
	p := b.init(nobody, 7).Producer
	b.add(p, part0)
	b.tx = Restore("tx", b.settings(), b.tx.Metadata, b.now)
	b.fail = kerr.NotEnoughReplicas
	b.expect("add a partition that is there", b.add(p, part0), kerr.CoordinatorNotAvailable)
	b.fail = nil
	b.expect("add it again", b.add(p, part0), ok)
	b.end(p, true)

	b.markers = nil
	b.tx = Restore("tx", b.settings(), b.tx.Metadata, b.now)
	b.fail = kerr.NotEnoughReplicas
	b.run(func(out *statemachine.Effects) { b.tx.Tick(b.now, out) })
	b.expect("markers before the decision is replicated", len(b.markers), 0)
	b.fail, b.now = nil, b.tx.Wake()
	b.run(func(out *statemachine.Effects) { b.tx.Tick(b.now, out) })
	b.expect("markers", len(b.markers), 1)
}

func FuzzRecords(f *testing.F) {
	m := Metadata{ProducerID: 7, ProducerEpoch: 2, Timeout: time.Second, Status: Ongoing, Partitions: part0, StartMs: 5, UpdateMs: 6}
	f.Add(EncodeKey("tx"), encodeValue(&m))
	f.Add([]byte{0, 1}, encodeValue(&Metadata{StartMs: -1}))
	onlyNext := kmsg.TxnMetadataValue{Version: 1, PreviousProducerID: NoProducer, NextProducerID: 7, NextProducerEpoch: noEpoch}
	f.Add([]byte{0, 0}, onlyNext.AppendTo(nil))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		if id, known, err := DecodeKey(key); err == nil && known {
			if again, _, err := DecodeKey(EncodeKey(id)); err != nil || again != id {
				t.Fatalf("%q became %q, %v", id, again, err)
			}
		}
		m, err := DecodeValue(value)
		if err != nil {
			return
		}
		again, err := DecodeValue(encodeValue(&m))
		if m.Status == Empty && len(m.Partitions) > 0 {
			return // never written
		}
		if err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v became %+v, %v", m, again, err)
		}
	})
}

// TestLateMarkersCompleteNothing checks that late markers of one transaction do not complete the
// next one of the same producer. If they did, and the coordinator died then, the next transaction
// would stay open in a partition.
func TestLateMarkersCompleteNothing(t *testing.T) {
	b := newBench(t)
	p := b.init(nobody, 7).Producer
	for range 2 {
		b.add(p, part0)
		b.end(p, true)
		b.run(func(out *statemachine.Effects) { b.tx.MarkersWritten(b.now, &b.markers[0], out) })
	}
	b.expect("state", b.tx.Status, PrepareCommit)
	b.marked()
	b.expect("state", b.tx.Status, CompleteCommit)
}

func TestReceiptsAreInTheCompleteRecordIfTheyFit(t *testing.T) {
	for refusal, want := range map[error]int{kerr.NotEnoughReplicas: 1, kerr.MessageTooLarge: 0} {
		b := newBench(t)
		p := b.init(nobody, 7).Producer
		if code := cmp.Or(b.add(p, []cluster.TopicPartition{{Topic: "t"}}), b.end(p, true)); code != nil {
			t.Fatal(code)
		}
		b.markers[0].Receipts, b.fail = Receipts{}.With(Place{}), refusal
		b.marked()
		b.fail = nil
		b.run(func(out *statemachine.Effects) { b.tx.Tick(b.now.Add(writeRetry), out) })
		b.init(nobody, NoProducer)
		if complete, next := b.log[3], b.log[4]; len(complete.Headers) != want || len(next.Headers) > 0 {
			t.Errorf("after %v: the headers are %v, then %v", refusal, complete.Headers, next.Headers)
		}
	}
}

func TestStoredFormOfAReceipt(t *testing.T) {
	place := Place{StreamOf(7, cluster.TopicPartition{Topic: "t", Partition: 2}, cluster.TopicID{1}), 3, 4}
	if got := hex.EncodeToString(Receipts{}.With(place)); got != "def0a6f28364d19d"+"00000003"+"0000000000000004" {
		t.Error(got)
	}
}
