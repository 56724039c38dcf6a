package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/statemachine"
)

// world simulates one transactional id with two producers that compete for it, partitions that hold
// their batches, and a coordinator that restarts. Writes fail or are lost, answers get lost, and
// markers arrive late, twice, and from earlier coordinators.
type world struct {
	t          *testing.T
	seed       uint64
	rng        *rand.Rand
	now        time.Time
	tx         *Transaction
	epoch      int // of the coordinator
	durable    []byte
	written    [][]byte // all values that the coordinators have asked to write
	writes     []statemachine.Write
	markers    []marker // being delivered
	producers  []*producer
	partitions []*partition
	nextID     int64
	outcomes   map[string]string // of each transaction, as its producer was told
	trace      []string
}

type marker struct {
	Markers
	coordinator int
	left        []cluster.TopicPartition
}

// producer is a client with the transactional id.
type producer struct {
	name    string
	renews  bool // it gets a new epoch for each transaction, and leaders add its partitions
	me      Producer
	before  Producer // in the transaction before, if that has ended
	serial  int      // of its transaction
	added   map[int]bool
	waiting int // the request whose answer the producer waits for; 0: none
	request int
	again   func() // repeats that request, if the producer does so
}

func (p *producer) transaction() string { return fmt.Sprint(p.name, "-", p.serial) }

// partition is the state of the id's producers in the log of one partition.
type partition struct {
	tp          cluster.TopicPartition
	epoch       map[int64]int16 // by producer id
	coordinator map[int64]int
	open        map[int64][]string // transactions with batches since the last marker
	ended       map[string]string
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 2)), now: begin, outcomes: map[string]string{}, nextID: 100}
	if seed%3 == 0 { // the epochs of the producer id are soon used up
		used := unused(Producer{ID: 99, Epoch: lastEpoch - int16(w.rng.IntN(8))}, time.Minute)
		w.durable = encodeValue(&used)
	}
	w.restart()
	for i := range 3 {
		w.partitions = append(w.partitions, &partition{
			tp: cluster.TopicPartition{Topic: "t", Partition: int32(i)}, epoch: map[int64]int16{}, coordinator: map[int64]int{},
			open: map[int64][]string{}, ended: map[string]string{},
		})
	}
	for _, name := range []string{"a", "b"} {
		w.producers = append(w.producers, &producer{name: name, me: nobody, before: nobody, renews: w.rng.IntN(2) == 0})
	}
	return w
}

func (w *world) note(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	for _, line := range w.trace[max(0, len(w.trace)-60):] {
		w.t.Log(line)
	}
	w.t.Fatalf("seed %d: "+format, append([]any{w.seed}, args...)...)
}

// restart starts the next coordinator from the durable state. Writes in flight may have reached the
// log or not.
func (w *world) restart() {
	for _, write := range w.writes {
		if w.rng.IntN(2) == 0 {
			break
		}
		w.durable = write.Records[0].Value
	}
	if w.tx != nil {
		var out statemachine.Effects
		w.tx.Abandon(kerr.NotCoordinator, &out)
		w.take(&out)
	}
	if w.rng.IntN(2) == 0 { // the old process has died; otherwise its markers still arrive
		w.markers = nil
	}
	w.epoch++
	w.writes = nil
	w.tx = New("tx", w.settings(), w.now)
	if w.durable != nil {
		metadata, err := DecodeValue(w.durable)
		if err != nil {
			w.fail("%v", err)
		}
		w.tx = Restore("tx", w.settings(), metadata, w.now)
	}
	w.note("coordinator %d starts: %v, producer %v", w.epoch, w.tx.Status, w.tx.Producer())
}

func (w *world) settings() *Settings { return &Settings{Expiration: time.Hour, Markers: w.epoch} }

// take executes the effects of an event. Writes wait until write completes them.
func (w *world) take(out *statemachine.Effects) {
	for _, r := range out.Replies {
		switch to := r.To.(type) {
		case int:
			m := r.Body.(Markers)
			w.note("coordinator %d: markers of %v, commit %v, for %v", to, m.Producer, m.Commit, m.Partitions)
			w.markers = append(w.markers, marker{m, to, slices.Clone(m.Partitions)})
		case func(any):
			to(r.Body)
		}
	}
	w.writes = append(w.writes, out.Writes...)
	for _, write := range out.Writes {
		w.written = append(w.written, write.Records[0].Value)
	}
}

