package streaming

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
)

// transactional is the topic that has the records of transactions.
const transactional = "x"

// transactionTruth is the true state of the transactions: the committed records of the coordinators'
// partitions and of the transactional topic, and the responses.
type transactionTruth struct {
	c      *checker
	all    []*transaction
	seen   map[cluster.TopicPartition]int // records of the coordinators taken in
	states map[string][]lifecycle.Status  // that a transactional id has had, in order
	latest map[string]lifecycle.Producer  // to which a transactional id was given last
	fates  map[cluster.TopicPartition]*fates
}

// transaction is one transaction of a producer.
type transaction struct {
	number  int
	id      string // transactional.id
	since   int    // how many states the id had when it began
	stored  map[cluster.TopicPartition]int
	next    map[cluster.TopicPartition]int // number of the next record to be committed
	visible map[cluster.TopicPartition]int // records that its markers have made visible
	fate    fate                           // by its first marker
	told    fate                           // by the response to EndTxn
	offset  bool                           // it has committed its number as its group's offset
}

// fate is what has become of a record.
type fate byte

const (
	undecided fate = iota
	committed
	aborted
	noRecord // a marker
)

func (f fate) String() string { return [...]string{"undecided", "committed", "aborted", "a marker"}[f] }

// prepared is the coordinator's state in which an outcome is decided.
func (f fate) prepared() lifecycle.Status {
	if f == committed {
		return lifecycle.PrepareCommit
	}
	return lifecycle.PrepareAbort
}

// fates are those of a partition's records.
type fates struct {
	truth  *transactionTruth
	of     []fate          // by offset
	stable []int           // the last stable offset, by the number of committed records
	open   map[int64][]int // by producer id, the offsets of its open transaction
	known  map[string]bool // records
	ended  map[int][]int   // by a marker's offset, those of its records
	newest map[string]int  // by key, the offset of the newest committed record
}

func newTransactionTruth(c *checker) *transactionTruth {
	return &transactionTruth{
		c: c, seen: map[cluster.TopicPartition]int{}, states: map[string][]lifecycle.Status{},
		latest: map[string]lifecycle.Producer{}, fates: map[cluster.TopicPartition]*fates{},
	}
}

func (t *transactionTruth) fatesOf(tp cluster.TopicPartition) *fates {
	if t.fates[tp] == nil {
		t.fates[tp] = &fates{truth: t, stable: []int{0}, open: map[int64][]int{}, known: map[string]bool{}, ended: map[int][]int{}, newest: map[string]int{}}
	}
	return t.fates[tp]
}

// describeTransactional makes a record of the transactional topic readable:
//
//	record PRODUCER TRANSACTION NUMBER KEY, commit PRODUCER, abort PRODUCER
func describeTransactional(batch record.Batch, r *record.Record) string {
	if !batch.Control() {
		return fmt.Sprintf("record %d %s %s", batch.ProducerID(), r.Headers.Get(""), r.Key)
	}
	return describeMarker(batch)
}

func describeMarker(batch record.Batch) string {
	marker, known, err := batch.Marker()
	switch {
	case err != nil || !known:
		return "unreadable"
	case marker.Type == record.Commit:
		return fmt.Sprintf("commit %d", batch.ProducerID())
	default:
		return fmt.Sprintf("abort %d", batch.ProducerID())
	}
}

// describeTransactionState makes a record of the transaction coordinator readable: ID STATUS.
func describeTransactionState(r *record.Record) string {
	id, known, err := lifecycle.DecodeKey(r.Key)
	if err != nil || !known {
		return "unreadable"
	}
	state, err := lifecycle.DecodeValue(r.Value)
	if err != nil {
		return "unreadable"
	}
	return fmt.Sprintf("%s %d", id, state.Status)
}

