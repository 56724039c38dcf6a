// Package producers is a log's knowledge of idempotent and transactional producers (Kafka:
// ProducerStateManager): their epochs, their last batches and their open transactions. It decides
// whether a batch is a retry, is out of sequence, or may be appended.
//
// Batch headers go in, and decisions and the bytes of snapshots come out. The package reads no file
// and no clock, and takes no lock: the log calls it under its writer lock.
package producers

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// WindowSize is how many batches of a producer the log remembers. A producer may have that many in
// flight, so the log recognises a retry of any of them.
const WindowSize = 5

const (
	// carriedMax bounds producer.carried: the windows of three changes of the leader.
	carriedMax = 3 * WindowSize
	// carriedSpan is for how many offsets a carried batch counts. Its sequences recur after twice as many.
	carriedSpan = 1 << 30
)

// Batch is one remembered batch.
type Batch struct {
	lastSequence int32
	offsetDelta  int32
	LastOffset   cluster.Offset
	Timestamp    int64
}

func batchOf(header record.Batch) Batch {
	return Batch{header.LastSequence(), header.LastOffsetDelta(), header.LastOffset(), header.MaxTimestamp()}
}

func (b Batch) firstSequence() int32 {
	return record.SubtractSequence(b.lastSequence, b.offsetDelta)
}

// FirstOffset returns the offset of the batch's first record.
func (b Batch) FirstOffset() cluster.Offset {
	return b.LastOffset - cluster.Offset(b.offsetDelta)
}

// producer is the log's knowledge of one producer id (ProducerStateEntry).
type producer struct {
	id               int64
	epoch            int16
	coordinatorEpoch int32
	lastTimestamp    int64
	txnFirst         cluster.Offset // of its open transaction, or NoOffset
	seenMs           int64          // when this process last saw one of its batches; not on disk
	loaded           bool           // seenMs is only when the files were read; see NoteLoaded
	markerConnection uint64         // Append.Connection of its last marker, or elsewhere; not on disk
	// window holds the last batches of this epoch, oldest first.
	window [WindowSize]Batch
	length int8
	// lacking is how many batches before the known ones may be retried: see Earlier. It is 0 if length is.
	lacking int8
	// carried holds the windows from before the last changes of the leader, oldest first; not on disk. The limit of
	// batches in flight is one for each connection. So while Java's producer waits for a silent leader, it
	// sends any number of later batches to the new one. Without this, the retries of the first ones would be out of
	// sequence, and stop the partition until the producer reports these stored records as failed.
	carried     []Batch
	leaderEpoch cluster.LeaderEpoch // of the last batch in window; not on disk
}

// unknownConnection is producer.markerConnection if another leader, or a former process, has written the marker.
const unknownConnection = math.MaxUint64

func newProducer(id int64, epoch int16) *producer {
	return &producer{id: id, epoch: epoch, coordinatorEpoch: -1, lastTimestamp: record.NoTimestamp, txnFirst: cluster.NoOffset}
}

func (p *producer) batches() []Batch { return p.window[:p.length] }

func (p *producer) lastSequence() int32 {
	if p.length == 0 {
		return record.NoSequence
	}
	return p.window[p.length-1].lastSequence
}

func (p *producer) lastOffset() cluster.Offset {
	if p.length == 0 {
		return cluster.NoOffset
	}
	return p.window[p.length-1].LastOffset
}

func (p *producer) remember(batch Batch) {
	if p.length == WindowSize {
		copy(p.window[:], p.window[1:])
		p.length--
		if len(p.carried) == 0 {
			p.lacking = 0
		}
	}
	p.window[p.length] = batch
	p.length++
}

// carry keeps the window, because the next batch is from another leader epoch.
func (p *producer) carry() {
	for _, batch := range p.batches() {
		if n := len(p.carried); n == 0 || p.carried[n-1].LastOffset < batch.LastOffset {
			p.carried = append(slices.Delete(p.carried, 0, max(0, n+1-carriedMax)), batch)
		}
	}
}

