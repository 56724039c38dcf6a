package commitlog

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/layout"
	"understudy/internal/streaming/record"
)

// apply changes the files by the plan.
func (l *loader) apply() error {
	aside := newAside(l.location, l.plan.Steps)
	for _, step := range l.plan.Steps {
		var err error
		switch step.Action {
		case layout.Sync:
			err = l.syncAndCheckpoint()
		case layout.List:
			err = unlessFull(l.location.writeList(segmentList{{step.Base, step.Size}}))
		case layout.Tidy:
			err = cmp.Or(l.tidy(), l.createMarkers())
		case layout.Remove:
			err = l.remove(step, aside)
		case layout.Cut:
			err = l.cut(step, aside)
		case layout.Placeholder:
			err = unlessFull(l.addPlaceholder(step))
		case layout.Hole:
			l.segment(step.Base).fullSize.Store(step.Size)
		case layout.Reindex:
			err = l.reindex(step)
		case layout.Recover:
			err = l.recover(step)
		}
		if err != nil {
			return err
		}
	}
	if aside.exists {
		l.log.removed.listAgain()
	}
	if l.plan.IgnoredStart {
		folder := &l.survey.folder
		l.location.dir().Logger.Error("checkpointed start offset ignored: it is beyond everything that was committed", "topic", l.location.tp.Topic,
			"partition", l.location.tp.Partition, "end", l.plan.End, "highWatermark", folder.HighWatermark.Offset, "start", folder.LogStart.Offset)
	}
	return l.prepareLastSegment()
}

func findSegment(segments []*segment, base cluster.Offset) (at int, found bool) {
	return slices.BinarySearchFunc(segments, base, func(s *segment, base cluster.Offset) int { return cmp.Compare(s.base, base) })
}

// segment returns one that the plan keeps, or has not removed yet.
func (l *loader) segment(base cluster.Offset) *segment {
	i, _ := findSegment(l.segments, base)
	return l.segments[i]
}

func (l *loader) syncAndCheckpoint() error {
	at := l.location
	first, found := findSegment(l.segments, l.survey.folder.RecoveryPoint.Offset)
	if !found {
		first = max(first-1, 0)
	}
	if err := cmp.Or(at.syncSegments(l.segments[first:], false), at.files.fs.SyncDir(at.path())); err != nil {
		return err
	}
	at.dir().RecoveryPoints.Set(at.tp, l.plan.RecoveryPoint)
	return unlessFull(at.dir().RecoveryPoints.Write(false))
}

// tidy deletes the files that are not part of the log. Orphans go first: without the deleted segment next to them, they would
// be the traces of a lost one.
func (l *loader) tidy() error {
	at, v := l.location, &l.survey
	names := slices.Clone(v.orphans)
	if note := v.placeholderNote(); note != "" && at.listed != nil {
		names = append(names, note)
	}
	for _, entry := range v.entries {
		switch name := entry.Name(); {
		case name == segmentListName:
		case name == stagedMetadataName:
			kept, err := l.keepStagedTopicID()
			if err != nil {
				return err
			}
			if !kept {
				names = append(names, name)
			}
		case strings.HasSuffix(name, deletedSuffix), strings.HasSuffix(name, ".tmp") && isBrokers(name):
			names = append(names, name)
		}
	}
	for _, name := range names {
		if err := at.files.fs.RemoveAll(at.filePath(name)); err != nil { // unfinishedCopy is a folder
			return err
		}
	}
	if !v.has(segmentListName) || v.list != nil {
		return nil
	}
	at.dir().Logger.Warn("list of segments damaged; making it from the files", "path", at.filePath(segmentListName))
	at.metrics.rebuilt(damagedCheckpoint)
	return at.writeList(at.listed)
}

func (l *loader) createMarkers() error {
	if l.plan.Gaps {
		if err := l.checker.allowGaps(); err != nil {
			return err
		}
	}
	if l.plan.LowerEpochs {
		return l.checker.allowLowerEpochs()
	}
	return nil
}