// committed reads the newly committed records of a partition.
func (t *transactionTruth) committed(p *partitionTruth) {
	if p.tp.Topic == txn.Topic {
		for ; t.seen[p.tp] < len(p.ledger); t.seen[p.tp]++ {
			at := t.seen[p.tp]
			id, status, _ := strings.Cut(p.ledger[at].value, " ")
			n, err := strconv.Atoi(status)
			if err != nil {
				t.c.w.Fail("state-node", "%v has a record at %d that cannot be read", p, at)
			}
			if t.home(id) != p {
				continue // it does not count there
			}
			t.states[id] = append(t.states[id], lifecycle.Status(n))
			t.c.w.Trace("transaction", "%s is %v at %d", id, lifecycle.Status(n), at)
		}
		return
	}
	f := t.fatesOf(p.tp)
	for at := len(f.of); at < len(p.ledger); at++ {
		t.take(p, f, at)
		stable := at + 1
		for _, offsets := range f.open {
			stable = min(stable, offsets[0])
		}
		f.stable = append(f.stable, stable)
	}
}

// home is the partition that a transactional id belongs to.
func (t *transactionTruth) home(id string) *partitionTruth {
	return t.c.live[homeOf(txn.Topic, id, t.c.w.config.statePartitions)]
}

// take takes in one committed record of the transactional topic.
func (t *transactionTruth) take(p *partitionTruth, f *fates, at int) {
	value := p.ledger[at].value
	t.c.w.Trace("transaction", "%v has %s at %d", p, value, at)
	fields := strings.Fields(value)
	producer, err := strconv.ParseInt(fields[1], 10, 64)
	if err != nil {
		t.c.w.Fail("state-node", "%v has a record at %d that cannot be read: %s", p, at, value)
	}
	if fields[0] == "record" {
		if f.known[value] {
			t.c.w.Fail("duplicate", "%v has %s again at %d", p, value, at)
		}
		f.known[value] = true
		x, number := t.transactionAt(p, at), numberOf(value)
		if number != x.next[p.tp] {
			t.c.w.Fail("order", "%v has record %d of transaction %d at %d; the next one is %d", p, number, x.number, at, x.next[p.tp])
		}
		x.next[p.tp]++
		f.of = append(f.of, undecided)
		f.open[producer] = append(f.open[producer], at)
		return
	}
	f.of = append(f.of, noRecord)
	outcome := aborted
	if fields[0] == "commit" {
		outcome = committed
	}
	for _, offset := range f.open[producer] {
		f.of[offset] = outcome
		x := t.transactionAt(p, offset)
		t.ended(p, x, outcome)
		if outcome == committed {
			x.visible[p.tp]++
			key := keyOf(p.ledger[offset].value)
			f.newest[key] = max(f.newest[key], offset)
		}
	}
	f.ended[at] = f.open[producer]
	delete(f.open, producer)
}

func (t *transactionTruth) transactionAt(p *partitionTruth, offset int) *transaction {
	number, _ := strconv.Atoi(strings.Fields(p.ledger[offset].value)[2])
	return t.all[number]
}

// ended: a record of a transaction has a marker, or was treated by a broker as if it had one.
func (t *transactionTruth) ended(p *partitionTruth, x *transaction, outcome fate) {
	if !t.stored(x, outcome) {
		t.c.w.Fail("transaction-early", "transaction %d of %s is %v in %v; its coordinator has stored only the states %v",
			x.number, x.id, outcome, p, t.states[x.id][x.since:])
	}
	if x.fate == undecided {
		x.fate = outcome
	}
	if x.fate != outcome || x.told != undecided && x.told != outcome {
		t.c.w.Fail("transaction-torn", "transaction %d of %s is %v in %v; before it was %v, and its producer was told %v",
			x.number, x.id, outcome, p, x.fate, x.told)
	}
}

// stored reports whether a transaction's coordinator has stored an outcome.
func (t *transactionTruth) stored(x *transaction, outcome fate) bool {
	return slices.Contains(t.states[x.id][x.since:], outcome.prepared())
}

// begin makes a transaction.
func (t *transactionTruth) begin(id string) *transaction {
	x := &transaction{
		number: len(t.all), id: id, since: len(t.states[id]), stored: map[cluster.TopicPartition]int{},
		next: map[cluster.TopicPartition]int{}, visible: map[cluster.TopicPartition]int{},
	}
	t.all = append(t.all, x)
	return x
}

