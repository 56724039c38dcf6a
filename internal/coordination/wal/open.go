package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"understudy/internal/platform/vfs"
)

// Open locks the directory, checks that it belongs to the member, and recovers snapshot and log.
func Open(o Options) (*Log, error) {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = 16 << 20
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = 16 << 20
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	}
	room := newRoom(&o)
	l := &Log{
		snapshots: snapshots{fs: o.FS, dir: o.Dir}, logger: o.Logger,
		segmentBytes: o.SegmentBytes, cacheBytes: o.CacheBytes, sequence: 1, room: room,
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	err := l.open(o)
	if err == nil {
		err = l.settle()
	}
	if err != nil {
		_ = l.Abandon()
		return nil, err
	}
	if !o.Stepped {
		l.segmentBytes = room.fitSegment(l.segmentBytes)
		room.start()
	}
	return l, nil
}

func (l *Log) open(o Options) (err error) {
	if err := checkLinks(l.fs, l.dir); err != nil {
		return err
	}
	if err := l.makeDirectory(); err != nil {
		return fmt.Errorf("wal: making the data directory: %w", err)
	}
	l.lock, err = l.fs.Lock(filepath.Join(l.dir, ".lock"))
	if err != nil {
		if errors.Is(err, vfs.ErrLocked) {
			return fmt.Errorf("wal: %s is in use by another process; stop it or choose another directory: %w", l.dir, err)
		}
		return fmt.Errorf("wal: locking %s: %w", l.dir, err)
	}
	claim, err := claimDirectory(l.fs, l.dir, o.Identity, o.Now())
	if err != nil {
		return err
	}
	if o.Admit != nil {
		if err := l.admit(o.Admit, claim); err != nil {
			return err
		}
	}
	l.incarnation, l.identity.record, l.known = claim.record.Incarnation, claim.record, claim.known
	l.ensemble.Store(claim.record.Ensemble)
	if !claim.known || o.Stepped {
		// The log before the first identity: an identity without a log means that the log was lost.
		if err := errors.Join(l.syncFound(), l.recoverFiles()); err != nil {
			return err
		}
		if err := claim.store(); err != nil {
			return err
		}
		return l.tieLog()
	}
	stored := make(chan error, 1)
	go func() { stored <- errors.Join(claim.store(), l.syncFound()) }()
	err = l.recoverFiles()
	if err = errors.Join(<-stored, err); err != nil {
		return err
	}
	return l.tieLog()
}

// syncFound syncs the files that exist. A process that was killed between a write and its sync
// leaves data that counts from now on, but that a power failure could still remove: a frame of the
// last segment, and the names of that segment and of the newest snapshot.
func (l *Log) syncFound() error {
	for _, sub := range []string{"log", "snapshot"} {
		dir := filepath.Join(l.dir, sub)
		if err := l.fs.SyncDir(dir); errors.Is(err, fs.ErrNotExist) {
			return nil // a first start
		} else if err != nil {
			return err
		}
	}
	numbers, err := l.listSegments()
	if err != nil || len(numbers) == 0 {
		return err
	}
	last, err := l.fs.Open(l.segmentPath(numbers[len(numbers)-1]))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // recovery has replaced the log by a snapshot
	}
	if err != nil {
		return err
	}
	return errors.Join(last.Sync(), last.Close())
}

// recoverFiles reads snapshot and log.
func (l *Log) recoverFiles() error {
	made := false
	for _, sub := range []string{"log", "snapshot"} {
		dir := filepath.Join(l.dir, sub)
		if _, err := l.fs.Stat(dir); err != nil {
			made = true
		}
		if err := l.fs.MkdirAll(dir); err != nil {
			return err
		}
		if err := l.removeUnfinished(dir); err != nil {
			return err
		}
	}
	if made {
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}
	}
	damaged, err := l.findSnapshot()
	if err != nil {
		return err
	}
	if err := l.recoverSegments(); err != nil {
		return err
	}
	if err := l.replaceDamaged(damaged); err != nil {
		return err
	}
	return l.joinSnapshotAndLog()
}

