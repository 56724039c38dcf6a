package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// Truncation describes records that a follower has removed because its leader does not have them, or that a start has
// taken out of the log: see aside.
//
// Committed records are copied first, to a folder in the partition's folder. Its files are segments
// without indexes. Apache's brokers ignore it. It stays until an operator deletes it, or the topic is
// deleted. A replica learns late what is committed, so the same holds for all records if a leader has been
// elected since that may have lacked some (Unproven). Other records from before the start are copied, too, because
// Apache's controller does not mark such elections, and so are those with acks=1 or 0. Their folder is deleted after a
// week. The name has the fields:
//
//	truncated-<TimeMs>-<From>-<Committed>-<End>[-unproven]
type Truncation struct {
	From, End cluster.Offset // End is exclusive
	Committed cluster.Offset // the replica knew that the records below it were committed
	Unproven  bool           // nothing shows that the records were not committed
	Remote    bool           // they are in tiered storage, so there is no folder
	GivenUp   bool           // their files were missing: see losses.go
	TimeMs    int64
	Path      string // of the folder; "" if there is none
	Obstacle  string // why the copy cannot be made; the log then still has the records
}

// Permanent reports whether the records need a copy that only an operator deletes.
func (t Truncation) Permanent() bool { return t.From < t.Committed || t.Unproven }

func (t Truncation) isOld(nowMs int64) bool { return nowMs-t.TimeMs >= doubtfulCopyLife.Milliseconds() }

const (
	truncationFormat = "truncated-%d-%d-%d-%d"
	unprovenSuffix   = "-unproven"
	unfinishedCopy   = "truncated.tmp"
	doubtfulCopyLife = 7 * 24 * time.Hour
	// othersMax is how many truncations without a folder a log remembers.
	othersMax = 4
	// A copy that has failed may have filled the disk, so the next one waits. The pause doubles with each failure.
	firstCopyPause, lastCopyPause = time.Second, time.Minute
	// copyStep is how many bytes are copied between two looks at the free space.
	copyStep = 4 << 20
)

// truncations caches a log's folders, and has the latest other truncations of this process.
type truncations struct {
	sync.Mutex
	listed bool // kept is up to date
	kept   []Truncation
	others []Truncation

	blocked Truncation    // the latest one, if it has an Obstacle
	wait    time.Duration // from its TimeMs until its copy is tried again

	onlyCopy atomic.Bool  // see Log.OnlyCopy
	aloneTo  atomic.Int64 // see Log.AcknowledgedAlone
	cleared  atomic.Int32 // see Log.NoteUncommitted
}

// NoteUncommitted notes, in memory, that the records which the leader of an epoch lacks were never committed.
func (l *Log) NoteUncommitted(epoch cluster.LeaderEpoch) { l.removed.cleared.Store(int32(epoch)) }

// AcknowledgedAlone notes that producers with acks=1 or 0 will not repeat the records below an offset. The caller makes one
// call at a time.
func (l *Log) AcknowledgedAlone(end cluster.Offset) {
	l.removed.aloneTo.Store(max(l.removed.aloneTo.Load(), int64(end)))
}

// hasAcknowledgedAlone reports whether records from an offset on were written with acks=1 or 0.
func (l *Log) hasAcknowledgedAlone(from cluster.Offset) bool {
	return int64(from) < l.removed.aloneTo.Load()
}

// OnlyCopy reports whether this is a former replica with records that the partition's leader may lack.
func (l *Log) OnlyCopy() bool { return l.removed.onlyCopy.Load() }

// SetOnlyCopy notes the result of a comparison with the leader, in memory.
func (l *Log) SetOnlyCopy(only bool) { l.removed.onlyCopy.Store(only) }

// load is called with the entries of the folder at the start. It saves most logs another listing.
func (r *truncations) load(entries []fs.DirEntry) {
	r.listed = !slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		return strings.HasPrefix(entry.Name(), "truncated-") || strings.HasPrefix(entry.Name(), lossPrefix)
	})
}

