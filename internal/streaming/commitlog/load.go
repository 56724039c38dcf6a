package commitlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/record"
)

// loader loads a log from its files. The log is not in use yet, so the loader takes no locks.
type loader struct {
	log *Log
	// The parts of the log that the loader uses most.
	location  *location
	published *segmentSet
	epochs    *epochCache
	checker   *checker

	tiered       func(topic string) bool // Config.Tiered
	knownEnds    knownEnds               // of its directory
	found        []fs.DirEntry           // the folder before anything was changed
	checkpointed []epochEntry            // as the epoch checkpoint was found
	gapsBelow    cluster.Offset          // see gapsAllowedBelow
	reindexed    []*segment              // these got new offset and time indexes, and no replay
}

func (m *Manager) newLoader(l *Log) *loader {
	return &loader{log: l, tiered: m.config.Tiered, location: l.location, published: l.published, epochs: &l.epochs, checker: l.checker}
}

// create begins a bare log. If the partition's directory has files after all, it loads them.
func (l *loader) create() error {
	entries, err := l.location.files.fs.List(l.location.path())
	if err != nil {
		return err
	}
	if len(entries) > 0 {
		return l.load(false, 0, 0, 0)
	}
	l.log.removed.load(entries)
	first := bareSegment(l.location)
	first.createdMs = l.location.nowMs()
	l.published.segments = []*segment{first}
	l.published.setHighWatermarkLocked(0)
	l.checker.audited.reset(0)
	l.checker.confirmedEpochs.reset(0)
	l.log.writer.publishUnstable()
	return nil
}

// load reads the partition's directory and recovers the log, as Kafka's LogLoader does.
func (l *loader) load(clean bool, recoveryPoint, start, highWatermark cluster.Offset) error {
	segments, cleaned, err := l.findFiles(max(recoveryPoint, start))
	if err != nil {
		return err
	}
	// Compacted segments were synced, although Apache's recovery point may not say so yet.
	recoveryPoint = max(recoveryPoint, cleaned)
	epochsKnown := l.loadEpochs()
	if err := l.convertOldFormats(segments, start); err != nil {
		return err
	}
	segments, end, err := l.recoverSegments(segments, clean, recoveryPoint)
	if err != nil {
		return err
	}
	if segments, start, err = l.reachStart(segments, start, end, highWatermark); err != nil {
		return err
	}
	if segments, recoveryPoint, err = l.addPlaceholders(segments, clean, start, recoveryPoint); err != nil {
		return err
	}
	if len(segments) == 0 {
		fresh, err := l.firstSegment(start)
		if err != nil {
			return err
		}
		segments, end, epochsKnown = []*segment{fresh}, fresh.base, true
		l.epochs.clear()
	}
	committed := highWatermark
	if !clean && highWatermark == recreated { // the first record may have come after the checkpoint
		committed = 0
	}
	l.publish(segments, start, end, committed)
	if err := l.findHoles(); err != nil {
		return err
	}
	if err := l.fitCheckpoints(); err != nil {
		return err
	}
	if err := l.fitEpochs(epochsKnown); err != nil {
		return err
	}
	l.loadTopicID()
	if err := l.useSpareSnapshot(); err != nil {
		return err
	}
	if err := l.log.producers.load(end); err != nil {
		return err
	}
	l.prepareWriter(clean, recoveryPoint, highWatermark)
	if err := l.fitList(); err != nil {
		return err
	}
	if l.log.HasRemote() && !l.log.writer.remote.exists.Load() { // from Apache's broker
		if err := unlessFull(l.log.pinStart()); err != nil {
			return err
		}
	}
	if err := l.fitTxnIndexes(); err != nil {
		return err
	}
	return l.closeDamagedEnd()
}

// closeDamagedEnd rolls if the last segment ends with a damage, which may be shorter or longer than its batches were. No copy
// would then fit in front of later batches, but a closed segment can be replaced: see Repairer.Shortened.
func (l *loader) closeDamagedEnd() error {
	active := l.published.active()
	if !slices.ContainsFunc(active.integrity.damages(), func(d Damage) bool { return d.To == active.length() }) {
		return nil
	}
	if _, err := l.log.writer.roll(l.published.end, l.location.nowMs()); !errors.Is(err, logdir.ErrFull) {
		return err
	}
	return nil
}