func (l *loader) remove(step layout.Step, aside *aside) error {
	at := l.location
	i, _ := findSegment(l.segments, step.Base)
	s := l.segments[i]
	l.segments = slices.Delete(l.segments, i, i+1)
	if err := at.unlist([]*segment{s}); err != nil {
		return err
	}
	bytes := s.length()
	folder, err := aside.keep(step, s, l.survey.isLinked(s))
	if err != nil {
		return err
	}
	at.dir().Logger.Warn("removed a segment", "topic", at.tp.Topic, "partition", at.tp.Partition,
		"path", s.log.path(), "bytes", bytes, "cause", step.Rule, "keptIn", folder)
	// A later cut must not reach the disk before the removal.
	return cmp.Or(at.dropSegments([]*segment{s}), at.files.fs.SyncDir(at.path()))
}

func (l *loader) cut(step layout.Step, aside *aside) error {
	at, s := l.location, l.segment(step.Base)
	if step.Rule == layout.Overlap { // it is no hole
		if err := at.unlist([]*segment{s}); err != nil {
			return err
		}
	}
	bytes := s.length() - step.Size
	folder, err := aside.keep(step, s, l.survey.isLinked(s))
	if err != nil {
		return err
	}
	at.dir().Logger.Warn("removed the end of a segment", "topic", at.tp.Topic, "partition", at.tp.Partition, "path", s.log.path(),
		"position", step.Size, "bytes", bytes, "end", step.Offsets.First, "cause", step.Rule, "keptIn", folder)
	return s.shorten(step.Size)
}

// shorten durably cuts the file of a segment that is being loaded. A later step fits its indexes.
func (s *segment) shorten(size int64) error {
	file, err := s.files.acquire(&s.log)
	if err != nil {
		return err
	}
	defer s.files.release(&s.log)
	if err := errors.Join(file.Truncate(size), file.Sync()); err != nil {
		return err
	}
	s.size.Store(size)
	s.integrity.truncate(size)
	return nil
}

func (l *loader) addPlaceholder(step layout.Step) error {
	s := newSegment(l.location, step.Base)
	s.fullSize.Store(step.Size)
	if err := s.createFiles(); err != nil {
		s.markDeleted()
		return err
	}
	i, _ := findSegment(l.segments, step.Base)
	l.segments = slices.Insert(l.segments, i, s)
	return nil
}

func (l *loader) isLast(s *segment) bool { return s == l.segments[len(l.segments)-1] }

func (l *loader) reindex(step layout.Step) error {
	s := l.segment(step.Base)
	l.reindexed = append(l.reindexed, s)
	// The neighbours show whether the leader epoch of a batch is wrong, or that of the checkpoint: see epochsAround.
	l.published.segments = l.segments
	l.published.activeSize = l.segments[len(l.segments)-1].length()
	defer func() { l.published.segments = nil }()
	return l.adoptDamage(s, step.Offsets.Next, l.epochs.forOffset)
}

// adoptDamage finds the damage in a segment that ends at an offset, and rebuilds its indexes from the other batches.
func (l *loader) adoptDamage(s *segment, end cluster.Offset, epochAt func(cluster.Offset) cluster.LeaderEpoch) error {
	found, err := l.checker.scanSegmentWith(s, s.length(), end, epochAt)
	if err != nil {
		return err
	}
	return l.checker.applyScan(s, found)
}