// makeDirectory creates the data directory, and makes its name durable. An earlier start may have
// been killed before it had done that. So unless the directory has an identity, the names of all
// its parents are synced. An error counts only for directories that did not exist.
func (l *Log) makeDirectory() error {
	dir := filepath.Clean(l.dir)
	if _, err := l.fs.Stat(identityPath(dir)); err == nil {
		return nil
	}
	missing := map[string]bool{}
	for at := dir; at != filepath.Dir(at); at = filepath.Dir(at) {
		if _, err := l.fs.Stat(at); err == nil {
			break
		}
		missing[at] = true
	}
	if err := l.fs.MkdirAll(dir); err != nil {
		return err
	}
	for at := dir; at != filepath.Dir(at); at = filepath.Dir(at) {
		if err := l.fs.SyncDir(filepath.Dir(at)); err != nil && missing[at] {
			return err
		}
	}
	return nil
}

func (l *Log) removeUnfinished(dir string) error {
	entries, err := l.fs.List(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".tmp") {
			if err := l.fs.Remove(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

// replaceDamaged continues without damaged snapshots if an older one and the log after it have the
// same state. Otherwise it returns an error, because the entries that the snapshots replaced were
// removed.
func (l *Log) replaceDamaged(damaged []damagedSnapshot) error {
	for _, d := range damaged {
		if l.NewestSnapshot().Index < l.mu.base.index || l.lastPosition().index < d.index {
			return d.cause
		}
		path := l.snapshotPath(d.index)
		l.logger.Error("snapshot damaged; using an older one and the log", "file", path, "cause", d.cause,
			"from", l.NewestSnapshot().Index, "kept", path+".damaged")
		if err := l.fs.Rename(path, path+".damaged"); err != nil {
			return err
		}
	}
	return nil
}

// recoverSegments replays the segments in order. The last one becomes the active one.
func (l *Log) recoverSegments() error {
	err := l.readSegments()
	if err == nil && l.active == nil {
		err = l.explainMissingLog()
	}
	if err != nil || l.active != nil {
		return err
	}
	frame := beginFrame(nil)
	frame = appendHardStateRecord(frame, l.hardState.term, l.hardState.vote, l.hardState.commit)
	return l.beginSegment(1, frame)
}

// explainMissingLog returns an error unless this is the first start, or the log was set aside.
func (l *Log) explainMissingLog() error {
	if !l.known && l.end.settled == 0 {
		return nil
	}
	mark, err := ReadRecovery(l.fs, l.dir)
	if err == nil && mark == nil {
		err = &CorruptionError{File: filepath.Join(l.dir, "log"), Cause: "all files of the log are missing"}
	}
	return err
}

func (l *Log) readSegments() error {
	defer func() { l.buffer = nil }()
	if err := l.readEnd(); err != nil { // first: the member of a copy may be writing
		return err
	}
	numbers, err := l.listSegments()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for i, number := range numbers {
		if i > 0 && number != numbers[i-1]+1 {
			return &CorruptionError{File: l.segmentPath(numbers[i-1] + 1), Cause: "the segment is missing"}
		}
		if err := l.recoverSegment(number, i == 0, i == len(numbers)-1); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) listSegments() ([]uint32, error) {
	entries, err := l.fs.List(filepath.Join(l.dir, "log"))
	if err != nil {
		return nil, err
	}
	var numbers []uint32
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), ".wal")
		if !ok {
			continue
		}
		if number, err := strconv.ParseUint(name, 10, 32); err == nil {
			numbers = append(numbers, uint32(number))
		}
	}
	return numbers, nil // List sorts by name, and the names have one width
}

// recoverSegment replays one segment. Only the last one may end with a torn frame.
func (l *Log) recoverSegment(number uint32, first, last bool) error {
	path, open := l.segmentPath(number), l.fs.OpenFile
	if l.copied {
		open = l.fs.Open
	}
	file, err := open(path)
	if err != nil {
		return err
	}
	s := &segment{number: number, path: path, file: file}
	l.mu.segments = append(l.mu.segments, s)
	data, err := vfs.ReadAllInto(l.buffer, file)
	if err != nil {
		return fmt.Errorf("wal: reading %s: %w", path, err)
	}
	l.buffer = data
	if err := checkBeginning(path, data); err != nil {
		return err
	}
	valid, err := l.replaySegment(s, data, first)
	if err != nil {
		return err
	}
	if err := l.checkTail(s, data, valid, last); err != nil {
		return err
	}
	s.size = int64(valid)
	l.active = s
	return nil
}

// checkBeginning requires the header and the first frame, which a segment has before it gets its name.
func checkBeginning(path string, data []byte) error {
	ok, err := checkSegmentHeader(data)
	if err != nil {
		return fmt.Errorf("%w (%s)", err, path)
	}
	damage := &CorruptionError{File: path, Cause: "the segment's header is damaged"}
	if ok {
		sequence, _, _ := parseFrameHeader(data[segmentHeader:])
		_, cause := parseFrame(data[segmentHeader:], sequence, func(int, record) error { return nil })
		if cause == nil {
			return nil
		}
		damage.Offset = segmentHeader
		damage.Cause = "the first frame is damaged: " + cause.Error()
	}
	if len(data) <= beginningBytesMax {
		damage.Cause = "the file has lost its content (if version 0.1.0 or older crashed while it created the file, delete it)"
	}
	return damage
}

// beginningBytesMax is the size of a segment that has only its first frame.
const beginningBytesMax = segmentHeader + frameHeader + 2*(recordHeader+1) + positionPayload + hardStatePayload

// replaySegment replays the frames, and returns where the valid ones end.
func (l *Log) replaySegment(s *segment, data []byte, first bool) (valid int, err error) {
	valid = segmentHeader
	if sequence, _, ok := parseFrameHeader(data[valid:]); ok && first {
		l.sequence = sequence // older segments were removed
	}
	for valid < len(data) {
		at := valid
		size, err := parseFrame(data[at:], l.sequence, func(offset int, r record) error {
			return l.replayLocked(r, s.number, int64(at+offset))
		})
		if refused, ok := errors.AsType[*refusedError](err); ok {
			return 0, &CorruptionError{File: s.path, Offset: int64(at + refused.at), Cause: refused.Error()}
		}
		if size == 0 {
			return valid, nil // checkTail examines the rest
		}
		valid += size
		l.sequence++
	}
	return valid, nil
}

// checkTail examines the bytes after the last valid frame. It removes a torn write, and returns an
// error for corruption.
func (l *Log) checkTail(s *segment, data []byte, valid int, last bool) error {
	tail := data[valid:]
	if len(tail) == 0 && last {
		return l.checkEnd(s, valid, false)
	}
	if len(tail) == 0 {
		return nil
	}
	_, cause := parseFrame(tail, l.sequence, func(int, record) error { return nil })
	corrupt := &CorruptionError{File: s.path, Offset: int64(valid), Cause: fmt.Sprint(cause)}
	// If the frame with the missing number is further back, it was written to the wrong place.
	if at, later := laterFrame(tail[1:], l.sequence-1); later {
		corrupt.Cause += fmt.Sprintf(", and valid frames follow at %d", valid+1+at)
		return corrupt
	}
	if !last || !looksTorn(tail, int64(valid)) {
		return corrupt
	}
	if err := l.checkEnd(s, valid, !endsInFrame(tail)); err != nil || l.copied {
		return err
	}
	l.logger.Warn("removed an incomplete write from the end of the raft log", "file", s.path, "offset", valid, "bytes", len(tail), "cause", fmt.Sprint(cause))
	if err := s.file.Truncate(int64(valid)); err != nil {
		return err
	}
	return s.file.Sync()
}

// joinSnapshotAndLog checks that the snapshot is within the log. If the snapshot is newer or of
// another history, the log begins again after it.
func (l *Log) joinSnapshotAndLog() error {
	id, last := l.NewestSnapshot(), l.lastPosition()
	if err := l.checkBase(id); err != nil {
		return err
	}
	term, err := l.Term(id.Index)
	if id.Index > last.index || err != nil || term != id.Term {
		// The snapshot was received, and the process ended before the log was reset.
		l.logger.Warn("raft log ends before the newest snapshot; restarting the log after it", "snapshot", id.Index, "logEnd", last.index)
		if err := l.resetTo(id); err != nil {
			return err
		}
	}
	l.hardState.commit = max(l.hardState.commit, id.Index)
	if l.hardState.commit > l.lastPosition().index {
		return &CorruptionError{File: l.active.path, Offset: l.active.size, Cause: fmt.Sprintf("the commit index %d lies beyond the last entry %d", l.hardState.commit, l.lastPosition().index)}
	}
	return l.adoptSnapshot(id)
}

// checkBase checks that the newest snapshot has everything that was removed from the log.
func (l *Log) checkBase(id SnapshotID) error {
	if id.Index < l.mu.base.index {
		return &CorruptionError{File: l.snapshotPath(l.mu.base.index), Cause: fmt.Sprintf("the log begins after entry %d and the newest snapshot is of entry %d: a snapshot is missing", l.mu.base.index, id.Index)}
	}
	return nil
}