// ask sends a producer's request; its answer may get lost.
func (w *world) ask(p *producer, event func(token statemachine.Token, out *statemachine.Effects), answer func(any)) {
	p.request++
	request := p.request
	p.waiting = request
	var out statemachine.Effects
	event(func(body any) {
		if p.waiting == request && w.rng.IntN(10) > 0 {
			p.waiting = 0
			answer(body)
		}
	}, &out)
	w.take(&out)
}

// init starts the producer again, like a new process that does not know its previous id and epoch.
func (w *world) init(p *producer) {
	w.nextID++
	p.me, p.before, p.added, p.again = nobody, nobody, map[int]bool{}, nil
	p.serial++
	r := &InitRequest{Timeout: time.Minute, Known: nobody, NewProducerID: w.nextID}
	w.ask(p, func(token statemachine.Token, out *statemachine.Effects) {
		r.Token = token
		w.tx.Init(w.now, r, out)
	}, func(body any) {
		if result := body.(Result); result.Err == nil {
			p.me = result.Producer
			w.note("%s is producer %v", p.name, p.me)
		}
	})
}

// add adds a partition. After that, the producer may write there.
func (w *world) add(p *producer, i int) {
	w.ask(p, func(token statemachine.Token, out *statemachine.Effects) {
		w.tx.Add(w.now, token, p.me, []cluster.TopicPartition{w.partitions[i].tp}, out)
	}, func(body any) {
		if body.(*kerr.Error) == nil {
			p.added[i] = true
		}
	})
}

// produceAndAdd writes a batch of a producer that does not add partitions: their leaders do, before
// they accept the first batch of a transaction.
func (w *world) produceAndAdd(me Producer, transaction string, part *partition) {
	write := func() {
		if me.Epoch >= part.epoch[me.ID] {
			part.epoch[me.ID] = me.Epoch
			part.open[me.ID] = append(part.open[me.ID], transaction)
			w.note("%v writes to %v in %s", me, part.tp, transaction)
		}
	}
	if me.Epoch < part.epoch[me.ID] {
		return // fenced
	}
	if len(part.open[me.ID]) > 0 && me.Epoch == part.epoch[me.ID] {
		write()
		return
	}
	var out statemachine.Effects
	w.tx.Add(w.now, func(body any) {
		if body.(*kerr.Error) == nil {
			write()
		}
	}, me, []cluster.TopicPartition{part.tp}, &out)
	w.take(&out)
}

// produce writes a batch. Before the partition's leader accepts the first batch of a transaction,
// it asks the coordinator (KIP-890).
func (w *world) produce(p *producer, part *partition) {
	id := p.me.ID
	if p.me.Epoch < part.epoch[id] {
		return // fenced
	}
	if len(part.open[id]) == 0 && w.tx.Verify(p.me, []cluster.TopicPartition{part.tp})[0] != nil {
		return
	}
	part.epoch[id] = p.me.Epoch
	part.open[id] = append(part.open[id], p.transaction())
	w.note("%s writes to %v in %s", p.name, part.tp, p.transaction())
}

func (w *world) end(p *producer, commit bool) {
	transaction := p.transaction()
	w.nextID++
	r := &EndRequest{Producer: p.me, Commit: commit, Renew: p.renews, NewProducerID: w.nextID}
	p.again = func() { w.end(p, commit) }
	w.ask(p, func(token statemachine.Token, out *statemachine.Effects) {
		r.Token = token
		w.tx.End(w.now, r, out)
	}, func(body any) {
		result := body.(Result)
		switch result.Err {
		case nil:
		case kerr.ConcurrentTransactions, kerr.NotCoordinator, kerr.CoordinatorNotAvailable:
			p.waiting = p.request // it asks again
			return
		default:
			p.me = nobody // it has to start again
			return
		}
		p.again = nil
		w.outcomes[transaction] = outcome(commit)
		w.note("%s is told: %s %s; it is now %v", p.name, transaction, outcome(commit), result.Producer)
		p.serial++
		p.added = map[int]bool{}
		if p.renews {
			p.before, p.me = p.me, result.Producer
		}
	})
}

func outcome(commit bool) string {
	if commit {
		return "committed"
	}
	return "aborted"
}

