package commitlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
)

// A .txnindex entry: int16 version 0, int64 producerId, int64 FirstOffset, int64
// LastOffset (of the abort marker), int64 lastStableOffset at that time. Only aborted
// transactions are in it, in the order of their markers. Without any, the file need not exist.
const (
	txnIndexVersion   = 0
	txnIndexEntrySize = 34
)

type abortedEntry struct {
	producerID  int64
	first, last cluster.Offset
	lastStable  cluster.Offset
}

// stable returns the offset below which no transaction of a later entry begins. A follower of Apache's
// can write a lastStable beyond the marker, if it got later batches in the same fetch.
func (e abortedEntry) stable() cluster.Offset { return min(e.lastStable, e.last+1) }

func entryOf(c producers.Completed) abortedEntry {
	return abortedEntry{c.ProducerID, c.First, c.Last, c.LastStable}
}

func (e abortedEntry) append(out []byte) []byte {
	out = binary.BigEndian.AppendUint16(out, txnIndexVersion)
	out = binary.BigEndian.AppendUint64(out, uint64(e.producerID))
	out = binary.BigEndian.AppendUint64(out, uint64(e.first))
	out = binary.BigEndian.AppendUint64(out, uint64(e.last))
	return binary.BigEndian.AppendUint64(out, uint64(e.lastStable))
}

func encodeTxnIndex(entries []abortedEntry) (data []byte) {
	for _, entry := range entries {
		data = entry.append(data)
	}
	return data
}

var errTxnIndexSize = errors.New("its size is no multiple of its entries'")

func decodeTxnIndex(data []byte, base cluster.Offset) ([]abortedEntry, error) {
	if len(data)%txnIndexEntrySize != 0 {
		return nil, errTxnIndexSize
	}
	entries := make([]abortedEntry, 0, len(data)/txnIndexEntrySize)
	for previous := base - 1; len(data) > 0; data = data[txnIndexEntrySize:] {
		if version := binary.BigEndian.Uint16(data); version != txnIndexVersion {
			return nil, fmt.Errorf("an entry's version is %d, not %d", version, txnIndexVersion)
		}
		entry := abortedEntry{
			producerID: int64(binary.BigEndian.Uint64(data[2:])),
			first:      cluster.Offset(binary.BigEndian.Uint64(data[10:])),
			last:       cluster.Offset(binary.BigEndian.Uint64(data[18:])),
			lastStable: cluster.Offset(binary.BigEndian.Uint64(data[26:])),
		}
		if entry.first < 0 || entry.first > entry.last || entry.last <= previous {
			return nil, fmt.Errorf("an entry has offsets %d to %d, but must end after %d", entry.first, entry.last, previous)
		}
		entries, previous = append(entries, entry), entry.last
	}
	return entries, nil
}

// mayBeTxnIndex checks the last two entries in the beginning of a file.
func mayBeTxnIndex(beginning []byte, _ int64) bool {
	end := len(beginning) - len(beginning)%txnIndexEntrySize
	_, err := decodeTxnIndex(beginning[end-2*txnIndexEntrySize:end], 0)
	return err == nil
}

// txnIndexPath returns the path of the segment's .txnindex. Aborted transactions are rare, so the
// file is opened for each use and not kept in the cache.
func (s *segment) txnIndexPath() string {
	file := cachedFile{dir: s.log.dir, base: s.base, suffix: txnIndexSuffix}
	return file.path()
}

func anyHasTxnIndex(segments []*segment) bool {
	return slices.ContainsFunc(segments, func(s *segment) bool { return s.hasTxnIndex.Load() })
}

func (s *segment) appendTxnIndex(entries ...abortedEntry) error {
	file, err := s.files.fs.OpenFile(s.txnIndexPath())
	if err != nil {
		return err
	}
	_, err = file.Write(encodeTxnIndex(entries))
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", s.txnIndexPath(), err)
	}
	s.hasTxnIndex.Store(true)
	return nil
}

