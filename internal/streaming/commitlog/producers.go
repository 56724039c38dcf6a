package commitlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// windowSize is how many batches of a producer the log remembers. A producer may have that many in
// flight, so the log recognises a retry of any of them.
const windowSize = 5

// producerBatch is one remembered batch.
type producerBatch struct {
	lastSequence int32
	offsetDelta  int32
	lastOffset   cluster.Offset
	timestamp    int64
}

func (b producerBatch) firstSequence() int32 {
	return record.SubtractSequence(b.lastSequence, b.offsetDelta)
}

func (b producerBatch) firstOffset() cluster.Offset {
	return b.lastOffset - cluster.Offset(b.offsetDelta)
}

// producer is the log's knowledge of one producer id (ProducerStateEntry).
type producer struct {
	id               int64
	epoch            int16
	coordinatorEpoch int32
	lastTimestamp    int64
	txnFirst         cluster.Offset // of its open transaction, or NoOffset
	seenMs           int64          // when this process last saw one of its batches; not on disk
	markedOn         uint64         // AppendOptions.Connection of its last marker, or elsewhere; not on disk
	// window holds the last batches of this epoch, oldest first.
	window [windowSize]producerBatch
	length int8
}

// elsewhere is producer.markedOn if another leader, or a former process, has written the marker.
const elsewhere = math.MaxUint64

func newProducer(id int64, epoch int16) *producer {
	return &producer{id: id, epoch: epoch, coordinatorEpoch: -1, lastTimestamp: record.NoTimestamp, txnFirst: cluster.NoOffset}
}

func (p *producer) batches() []producerBatch { return p.window[:p.length] }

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
	return p.window[p.length-1].lastOffset
}

func (p *producer) remember(batch producerBatch) {
	if p.length == windowSize {
		copy(p.window[:], p.window[1:])
		p.length--
	}
	p.window[p.length] = batch
	p.length++
}

// transaction is open (last is NoOffset), or its marker is at last and not below the high watermark
// yet. In both cases it holds back the last stable offset.
type transaction struct {
	producerID  int64
	first, last cluster.Offset
}

// producerTable is the producers' state in a log (ProducerStateManager), under the log's
// writer lock.
type producerTable struct {
	producers    map[int64]*producer
	transactions []transaction // by first offset
	firstOpen    int           // no transaction before this index is open
	// hidden lists the damages whose batches are missing from this state. They may have a
	// producer's latest batch. While there are any, the log takes no snapshot.
	hidden []Damage
	// verifications are about transactions that have no batch here yet, by producer; see Guard.
	verifications map[int64]*verification
	lastGuard     Guard
}

// mayLack reports whether a damage may hide a producer's latest batch. If refused is an error for a
// batch's sequence, the damage may also hide an earlier copy of that batch.
func (t *producerTable) mayLack(id int64, refused error) (Damage, bool) {
	if len(t.hidden) == 0 {
		return Damage{}, false
	}
	if errors.Is(refused, kerr.OutOfOrderSequenceNumber) {
		return t.hidden[0], true
	}
	last := cluster.NoOffset
	if known := t.producers[id]; known != nil {
		last = known.lastOffset()
	}
	for _, d := range t.hidden {
		if d.Next > last {
			return d, true
		}
	}
	return Damage{}, false
}

// duplicate looks for a retry of a remembered batch.
func (t *producerTable) duplicate(batch record.Batch) (producerBatch, bool) {
	known := t.producers[batch.ProducerID()]
	if known == nil || known.epoch != batch.ProducerEpoch() {
		return producerBatch{}, false
	}
	for _, earlier := range known.batches() {
		if earlier.lastSequence == batch.LastSequence() && earlier.firstSequence() == batch.BaseSequence() {
			return earlier, true
		}
	}
	return producerBatch{}, false
}

