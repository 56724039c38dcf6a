package commitlog

import (
	"bytes"
	"cmp"
	"fmt"
	"io"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// Sealed is a closed segment with checked batches, and the files that a copy elsewhere needs.
type Sealed struct {
	First, Next    cluster.Offset
	MaxTimestampMs int64
	Epochs         []cluster.EpochStart // of its records, from the log start on
	Batches        *io.SectionReader    // valid until Close

	OffsetIndex, TimeIndex, TxnIndex []byte // TxnIndex is nil without aborted transactions
	Snapshot, EpochCheckpoint        []byte // as of Next

	segment *segment
	edits   uint64
	file    batchFile
}

// Pace wraps a file, to slow down its reader.
type Pace func(io.ReaderAt) io.ReaderAt

// Backlog counts the segments from an offset on that Seal would return.
func (l *Log) Backlog(from cluster.Offset) (segments int, size int64) {
	now, stable := l.published.view(), l.LastStableOffset()
	for i := now.floor(from); i < len(now.segments)-1 && now.endOf(i) <= stable; i++ {
		segments, size = segments+1, size+now.limit(i)
	}
	return segments, size
}

// Seal reads and checks the segment that holds an offset. It returns nil if that one is active, or has records that are not
// committed, or whose transaction is open.
func (l *Log) Seal(offset cluster.Offset, pace Pace) (sealed *Sealed, err error) {
	err = l.examiner.retryAfterScan(func() (err error) {
		now := l.published.view()
		if i := now.floor(offset); i < len(now.segments)-1 && now.endOf(i) <= l.LastStableOffset() {
			sealed, err = l.seal(now, i, pace)
		}
		return cmp.Or(err, l.Failed())
	})
	if err != nil || sealed == nil {
		return nil, err
	}
	if sealed.file, err = sealed.segment.open(); err != nil {
		return nil, err
	}
	sealed.Batches = io.NewSectionReader(pace(sealed.file), 0, sealed.segment.length())
	if sealed.Batches.Size() == 0 { // compaction has emptied it, and stores take no empty segment
		batch := record.Placeholder(sealed.Next-1, l.EpochForOffset(sealed.Next-1))
		sealed.Batches = io.NewSectionReader(bytes.NewReader(batch), 0, int64(len(batch)))
	}
	return sealed, nil
}

func (l *Log) seal(now view, i int, pace Pace) (*Sealed, error) {
	s, next := now.segments[i], now.endOf(i)
	if err := l.awaitsRepair(s, next); err != nil {
		return nil, err
	}
	if _, err := l.examiner.auditAll(s.base, next); err != nil {
		return nil, err
	}
	sealed := &Sealed{First: s.base, Next: next, segment: s, edits: s.edits.Load()}
	if err := cmp.Or(l.checker.checkEnd(now, i), l.checker.verifyPaced(s, batchRange{0, now.limit(i), -1, -1}, next, pace)); err != nil {
		return nil, err
	}
	epochs := epochCache{entries: l.epochs.list()}
	epochs.truncateFromEnd(next)
	sealed.EpochCheckpoint = encodeEpochs(epochs.entries)
	epochs.truncateFromStart(s.base)
	if sealed.Epochs = epochStarts(epochs.entries); len(sealed.Epochs) == 0 {
		return nil, fmt.Errorf("commitlog: %s has no leader epochs; delete the records before offset %d", s.log.path(), next)
	}
	l.maintenance.Lock()
	snapshot, err := l.snapshotAt(next)
	truncations := l.writer.truncations
	l.maintenance.Unlock()
	sealed.Snapshot = snapshot
	return sealed, cmp.Or(err, sealed.readTime(truncations), sealed.readIndexes())
}

// awaitsRepair returns an error for a damaged segment, which ends before next.
func (l *Log) awaitsRepair(s *segment, next cluster.Offset) error {
	if damages := s.integrity.damages(); len(damages) > 0 {
		return fmt.Errorf("%w; if no replica has a copy, delete the records before offset %d", l.location.damageError(damages[0]), next)
	}
	return nil
}

// readTime finds the time from which retention counts. Only headers that this process has seen are believed.
func (c *Sealed) readTime(truncations uint64) (err error) {
	s := c.segment
	if c.MaxTimestampMs, err = s.largestTimestamp(); err == nil && s.inherited {
		var largest int64
		largest, err = s.largestOfRecords(s.length(), truncations)
		c.MaxTimestampMs = max(c.MaxTimestampMs, largest)
	}
	if err == nil && c.MaxTimestampMs < 0 {
		c.MaxTimestampMs, err = s.writtenMs()
	}
	return err
}

func (c *Sealed) readIndexes() error {
	s := c.segment
	aborted, err := s.abortedEntries()
	c.TxnIndex = encodeTxnIndex(aborted)
	s.index.RLock()
	defer s.index.RUnlock()
	offsets, times := &s.index.offsets, &s.index.times
	c.OffsetIndex, c.TimeIndex = make([]byte, offsets.count()*offsets.width), make([]byte, times.count()*times.width)
	return cmp.Or(err, offsets.read(s.files, c.OffsetIndex, 0), times.read(s.files, c.TimeIndex, 0))
}

// Changed reports whether the segment has been truncated or repaired since it was checked.
func (c *Sealed) Changed() bool { return c.segment.edits.Load() != c.edits }

// Close releases the file.
func (c *Sealed) Close() { c.file.release() }

// snapshotAt returns the producer snapshot at the base of a segment. If a recovery has removed it, it is made again
// from an earlier one. The caller holds maintenance.
func (l *Log) snapshotAt(base cluster.Offset) ([]byte, error) {
	at, now := l.location, l.published.view()
	if now.segments[now.floor(base)].base != base {
		return nil, errSegmentDeleted
	}
	var table producers.Table
	first := 0
	for i := now.floor(base); i >= 0; i-- {
		data, err := at.readSnapshot(now.segments[i].base)
		if err != nil || table.Restore(data, at.nowMs()) != nil {
			continue
		}
		if now.segments[i].base == base {
			return data, nil
		}
		first = i
		break
	}
	for i, s := range now.segments[first:now.floor(base)] {
		if below := l.copiedBelow.Load(); s.fullSize.Load() > 0 && below != nil && now.endOf(first+i) <= *below {
			table.Clear() // no repair need come, and the hole may have ended any transaction
			continue
		}
		if err := l.awaitsRepair(s, now.endOf(first+i)); err != nil { // the damage may hide a marker
			return nil, err
		}
		err := walk(s, 0, s.length(), func(header record.Batch, position, size int64, file io.ReaderAt) error {
			marker, err := markerAt(header, position, size, file)
			if err == nil && header.ProducerID() >= 0 {
				table.Update(header, marker, at.nowMs())
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	data := table.Snapshot()
	if err := vfs.WriteFile(at.files.fs, at.filePath(offsetName(base, snapshotSuffix)), data, true); err != nil {
		return nil, at.failUnlessFull(err)
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	l.producers.addSnapshot(base)
	return data, nil
}