// firstSegment returns the segment for a log without any. A bare log stays bare.
func (l *loader) firstSegment(start cluster.Offset) (*segment, error) {
	if l.location.bare.Load() {
		return bareSegment(l.location), nil
	}
	fresh := newSegment(l.location, max(start, 0))
	return fresh, fresh.createFiles()
}

// findFiles finishes interrupted replacements, and lists the segments. cleaned is the offset below
// which the log was compacted. reached is an offset that the log is known to have had.
func (l *loader) findFiles(reached cluster.Offset) (segments []*segment, cleaned cluster.Offset, err error) {
	entries, err := l.location.files.fs.List(l.location.path())
	if err != nil {
		return nil, 0, err
	}
	l.found = slices.Clone(entries)
	l.location.bare.Store(reached <= 0 && isBare(entries))
	if err := l.loadList(); err != nil {
		return nil, 0, err
	}
	replaced, changed, err := l.finishSwaps(entries)
	if err == nil && changed {
		entries, err = l.location.files.fs.List(l.location.path())
	}
	if err != nil {
		return nil, 0, err
	}
	if entries, err = l.location.removeMoveMarks(entries); err != nil {
		return nil, 0, err
	}
	l.log.removed.load(entries)
	l.log.joining.load(entries, joiningName)
	l.log.writer.remote.load(entries, remoteRecordsName)
	l.checker.gaps.load(entries, offsetGapsName)
	l.checker.lowerEpochs.load(entries, lowerEpochsName)
	if segments, err = l.findSegments(entries); err != nil {
		return nil, 0, err
	}
	for _, s := range segments {
		s.replaced = slices.Contains(replaced, s.base)
	}
	cleaned, compacted := l.location.dir().CleanedOffsets.Get(l.location.tp)
	if compacted || len(replaced) > 0 {
		err = l.checker.allowGaps()
	}
	return segments, cleaned, err
}

// reachStart resolves a checkpointed start offset above the log's end: it ignores the offset, or drops
// the segments. It returns the segments and the start that remain.
func (l *loader) reachStart(segments []*segment, start, end, highWatermark cluster.Offset) ([]*segment, cluster.Offset, error) {
	tp, logger := l.location.tp, l.location.dir().Logger
	if end < start && start > highWatermark && len(segments) > 0 {
		// Records are deleted only after they were committed.
		logger.Error("checkpointed start offset ignored: it is beyond everything that was committed", "topic", tp.Topic,
			"partition", tp.Partition, "end", end, "highWatermark", highWatermark, "start", start)
		start = segments[0].base
	}
	if len(segments) > 0 && end < start {
		logger.Warn("log ends before its start offset; restarting it there", "topic", tp.Topic, "partition", tp.Partition, "end", end, "start", start)
		l.published.segments = segments
		return nil, start, l.location.dropSegments(segments)
	}
	return segments, start, nil
}

func (l *loader) publish(segments []*segment, start, end, highWatermark cluster.Offset) {
	active := segments[len(segments)-1]
	active.createdMs = l.location.nowMs()
	p := l.published
	p.segments, p.activeSize, p.end = segments, active.size.Load(), end
	p.start = max(start, segments[0].base)
	if p.logStart = p.start; l.mayHaveRemote() {
		l.findLogStart()
	}
	p.setHighWatermarkLocked(min(max(highWatermark, p.start), p.end))
}

// fitEpochs makes the epoch cache agree with the published batches.
func (l *loader) fitEpochs(known bool) error {
	if !known {
		if err := l.checker.rebuildEpochs(); err != nil {
			return err
		}
	}
	l.loadHistory()
	l.epochs.truncateFromEnd(l.published.end)
	l.epochs.truncateFromStart(l.published.logStart)
	from := l.published.highWatermark - 1 // elections and the usual truncations depend on these
	if l.mayHaveRemote() {                // all epochs decide which copies belong to the log
		from = l.published.start
	}
	from = max(from, 0)
	confirmed := l.checker.confirmedEpochs.firstMissing(from) > l.published.end // see recognizes
	l.checker.confirmedEpochs.reset(from)
	if confirmed {
		return nil
	}
	return l.checker.checkEpochs(from)
}