func (s *segment) abortedEntries() ([]abortedEntry, error) {
	if !s.hasTxnIndex.Load() {
		return nil, nil
	}
	data, err := vfs.ReadWhile(s.files.fs, s.txnIndexPath(), mayBeTxnIndex)
	if kept := s.aborted.Load(); kept != nil {
		return *kept, nil // the file that was read belongs to the segment that replaced this one
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	entries, err := decodeTxnIndex(data, s.base)
	if err != nil {
		return nil, &CorruptionError{Path: s.txnIndexPath(), Cause: err}
	}
	return entries, nil
}

// readableEntries returns no entries for an index that cannot be decoded: an audit rebuilds it.
func (s *segment) readableEntries() ([]abortedEntry, error) {
	entries, err := s.abortedEntries()
	if errors.Is(err, ErrCorrupt) {
		return nil, nil
	}
	return entries, err
}

// keepTxnIndex keeps the content of the transaction index in memory, for readers that still use the
// segment while its file is deleted or replaced.
func (s *segment) keepTxnIndex() error {
	entries, err := s.readableEntries()
	if s.hasTxnIndex.Load() {
		s.aborted.Store(&entries)
	}
	return err
}

// completeTxnIndex adds the aborted transactions that a replay from an offset has found: after a crash,
// entries may be missing.
//
// Damaged batches may hide the first records of a transaction, or the marker of the one before it. So entries
// that the broker wrote before the repair can begin at a wrong offset, or cover committed records. If the replay
// has seen the whole log, its entries replace all others from that offset on. It has not seen the records
// below remoteEnd.
func (s *segment) completeTxnIndex(remoteEnd, from cluster.Offset, aborted []abortedEntry, whole bool) error {
	stored, err := s.readableEntries()
	if err != nil {
		return err
	}
	entries := slices.DeleteFunc(slices.Clone(stored), func(e abortedEntry) bool { return whole && e.last >= from && min(e.first, e.lastStable) >= remoteEnd })
	for _, entry := range aborted {
		if at := entriesBelow(entries, entry.last); at == len(entries) || entries[at].last != entry.last {
			entries = slices.Insert(entries, at, entry)
		}
	}
	switch {
	case len(entries) < len(stored) || !slices.Equal(entries[:len(stored)], stored):
		return s.writeTxnIndex(entries)
	case len(entries) > len(stored):
		return s.appendTxnIndex(entries[len(stored):]...)
	}
	return nil
}

// truncateTxnIndex drops the transactions that end at or above an offset.
func (s *segment) truncateTxnIndex(offset cluster.Offset) error {
	entries, err := s.readableEntries()
	if count := entriesBelow(entries, offset); count < len(entries) {
		return s.writeTxnIndex(entries[:count])
	}
	return err
}

// writeTxnIndex replaces the content of the transaction index, which is in the order of the markers.
func (s *segment) writeTxnIndex(entries []abortedEntry) error {
	s.edits.Add(1)
	if err := vfs.ReplaceFile(s.files.fs, s.txnIndexPath(), encodeTxnIndex(entries), false); err != nil {
		return err
	}
	s.hasTxnIndex.Store(true)
	return nil
}

func (s *segment) syncTxnIndex() error {
	if !s.hasTxnIndex.Load() {
		return nil
	}
	return syncPath(s.files.fs, s.txnIndexPath())
}

func syncPath(fsys vfs.FS, path string) error {
	file, err := fsys.OpenFile(path)
	if err != nil {
		return err
	}
	err = file.Sync()
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	return err
}

// AbortedTransaction is a transaction that read_committed consumers skip.
type AbortedTransaction struct {
	ProducerID  int64
	FirstOffset cluster.Offset
	LastOffset  cluster.Offset // of its marker
}

// AbortedTransactions lists the aborted transactions that overlap [from, upTo).
func (l *Log) AbortedTransactions(from, upTo cluster.Offset) ([]AbortedTransaction, error) {
	now := l.published.view()
	return l.examiner.abortedIn(now.segments[now.floor(from):], from, upTo, true)
}

// AbortedTransactions lists the aborted transactions that overlap the slice's batches. It uses the
// segments that the log had when the slice was read. Since then, compaction may have removed a
// transaction's records and marker from the log, but not from the slice.
func (s *Slice) AbortedTransactions() ([]AbortedTransaction, error) {
	if len(s.segments) == 0 {
		return s.aborted, nil
	}
	defer nextTurn(s.turns, func() bool {
		return s.examiner.checker.audited.firstMissing(s.first) >= s.next && !anyHasTxnIndex(s.segments)
	}).end()
	return s.examiner.abortedIn(s.segments, s.first, s.next, s.mayWait)
}

func abortedTransactions[S segmentContent](segments []S, from, upTo cluster.Offset) ([]AbortedTransaction, error) {
	var found []AbortedTransaction
	for _, s := range segments {
		entries, err := s.abortedEntries()
		if err != nil {
			return nil, fmt.Errorf("commitlog: aborted transactions: %w", err)
		}
		for _, entry := range entries {
			if entry.last >= from && entry.first < upTo {
				found = append(found, AbortedTransaction{entry.producerID, entry.first, entry.last})
			}
			if entry.stable() >= upTo {
				return found, nil
			}
		}
	}
	return found, nil
}