// endAnswered: a coordinator tells a producer the outcome of its transaction.
func (t *transactionTruth) endAnswered(b *broker, x *transaction, outcome fate) {
	p := t.home(x.id)
	if log := p.logOf(b); log != nil && log.Failed() == nil { // in the middle of its step
		t.c.refresh(p, b, log)
		t.c.lookAtRole(p, b)
	}
	if !t.stored(x, outcome) {
		t.c.w.Fail("transaction-early", "coordinator %d says that transaction %d of %s is %v; it has stored only the states %v",
			b.id, x.number, x.id, outcome, t.states[x.id][x.since:])
	}
	if x.fate != undecided && x.fate != outcome {
		t.c.w.Fail("transaction-torn", "coordinator %d says that transaction %d of %s is %v; it is %v", b.id, x.number, x.id, outcome, x.fate)
	}
	x.told = outcome
	t.c.w.Trace("transaction", "%d of %s is %v, says broker %d", x.number, x.id, outcome, b.id)
}

// asker is the sender of a request.
type asker struct {
	id       string // transactional.id
	producer lifecycle.Producer
	ending   *transaction // whose outcome it asks for
}

// answered: a broker has done what a producer asked for. When the request arrived, the transactional id
// belonged to the producer latest, and offset was the result of offsetOf.
func (t *transactionTruth) answered(b *broker, by asker, latest lifecycle.Producer, offset int, request kmsg.Request, response kmsg.Response) {
	switch request := request.(type) {
	case *kmsg.InitProducerIDRequest:
		given := response.(*kmsg.InitProducerIDResponse)
		t.latest[by.id] = lifecycle.Producer{ID: given.ProducerID, Epoch: given.ProducerEpoch}
		return
	case *kmsg.OffsetFetchRequest:
		t.offsetAnswered(b, by.id, int(response.(*kmsg.OffsetFetchResponse).Groups[0].Topics[0].Partitions[0].Offset), offset)
		return
	case *kmsg.ProduceRequest:
		t.c.ackLeaves(b, cluster.TopicPartition{Topic: transactional, Partition: request.Topics[0].Partitions[0].Partition})
	case *kmsg.EndTxnRequest:
		outcome := aborted
		if request.Commit {
			outcome = committed
		}
		t.endAnswered(b, by.ending, outcome)
	}
	if by.producer.ID == latest.ID && by.producer.Epoch < latest.Epoch {
		t.c.w.Fail("fenced-producer", "broker %d accepts a request (%s) of epoch %d of %s; epoch %d was given out before",
			b.id, kmsg.NameForKey(request.Key()), by.producer.Epoch, by.id, latest.Epoch)
	}
}

// offsetOf returns the offset that the committed transactions of an id have left, -1 for none.
func (t *transactionTruth) offsetOf(id string) int {
	for _, x := range slices.Backward(t.all) {
		if x.id == id && x.offset && (x.fate == committed || x.told == committed) {
			return x.number
		}
	}
	return -1
}

// offsetAnswered checks an offset that is stable. least is what offsetOf returned before the request. A
// coordinator that was replaced and cannot know it returns old offsets, as in Kafka. After a pause it
// must find out first.
func (t *transactionTruth) offsetAnswered(b *broker, id string, offset, least int) {
	if !t.c.groups.inOffice(b, id) && !b.unconfirmed {
		return
	}
	if offset < least {
		t.c.w.Fail("transaction-offset", "coordinator %d says offset %d for %s; transaction %d is committed", b.id, offset, id, least)
	}
	if offset >= len(t.all) ||
		offset >= 0 && (t.all[offset].fate == aborted || t.all[offset].told == aborted || !t.stored(t.all[offset], committed)) {
		t.c.w.Fail("transaction-offset", "coordinator %d says offset %d for %s; that transaction is not committed", b.id, offset, id)
	}
}