// transaction is open (last is NoOffset), or its marker is at last and not below the high watermark
// yet. In both cases it holds back the last stable offset.
type transaction struct {
	producerID  int64
	first, last cluster.Offset
}

// Table is the state of all producers in a log. The zero value is an empty table.
type Table struct {
	producers    map[int64]*producer
	transactions []transaction // by first offset
	firstOpen    int           // no transaction before this index is open
	// verifications are about transactions that have no batch here yet, by producer; see Guard.
	verifications map[int64]*verification
	lastGuard     Guard
}

// State is one producer's state, for DescribeProducers and the cleaner.
type State struct {
	ProducerID       int64
	Epoch            int16
	LastSequence     int32
	LastOffset       cluster.Offset // of the batch with LastSequence; NoOffset if there is none
	LastTimestampMs  int64
	CoordinatorEpoch int32
	TxnFirstOffset   cluster.Offset // NoOffset if no transaction is open
	SeenMs           int64          // when this process has appended or loaded its last batch
}

// List returns the producers, in the order of their ids.
func (t *Table) List() []State {
	states := make([]State, 0, len(t.producers))
	for _, id := range slices.Sorted(maps.Keys(t.producers)) {
		p := t.producers[id]
		states = append(states, State{id, p.epoch, p.lastSequence(), p.lastOffset(), p.lastTimestamp, p.coordinatorEpoch, p.txnFirst, p.seenMs})
	}
	return states
}

// LastOffset returns the end of a producer's last batch, or NoOffset. known is false if any sequence may follow.
func (t *Table) LastOffset(producerID int64) (last cluster.Offset, known bool) {
	if p := t.producers[producerID]; p != nil {
		return p.lastOffset(), true
	}
	return cluster.NoOffset, false
}

// Duplicate looks for a retry of a remembered batch.
func (t *Table) Duplicate(batch record.Batch) (Batch, bool) {
	known := t.producers[batch.ProducerID()]
	if known == nil || known.epoch != batch.ProducerEpoch() {
		return Batch{}, false
	}
	for _, batches := range [...][]Batch{known.batches(), known.carried} {
		for _, earlier := range batches {
			if earlier.lastSequence == batch.LastSequence() && earlier.firstSequence() == batch.BaseSequence() {
				return earlier, true
			}
		}
	}
	return Batch{}, false
}

// Append is what the rules need to know of an append, apart from its batch.
type Append struct {
	FromClient bool // otherwise from a coordinator, whose batches have no sequence
	Guard      Guard
	// Connection is the number of the connection on which a coordinator sent a marker; 0: the
	// coordinator is on this broker. Later connections have higher numbers.
	Connection uint64
	// Cut is where a standby's failover has cut the log, or 0. A producer that has not written since may skip sequences: it may
	// have had more batches acknowledged, and librdkafka would give up.
	Cut cluster.Offset
}

// Check applies the rules for a leader's append (Kafka: ProducerAppendInfo).
func (t *Table) Check(batch record.Batch, options Append) error {
	if err := t.checkProducer(batch, options); err != nil {
		return err
	}
	return t.checkGuard(batch, options.Guard)
}

func (t *Table) checkProducer(batch record.Batch, options Append) error {
	id, epoch := batch.ProducerID(), batch.ProducerEpoch()
	known := t.producers[id]
	if known == nil {
		return nil
	}
	if epoch < known.epoch {
		return fmt.Errorf("epoch %d of producer %d is older than the known %d: %w", epoch, id, known.epoch, kerr.InvalidProducerEpoch)
	}
	if batch.Control() {
		return t.checkMarker(batch, known, options.Connection)
	}
	mayLackBatches := known.length > 0 && known.lastOffset() < options.Cut
	if options.FromClient && !mayLackBatches {
		if err := known.checkSequence(batch); err != nil {
			return err
		}
	}
	if known.txnFirst != cluster.NoOffset && !batch.Transactional() {
		return fmt.Errorf("producer %d has a transaction open and wrote a batch outside it: %w", id, kerr.InvalidTxnState)
	}
	return nil
}

