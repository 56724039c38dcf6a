package producers

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
)

// A .snapshot file:
//
//	int16 version 1, uint32 crc (CRC-32C of everything from offset 6 on), int32 count,
//	entries of 46 bytes: int64 producerId, int16 epoch, int32 lastSequence,
//	int64 LastOffset, int32 offsetDelta, int64 timestamp, int32 coordinatorEpoch,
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

const (
	smallTable = 10_000 // producers whose snapshot costs little
	// snapshotShare is how many bytes of records justify a byte of a larger snapshot, if each producer has one entry.
	snapshotShare = 32
)

// WorthASnapshot reports whether a snapshot is small next to the bytes that were appended since the last one.
func (t *Table) WorthASnapshot(appended int64) bool {
	return len(t.producers) <= smallTable || appended >= int64(len(t.producers))*snapshotEntrySize*snapshotShare
}

// Snapshot returns the content of a .snapshot file.
func (t *Table) Snapshot() []byte {
	out := make([]byte, snapshotHeaderSize, snapshotHeaderSize+len(t.producers)*2*snapshotEntrySize)
	count := uint32(0)
	all := slices.AppendSeq(make([]*producer, 0, len(t.producers)), maps.Values(t.producers))
	if len(all) <= smallTable { // for repeatable files; readers need no order, and appends wait
		slices.SortFunc(all, func(a, b *producer) int { return cmp.Compare(a.id, b.id) })
	}
	for _, p := range all {
		if p.length == 0 {
			// The log has seen only a marker in this epoch.
			out = appendSnapshotEntry(out, p, Batch{record.NoSequence, 0, cluster.NoOffset, p.lastTimestamp}, p.txnFirst)
			count++
		}
		for i, batch := range p.batches() {
			txnFirst := cluster.NoOffset
			if i == int(p.length)-1 {
				txnFirst, batch.Timestamp = p.txnFirst, p.lastTimestamp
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

func appendSnapshotEntry(out []byte, p *producer, batch Batch, txnFirst cluster.Offset) []byte {
	out = binary.BigEndian.AppendUint64(out, uint64(p.id))
	out = binary.BigEndian.AppendUint16(out, uint16(p.epoch))
	out = binary.BigEndian.AppendUint32(out, uint32(batch.lastSequence))
	out = binary.BigEndian.AppendUint64(out, uint64(batch.LastOffset))
	out = binary.BigEndian.AppendUint32(out, uint32(batch.offsetDelta))
	out = binary.BigEndian.AppendUint64(out, uint64(batch.Timestamp))
	out = binary.BigEndian.AppendUint32(out, uint32(p.coordinatorEpoch))
	return binary.BigEndian.AppendUint64(out, uint64(txnFirst))
}

var errSnapshotSize = errors.New("its size does not fit its number of entries")

// MayBeSnapshot reports whether a file has the size that its beginning announces.
func MayBeSnapshot(beginning []byte, size int64) bool {
	return len(beginning) >= snapshotHeaderSize && size == snapshotHeaderSize+int64(binary.BigEndian.Uint32(beginning[6:]))*snapshotEntrySize
}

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
		batch := Batch{
			lastSequence: int32(binary.BigEndian.Uint32(data[10:])),
			LastOffset:   cluster.Offset(binary.BigEndian.Uint64(data[14:])),
			offsetDelta:  int32(binary.BigEndian.Uint32(data[22:])),
			Timestamp:    int64(binary.BigEndian.Uint64(data[26:])),
		}
		p.coordinatorEpoch, p.markerConnection = int32(binary.BigEndian.Uint32(data[34:])), unknownConnection
		p.txnFirst = cluster.Offset(binary.BigEndian.Uint64(data[38:]))
		p.lastTimestamp, p.seenMs = batch.Timestamp, nowMs
		if batch.lastSequence >= 0 && batch.offsetDelta >= 0 {
			p.remember(batch)
			if p.window[0].firstSequence() != 0 {
				p.lacking = WindowSize - p.length
			}
		}
	}
	return producers, nil
}

// Restore replaces the producers and their transactions with those of a snapshot. After an error nothing has changed.
func (t *Table) Restore(snapshot []byte, nowMs int64) error {
	producers, err := decodeProducers(snapshot, nowMs)
	if err != nil {
		return err
	}
	t.producers, t.transactions = producers, nil
	for _, id := range slices.Sorted(maps.Keys(producers)) {
		if p := producers[id]; p.txnFirst != cluster.NoOffset {
			t.addTransaction(transaction{id, p.txnFirst, cluster.NoOffset})
		}
	}
	return nil
}

// OnlyTransactions returns a snapshot without the producers that have no open transaction. A damaged one stays as it is.
func OnlyTransactions(snapshot []byte) []byte {
	var table Table
	if table.Restore(snapshot, 0) != nil {
		return snapshot
	}
	maps.DeleteFunc(table.producers, func(_ int64, p *producer) bool { return p.txnFirst == cluster.NoOffset })
	return table.Snapshot()
}

// IsEmpty reports whether the table has no producers.
func (t *Table) IsEmpty() bool { return len(t.producers) == 0 }

// Clear forgets the producers and their transactions. Guards stay valid.
func (t *Table) Clear() { t.producers, t.transactions = nil, nil }

// Earlier collects the batches of one producer that a snapshot of Apache's broker lacks. That snapshot has one
// batch for each producer, and ours has all batches in the window.
type Earlier struct {
	Before cluster.Offset // where the oldest known batch begins
	of     *producer      // only Complete uses it: the table may change during the search
	id     int64
	epoch  int16
	wanted int
	found  []Batch
}

// Lacking returns nil unless a batch may be the retry of one that the table lacks.
func (t *Table) Lacking(batch record.Batch) *Earlier {
	p := t.producers[batch.ProducerID()]
	if p == nil || p.lacking == 0 || p.epoch != batch.ProducerEpoch() {
		return nil
	}
	oldest := p.window[0]
	if len(p.carried) > 0 {
		oldest = p.carried[0]
	}
	if behind := record.SubtractSequence(oldest.firstSequence(), batch.BaseSequence()); behind == 0 || behind >= carriedSpan {
		return nil
	}
	return &Earlier{Before: oldest.FirstOffset(), of: p, id: p.id, epoch: p.epoch, wanted: int(p.lacking)}
}

// Collect adds a batch of the log, if it belongs there. Batches may come in any order, and repeatedly.
func (e *Earlier) Collect(header record.Batch) {
	own := header.ProducerID() == e.id && header.ProducerEpoch() == e.epoch
	if !own || header.Control() || header.BaseSequence() == record.NoSequence || header.LastOffset() >= e.Before {
		return
	}
	at, known := slices.BinarySearchFunc(e.found, header.LastOffset(), func(b Batch, last cluster.Offset) int { return cmp.Compare(b.LastOffset, last) })
	if !known {
		e.found = slices.Insert(e.found, at, batchOf(header))
		e.found = e.found[max(len(e.found)-e.wanted, 0):]
	}
}

// Enough reports whether still earlier batches are of no use.
func (e *Earlier) Enough() bool {
	return len(e.found) == e.wanted || (len(e.found) > 0 && e.found[0].firstSequence() == 0)
}

// Complete gives the collected batches to the producer, which then lacks none.
func (e *Earlier) Complete() {
	if p := e.of; p.lacking > 0 && p.epoch == e.epoch {
		p.carried, p.lacking = append(e.found, p.carried...), 0
	}
}