// fitTxnIndexes audits the transaction indexes that are visibly wrong, or may have been deleted with
// the other indexes. Other audits can wait for a reader. These cannot: Apache's broker would rebuild
// such a segment's indexes, and finds no reason to do so once this start has written the others.
func (l *loader) fitTxnIndexes() error {
	now := l.published.view()
	audited := now.segments[0].base
	for i, s := range now.segments {
		if now.endOf(i) < l.log.writer.recoveryPoint && len(l.reindexed) == 0 {
			continue // nothing has changed here
		}
		entries, err := s.abortedEntries()
		beyond := entriesBelow(entries, now.endOf(i)) < len(entries)
		if !beyond && !errors.Is(err, ErrCorrupt) && !slices.Contains(l.reindexed, s) {
			continue
		}
		if err := s.truncateTxnIndex(now.endOf(i)); err != nil {
			return err
		}
		// The records of its first transactions can be in the segment before it.
		if audited, err = l.log.examiner.auditAll(max(audited, now.segments[max(i-1, 0)].base), now.endOf(i)); err != nil {
			return err
		}
	}
	return nil
}

// prepareWriter tells the writer how much of the published log is known to be durable.
func (l *loader) prepareWriter(clean bool, recoveryPoint, highWatermark cluster.Offset) {
	w, segments, end := &l.log.writer, l.published.segments, l.published.end
	w.publishUnstable()
	w.inheritedEnd = end
	w.cleanStop = clean
	w.startHighWatermark.Store(int64(highWatermark))
	w.recoveryPoint = min(recoveryPoint, end)
	w.dirty = !clean && end > segments[0].base
	if clean {
		w.recoveryPoint, w.namesSynced = end, true
	}
	for i, s := range segments[:len(segments)-1] {
		unwritten := len(s.index.offsets.tail)+len(s.index.times.tail) > 0 // the disk is full
		s.dataSynced = !unwritten && (clean || segments[i+1].base < w.recoveryPoint)
	}
	w.synced.offset, w.proven = w.recoveryPoint, w.recoveryPoint
	if end > w.recoveryPoint { // after a kill, they may only be in the page cache
		l.location.appended(0, 0)
	}
}

// finishSwaps completes or undoes a replacement of segments, by this broker or by Apache's: files
// that end with .cleaned are unfinished, those with .swap are complete. See Replacement. It returns
// the bases of segments that were replaced shortly before by Apache's broker: the old files still
// exist as .deleted. After a truncation by that broker there can be such files, too.
// changed reports whether the directory's entries are different now.
func (l *loader) finishSwaps(entries []fs.DirEntry) (replaced []cluster.Offset, changed bool, err error) {
	unfinished := cluster.Offset(-1)
	var swaps, remove []string
	for _, entry := range entries {
		name := entry.Name()
		if base, ok := parseOffsetName(name, logSuffix+deletedSuffix); ok {
			replaced = append(replaced, base)
		}
		switch {
		case name == segmentListName:
		case name == stagedMetadataName:
			if kept, err := l.keepStagedTopicID(); err != nil {
				return nil, false, err
			} else if !kept {
				remove = append(remove, name)
			}
		case strings.HasSuffix(name, deletedSuffix), strings.HasSuffix(name, ".tmp"):
			remove = append(remove, name)
		case strings.HasSuffix(name, cleanedSuffix):
			remove = append(remove, name)
			if base, ok := leadingOffset(name); ok && (unfinished < 0 || base < unfinished) {
				unfinished = base
			}
		case strings.HasSuffix(name, swapSuffix):
			swaps = append(swaps, name)
		}
	}
	swaps = slices.DeleteFunc(swaps, func(name string) bool {
		base, ok := leadingOffset(name)
		drop := !ok || unfinished >= 0 && base >= unfinished
		if drop {
			remove = append(remove, name)
		}
		return drop
	})
	for _, name := range remove {
		if err := l.location.files.fs.RemoveAll(l.location.filePath(name)); err != nil { // unfinishedCopy is a folder
			return nil, false, err
		}
	}
	if len(swaps) == 0 {
		return replaced, len(remove) > 0, nil
	}
	for _, name := range swaps {
		if base, ok := parseOffsetName(name, logSuffix+swapSuffix); ok {
			replaced = append(replaced, base)
		}
	}
	return replaced, true, l.applySwaps(entries, swaps)
}