func (r *truncations) listAgain() {
	r.Lock()
	defer r.Unlock()
	r.listed = false
}

// deleteDoubtfulCopies deletes the old folders that are not Permanent, and the old notes of losses before the log start.
func (l *Log) deleteDoubtfulCopies(nowMs int64) error {
	for _, t := range l.Truncations() {
		path, needed := t.Path, t.Permanent()
		if t.GivenUp {
			path, needed = l.location.filePath(lossName(t)), t.End > l.StartOffset()
		}
		if path == "" || needed || !t.isOld(nowMs) {
			continue
		}
		l.maintenance.Lock() // after a deletion of the log, the path may be another log's
		err := l.Failed()
		if err == nil {
			err = l.location.files.fs.RemoveAll(path)
		}
		l.maintenance.Unlock()
		if err != nil {
			return err
		}
		l.removed.listAgain()
	}
	return nil
}

// Truncations returns the truncations that have a folder, the latest others, and one that waits, the oldest first.
func (l *Log) Truncations() []Truncation {
	r, end := &l.removed, l.EndOffset()
	r.Lock()
	defer r.Unlock()
	if !r.listed || len(r.kept) > 0 { // an operator may have deleted one
		entries, err := l.location.files.fs.List(l.location.path())
		r.listed, r.kept = err == nil, nil
		for _, entry := range entries {
			if t, ok := parseTruncation(l.location.filePath(entry.Name())); ok {
				r.kept = append(r.kept, t)
			} else if t, ok := parseLoss(entry.Name()); ok {
				r.kept = append(r.kept, t)
			}
		}
	}
	all := slices.Concat(r.kept, r.others)
	if r.blocked.Obstacle != "" && r.blocked.End == end {
		all = append(all, r.blocked)
	}
	slices.SortStableFunc(all, func(a, b Truncation) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	return all
}

func parseTruncation(path string) (t Truncation, ok bool) {
	t = Truncation{Path: path, Unproven: strings.HasSuffix(path, unprovenSuffix)}
	_, err := fmt.Sscanf(filepath.Base(path), truncationFormat, &t.TimeMs, &t.From, &t.Committed, &t.End)
	return t, err == nil
}

// BeforeTruncation records that a follower is about to remove the records from an offset on. If some of
// them are or may be committed, it copies all of them to a folder, and logs that. After an error, the caller
// must not truncate. It also copies records from before the start, but there only a lack of room is an error,
// unless the disk is full and they are past retention. The caller excludes appends.
func (l *Log) BeforeTruncation(from, committed cluster.Offset, leaderEpoch cluster.LeaderEpoch) (err error) {
	defer func() {
		if err == nil {
			l.noteRemoteLoss(from)
		}
	}()
	t := Truncation{From: max(from, l.LocalStartOffset()), End: l.EndOffset(), Committed: committed, TimeMs: l.location.nowMs()}
	if t.From >= t.End {
		return nil
	}
	last, _ := l.LastEpoch()
	t.Unproven = t.From >= committed && leaderEpoch.FollowsGap(max(last, cluster.LeaderEpoch(l.removed.cleared.Load())))
	if err := l.removed.pause(t); err != nil {
		return err
	}
	path := l.location.filePath(fmt.Sprintf(truncationFormat, t.TimeMs, t.From, t.Committed, t.End))
	if t.From < committed {
		t.Path = path
		if err := l.examiner.retryAfterScan(func() error { return l.saveBeforeTruncation(&t) }); err != nil {
			return l.block(t, err)
		}
		l.location.dir().Logger.Error("committed records are truncated; they are kept in a folder", "topic", l.location.tp.Topic,
			"partition", l.location.tp.Partition, "from", t.From, "committed", t.Committed, "logEnd", t.End, "folder", t.Path)
	} else if t.Unproven {
		t.Path = path + unprovenSuffix
		if err := l.examiner.retryAfterScan(func() error { return l.saveBeforeTruncation(&t) }); err != nil {
			return l.block(t, err)
		}
		l.location.dir().Logger.Error("records that may have been committed are truncated; they are kept in a folder",
			"topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "from", t.From, "logEnd", t.End, "folder", t.Path)
	} else if inherited := l.writer.predatesStart(t.From); inherited || l.hasAcknowledgedAlone(t.From) {
		t.Path = path
		err := l.examiner.retryAfterScan(func() error { return l.saveBeforeTruncation(&t) })
		if errors.Is(err, logdir.ErrFull) || vfs.IsFull(err) {
			// Retention cannot delete the segment of uncommitted records, so the room for their copy might never come.
			if !l.location.dir().IsFull() || !l.pastRetention(l.location.expiryMs()) {
				return l.block(t, err)
			}
		}
		if err != nil {
			t.Path = ""
		}
		logger := l.location.dir().Logger.With("topic", l.location.tp.Topic, "partition", l.location.tp.Partition,
			"from", t.From, "logEnd", t.End, "folder", t.Path, "error", err)
		if inherited {
			logger.Warn("records from before the start are truncated")
		} else {
			logger.Warn("records of producers with acks=1 or 0 are truncated")
		}
	}
	l.removed.add(t)
	return nil
}

// BeforeDeletion copies the records from an offset on to a folder that Manager.DeleteReplica keeps, if a producer may
// count on them. After an error, the caller must not delete the log. The caller excludes appends.
func (l *Log) BeforeDeletion(from cluster.Offset) error {
	t := Truncation{From: max(from, l.LocalStartOffset()), End: l.EndOffset(), Committed: l.HighWatermark(), TimeMs: l.location.nowMs()}
	if t.From >= t.End || t.From >= t.Committed && !l.writer.predatesStart(t.From) && !l.hasAcknowledgedAlone(t.From) {
		return nil
	}
	t.Path = l.location.filePath(fmt.Sprintf(truncationFormat, t.TimeMs, t.From, t.Committed, t.End))
	err := l.examiner.retryAfterScan(func() error { return l.saveBeforeTruncation(&t) })
	if err == nil {
		l.removed.add(t)
	}
	return err
}

// block records that a truncation waits for its copy, and logs that once. It returns the cause.
func (l *Log) block(t Truncation, cause error) error {
	if l.Failed() != nil {
		return cause
	}
	r := &l.removed
	r.Lock()
	defer r.Unlock()
	if r.wait = min(max(2*r.wait, firstCopyPause), lastCopyPause); errors.Is(cause, logdir.ErrFull) {
		r.wait = 0 // that is found before the room is used
	}
	if !r.blocks(t) {
		l.location.dir().Logger.Error("a replica stays out of sync: it cannot copy the records that it has to truncate",
			"topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "from", t.From, "logEnd", t.End, "error", cause,
			"remedy", "make room, or stop the broker and move "+l.location.path()+" off the disk")
	}
	t.Path, t.Obstacle = "", cause.Error()
	r.blocked = t
	return cause
}

// blocks reports whether a truncation is the one that waits. The caller holds the lock.
func (r *truncations) blocks(t Truncation) bool {
	return r.blocked.Obstacle != "" && r.blocked.From == t.From && r.blocked.End == t.End
}

// pause returns an error while it is too early to try a failed copy again.
func (r *truncations) pause(t Truncation) error {
	r.Lock()
	defer r.Unlock()
	if r.blocks(t) && r.blocked.TimeMs <= t.TimeMs && t.TimeMs < r.blocked.TimeMs+r.wait.Milliseconds() {
		return errors.New(r.blocked.Obstacle)
	}
	return nil
}

// predatesStart reports whether the record at an offset is from before the start. It takes the writer's lock.
func (w *writer) predatesStart(offset cluster.Offset) bool {
	w.Lock()
	defer w.Unlock()
	return offset < w.inheritedEnd
}

// LostFolder reports whether a log with a lost tail was created for a partition that was not new. That ends with its first
// record, also if retention empties the log later.
func (l *Log) LostFolder() bool {
	return cluster.Offset(l.writer.startHighWatermark.Load()) == recreated && l.EndOffset() < recreated
}

// NoteLostTail reports whether the log ends before records that were committed, and adds these to
// Truncations. If the whole log was lost, their end is unknown, and the largest offset.
func (l *Log) NoteLostTail() bool {
	from, end := l.EndOffset(), cluster.Offset(l.writer.startHighWatermark.Load())
	if from >= end {
		return false
	}
	if end == recreated {
		end = math.MaxInt64
	}
	l.removed.add(Truncation{From: from, End: end, Committed: end, TimeMs: l.location.nowMs()})
	return true
}

func (r *truncations) add(t Truncation) {
	r.Lock()
	defer r.Unlock()
	r.blocked, r.wait = Truncation{}, 0
	if t.Path != "" {
		r.listed = false
		return
	}
	r.others = append(r.others[max(0, len(r.others)+1-othersMax):], t)
}

// saveBeforeTruncation makes a truncation's folder. The folder gets its name when it is complete.
func (l *Log) saveBeforeTruncation(t *Truncation) error {
	l.maintenance.Lock() // so that the segments stay
	defer l.maintenance.Unlock()
	if err := l.Failed(); err != nil {
		return err
	}
	l.writer.Lock()
	segments, activeSize := l.published.segments, l.published.activeSize
	from := max(l.writer.cutBeforeDamage(t.From), segments[0].base)
	segments = segments[view{segments: segments}.floor(from):]
	position, base, err := l.writer.findCut(segments[0], len(segments) == 1, from)
	l.writer.Unlock()
	if err != nil {
		return l.location.readError(err)
	}
	now, left := view{segments: segments, activeSize: activeSize}, -position
	for i := range segments {
		left += now.limit(i)
	}
	claim := func(bytes int64) error {
		err := l.location.dir().CheckRoomForCopy(left, l.location.purposeOf(Replication))
		left -= bytes
		return err
	}
	if err := claim(0); err != nil {
		return err
	}
	fsys, folder := l.location.files.fs, l.location.filePath(unfinishedCopy)
	err = errors.Join(fsys.RemoveAll(folder), fsys.MkdirAll(folder))
	for i := 0; i < len(segments) && err == nil; i++ {
		if i > 0 {
			position, base = 0, segments[i].base
		}
		err = segments[i].copyTo(filepath.Join(folder, offsetName(base, logSuffix)), position, now.limit(i), claim)
	}
	if err == nil {
		err = fsys.SyncDir(folder)
	}
	if err == nil {
		err = fsys.Rename(folder, t.Path)
	}
	if err == nil {
		err = fsys.SyncDir(l.location.path())
	}
	if err != nil {
		return l.location.storageError(errors.Join(err, fsys.RemoveAll(folder)))
	}
	return nil
}

// copyTo writes the bytes between two positions to a new file, and syncs it. It calls claim before each step.
func (s *segment) copyTo(path string, from, to int64, claim func(bytes int64) error) error {
	if from >= to {
		return nil
	}
	source, err := s.files.acquire(&s.log)
	if err != nil {
		return err
	}
	defer s.files.release(&s.log)
	target, err := s.files.fs.Create(path)
	if err != nil {
		return err
	}
	for ; from < to && err == nil; from += copyStep {
		bytes := min(to-from, copyStep)
		if err = claim(bytes); err == nil {
			_, err = io.CopyN(target, io.NewSectionReader(source, from, bytes), bytes)
		}
	}
	if err == nil {
		err = target.Sync()
	}
	return errors.Join(err, target.Close())
}
