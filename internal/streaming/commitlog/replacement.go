package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"slices"
	"strings"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/commitlog/producers"
	"understudy/internal/streaming/record"
)

// A log cleaner replaces closed segments with one that has fewer records. It reads the segments
// that cleanableSegments lists, and writes a Replacement. A repair replaces all closed segments with
// another replica's records, which may need several new segments.
//
// The files follow Kafka's convention. So Apache's broker can complete a replacement that this
// broker has begun, and vice versa:
//
//  1. The new segments' files are written and synced with the suffix .cleaned. A start deletes them,
//     and the .swap files after the first of them.
//  2. They are renamed to .swap, the last segment first. From here on, a start takes the new segments:
//     it deletes the old ones that they cover, and removes the suffix .swap.
//  3. The old segments' files are renamed to .deleted, and the new ones get their final names.
//  4. The end mark is cut off: a batch without records at the last offset of the old segments. It
//     shows a start which old ones the new segment covers, if no other batch remains there.
//
// The directory is synced between these steps, and after the new .log has its name: a power loss
// may keep any part of the renames since the last sync.

// ClosedSegment is a segment that no longer grows. All its records are stable and synced.
type ClosedSegment struct {
	Base, Next         cluster.Offset // Next is the base of the segment after it
	Size               int64
	LargestTimestampMs int64 // NoTimestamp if no batch has one

	log     *Log
	segment *segment
}

// cleanableSegments lists the segments that may be replaced, oldest first: those below the last
// stable offset and the recovery point. The active segment is never among them. The first may begin
// below the log start offset, whose records no client can read.
func cleanableSegments(l *Log) (segments []ClosedSegment, err error) {
	err = l.examiner.retryAfterScan(func() error {
		segments, err = stableSegments(l)
		return err
	})
	return segments, err
}

func stableSegments(l *Log) (segments []ClosedSegment, err error) {
	if err := l.Failed(); err != nil {
		return nil, err
	}
	l.writer.Lock()
	now, recoveryPoint := l.published.view(), l.writer.recoveryPoint
	l.writer.Unlock()
	stable := min(recoveryPoint, l.LastStableOffset())
	for i, s := range now.segments[:len(now.segments)-1] {
		if now.endOf(i) > stable {
			break
		}
		timestamp, err := s.largestTimestamp()
		if err != nil {
			return nil, l.location.readError(err)
		}
		segments = append(segments, ClosedSegment{
			Base: s.base, Next: now.endOf(i), Size: now.limit(i), LargestTimestampMs: timestamp,
			log: l, segment: s,
		})
	}
	return segments, nil
}

// Batches reads the batches in order, and checks them. A batch is valid until the next one is
// asked for. An error ends the sequence; it is a DamageError if the segment needs a repair first.
func (c ClosedSegment) Batches() iter.Seq2[record.Batch, error] {
	return func(yield func(record.Batch, error) bool) {
		if err := c.read(func(batch record.Batch) bool { return yield(batch, nil) }); err != nil {
			yield(nil, err)
		}
	}
}

var errStopped = errors.New("the reader wants no more")