func leadingOffset(name string) (cluster.Offset, bool) {
	digits, _, _ := strings.Cut(name, ".")
	return parseOffsetName(digits, "")
}

func (l *loader) applySwaps(entries []fs.DirEntry, swaps []string) error {
	from, to := cluster.Offset(-1), cluster.Offset(-1)
	for _, name := range swaps {
		base, ok := parseOffsetName(name, logSuffix+swapSuffix)
		if !ok {
			continue
		}
		next, err := l.endOfSwap(name, base)
		if err != nil {
			return err
		}
		if from < 0 || base < from {
			from = base
		}
		to = max(to, next, base+1) // also if no batch is left
	}
	for _, entry := range entries {
		name := entry.Name()
		base, ok := leadingOffset(name)
		suffix := strings.TrimPrefix(name, offsetName(base, ""))
		if ok && base >= from && base < to && slices.Contains(segmentSuffixes, suffix) {
			if err := l.location.files.fs.Remove(l.location.filePath(name)); err != nil {
				return err
			}
		}
	}
	for i, name := range swaps {
		swaps[i] = strings.TrimSuffix(name, swapSuffix)
	}
	if err := l.location.nameSwapped(swaps); err != nil {
		return err
	}
	l.location.dir().Logger.Info("completed an interrupted replacement of segments", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "from", from, "to", to)
	return l.location.files.fs.SyncDir(l.location.path())
}

func (l *loader) endOfSwap(name string, base cluster.Offset) (cluster.Offset, error) {
	path := l.location.filePath(name)
	info, err := l.location.files.fs.Stat(path)
	if err != nil {
		return 0, err
	}
	swap := newSegment(l.location, base)
	swap.log.suffix = logSuffix + swapSuffix
	defer swap.markDeleted()
	next := base
	err = walk(swap, 0, info.Size(), func(header record.Batch, _, _ int64, _ io.ReaderAt) error {
		next = header.NextOffset()
		return nil
	})
	return next, err
}

