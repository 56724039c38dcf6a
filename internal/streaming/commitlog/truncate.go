package commitlog

import (
	"errors"
	"fmt"
	"slices"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TruncateTo removes everything at and above an offset. If the offset is within a batch, it removes
// the whole batch. If the log ends below the offset, it only trims the epoch cache, which is
// necessary (see UnifiedLog.truncateTo).
func (l *Log) TruncateTo(offset cluster.Offset) error {
	if err := l.Failed(); err != nil {
		return err
	}
	if offset < 0 {
		return fmt.Errorf("commitlog: truncate %s to negative offset %d: %w", l.location.tp, offset, kerr.OffsetOutOfRange)
	}
	if err := l.OwnReader().confirmEpochAt(offset); err != nil { // the epoch before it becomes the last one
		return err
	}
	return l.examiner.retryAfterScan(func() error { return l.truncateTo(offset) })
}

func (l *Log) truncateTo(offset cluster.Offset) error {
	if l.truncateEpochsOnly(offset) {
		return nil
	}
	l.maintenance.Lock() // a flush in progress must not move the recovery point above the cut
	defer l.maintenance.Unlock()
	if l.truncateEpochsOnly(offset) {
		return nil
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	from := l.published.end
	if offset >= from {
		return nil
	}
	offset = l.writer.cutBeforeDamage(offset)
	if offset < l.published.segments[0].base {
		offset = min(offset, l.published.logStart) // no snapshot has the producers between the two starts
		return l.writer.restart(offset, offset)
	}
	if err := l.writer.truncate(offset); err != nil {
		return err
	}
	l.location.dir().Logger.Info("log truncated", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "from", from, "to", l.published.end)
	return nil
}

// cutBeforeDamage returns the offset to truncate to. If an epoch begins right after damaged
// batches, they may belong to it: the epoch cache was rebuilt without them. They could then differ
// from the leader's batches, so the cut moves to before the damage.
func (w *writer) cutBeforeDamage(offset cluster.Offset) cluster.Offset {
	for _, d := range w.published.damages() {
		if d.Next == offset && w.epochs.forOffset(offset) != w.epochs.forOffset(offset-1) {
			return d.First
		}
	}
	return offset
}

// truncateEpochsOnly serves a truncation at or above the end, without waiting for a flush.
func (l *Log) truncateEpochsOnly(offset cluster.Offset) bool {
	l.writer.Lock()
	defer l.writer.Unlock()
	if offset < l.published.end {
		return false
	}
	if l.epochs.truncateFromEnd(l.published.end) {
		l.location.background(taskFiles)
	}
	return true
}

func (w *writer) truncate(offset cluster.Offset) error {
	keep := view{segments: w.published.segments}.floor(offset) + 1
	active := w.published.segments[keep-1]
	size, end, err := w.findCut(active, keep == len(w.published.segments), offset)
	if err != nil {
		return w.location.readError(err)
	}
	onDisk := end < max(w.recoveryPoint, w.inheritedEnd, w.movedEnd, w.synced.end())
	if err := w.lowerRecoveryPoint(end); err != nil {
		return w.location.fail(err)
	}
	if err := w.location.unlist(w.published.segments[keep-1:]); err != nil {
		return w.location.fail(err)
	}
	dropped := w.published.segments[keep:]
	w.published.Lock()
	p := w.published
	p.segments = slices.Clone(p.segments[:keep])
	p.activeSize, p.end = size, end
	p.start, p.logStart = min(p.start, end), min(p.logStart, end)
	w.published.setHighWatermarkLocked(min(p.highWatermark, end))
	p.Unlock()
	w.published.hints.clear()
	w.tailIsComplete()
	w.truncations++
	w.dirty, w.inheritedEnd = true, min(w.inheritedEnd, end)
	w.synced.lower(end)
	w.cutTo = end

	if err := w.location.dropSegments(dropped); err != nil {
		return w.location.fail(err)
	}
	if err := active.cut(size, end); err != nil {
		return w.location.fail(err)
	}
	// A power loss must not bring flushed batches back: the checkpoints of the start and the high watermark may
	// have passed them by then. The usual truncation after a failover removes only recent ones, and does not wait.
	if onDisk {
		if err := errors.Join(w.location.syncSegments([]*segment{active}, false), w.location.files.fs.SyncDir(w.location.path())); err != nil {
			return w.location.fail(err)
		}
	}
	// If a power loss undoes the truncation, recovery must not find the epochs of the old batches in
	// the checkpoint: it would take them for right (see layout.Decide).
	if w.epochs.truncateFromEnd(end) {
		if err := w.checker.writeEpochs(true); err != nil {
			return w.location.fail(err)
		}
	}
	if err := w.reloadProducers(end); err != nil {
		return w.location.fail(err)
	}
	return nil
}

// findCut returns the size to which a segment must be cut so that no remaining batch reaches
// offset. The log then ends after the last remaining batch. If offsets are missing, that end is
// lower than offset: a restart could not find any other end.
func (w *writer) findCut(s *segment, active bool, offset cluster.Offset) (size int64, end cluster.Offset, err error) {
	limit := s.size.Load()
	if active {
		limit = w.published.activeSize
	}
	entry, err := s.lookupOffset(offset)
	if err != nil {
		return 0, 0, err
	}
	err = scan(s, limit, func(scanner *headerScanner) error {
		batch, _, err := scanner.find(min(entry.position, limit), func(header record.Batch) bool { return header.LastOffset() >= offset })
		size = batch.position
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	for _, d := range s.integrity.damages() { // a cut within a damage removes all of it
		if d.First <= offset && offset < d.Next {
			size = d.From
		}
	}
	end, err = s.endAt(size)
	return size, max(end, min(offset, w.published.start)), err
}

// endAt returns the offset at which the first size bytes of a segment end.
func (s *segment) endAt(size int64) (end cluster.Offset, err error) {
	end = s.base
	if size == 0 {
		return end, nil
	}
	entry, err := s.lookupPosition(size - 1)
	if err != nil {
		return 0, err
	}
	err = scan(s, size, func(scanner *headerScanner) error {
		_, _, err := scanner.find(entry.position, func(header record.Batch) bool {
			end = header.NextOffset()
			return false
		})
		return err
	})
	for _, d := range s.integrity.damages() {
		if d.To <= size && d.From < d.To { // see checkEnd
			end = max(end, d.Next)
		}
	}
	return end, err
}

func (s *segment) cut(size int64, end cluster.Offset) error {
	s.edits.Add(1)
	file, err := s.files.acquire(&s.log)
	if err != nil {
		return err
	}
	err = file.Truncate(size)
	s.files.release(&s.log)
	if err != nil {
		return fmt.Errorf("truncate %s: %w", s.log.path(), err)
	}
	s.size.Store(size)
	s.fullSize.Store(0)
	s.writtenBack.Store(0)
	s.integrity.truncate(size)
	s.dataSynced = false
	s.hasFirst = s.hasFirst && size > 0
	if err := s.truncateIndexes(end); err != nil {
		return err
	}
	if err := s.truncateTxnIndex(end); err != nil {
		return err
	}
	return s.resumeIndexes(size)
}

// resumeIndexes restores the values that the index files lack for the batches after their last
// entry: the number of bytes, and the largest timestamp.
func (s *segment) resumeIndexes(size int64) error {
	entry, err := s.lookupPosition(size)
	if err != nil {
		return err
	}
	s.sinceEntry = size - entry.position
	return scan(s, size, func(scanner *headerScanner) error {
		_, _, err := scanner.find(entry.position, func(header record.Batch) bool {
			s.index.Lock()
			if timestamp := header.MaxTimestamp(); timestamp > s.index.maxTimestamp {
				s.index.maxTimestamp, s.index.maxOffset = timestamp, header.LastOffset()
			}
			s.index.maxKnown = true
			s.index.Unlock()
			return false
		})
		return err
	})
}

// lowerRecoveryPoint writes the checkpoints before data below the recovery point is replaced:
// after a crash it must be recovered, and compacted, again.
func (w *writer) lowerRecoveryPoint(offset cluster.Offset) error {
	if offset >= w.recoveryPoint {
		return nil
	}
	w.recoveryPoint = offset
	w.location.dir().RecoveryPoints.Set(w.location.tp, offset)
	w.location.dir().CleanedOffsets.Lower(w.location.tp, offset)
	return errors.Join(w.location.dir().RecoveryPoints.Write(true), w.location.dir().CleanedOffsets.Write(false))
}

// TruncateFullyAndStartAt removes everything and continues at an offset.
func (l *Log) TruncateFullyAndStartAt(offset cluster.Offset) error {
	if err := l.Failed(); err != nil {
		return err
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.writer.Lock()
	defer l.writer.Unlock()
	return l.writer.restart(offset, offset)
}

// restart replaces all segments by an empty one at base. The log starts and ends at start, which is
// above base if the next batch began before it. The caller also holds maintenance.
func (w *writer) restart(base, start cluster.Offset) error {
	w.endBare()
	if err := w.lowerRecoveryPoint(min(base, w.published.segments[0].base)); err != nil {
		return w.location.fail(err)
	}
	if err := w.announceStart(start); err != nil {
		return w.location.fail(err)
	}
	if err := w.replaceSegments(base, start, start); err != nil {
		return err
	}
	w.recoverFrom(base)
	w.noteStart()
	w.epochs.clear()
	if start == base { // otherwise the log was empty, and keeps its start
		w.epochs.cutHistory(0)
	}
	w.producers.trimSnapshots(func(cluster.Offset) bool { return true })
	w.producers.table, w.producers.hidden = producers.Table{}, nil
	w.checker.audited.reset(base)
	w.location.background(taskFiles)
	w.location.dir().Logger.Info("log restarted", "topic", w.location.tp.Topic, "partition", w.location.tp.Partition, "at", base, "start", start)
	return nil
}

// replaceSegments puts an empty segment in the place of all others.
func (w *writer) replaceSegments(base, start, logStart cluster.Offset) error {
	old := w.published.segments
	// The old files are removed first: one of them may have the name of the new one.
	if err := w.location.dropSegments(old); err != nil {
		return w.location.fail(err)
	}
	fresh := newSegment(w.location, base)
	fresh.createdMs = w.location.nowMs()
	if err := fresh.createFiles(); err != nil {
		return w.location.fail(err)
	}
	p := w.published
	p.Lock()
	p.segments, p.activeSize = []*segment{fresh}, 0
	p.logStart, p.start, p.end = logStart, start, start
	w.published.setHighWatermarkLocked(start)
	p.hasUnstable = false
	p.Unlock()
	w.published.hints.clear()
	w.tailIsComplete()
	w.truncations++
	w.dirty, w.inheritedEnd = true, 0
	w.synced.lower(base)
	return nil
}

func (w *writer) recoverFrom(offset cluster.Offset) {
	w.recoveryPoint = offset
	w.location.dir().RecoveryPoints.Set(w.location.tp, offset)
}

// AdvanceStart raises the log start offset, for DeleteRecords or a leader's higher one. The next
// retention run removes the segments below it. A start that is not higher is ignored. A start above
// the end is OFFSET_OUT_OF_RANGE. The caller refuses one above the high watermark. A crash
// undoes the change until SaveStarts has returned.
func (l *Log) AdvanceStart(offset cluster.Offset) error {
	if err := l.Failed(); err != nil {
		return err
	}
	l.writer.Lock()
	defer l.writer.Unlock()
	p := l.published
	if offset > p.end {
		return fmt.Errorf("commitlog: start of %s cannot move to %d, above the end %d: %w", l.location.tp, offset, p.end, kerr.OffsetOutOfRange)
	}
	if offset <= p.logStart {
		return nil
	}
	passesDamage := slices.ContainsFunc(p.damages(), func(d Damage) bool { return d.First < offset })
	p.Lock()
	p.start, p.logStart = max(p.start, offset), offset
	l.published.setHighWatermarkLocked(max(p.highWatermark, offset))
	p.Unlock()
	if l.epochs.truncateFromStart(offset) {
		l.location.background(taskFiles)
	}
	l.location.dir().StartOffsets.Set(l.location.tp, offset)
	if committed, _ := l.location.dir().HighWatermarks.Get(l.location.tp); committed < offset {
		l.checkpointHighWatermark(offset) // see layout/start.go
	}
	l.writer.unsavedStart.Store(int64(offset))
	if passesDamage { // it is not repaired, so a kill must not move the start back: no replica may have a copy then
		if err := l.location.dir().StartOffsets.Write(false); err != nil {
			return l.location.fail(err)
		}
	}
	return nil
}

// StartUnsaved reports whether SaveStarts has something to write for this log.
func (l *Log) StartUnsaved() bool { return l.writer.unsavedStart.Load() > 0 }

// SaveStarts makes the starts of AdvanceStart durable, with one write for each directory. It returns an error for each
// log. A full disk is no error, because deleting records is the way to make room: the next periodic checkpoint has the start.
func SaveStarts(logs ...*Log) []error {
	starts, errs := make([]int64, len(logs)), make([]error, len(logs))
	for i, l := range logs { // before any write, so that the write has them
		starts[i] = l.writer.unsavedStart.Load()
	}
	written := map[*logdir.Directory]error{}
	for i, l := range logs {
		if errs[i] = l.Failed(); errs[i] != nil || starts[i] == 0 {
			continue
		}
		d := l.location.dir()
		err, tried := written[d]
		if !tried {
			if err = errors.Join(d.HighWatermarks.Write(false), d.StartOffsets.Write(false)); vfs.IsFull(err) {
				_, err = d.NoteFull(err), nil
			}
			written[d] = err
		}
		if err != nil {
			errs[i] = l.location.fail(err)
			continue
		}
		l.writer.unsavedStart.CompareAndSwap(starts[i], 0)
	}
	return errs
}

// reloadProducers rebuilds the producers' state for the log's new end.
func (w *writer) reloadProducers(end cluster.Offset) error {
	w.producers.trimSnapshots(func(offset cluster.Offset) bool { return offset > end })
	if err := w.producers.load(end); err != nil {
		return err
	}
	w.publishUnstable()
	return nil
}