// deliver writes a marker to one of its partitions. If all have it, it reports to the coordinator
// that the markers are written.
func (w *world) deliver(at int) {
	m := &w.markers[at]
	if len(m.left) > 0 {
		tp := m.left[0]
		part := w.partitions[tp.Partition]
		id := m.Producer.ID
		if m.Producer.Epoch < part.epoch[id] || m.coordinator < part.coordinator[id] {
			w.markers = slices.Delete(w.markers, at, at+1) // the partition has a later marker
			return
		}
		part.epoch[id], part.coordinator[id] = m.Producer.Epoch, m.coordinator
		for _, transaction := range part.open[id] {
			if before := part.ended[transaction]; before != "" && before != outcome(m.Commit) {
				w.fail("%s was %s in %v, and is now %s", transaction, before, tp, outcome(m.Commit))
			}
			part.ended[transaction] = outcome(m.Commit)
		}
		delete(part.open, id)
		m.left = m.left[1:]
		return
	}
	var out statemachine.Effects
	w.tx.MarkersWritten(w.now, &m.Markers, &out)
	if w.rng.IntN(4) > 0 { // otherwise it is reported again later
		w.markers = slices.Delete(w.markers, at, at+1)
	}
	w.take(&out)
}

// write completes the oldest write.
func (w *world) write() {
	write := w.writes[0]
	w.writes = w.writes[1:]
	var err error
	if w.rng.IntN(10) == 0 {
		err = kerr.NotEnoughReplicas
	} else {
		w.durable = write.Records[0].Value
	}
	var out statemachine.Effects
	write.Complete(w.now, err, &out)
	w.take(&out)
}

func (w *world) tick() {
	if wake := w.tx.Wake(); !wake.IsZero() && !wake.After(w.now) {
		var out statemachine.Effects
		w.tx.Tick(w.now, &out)
		w.take(&out)
	}
}

func (w *world) step() {
	w.now = w.now.Add(time.Duration(w.rng.IntN(200)) * time.Millisecond)
	w.tick()
	switch n := w.rng.IntN(100); {
	case n < 3:
		w.restart()
	case n == 3:
		w.now = w.now.Add(time.Minute) // transactions time out
	case n < 30 && len(w.writes) > 0:
		w.write()
	case n < 55 && len(w.markers) > 0:
		w.deliver(w.rng.IntN(len(w.markers)))
	default:
		w.act(w.producers[w.rng.IntN(len(w.producers))])
	}
}

// act makes a producer do something. A producer may start again at any time, like a new process, so
// it does not wait forever for a lost answer.
func (w *world) act(p *producer) {
	switch n := w.rng.IntN(30); {
	case n == 0 || p.me == nobody && p.waiting == 0:
		w.init(p)
	case p.waiting != 0:
		if p.again != nil && n < 5 {
			p.again()
		}
	case p.renews && n < 25:
		part := w.partitions[w.rng.IntN(len(w.partitions))]
		if p.before != nobody && n == 1 { // a batch of the transaction before that was delayed
			w.produceAndAdd(p.before, fmt.Sprint(p.name, "-", p.serial-1), part)
		} else {
			w.produceAndAdd(p.me, p.transaction(), part)
		}
	case n < 10:
		w.add(p, w.rng.IntN(len(w.partitions)))
	case n < 25:
		if i := w.rng.IntN(len(w.partitions)); p.added[i] {
			w.produce(p, w.partitions[i])
		}
	default:
		w.end(p, w.rng.IntN(3) > 0)
	}
}

// settle completes everything that is in progress, without new requests from producers. It checks
// that no transaction stays open, and that each has ended in all partitions as its producer was
// told.
func (w *world) settle() {
	for range 1000 {
		w.now = w.now.Add(time.Second)
		w.tick()
		for len(w.writes) > 0 {
			w.write()
		}
		for len(w.markers) > 0 {
			w.deliver(0)
		}
	}
	if !w.tx.Status.ended() {
		w.fail("the id stays in %v", w.tx.Status)
	}
	for _, part := range w.partitions {
		for id, transactions := range part.open {
			w.fail("%v of producer %d hang in %v", transactions, id, part.tp)
		}
		for transaction, ended := range part.ended {
			if told := w.outcomes[transaction]; told != "" && told != ended {
				w.fail("%s was %s in %v; its producer was told that it is %s", transaction, ended, part.tp, told)
			}
		}
	}
}

func TestRandomLifecycles(t *testing.T) {
	longtest.Slow(t)
	committed := 0
	for seed := range uint64(2000) {
		w := newWorld(t, seed)
		for range 500 {
			w.step()
		}
		w.settle()
		for _, told := range w.outcomes {
			if told == "committed" {
				committed++
			}
		}
	}
	if committed < 2000 {
		t.Errorf("only %d transactions were committed", committed)
	}
}