// checkMarker refuses the markers of an earlier coordinator, and late ones: if a coordinator gets no
// answer, it sends the marker again on another connection. The first request can still arrive, when
// the producer's next transaction has begun, and would end that one.
//
// If another leader has written the last marker, the next one may be late on any connection. It is
// refused once: only a coordinator that still waits for the answer sends it again.
func (t *Table) checkMarker(batch record.Batch, known *producer, connection uint64) error {
	marker, ok, err := batch.Marker()
	if err != nil || !ok {
		return err
	}
	if marker.CoordinatorEpoch < known.coordinatorEpoch {
		return fmt.Errorf("marker of coordinator epoch %d after %d: %w",
			marker.CoordinatorEpoch, known.coordinatorEpoch, kerr.TransactionCoordinatorFenced)
	}
	if connection > 0 && connection < known.markerConnection && marker.CoordinatorEpoch == known.coordinatorEpoch {
		if known.markerConnection == unknownConnection {
			known.markerConnection = connection
			return fmt.Errorf("first marker after a change of the leader: %w", kerr.NotLeaderForPartition)
		}
		return fmt.Errorf("marker on connection %d after one on %d: %w", connection, known.markerConnection, kerr.NetworkException)
	}
	return nil
}

// NoteMarkerConnection records the connection on which an appended marker came.
func (t *Table) NoteMarkerConnection(batch record.Batch, connection uint64) {
	if known := t.producers[batch.ProducerID()]; known != nil && batch.Control() {
		known.markerConnection = connection
	}
}

func (p *producer) checkSequence(batch record.Batch) error {
	first := batch.BaseSequence()
	if batch.ProducerEpoch() != p.epoch {
		if first != 0 && p.epoch != record.NoProducerEpoch {
			return fmt.Errorf("producer %d starts epoch %d with sequence %d, not 0: %w",
				p.id, batch.ProducerEpoch(), first, kerr.OutOfOrderSequenceNumber)
		}
		return nil
	}
	last := p.lastSequence()
	if last == record.NoSequence && first == 0 || last != record.NoSequence && first == record.AddSequence(last, 1) {
		return nil
	}
	return fmt.Errorf("producer %d sent sequence %d after %d: %w", p.id, first, last, kerr.OutOfOrderSequenceNumber)
}

// Completed is a transaction that a marker has ended.
type Completed struct {
	ProducerID  int64
	First, Last cluster.Offset // Last is the marker's
	Aborted     bool
	LastStable  cluster.Offset // the last stable offset without this transaction
}

// Update records a batch that is in the log, by its header. marker is the content of a control batch.
// If the marker ended a transaction, Update returns it; otherwise the zero value.
func (t *Table) Update(header record.Batch, marker *record.Marker, nowMs int64) Completed {
	id := header.ProducerID()
	if id < 0 || (id == record.GapProducerID && header.Control()) {
		return Completed{}
	}
	if t.producers == nil {
		t.producers = make(map[int64]*producer)
	}
	known := t.producers[id]
	if known == nil {
		known = newProducer(id, header.ProducerEpoch())
		t.producers[id] = known
	}
	if known.epoch != header.ProducerEpoch() {
		known.lacking = 0
		known.epoch, known.length, known.carried = header.ProducerEpoch(), 0, nil
	}
	known.loaded = false
	known.lastTimestamp, known.seenMs = header.MaxTimestamp(), nowMs
	if header.Transactional() {
		delete(t.verifications, id)
	}
	if header.Control() {
		known.markerConnection = unknownConnection
		if marker == nil {
			return Completed{}
		}
		return t.end(known, header, *marker)
	}
	if header.BaseSequence() != record.NoSequence {
		if known.leaderEpoch != header.LeaderEpoch() {
			known.leaderEpoch = header.LeaderEpoch()
			known.carry()
		}
		for len(known.carried) > 0 && header.LastOffset()-known.carried[0].LastOffset >= carriedSpan {
			known.carried = known.carried[1:]
		}
		known.remember(batchOf(header))
	}
	if header.Transactional() && known.txnFirst == cluster.NoOffset {
		known.txnFirst = header.BaseOffset()
		t.addTransaction(transaction{id, known.txnFirst, cluster.NoOffset})
	}
	return Completed{}
}