// recover rebuilds a segment's indexes and leader epochs from the batches that the survey has verified. After a crash, those
// files may describe batches that no longer exist: if a truncation had not reached the disk, the old batches are back. The
// producers' state and the transaction index follow when the log is published.
func (l *loader) recover(step layout.Step) error {
	s, flushed := l.segment(step.Base), l.plan.Flushed
	prefix := l.survey.trusted[s.base]
	l.epochs.truncateFromEnd(max(flushed, s.base))
	if err := s.truncateTxnIndex(flushed); err != nil {
		return err
	}
	if i, _ := findSegment(l.survey.segments, s.base); l.survey.folder.Segments[i].Indexed {
		l.log.producers.distrustSnapshots(max(flushed, s.base))
	} else { // its transaction index may have been deleted, too
		l.log.producers.distrustSnapshots(s.base)
	}
	if step.Damaged {
		if err := l.adoptDamage(s, step.Offsets.Next, noEpochKnown); err != nil {
			return err
		}
		_, err := l.replay(s, 0, step.Offsets.First, func(record.Batch, int64, int64) error { return nil })
		return err
	}
	if err := s.cutIndexesTo(prefix); err != nil {
		return err
	}
	interval := l.location.config.Load().IndexIntervalBytes
	verified, err := l.replay(s, prefix.size, step.Offsets.First, func(header record.Batch, position, size int64) error {
		return s.noteBatch(header.LastOffset(), header.MaxTimestamp(), position, size, interval)
	})
	if err != nil {
		return err
	}
	s.integrity.note(verified)
	s.hasFirst = s.hasFirst && prefix.size == 0
	s.index.maxKnown = true
	if verified.next > flushed { // or the next crash would cost these bytes again
		l.log.writer.unflushed += verified.to - verified.from
	}
	return unlessFull(s.flushIndexes(!l.isLast(s)))
}

// replay notes the leader epochs of the batches from a position on, and calls visit for each. An epoch begins where the batch
// before it ends, if that is known: for the first batch of the segment, at previousEnd.
func (l *loader) replay(s *segment, from int64, previousEnd cluster.Offset, visit func(header record.Batch, position, size int64) error) (batchRange, error) {
	seen := batchRange{from: from, to: from, first: cluster.NoOffset, next: previousEnd}
	if s.length() == 0 {
		return seen, nil
	}
	err := walk(s, from, s.length(), func(header record.Batch, position, size int64, _ io.ReaderAt) error {
		epochStart := seen.next
		if position > seen.to || (position == from && from > 0) {
			epochStart = header.BaseOffset()
		}
		if header.LeaderEpoch() != l.epochs.forOffset(header.BaseOffset()) {
			l.epochs.assign(header.LeaderEpoch(), epochStart)
		}
		if seen.first < 0 {
			seen.first = header.BaseOffset()
		}
		seen.to = position + size
		seen.next = header.NextOffset()
		return visit(header, position, size)
	})
	return seen, err
}

// cutIndexesTo leaves the entries for a trusted prefix, and takes the largest timestamp from them.
func (s *segment) cutIndexesTo(prefix trustedPrefix) error {
	s.sinceEntry = 0
	s.hasFirst = false
	times := 0
	if prefix.size > 0 {
		var err error
		times, _, err = s.index.times.validPrefix(s.files, func(data []byte) int { return validTimeEntries(data, s.base, prefix.offset) })
		if err != nil {
			return err
		}
	}
	s.index.Lock()
	defer s.index.Unlock()
	if err := errors.Join(s.index.offsets.truncate(s.files, prefix.entries), s.index.times.truncate(s.files, times)); err != nil {
		return err
	}
	return s.loadMaxLocked()
}

// prepareLastSegment gives a log without segments its first one. A bare log stays bare.
func (l *loader) prepareLastSegment() error {
	if n := len(l.segments); n > 0 {
		last := l.segments[n-1]
		last.index.maxKnown = last.index.maxKnown || last.length() == 0
		return nil
	}
	l.epochs.clear()
	l.survey.epochsKnown = true
	if l.location.bare.Load() {
		l.segments = []*segment{bareSegment(l.location)}
		return nil
	}
	l.segments = []*segment{newSegment(l.location, l.plan.End)}
	return l.segments[0].createFiles()
}