// lookAtStable checks a log's last stable offset.
func (t *transactionTruth) lookAtStable(p *partitionTruth, b *broker, log *commitlog.Log) {
	f := t.fatesOf(p.tp)
	highWatermark := int(log.HighWatermark())
	if p.deleting || b.lostData || t.c.corrupted(b) || p.mirror(b.id).lacksMarker || highWatermark >= len(f.stable) {
		return
	}
	kept := min(max(f.stable[highWatermark], p.trimmed), highWatermark) // a replica may never have had earlier records
	if got := int(log.LastStableOffset()); got < f.stable[highWatermark] ||
		got > f.stable[highWatermark] && got > p.openFrom(p.mirror(b.id), kept, highWatermark) {
		t.c.w.Fail("last-stable-offset", "broker %d %v: the last stable offset is %d with the high watermark %d; it should be %d",
			b.id, p, got, highWatermark, f.stable[highWatermark])
	}
}

// openFrom returns the first offset, at most limit, of a transaction that has no end in a log. After a
// restart, a log no longer knows that the marker of a transaction may not be committed yet. That does
// no harm, because the outcome is decided. A copy of a compacted log may lack its first records.
func (p *partitionTruth) openFrom(m *mirror, from, limit int) int {
	open := map[string]int{}
	for at, e := range m.entries[from:] {
		fields := strings.Fields(e.value)
		if _, known := open[fields[1]]; fields[0] != "record" {
			delete(open, fields[1])
		} else if !known && !p.replaced(from+at, from+at+1) {
			open[fields[1]] = from + at
		}
	}
	for _, first := range open {
		limit = min(limit, first)
	}
	return limit
}

// wasRead checks what a reader of committed records was shown between two offsets.
func (t *transactionTruth) wasRead(tp cluster.TopicPartition, from cluster.BrokerID, position, next cluster.Offset, shown map[cluster.Offset]string) {
	p, f := t.c.live[tp], t.fatesOf(tp)
	if p.mirror(from).lacksMarker {
		return
	}
	for at := int(position); at < int(next); at++ {
		value, visible := shown[cluster.Offset(at)]
		if at >= len(f.of) {
			t.c.w.Fail("read-committed", "broker %d lets a reader of %v pass offset %d, which is not committed", from, p, at)
		}
		if !visible && (p.replaced(at, at+1) || p.compacted && f.of[at] == undecided) {
			continue
		}
		if f.of[at] == undecided { // see openFrom
			outcome := aborted
			if visible {
				outcome = committed
			}
			t.ended(p, t.transactionAt(p, at), outcome)
			continue
		}
		if visible != (f.of[at] == committed) || visible && value != p.ledger[at].value {
			t.c.w.Fail("read-committed", "a reader of %v was shown %q at offset %d by broker %d; %q there is %v",
				p, value, at, from, p.ledger[at].value, f.of[at])
		}
	}
}

// settled reports whether all transactions have ended, and all readers know.
func (t *transactionTruth) settled() bool {
	w := t.c.w
	for _, producer := range w.transactors {
		if !producer.idle {
			return false
		}
	}
	for _, reader := range w.committedReaders {
		if int(reader.position) < len(t.c.live[reader.tp].ledger) {
			return false
		}
	}
	return t.hanging() == ""
}

// hanging returns a transaction that has not ended, or "".
func (t *transactionTruth) hanging() string {
	for _, producer := range t.c.w.transactors {
		if states := t.states[producer.id]; len(states) > 0 {
			switch last := states[len(states)-1]; last {
			case lifecycle.Ongoing, lifecycle.PrepareCommit, lifecycle.PrepareAbort:
				return fmt.Sprintf("%s is %v", producer.id, last)
			}
		}
	}
	for _, reader := range t.c.w.committedReaders {
		if f := t.fatesOf(reader.tp); f.stable[len(f.stable)-1] < len(f.of) {
			return fmt.Sprintf("%v has an open transaction from offset %d on", reader.tp, f.stable[len(f.stable)-1])
		}
	}
	return ""
}

// final is the look at the end.
func (t *transactionTruth) final() {
	if hanging := t.hanging(); hanging != "" {
		t.c.w.Fail("transaction-hangs", "20 s after the last fault: %s", hanging)
	}
	for _, x := range t.all {
		for tp, stored := range x.stored {
			if x.told == committed && x.visible[tp] < stored {
				t.c.w.Fail("transaction-torn", "transaction %d of %s is committed; %d of its %d records in %v are visible",
					x.number, x.id, x.visible[tp], stored, tp)
			}
		}
	}
}