// transactionAt returns the index of the first transaction that does not begin below an offset.
func (t *Table) transactionAt(first cluster.Offset) int {
	at, _ := slices.BinarySearchFunc(t.transactions, first, func(x transaction, first cluster.Offset) int { return cmp.Compare(x.first, first) })
	return at
}

func (t *Table) addTransaction(opened transaction) {
	at := t.transactionAt(opened.first)
	t.transactions, t.firstOpen = slices.Insert(t.transactions, at, opened), min(t.firstOpen, at)
}

func (t *Table) end(known *producer, header record.Batch, marker record.Marker) Completed {
	known.coordinatorEpoch = max(known.coordinatorEpoch, marker.CoordinatorEpoch)
	if known.txnFirst == cluster.NoOffset {
		return Completed{}
	}
	ended := Completed{ProducerID: known.id, First: known.txnFirst, Last: header.LastOffset(), Aborted: marker.Type == record.Abort}
	ended.LastStable = ended.Last + 1
	known.txnFirst = cluster.NoOffset
	// While a log is loaded, the list has all transactions since the snapshot.
	for i := t.transactionAt(ended.First); i < len(t.transactions) && t.transactions[i].first == ended.First; i++ {
		if t.transactions[i].producerID == ended.ProducerID {
			t.transactions[i].last = ended.Last
		}
	}
	for ; t.firstOpen < len(t.transactions); t.firstOpen++ {
		if oldest := t.transactions[t.firstOpen]; oldest.last == cluster.NoOffset {
			ended.LastStable = min(ended.LastStable, oldest.first)
			break
		}
	}
	return ended
}

// NoteDamage is called at a damaged batch. It may have been the marker of any open transaction, and then what
// follows belongs to another one. So until the damage is repaired, and the state loaded again, readers of
// committed records stop at the oldest of them.
func (t *Table) NoteDamage() {
	for _, x := range t.transactions {
		if x.last == cluster.NoOffset {
			t.addTransaction(transaction{record.NoProducerID, x.first, cluster.NoOffset})
			return
		}
	}
}

// HasTransactions reports whether FirstUnstable has any transaction to look at.
func (t *Table) HasTransactions() bool { return len(t.transactions) > 0 }

// FirstUnstable returns the first offset of the oldest transaction that is open, or whose marker is
// not below the high watermark. It drops the other transactions.
func (t *Table) FirstUnstable(highWatermark cluster.Offset) (cluster.Offset, bool) {
	t.firstOpen = 0
	t.transactions = slices.DeleteFunc(t.transactions, func(x transaction) bool {
		return x.last != cluster.NoOffset && x.last < highWatermark
	})
	if len(t.transactions) == 0 {
		return 0, false
	}
	return t.transactions[0].first, true
}

// retryTimeMs is how long a loaded producer stays for its retries: the default of librdkafka's delivery.timeout.ms.
// Java's is shorter.
const retryTimeMs = 300_000

// NoteLoaded says that all producers were read from files. That does not make them younger.
func (t *Table) NoteLoaded() {
	for _, p := range t.producers { // any order: each is independent
		p.loaded = true
	}
}

// Expire forgets producers whose last timestamp is older than the expiration time. A producer can send old timestamps,
// so the append of its last batch must be as old. If that time is unknown, it stays only for its retries.
func (t *Table) Expire(nowMs, expirationMs int64) {
	maps.DeleteFunc(t.producers, func(_ int64, p *producer) bool {
		unseenMs := expirationMs
		if p.loaded {
			unseenMs = min(retryTimeMs, expirationMs/4)
		}
		return p.txnFirst == cluster.NoOffset && nowMs-p.lastTimestamp >= expirationMs && nowMs-p.seenMs >= unseenMs
	})
	maps.DeleteFunc(t.verifications, func(_ int64, v *verification) bool { return nowMs-v.seenMs >= expirationMs })
}
