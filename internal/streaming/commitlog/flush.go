package commitlog

import (
	"fmt"
	"slices"
	"sync"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// Flush makes everything appended so far durable. It moves the recovery point together with a
// producer snapshot, and a restart after a crash begins at both. Very many producers get fewer snapshots.
func (l *Log) Flush() error {
	if err := l.Failed(); err != nil {
		return err
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	return l.flush(false)
}

// flush does the work of Flush. The caller holds maintenance. With closing, it also writes the last
// entries of the time indexes, as a clean close does.
func (l *Log) flush(closing bool) error {
	plan, err := l.planFlush(closing)
	if err != nil {
		return l.location.failUnlessFull(err)
	}
	if plan.nothing {
		return l.smallFiles()
	}
	if err := l.location.syncSegments(plan.segments, true); err != nil {
		return l.location.failUnlessFull(err) // the creation of an index; a failed fsync never counts as full
	}
	if plan.older != "" {
		if err := syncPath(l.location.files.fs, l.location.filePath(plan.older)); err != nil {
			return l.location.fail(err)
		}
	}
	if plan.snapshot != nil {
		path := l.location.filePath(offsetName(plan.target, snapshotSuffix))
		if err := vfs.WriteFile(l.location.files.fs, path, plan.snapshot, true); err != nil {
			return l.location.failUnlessFull(fmt.Errorf("write %s: %w", path, err))
		}
		l.writer.Lock() // a truncation must find the file, even if the rest has no room
		l.producers.addSnapshot(plan.target)
		l.writer.Unlock()
	}
	if err := l.writeSmallFiles(true); err != nil {
		return l.location.failUnlessFull(err)
	}
	if err := l.writer.syncNames(); err != nil {
		return l.location.fail(err)
	}
	l.finishFlush(plan, closing)
	if err := l.updateList(); err != nil {
		return l.location.fail(err)
	}
	l.location.dir().RecoveryPoints.Set(l.location.tp, plan.target) // last: below it, only the list shows a hole
	return nil
}

func (l *Log) smallFiles() error {
	if err := l.writeSmallFiles(true); err != nil {
		return l.location.failUnlessFull(err)
	}
	return nil
}

// flushPlan has the state that a flush makes durable, as of one moment.
type flushPlan struct {
	nothing  bool
	target   cluster.Offset
	segments []*segment
	inactive []*segment
	snapshot []byte // nil if there is one at target already, or older serves
	older    string // the snapshot at which a recovery begins instead; a roll has not fsynced it
}

func (l *Log) planFlush(closing bool) (flushPlan, error) {
	l.writer.Lock()
	defer l.writer.Unlock()
	w := &l.writer
	w.flushAsked, w.unflushed = false, 0
	plan := flushPlan{target: l.published.end}
	plan.nothing = plan.target == w.recoveryPoint && !(closing && w.dirty)
	if plan.nothing {
		return plan, nil
	}
	active := l.published.segments[len(l.published.segments)-1]
	plan.segments = w.unsyncedSegments()
	for _, s := range plan.segments {
		if err := s.flushIndexes(closing || s != active); err != nil {
			return plan, err
		}
		if s != active {
			plan.inactive = append(plan.inactive, s)
		}
	}
	switch ps := w.producers; {
	case len(ps.hidden) > 0, slices.Contains(ps.snapshots, plan.target):
	case closing, len(ps.snapshots) == 0, ps.table.WorthASnapshot(ps.sinceSnapshot):
		plan.snapshot = ps.snapshot()
	default:
		plan.older = offsetName(slices.Max(ps.snapshots), snapshotSuffix)
	}
	return plan, nil
}

// syncNames makes the names in the partition's directory durable, and the directory's own name. The
// caller does not hold the writer's lock.
func (w *writer) syncNames() error {
	at := w.location.folder.Load()
	err := w.location.files.fs.SyncDir(at.path)
	w.Lock()
	known, moved := w.namesSynced, w.location.folder.Load() != at
	w.Unlock()
	if moved {
		return nil // the move has synced all names
	}
	if known || err != nil {
		return err
	}
	if err := w.location.files.fs.SyncDir(at.dir.Path); err != nil {
		return err
	}
	w.Lock()
	w.namesSynced = true
	w.Unlock()
	return nil
}

func (l *Log) finishFlush(plan flushPlan, closing bool) {
	l.writer.Lock()
	l.writer.dirty = l.writer.dirty && !closing
	for _, s := range plan.inactive {
		s.dataSynced = true
	}
	for _, s := range plan.segments {
		s.namesSynced = true
	}
	l.producers.trimSnapshots(never)
	l.writer.recoveryPoint = max(l.writer.recoveryPoint, plan.target)
	truncations := l.writer.truncations
	l.writer.Unlock()
	l.synced.raise(plan.target, truncations)
}

// syncer fsyncs batches for appends that wait for it.
type syncer struct {
	writer *writer

	sync.Mutex
	turn    sync.Cond
	offset  cluster.Offset // everything below was fsynced
	running bool
	// Where the last fsync in turn ended, for the goroutine that has set running.
	base cluster.Offset
	size int64
}

// SyncTo returns when everything below an offset has been fsynced. Callers share fsyncs: while one
// is in progress, all others wait for the next one. SyncTo returns an error if the log ends below
// the offset.
func (l *Log) SyncTo(offset cluster.Offset) error { return l.synced.await(offset, nil) }

// SyncInTurn is SyncTo for a log with many producers. It may first wait for other logs of the
// directory. The fsync then also covers the records that arrive in the meantime.
func (l *Log) SyncInTurn(offset cluster.Offset) error {
	return l.synced.await(offset, &l.location.dir().SyncQueue)
}

func (s *syncer) await(offset cluster.Offset, turns *logdir.SyncQueue) error {
	s.Lock()
	defer s.Unlock()
	for s.offset < offset {
		if err := s.writer.location.failure(); err != nil {
			return err
		}
		if end := s.writer.published.view().end; end < offset {
			return fmt.Errorf("commitlog: sync %s to %d: it ends at %d", s.writer.location.tp, offset, end)
		}
		if s.running {
			s.turn.Wait()
			continue
		}
		s.running = true
		s.Unlock()
		end, truncations, err := s.syncInTurn(turns)
		if err == nil {
			s.raise(end, truncations)
		}
		s.Lock()
		s.running = false
		s.turn.Broadcast()
		if err != nil {
			return err
		}
	}
	return nil
}

// SyncedOffset returns the offset below which everything has been fsynced.
func (l *Log) SyncedOffset() cluster.Offset { return l.synced.end() }

func (s *syncer) end() cluster.Offset {
	s.Lock()
	defer s.Unlock()
	return s.offset
}

// syncInTurn fsyncs the batches when it is the log's turn, if there are turns.
func (s *syncer) syncInTurn(turns *logdir.SyncQueue) (end cluster.Offset, truncations uint64, err error) {
	if turns == nil {
		return s.writer.syncData()
	}
	now := s.writer.published.view()
	unsynced := now.activeSize // about how much the fsync will cover
	if now.active().base == s.base {
		unsynced = max(now.activeSize-s.size, 0)
	}
	defer turns.End(turns.Begin(unsynced))
	if err := s.writer.location.failure(); err != nil { // another log's fsync, while this one waited
		return 0, 0, err
	}
	now = s.writer.published.view()
	s.base, s.size = now.active().base, now.activeSize
	return s.writer.syncData()
}

// syncData fsyncs the log's batches, and the names that a recovery needs to find them after a power
// loss. The caller does not hold the writer's lock.
func (w *writer) syncData() (end cluster.Offset, truncations uint64, err error) {
	w.Lock()
	end, truncations = w.published.end, w.truncations
	segments := w.unsyncedSegments()
	named := w.namesSynced && !slices.ContainsFunc(segments, func(s *segment) bool { return !s.namesSynced })
	w.Unlock()
	if !named {
		if err := w.location.syncStagedTopicID(); err != nil {
			return 0, 0, w.location.fail(err)
		}
	}
	if err := w.location.syncSegments(segments, false); err != nil {
		return 0, 0, w.location.fail(err)
	}
	if named {
		return end, truncations, nil
	}
	if err := w.syncNames(); err != nil {
		return 0, 0, w.location.fail(err)
	}
	w.Lock()
	defer w.Unlock()
	for _, s := range segments {
		s.namesSynced = true
	}
	return end, truncations, nil
}

// unsyncedSegments returns the segments that may have bytes to fsync. The last one is the active one.
func (w *writer) unsyncedSegments() (segments []*segment) {
	for _, s := range w.published.segments {
		if !s.dataSynced {
			segments = append(segments, s)
		}
	}
	return segments
}

// raise records that everything below an offset was fsynced, unless the log was truncated since the
// fsync began.
func (s *syncer) raise(offset cluster.Offset, truncations uint64) {
	s.writer.Lock()
	defer s.writer.Unlock()
	if truncations != s.writer.truncations {
		return
	}
	s.Lock()
	defer s.Unlock()
	s.offset = max(s.offset, offset)
}

// lower is called by truncation, with the writer's lock held.
func (s *syncer) lower(end cluster.Offset) {
	s.Lock()
	defer s.Unlock()
	s.offset = min(s.offset, end)
	s.turn.Broadcast() // goroutines that wait for more learn that it was truncated
}