func (c ClosedSegment) read(yield func(record.Batch) bool) error {
	l, s := c.log, c.segment
	err := l.examiner.retryAfterScan(func() error {
		err := l.checker.verifyAround(s, 0, s.length(), c.Next)
		if isSegmentDeleted(err) {
			return ErrSegmentsChanged
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("commitlog: read closed segment of %s: %w", l.location.tp, err)
	}
	if damages := s.integrity.damages(); len(damages) > 0 {
		return l.location.damageError(damages[0])
	}
	var buffer []byte
	err = walk(s, 0, c.Size, func(_ record.Batch, position, size int64, file io.ReaderAt) error {
		buffer = slices.Grow(buffer[:0], int(size))[:size]
		if n, err := file.ReadAt(buffer, position); n < len(buffer) {
			return fmt.Errorf("read %s: %w", s.log.path(), err)
		}
		if !yield(buffer) {
			return errStopped
		}
		return nil
	})
	if errors.Is(err, errStopped) {
		return nil
	}
	return err
}

// ErrSegmentsChanged refuses a replacement of segments that were deleted, truncated or replaced
// since cleanableSegments listed them. The caller lists them again.
var ErrSegmentsChanged = errors.New("the segments to be replaced have changed")

// Replacement is a new segment that takes the place of neighbouring closed ones. If the batches do not
// fit into one, there are several. Its owner appends batches, then calls Commit or Abort. Abort after
// Commit does nothing. Its methods are for one goroutine.
type Replacement struct {
	log  *Log
	old  []ClosedSegment
	full []newSegmentPart // the new segments before the present one
	newSegmentPart
	end         cluster.Offset
	pending     []byte // batches that are not in the file yet
	aborts      []abortedEntry
	copied      *producers.Table // finds aborted transactions if the batches are another replica's
	marked      bool             // the file ends with the end mark
	gaps        bool             // offsets or records are missing, except at the end
	truncations uint64           // of the log, when the replacement began
	finished    bool
}

// newSegmentPart is one new segment.
type newSegmentPart struct {
	segment *segment       // its files' names end with .cleaned
	kept    []abortedEntry // entries of aborted transactions whose marker was appended
}

// parts returns all new segments.
func (r *Replacement) parts() []newSegmentPart {
	return append(slices.Clone(r.full), r.newSegmentPart)
}

// replacementBuffer is how many bytes a replacement writes at a time.
const replacementBuffer = 256 << 10

// newReplacement begins the replacement of neighbouring segments from cleanableSegments. It waits
// while another replacement in the same log is unfinished.
func newReplacement(l *Log, old []ClosedSegment) (*Replacement, error) {
	if len(old) == 0 {
		return nil, errors.New("commitlog: a replacement needs segments to replace")
	}
	l.replacing.Lock()
	r := &Replacement{log: l, old: old, end: old[0].Base}
	r.segment = newSegmentNamed(l.location, old[0].Base, cleanedSuffix)
	if err := r.begin(); err != nil {
		r.Abort()
		return nil, fmt.Errorf("commitlog: begin replacement in %s: %w", l.location.tp, err)
	}
	return r, nil
}

func (r *Replacement) begin() error {
	l := r.log
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if err := l.Failed(); err != nil {
		return err
	}
	l.writer.Lock()
	r.truncations = l.writer.truncations
	_, err := r.findOldLocked()
	l.writer.Unlock()
	if err != nil {
		return err
	}
	for _, c := range r.old {
		entries, err := c.segment.readableEntries()
		if err != nil {
			return err
		}
		r.aborts = append(r.aborts, entries...)
	}
	return r.segment.createFiles()
}

// findOldLocked returns the index of the first old segment. It fails if one of them has changed.
func (r *Replacement) findOldLocked() (at int, err error) {
	segments := r.log.published.segments
	at = slices.Index(segments, r.old[0].segment)
	if at < 0 || at+len(r.old) >= len(segments) || r.truncations != r.log.writer.truncations {
		return 0, ErrSegmentsChanged
	}
	for i, c := range r.old {
		if segments[at+i] != c.segment {
			return 0, ErrSegmentsChanged
		}
	}
	return at, nil
}

// Size returns the number of bytes appended so far.
func (r *Replacement) Size() (size int64) {
	for _, part := range r.parts() {
		size += part.segment.size.Load()
	}
	return size
}

// Append adds a batch, which keeps its offsets. Batches may be missing before it, and records
// within it.
func (r *Replacement) Append(batch record.Batch) error {
	next := r.old[len(r.old)-1].Next
	err := batch.Check()
	switch {
	case err != nil:
	case batch.BaseOffset() < r.end || batch.NextOffset() > next:
		err = fmt.Errorf("a batch of offsets %d to %d between %d and %d", batch.BaseOffset(), batch.LastOffset(), r.end, next)
	case r.segment.size.Load()+int64(len(batch)) > math.MaxInt32 || batch.LastOffset()-r.segment.base > math.MaxInt32:
		err = r.roll(batch.BaseOffset())
	}
	if err != nil {
		return fmt.Errorf("commitlog: replacement in %s: %w", r.log.location.tp, err)
	}
	if len(r.pending)+len(batch) > replacementBuffer {
		if err := r.write(); err != nil {
			return err
		}
	}
	position := r.segment.size.Load()
	r.pending = append(r.pending, batch...)
	interval := r.log.location.config.Load().IndexIntervalBytes
	if err := r.segment.noteBatch(batch.LastOffset(), batch.MaxTimestamp(), position, int64(len(batch)), interval); err != nil {
		return r.log.location.storageError(err)
	}
	r.segment.size.Add(int64(len(batch)))
	if understates(batch, r.log.location.nowMs()) {
		r.segment.understated.Store(true)
	}
	r.gaps = r.gaps || batch.BaseOffset() > r.end || batch.Count() == 0
	r.end = batch.NextOffset()
	return r.noteTransaction(batch)
}

// roll begins the next new segment: positions and offsets within a segment have 31 bits.
func (r *Replacement) roll(base cluster.Offset) error {
	if err := r.write(); err != nil {
		return err
	}
	r.full = append(r.full, r.newSegmentPart)
	r.newSegmentPart = newSegmentPart{segment: newSegmentNamed(r.log.location, base, cleanedSuffix)}
	r.log.maintenance.Lock()
	defer r.log.maintenance.Unlock()
	if err := r.log.Failed(); err != nil {
		return err
	}
	return r.segment.createFiles()
}

// noteTransaction keeps the index entry of an aborted transaction if the batch is its marker. A
// consumer skips a producer's records from the start of the transaction to the marker. Without the
// marker it would skip all that follow.
func (r *Replacement) noteTransaction(batch record.Batch) error {
	if r.copied != nil {
		marker, err := readMarker(batch)
		if err != nil {
			return err
		}
		if ended := r.copied.Update(batch, marker, 0); ended.Aborted {
			r.kept = append(r.kept, entryOf(ended))
		}
		return nil
	}
	if !batch.Control() || batch.Count() == 0 {
		return nil
	}
	for _, entry := range r.aborts {
		if entry.last == batch.LastOffset() && entry.producerID == batch.ProducerID() {
			r.kept = append(r.kept, entry)
		}
	}
	return nil
}

// write writes the pending batches to the file.
func (r *Replacement) write() error {
	err := r.writeAt(r.pending, r.segment.size.Load()-int64(len(r.pending)))
	r.pending = r.pending[:0]
	return err
}

// writeAt writes to the new segment's file. A deletion of the log waits for it.
func (r *Replacement) writeAt(data []byte, position int64) error {
	l := r.log
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if err := l.Failed(); err != nil {
		return err
	}
	if err := l.location.dir().ClaimSpace(len(data), logdir.ForCleaner); err != nil {
		return err
	}
	file, err := l.location.files.acquire(&r.segment.log)
	if err != nil {
		return l.location.storageError(err)
	}
	defer l.location.files.release(&r.segment.log)
	if _, err := file.WriteAt(data, position); err != nil {
		return l.location.storageError(fmt.Errorf("write %s: %w", r.segment.log.path(), err))
	}
	return nil
}

// Abort gives the replacement up and deletes its files.
func (r *Replacement) Abort() {
	if r.finished {
		return
	}
	l := r.log
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	for _, part := range r.parts() {
		part.segment.markDeleted()
		l.location.removeUnfinished(part.segment.base)
	}
	r.finish()
}

func (h *location) removeUnfinished(base cluster.Offset) {
	for _, suffix := range segmentSuffixes {
		// A closed log's directory may belong to another log of the same name by now. After a
		// failed rename, the next start finds files that still end with .cleaned, and keeps the old
		// segments.
		if h.failure() != nil {
			return
		}
		path := h.filePath(offsetName(base, suffix+cleanedSuffix))
		if err := h.files.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			h.dir().Logger.Warn("cannot delete the files of an unfinished replacement", "path", path, "error", err)
		}
	}
}

func (r *Replacement) finish() {
	r.finished = true
	r.log.replacing.Unlock()
}

// Commit replaces the old segments with the new one. After an error nothing has changed, except
// that after KAFKA_STORAGE_ERROR the next restart decides. Readers keep the slices that they have
// of old segments. Appends wait for the renames.
func (r *Replacement) Commit() error {
	if err := r.commit(); err != nil {
		r.Abort()
		return fmt.Errorf("commitlog: replace segments of %s from offset %d: %w", r.log.location.tp, r.old[0].Base, err)
	}
	r.finish()
	return nil
}

// markEnd writes the end mark. The segment's size does not include it.
func (r *Replacement) markEnd() error {
	last := r.old[len(r.old)-1].Next - 1
	if r.end > last || last-r.segment.base > math.MaxInt32 {
		return nil
	}
	r.marked = true
	return r.writeAt(record.Placeholder(last, r.log.EpochForOffset(last)), r.segment.size.Load())
}

// unmarkEnd cuts the end mark off: several client libraries cannot handle a batch without records,
// and Apache's broker sends them what is in the log.
func (r *Replacement) unmarkEnd(s *segment) error {
	if !r.marked {
		return nil
	}
	file, err := r.log.location.files.acquire(&s.log)
	if err != nil {
		return err
	}
	defer r.log.location.files.release(&s.log)
	if err := file.Truncate(s.size.Load()); err != nil {
		return err
	}
	return file.Sync() // later, the epoch cache may no longer know the mark's epoch
}

func (r *Replacement) commit() error {
	if err := r.write(); err != nil {
		return err
	}
	if err := r.markEnd(); err != nil {
		return err
	}
	l := r.log
	l.maintenance.Lock() // keeps truncation, retention and flushes out
	defer l.maintenance.Unlock()
	if err := l.Failed(); err != nil {
		return err
	}
	l.writer.Lock()
	_, err := r.findOldLocked()
	recoveryPoint := l.writer.recoveryPoint
	l.writer.Unlock()
	if err != nil {
		return err
	}
	var names []string // of the new segments' files
	for _, part := range r.parts() {
		files, err := part.complete(l)
		if err != nil {
			return l.location.storageError(err)
		}
		names = append(names, files...)
	}
	// After a crash, recovery treats a gap at the end of a segment as lost records, unless it is
	// below the recovery point.
	if l.location.dir().RecoveryPoints.OnDisk(l.location.tp) < r.old[len(r.old)-1].Next {
		l.location.dir().RecoveryPoints.Set(l.location.tp, recoveryPoint)
		if err := l.location.dir().RecoveryPoints.Write(true); err != nil {
			return l.location.fail(err)
		}
	}
	if r.gaps || r.end < r.old[len(r.old)-1].Next {
		if err := l.checker.allowGaps(); err != nil { // swap syncs the directory
			return l.location.fail(err)
		}
	}
	if err := r.unlistWhole(); err != nil {
		return l.location.fail(err)
	}
	if err := r.swap(names); err != nil {
		return l.location.fail(err)
	}
	l.location.background(taskFiles) // lists the new segments
	return nil
}

// unlistWhole takes the old segments out of the list, except those with a hole. They stay until publish drops them,
// because a crash before the swap must not forget what they lack. The caller holds maintenance.
func (r *Replacement) unlistWhole() error {
	whole := map[cluster.Offset]bool{}
	for _, old := range r.old {
		whole[old.Base] = old.segment.fullSize.Load() == 0
	}
	return r.log.location.unlistIf(func(s listedSegment) bool { return whole[s.base] })
}

// swap makes the changes that cannot be undone. The caller holds maintenance.
func (r *Replacement) swap(names []string) error {
	fsys, dir := r.log.location.files.fs, r.log.location.path()
	if err := fsys.SyncDir(dir); err != nil {
		return err
	}
	for _, name := range slices.Backward(names) {
		if err := fsys.Rename(r.log.location.filePath(name+cleanedSuffix), r.log.location.filePath(name+swapSuffix)); err != nil {
			return err
		}
		if !strings.HasSuffix(name, logSuffix) { // the first of a segment, so the last here
			continue
		}
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
	}
	return r.publish(names)
}

// complete finishes the files of a new segment and syncs them. It returns their names, without
// .cleaned.
func (p *newSegmentPart) complete(l *Log) (names []string, err error) {
	s := p.segment
	if err := s.flushIndexes(true); err != nil {
		return nil, err
	}
	if err := l.location.syncSegments([]*segment{s}, true); err != nil {
		return nil, err
	}
	s.markDeleted()
	names = []string{offsetName(s.base, logSuffix), offsetName(s.base, indexSuffix), offsetName(s.base, timeIndexSuffix)}
	if len(p.kept) == 0 {
		return names, nil
	}
	transactions := offsetName(s.base, txnIndexSuffix)
	return append(names, transactions), vfs.WriteFile(l.location.files.fs, l.location.filePath(transactions+cleanedSuffix), encodeTxnIndex(p.kept), true)
}

// publish is the part of a replacement that appends wait for. The caller holds maintenance.
func (r *Replacement) publish(names []string) error {
	l := r.log
	l.writer.Lock()
	defer l.writer.Unlock()
	at, err := r.findOldLocked()
	if err != nil {
		return err // not while maintenance is held
	}
	old := l.published.segments[at : at+len(r.old)]
	if err := l.location.dropSegments(old); err != nil {
		return err
	}
	if err := l.location.nameSwapped(names); err != nil {
		return err
	}
	var fresh []*segment
	for _, part := range r.parts() {
		s := part.segment.renamed(l.location)
		s.hasTxnIndex.Store(len(part.kept) > 0)
		fresh = append(fresh, s)
	}
	if err := r.unmarkEnd(fresh[len(fresh)-1]); err != nil {
		return err
	}
	before := int64(0)
	for _, s := range old {
		before += s.size.Load()
	}
	p := l.published
	p.Lock()
	p.segments = slices.Concat(p.segments[:at], fresh, p.segments[at+len(old):])
	if r.copied != nil {
		p.rewrites++
	}
	p.Unlock()
	l.published.hints.clear()
	l.producers.trimSnapshots(never)
	l.location.dir().Logger.Debug("segments replaced", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "base", r.old[0].Base,
		"next", r.old[len(r.old)-1].Next, "segments", len(old), "before", before, "after", r.Size())
	return nil
}

// nameSwapped removes the suffix .swap from files, once no old segment is left in their range. A
// .log gets its name first: a start that finds a .log.swap deletes all files in its range that lack
// the suffix. It would mistake the new indexes for old ones.
func (h *location) nameSwapped(names []string) error {
	for _, logs := range []bool{true, false} {
		if err := h.files.fs.SyncDir(h.path()); err != nil {
			return err
		}
		for _, name := range names {
			if strings.HasSuffix(name, logSuffix) != logs {
				continue
			}
			if err := h.files.fs.Rename(h.filePath(name+swapSuffix), h.filePath(name)); err != nil {
				return err
			}
		}
	}
	return nil
}