// findSegments lists the segments on disk, sorted, and the producer snapshots.
func (l *loader) findSegments(entries []fs.DirEntry) ([]*segment, error) {
	found := make(map[cluster.Offset]*segment)
	var segments []*segment
	for _, entry := range entries {
		if base, ok := parseOffsetName(entry.Name(), logSuffix); ok {
			info, err := entry.Info()
			if err != nil {
				return nil, err
			}
			s := newSegment(l.location, base)
			s.size.Store(info.Size())
			s.inherited = info.Size() > 0
			s.integrity.startFound(info.Size())
			// -1: no such file, until it is met below.
			s.index.offsets.onDisk, s.index.times.onDisk = -1, -1
			found[base] = s
			segments = append(segments, s)
		}
	}
	for _, entry := range entries {
		if err := l.findOther(entry, found); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(segments, func(a, b *segment) int { return cmp.Compare(a.base, b.base) })
	slices.Sort(l.log.producers.snapshots)
	return segments, nil
}

// findOther records a snapshot or a segment's index. It deletes an index without a segment.
func (l *loader) findOther(entry fs.DirEntry, found map[cluster.Offset]*segment) error {
	name := entry.Name()
	if offset, ok := parseOffsetName(name, snapshotSuffix); ok {
		l.log.producers.snapshots = append(l.log.producers.snapshots, offset)
		return nil
	}
	for _, suffix := range []string{indexSuffix, timeIndexSuffix, txnIndexSuffix} {
		base, ok := parseOffsetName(name, suffix)
		if !ok {
			continue
		}
		s := found[base]
		if s == nil {
			return l.location.files.fs.Remove(l.location.filePath(name))
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		switch suffix {
		case indexSuffix:
			s.index.offsets.onDisk = int(info.Size()) / offsetEntrySize
		case timeIndexSuffix:
			s.index.times.onDisk = int(info.Size()) / timeEntrySize
		case txnIndexSuffix:
			s.hasTxnIndex.Store(true)
		}
	}
	return nil
}

// recoverSegments checks what may be torn or damaged. After a clean stop, it checks that the files
// exist and that the last one ends with a whole batch. Otherwise it checks everything after the
// recovery point. It returns the segments that remain, and the log's end.
func (l *loader) recoverSegments(segments []*segment, clean bool, recoveryPoint cluster.Offset) (kept []*segment, end cluster.Offset, err error) {
	if len(segments) > 0 {
		l.gapsBelow = l.gapsAllowedBelow(segments, recoveryPoint)
	}
	for i, s := range segments {
		last := i == len(segments)-1
		damaged, err := s.lacksIndexes()
		if err != nil {
			return nil, 0, err
		}
		if clean && last && !damaged {
			if l.recognizes(s, recoveryPoint) {
				return segments, recoveryPoint, nil
			}
			if end, err = l.endOfSegment(s); err == nil && end != recoveryPoint && recoveryPoint > s.base {
				// A clean stop leaves the recovery point at the log's end.
				err = suspect(s, "it ends at offset %d where the recovery point says %d", end, recoveryPoint)
			}
			if err == nil {
				break
			}
			if !errors.Is(err, ErrCorrupt) {
				return nil, 0, err
			}
			l.location.dir().Logger.Warn("last segment does not match a clean stop; checking all of it", "path", s.log.path(), "error", err)
			damaged = true
		}
		if damaged && (clean || !last && segments[i+1].base < recoveryPoint) {
			bound := cluster.Offset(math.MaxInt64)
			if !last {
				bound = segments[i+1].base
			}
			var known bool
			if end, known, err = l.scanFlushed(s, bound, recoveryPoint, last); err != nil {
				return nil, 0, err
			}
			if known {
				l.reindexed = append(l.reindexed, s)
				continue
			}
		}
		// The segment that ends at the recovery point is checked, too: it may have been truncated
		// there, and a power loss can undo the truncation.
		unclean := !clean && (last || segments[i+1].base >= recoveryPoint)
		if !damaged && !unclean {
			continue
		}
		trusted := recoveryPoint
		if damaged {
			trusted = s.base
		}
		var cut bool
		before := lastBatch{epoch: cluster.NoLeaderEpoch, next: s.base}
		if i > 0 {
			if before, err = l.lastBatchOf(segments[:i], s.base); err != nil {
				return nil, 0, err
			}
		}
		if end, cut, err = l.recoverOne(segments[i:], trusted, recoveryPoint, unclean, before); err != nil {
			return nil, 0, err
		}
		// A snapshot above the trusted batches may not have reached the disk correctly.
		l.log.producers.distrustSnapshots(max(trusted, s.base))
		if !cut && unclean && !last && !follows(segments[i+1].base, s, end, l.gapsBelow) {
			// A power loss has left the files in different states. The later segments do not
			// continue this one.
			l.location.dir().Logger.Warn("gap between segments; dropping the later ones", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition,
				"end", end, "next", segments[i+1].base, "recoveryPoint", recoveryPoint)
			cut = true
		}
		if cut {
			return segments[:i+1], end, l.location.dropSegments(segments[i+1:])
		}
	}
	return segments, end, nil
}

// gapsAllowedBelow returns the offset up to which a gap between segments is not the work of a crash.
func (l *loader) gapsAllowedBelow(segments []*segment, recoveryPoint cluster.Offset) cluster.Offset {
	list := l.location.listed
	if _, known := l.location.dir().RecoveryPoints.Get(l.location.tp); !known && list == nil {
		return segments[len(segments)-1].base // see pinRecoveryPoint
	}
	for _, s := range segments {
		if len(list) > 0 && s.base > list[len(list)-1].base {
			return max(recoveryPoint, s.base)
		}
	}
	return recoveryPoint
}

// lacksIndexes reports whether a segment that was found at the start has lost an index. An empty one
// needs none: a reader of a bare log creates only the .log file. The time index of batches without
// timestamps is empty; the first batch and those after the last index entry stand for all.
func (s *segment) lacksIndexes() (bool, error) {
	size, missing := s.size.Load(), s.index.offsets.onDisk < 0 || s.index.times.onDisk < 0
	s.index.offsets.onDisk, s.index.times.onDisk = max(s.index.offsets.onDisk, 0), max(s.index.times.onDisk, 0)
	if size == 0 || missing || s.index.times.onDisk > 0 {
		return size > 0 && missing, nil
	}
	tail, err := s.lookupPosition(size)
	if err != nil {
		return false, err
	}
	timed := false
	err = scan(s, size, func(scanner *headerScanner) error {
		first, _, err := scanner.find(0, func(record.Batch) bool { return true })
		if timed = first.maxTimestamp >= 0; err == nil && !timed {
			_, timed, err = scanner.find(min(tail.position, size), func(header record.Batch) bool { return header.MaxTimestamp() >= 0 })
		}
		return err
	})
	if errors.Is(err, ErrCorrupt) {
		return true, nil
	}
	return timed, err
}

// follows reports whether a segment can begin at next if the one before it ends at end. It can
// begin there. It can also begin later: below the recovery point, where compaction leaves gaps, or
// after a gap that is too large for a segment (see rollPastGap). If Apache's broker has replaced a
// segment, the gap may be above the recovery point, because that broker writes the recovery point
// later.
func follows(next cluster.Offset, before *segment, end, recoveryPoint cluster.Offset) bool {
	return next == end || next > end && (next <= recoveryPoint || before.replaced || next-before.base > math.MaxInt32)
}

func (l *loader) scanAndApply(s *segment, end cluster.Offset, active bool) error {
	found, err := l.checker.scanSegmentWith(s, s.size.Load(), end, noEpochKnown)
	if err != nil {
		return err
	}
	return l.checker.applyScan(s, found, active)
}

// scanFlushed examines a segment that no crash can have torn. Anything wrong in it is damage, which
// stays until another replica has returned a good copy. known is false if the damage reaches the
// end of the log. The log then ends before it.
func (l *loader) scanFlushed(s *segment, bound, recoveryPoint cluster.Offset, last bool) (end cluster.Offset, known bool, err error) {
	limit := s.size.Load()
	found, err := l.checker.scanSegment(s, limit, bound)
	if err != nil {
		if errors.Is(err, errLegacyFormat) {
			return 0, false, nil // recovery returns a better error
		}
		return 0, false, err
	}
	if last {
		bound = s.base
		least := bound
		n := len(found.damaged)
		open := n > 0 && found.damaged[n-1].To == limit
		if n := len(found.batches); n > 0 {
			bound = found.batches[n-1].last + 1
			least = bound
			stands, err := l.newestOffsetPlausible(s, found, recoveryPoint)
			if err != nil {
				return 0, false, err
			}
			if !stands {
				open, least = true, found.endBefore(n-1, s.base)
			}
		}
		if open && least == recoveryPoint && least == bound { // no record is missing, so no replica could repair this
			return l.cutSurplus(s, found, recoveryPoint)
		}
		if open && bound != recoveryPoint {
			if recoveryPoint <= least {
				return 0, false, nil
			}
			if found, err = l.checker.scanSegment(s, limit, recoveryPoint); err != nil {
				return 0, false, err
			}
			bound = recoveryPoint
		}
	}
	return bound, true, l.checker.applyScan(s, found, last)
}

// cutSurplus is the rest of scanFlushed for a last segment with bytes after its last batch.
func (l *loader) cutSurplus(s *segment, found *segmentScan, recoveryPoint cluster.Offset) (end cluster.Offset, known bool, err error) {
	surplus := found.damaged[len(found.damaged)-1]
	if err := l.cutEnd(s, surplus.From, recoveryPoint, surplus.Cause, true); err != nil {
		return 0, false, err
	}
	found.limit, found.damaged = surplus.From, found.damaged[:len(found.damaged)-1]
	return recoveryPoint, true, l.checker.applyScan(s, found, true)
}

// lastBatch is what recovery needs to know of the batch before a segment. After compaction, it can
// end before the segment's base.
type lastBatch struct {
	epoch cluster.LeaderEpoch // NoLeaderEpoch: unknown
	next  cluster.Offset      // where it ends, or the base
}

// lastBatchOf returns the last batch of the segments before base.
func (l *loader) lastBatchOf(segments []*segment, base cluster.Offset) (found lastBatch, err error) {
	found = lastBatch{cluster.NoLeaderEpoch, base}
	for _, s := range slices.Backward(segments) {
		size := s.size.Load()
		if size == 0 {
			continue
		}
		entry, err := s.lookupPosition(size)
		if err != nil {
			return found, err
		}
		last := found
		err = walk(s, min(entry.position, size), size, func(header record.Batch, _, _ int64, _ io.ReaderAt) error {
			last = lastBatch{header.LeaderEpoch(), min(header.NextOffset(), base)}
			return nil
		})
		if errors.Is(err, ErrCorrupt) {
			return found, nil // this damage is found when the segment is read
		}
		return last, err
	}
	return found, nil
}

// continuesAfterDamage decides whether the log continues after a damage that good batches follow. A crash
// tears the end of a file, or leaves zeros where data did not reach the disk. Such damage is cut
// off, with everything after it. Any other damaged batches were once complete: another replica can
// repair them, and the batches after them stay.
func (l *loader) continuesAfterDamage(s *segment, damagedAt int64, flushed cluster.Offset) (end cluster.Offset, keep bool, err error) {
	size := s.size.Load()
	found, err := l.checker.scanSegmentWith(s, size, math.MaxInt64, noEpochKnown)
	if err != nil {
		if errors.Is(err, errLegacyFormat) {
			return 0, false, nil
		}
		return 0, false, err
	}
	count := len(found.damaged)
	if count == 0 || found.damaged[count-1].To == size || len(found.batches) == 0 {
		return 0, false, nil
	}
	for _, d := range found.damaged {
		if d.First < d.Next && d.Next <= flushed {
			continue
		}
		torn, err := l.hasZeroSector(s, d)
		if torn || err != nil {
			return 0, false, err
		}
	}
	atFlushed := flushed > s.base && found.batches[len(found.batches)-1].base == flushed
	if bound, err := l.checker.newestOffsetConfirmed(s, found); (!bound && !atFlushed) || err != nil {
		return 0, false, err
	}
	for _, b := range found.batches {
		if b.position >= damagedAt {
			l.epochs.assign(b.epoch, b.base)
		}
	}
	return found.batches[len(found.batches)-1].last + 1, true, nil
}

// newestOffsetPlausible reports whether the base offset of the newest good batch can be right. No checksum
// covers it. It is wrong if the recovery point contradicts it, or if the damage before the batch
// does not confirm it.
func (l *loader) newestOffsetPlausible(s *segment, found *segmentScan, recoveryPoint cluster.Offset) (bool, error) {
	n := len(found.batches) - 1
	newest, before := found.batches[n], found.endBefore(n, s.base)
	if newest.base > before && before+newest.last-newest.base+1 == recoveryPoint {
		return false, nil
	}
	return l.checker.newestOffsetConfirmed(s, found)
}

// newestOffsetConfirmed reports whether the base offset of the newest batch is confirmed. If damage ends
// right before the batch, only the headers that are still readable in the damage show how many
// offsets it had. If a size in these headers is wrong, only the first header counts.
func (c *checker) newestOffsetConfirmed(s *segment, found *segmentScan) (bool, error) {
	newest, behind := found.batches[len(found.batches)-1], len(found.damaged)-1
	if behind < 0 || found.damaged[behind].To != newest.position || c.gaps.exists.Load() {
		return true, nil
	}
	d := found.damaged[behind]
	file, err := c.location.files.acquire(&s.log)
	if err != nil {
		return false, err
	}
	defer c.location.files.release(&s.log)
	data := make([]byte, record.HeaderSize)
	byDelta, byCount := d.First, d.First
	for position := d.From; position < d.To; {
		if n, err := file.ReadAt(data, position); n < len(data) {
			return false, fmt.Errorf("read %s: %w", s.log.path(), err)
		}
		header := record.Batch(data)
		byDelta += cluster.Offset(header.LastOffsetDelta()) + 1
		byCount += cluster.Offset(header.Count())
		size, err := record.PeekSize(data)
		if err != nil || int64(size) > d.To-position || size < record.HeaderSize {
			break
		}
		position += int64(size)
	}
	return newest.base == byDelta || newest.base == byCount, nil
}

// hasZeroSector looks for a sector of zeros in a damaged range.
func (l *loader) hasZeroSector(s *segment, d Damage) (bool, error) {
	const sector = 512
	file, err := l.location.files.acquire(&s.log)
	if err != nil {
		return false, err
	}
	defer l.location.files.release(&s.log)
	var buffer [sector]byte
	for at := d.From / sector * sector; at < d.To; at += sector {
		part := buffer[:min(at+sector, d.To)-max(at, d.From)]
		if n, err := file.ReadAt(part, max(at, d.From)); n < len(part) {
			return false, fmt.Errorf("read %s: %w", s.log.path(), err)
		}
		if len(part) >= 8 && len(bytes.TrimLeft(part, "\x00")) == 0 {
			return true, nil
		}
	}
	return false, nil
}

// recoverOne recovers the first of the segments. Its indexes hold below trusted, and no crash can have torn its batches below flushed.
func (l *loader) recoverOne(segments []*segment, trusted, flushed cluster.Offset, unclean bool, before lastBatch) (end cluster.Offset, cut bool, err error) {
	s, last := segments[0], len(segments) == 1
	good, end, damage, err := l.recoverSegment(s, trusted, unclean, before)
	if err != nil {
		return 0, false, err
	}
	if damage != nil {
		behind, keep, err := l.continuesAfterDamage(s, good, flushed)
		switch {
		case err != nil:
			return 0, false, err
		case keep:
			return behind, false, l.scanAndApply(s, behind, last)
		case !last && end < flushed && segments[1].base == flushed:
			return flushed, false, l.scanAndApply(s, flushed, false)
		}
		if err := l.cutEnd(s, good, end, damage, last); err != nil {
			return 0, false, err
		}
	}
	s.index.Lock()
	s.index.maxKnown = true
	s.index.Unlock()
	return end, damage != nil, unlessFull(s.flushIndexes(!last))
}

// cutEnd leaves a segment its good bytes.
func (l *loader) cutEnd(s *segment, good int64, end cluster.Offset, damage error, last bool) error {
	l.location.dir().Logger.Warn("removed the damaged end of a segment", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition,
		"path", s.log.path(), "position", good, "bytes", s.length()-good, "end", end, "cause", damage, "lastSegment", last)
	file, err := l.location.files.acquire(&s.log)
	if err != nil {
		return err
	}
	defer l.location.files.release(&s.log)
	if err := errors.Join(file.Truncate(good), file.Sync()); err != nil {
		return err
	}
	s.size.Store(good)
	s.integrity.truncate(good)
	return nil
}

// endOfSegment reads the headers after the last index entry of an intact segment. It returns where
// the segment ends, and prepares the offset index for appends.
func (l *loader) endOfSegment(s *segment) (end cluster.Offset, err error) {
	size := s.size.Load()
	if size == 0 {
		s.index.maxKnown = true
		return s.base, nil
	}
	entry, err := s.lookupPosition(size)
	if err != nil {
		return 0, err
	}
	if entry.position >= size {
		return 0, &CorruptionError{Path: s.index.offsets.file.path(), Cause: errors.New("its last entry points past the segment's end")}
	}
	end = s.base
	err = scan(s, size, func(scanner *headerScanner) error {
		_, _, err := scanner.find(entry.position, func(header record.Batch) bool {
			end = header.NextOffset()
			return false
		})
		return err
	})
	s.sinceEntry = size - entry.position
	return end, err
}

func (l *loader) loadEpochs() (known bool) {
	path := l.location.filePath(epochCheckpointName)
	data, err := logdir.ReadCheckpoint(l.location.files.fs, path)
	if err == nil {
		if l.epochs.entries, err = decodeEpochs(data); err == nil {
			l.checkpointed = slices.Clone(l.epochs.entries)
			return true
		}
	}
	l.epochs.entries = nil
	if !errors.Is(err, fs.ErrNotExist) {
		l.location.dir().Logger.Warn("leader epoch checkpoint damaged; rebuilding it from the batches", "path", path, "error", err)
		l.location.metrics.rebuilt(damagedCheckpoint)
	}
	return false
}