// check applies the rules for a leader's append (Kafka: ProducerAppendInfo).
func (t *producerTable) check(batch record.Batch, options AppendOptions) error {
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
	if options.Origin == Client {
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
func (t *producerTable) checkMarker(batch record.Batch, known *producer, connection uint64) error {
	marker, ok, err := batch.Marker()
	if err != nil || !ok {
		return err
	}
	if marker.CoordinatorEpoch < known.coordinatorEpoch {
		return fmt.Errorf("marker of coordinator epoch %d after %d: %w",
			marker.CoordinatorEpoch, known.coordinatorEpoch, kerr.TransactionCoordinatorFenced)
	}
	if connection > 0 && connection < known.markedOn && marker.CoordinatorEpoch == known.coordinatorEpoch {
		if known.markedOn == elsewhere {
			known.markedOn = connection
			return fmt.Errorf("first marker after a change of the leader: %w", kerr.NotLeaderForPartition)
		}
		return fmt.Errorf("marker on connection %d after one on %d: %w", connection, known.markedOn, kerr.NetworkException)
	}
	return nil
}

// marked records the connection on which an appended marker came.
func (t *producerTable) marked(batch record.Batch, connection uint64) {
	if known := t.producers[batch.ProducerID()]; known != nil && batch.Control() {
		known.markedOn = connection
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

// completed is a transaction that a marker has ended.
type completed struct {
	transaction
	aborted bool
	// lastStable is the last stable offset without this transaction.
	lastStable cluster.Offset
}

// note records a batch that is in the log, by its header. marker is the content of a control batch.
// If the marker ended a transaction, note returns it.
func (t *producerTable) note(header record.Batch, marker *record.Marker, nowMs int64) (ended completed, ok bool) {
	id := header.ProducerID()
	if id < 0 {
		return completed{}, false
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
		known.epoch, known.length = header.ProducerEpoch(), 0
	}
	known.lastTimestamp, known.seenMs = header.MaxTimestamp(), nowMs
	if header.Transactional() {
		delete(t.verifications, id)
	}
	if header.Control() {
		known.markedOn = elsewhere
		if marker == nil {
			return completed{}, false
		}
		return t.end(known, header, *marker)
	}
	if header.BaseSequence() != record.NoSequence {
		known.remember(producerBatch{header.LastSequence(), header.LastOffsetDelta(), header.LastOffset(), header.MaxTimestamp()})
	}
	if header.Transactional() && known.txnFirst == cluster.NoOffset {
		known.txnFirst = header.BaseOffset()
		t.addTransaction(transaction{id, known.txnFirst, cluster.NoOffset})
	}
	return completed{}, false
}

// transactionAt returns the index of the first transaction that does not begin below an offset.
func (t *producerTable) transactionAt(first cluster.Offset) int {
	at, _ := slices.BinarySearchFunc(t.transactions, first, func(x transaction, first cluster.Offset) int { return cmp.Compare(x.first, first) })
	return at
}

func (t *producerTable) addTransaction(opened transaction) {
	at := t.transactionAt(opened.first)
	t.transactions, t.firstOpen = slices.Insert(t.transactions, at, opened), min(t.firstOpen, at)
}

func (t *producerTable) end(known *producer, header record.Batch, marker record.Marker) (completed, bool) {
	known.coordinatorEpoch = max(known.coordinatorEpoch, marker.CoordinatorEpoch)
	if known.txnFirst == cluster.NoOffset {
		return completed{}, false
	}
	ended := completed{transaction: transaction{known.id, known.txnFirst, header.LastOffset()}, aborted: marker.Type == record.Abort}
	ended.lastStable = ended.last + 1
	known.txnFirst = cluster.NoOffset
	// While a log is loaded, the list has all transactions since the snapshot.
	for i := t.transactionAt(ended.first); i < len(t.transactions) && t.transactions[i].first == ended.first; i++ {
		if t.transactions[i].producerID == ended.producerID {
			t.transactions[i].last = ended.last
		}
	}
	for ; t.firstOpen < len(t.transactions); t.firstOpen++ {
		if oldest := t.transactions[t.firstOpen]; oldest.last == cluster.NoOffset {
			ended.lastStable = min(ended.lastStable, oldest.first)
			break
		}
	}
	return ended, true
}

// doubt is called at a damaged batch. It may have been the marker of any open transaction, and then what
// follows belongs to another one. So until the damage is repaired, and the state loaded again, readers of
// committed records stop at the oldest of them.
func (t *producerTable) doubt() {
	for _, x := range t.transactions {
		if x.last == cluster.NoOffset {
			t.addTransaction(transaction{record.NoProducerID, x.first, cluster.NoOffset})
			return
		}
	}
}

// firstUnstable returns the first offset of the oldest transaction that is open, or whose marker is
// not below the high watermark. It drops the other transactions.
func (t *producerTable) firstUnstable(highWatermark cluster.Offset) (cluster.Offset, bool) {
	t.firstOpen = 0
	t.transactions = slices.DeleteFunc(t.transactions, func(x transaction) bool {
		return x.last != cluster.NoOffset && x.last < highWatermark
	})
	if len(t.transactions) == 0 {
		return 0, false
	}
	return t.transactions[0].first, true
}

// expire forgets producers that have not written for the expiration time. Both the timestamps in
// the log and this process's own clock must show that. So a log with old timestamps, or one that
// was just loaded, keeps its producers long enough for their retries.
func (t *producerTable) expire(nowMs, expirationMs int64) {
	maps.DeleteFunc(t.producers, func(_ int64, p *producer) bool {
		return p.txnFirst == cluster.NoOffset && nowMs-p.lastTimestamp >= expirationMs && nowMs-p.seenMs >= expirationMs
	})
	maps.DeleteFunc(t.verifications, func(_ int64, v *verification) bool { return nowMs-v.seenMs >= expirationMs })
}

// A .snapshot file:
//
//	int16 version 1, uint32 crc (CRC-32C of everything from offset 6 on), int32 count,
//	entries of 46 bytes: int64 producerId, int16 epoch, int32 lastSequence,
//	int64 lastOffset, int32 offsetDelta, int64 timestamp, int32 coordinatorEpoch,
//	int64 currentTxnFirstOffset (-1: none)
//
// Kafka writes one entry for each producer, its last batch. After a restart, a retry of an earlier
// batch is refused or, from a new producer instance, stored twice. We write an entry for each batch
// in the window, oldest first. Kafka's reader puts the entries into a map by producer id, so it
// keeps the last one, and reads the same state as from its own file. Only the last entry has the
// transaction's first offset, because that reader would register it for each entry.
const (
	snapshotVersion    = 1
	snapshotHeaderSize = 10
	snapshotEntrySize  = 46
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (t *producerTable) encode() []byte {
	out := make([]byte, snapshotHeaderSize, snapshotHeaderSize+len(t.producers)*2*snapshotEntrySize)
	count := uint32(0)
	for _, id := range slices.Sorted(maps.Keys(t.producers)) {
		p := t.producers[id]
		if p.length == 0 {
			// The log has seen only a marker in this epoch.
			out = appendSnapshotEntry(out, p, producerBatch{record.NoSequence, 0, cluster.NoOffset, p.lastTimestamp}, p.txnFirst)
			count++
		}
		for i, batch := range p.batches() {
			txnFirst := cluster.NoOffset
			if i == int(p.length)-1 {
				txnFirst, batch.timestamp = p.txnFirst, p.lastTimestamp
			}
			out = appendSnapshotEntry(out, p, batch, txnFirst)
			count++
		}
	}
	binary.BigEndian.PutUint16(out, snapshotVersion)
	binary.BigEndian.PutUint32(out[6:], count)
	binary.BigEndian.PutUint32(out[2:], crc32.Checksum(out[6:], castagnoli))
	return out
}

func appendSnapshotEntry(out []byte, p *producer, batch producerBatch, txnFirst cluster.Offset) []byte {
	out = binary.BigEndian.AppendUint64(out, uint64(p.id))
	out = binary.BigEndian.AppendUint16(out, uint16(p.epoch))
	out = binary.BigEndian.AppendUint32(out, uint32(batch.lastSequence))
	out = binary.BigEndian.AppendUint64(out, uint64(batch.lastOffset))
	out = binary.BigEndian.AppendUint32(out, uint32(batch.offsetDelta))
	out = binary.BigEndian.AppendUint64(out, uint64(batch.timestamp))
	out = binary.BigEndian.AppendUint32(out, uint32(p.coordinatorEpoch))
	return binary.BigEndian.AppendUint64(out, uint64(txnFirst))
}

var errSnapshotSize = errors.New("its size does not fit its number of entries")

// decodeProducers reads a .snapshot file.
func decodeProducers(data []byte, nowMs int64) (map[int64]*producer, error) {
	if len(data) < snapshotHeaderSize {
		return nil, errSnapshotSize
	}
	if version := binary.BigEndian.Uint16(data); version != snapshotVersion {
		return nil, fmt.Errorf("its version is %d, not %d", version, snapshotVersion)
	}
	if computed, stated := crc32.Checksum(data[6:], castagnoli), binary.BigEndian.Uint32(data[2:]); computed != stated {
		return nil, fmt.Errorf("computed checksum %#x, but the file has %#x", computed, stated)
	}
	count := int64(binary.BigEndian.Uint32(data[6:]))
	data = data[snapshotHeaderSize:]
	if int64(len(data)) != count*snapshotEntrySize {
		return nil, errSnapshotSize
	}
	producers := make(map[int64]*producer)
	for ; len(data) > 0; data = data[snapshotEntrySize:] {
		id, epoch := int64(binary.BigEndian.Uint64(data)), int16(binary.BigEndian.Uint16(data[8:]))
		p := producers[id]
		if p == nil || p.epoch != epoch {
			p = newProducer(id, epoch)
			producers[id] = p
		}
		batch := producerBatch{
			lastSequence: int32(binary.BigEndian.Uint32(data[10:])),
			lastOffset:   cluster.Offset(binary.BigEndian.Uint64(data[14:])),
			offsetDelta:  int32(binary.BigEndian.Uint32(data[22:])),
			timestamp:    int64(binary.BigEndian.Uint64(data[26:])),
		}
		p.coordinatorEpoch, p.markedOn = int32(binary.BigEndian.Uint32(data[34:])), elsewhere
		p.txnFirst = cluster.Offset(binary.BigEndian.Uint64(data[38:]))
		p.lastTimestamp, p.seenMs = batch.timestamp, nowMs
		if batch.lastSequence >= 0 && batch.offsetDelta >= 0 {
			p.remember(batch)
		}
	}
	return producers, nil
}

// adopt replaces the state with the producers of a snapshot, with their open transactions.
func (t *producerTable) adopt(producers map[int64]*producer) {
	t.producers, t.transactions = producers, nil
	for _, id := range slices.Sorted(maps.Keys(producers)) {
		if p := producers[id]; p.txnFirst != cluster.NoOffset {
			t.addTransaction(transaction{id, p.txnFirst, cluster.NoOffset})
		}
	}
}
