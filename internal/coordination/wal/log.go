package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/platform/metric"
	"understudy/internal/platform/vfs"
)

// Options of a Log.
type Options struct {
	Dir      string
	FS       vfs.FS
	Identity Identity
	// Admit, if not nil, is told what the directory knows of the ensemble's members, before the log is
	// read. An error ends Open. What it returns is stored: Agreed as the list that the ensemble began with.
	Admit func(Members) (store Members, err error)
	// SegmentBytes is the size after which a new segment begins (16 MiB).
	SegmentBytes int64
	// CacheBytes bounds the entries in memory (16 MiB). Older ones are read from disk.
	CacheBytes int64
	Logger     *slog.Logger
	// Now is the wall clock, from which incarnations are made (time.Now).
	Now func() time.Time
	// Stepped makes Open do everything on the caller's goroutine, in the same order each time.
	Stepped bool
}

// Log is the raft log and the snapshots of one member.
type Log struct {
	snapshots
	logger       *slog.Logger
	segmentBytes int64
	cacheBytes   int64
	lock         io.Closer
	copied       bool // see OpenCopy
	known        bool // the directory had an identity before this start
	members      atomic.Pointer[pb.ConfState]
	incarnation  uint64
	ensemble     atomic.Uint64
	identity     struct {
		sync.Mutex
		record identityRecord
	}
	storing sync.Mutex // held while the identity is written; taken before identity's lock

	// Owned by the writer (Append, InstallSnapshot, Close): the segment being written, the
	// next frame's number, the durable hard state, a buffer, and endFile with its content.
	active    *segment
	sequence  uint64
	hardState hardState
	buffer    []byte
	end       logEnd
	endFile   vfs.File

	latestTerm atomic.Uint64 // of hardState, for other goroutines
	failed     error

	syncs metric.Times
	room  *room // nil in a copy

	mu struct {
		sync.Mutex
		// base is the entry before the first one kept; positions[i] is where entry
		// base.index+1+i lies. cache holds the last entries; len(cache) <= len(positions).
		base       entryID
		positions  []location
		cache      []*pb.Entry
		cacheBytes int64
		segments   []*segment // ascending; the last is the active one

		membersEntry uint64 // see MembersEntry
	}
}

// entryID identifies an entry: its index and term.
type entryID struct{ index, term uint64 }

// location is where an entry's record is, and its term.
type location struct {
	term    uint64
	segment uint32
	offset  uint32
	size    uint32
}

type hardState struct{ term, vote, commit uint64 }

func (l *Log) setHardState(state hardState) {
	l.hardState = state
	l.latestTerm.Store(state.term)
}

// LatestTerm returns the term that the log has stored, or is storing. Unlike InitialState, it may be called
// while the writer works.
func (l *Log) LatestTerm() uint64 { return l.latestTerm.Load() }

type segment struct {
	number uint32
	path   string
	file   vfs.File
	size   int64
}

// Write is one storage request of raft: entries to append, and the hard state to store, or nil if
// it has not changed.
type Write struct {
	HardState *pb.HardState
	Entries   []*pb.Entry
}

// Incarnation is this start's number: larger than any earlier start's.
func (l *Log) Incarnation() uint64 { return l.incarnation }

// Syncs describes the log's fsyncs.
func (l *Log) Syncs() metric.Distribution { return l.syncs.Read() }

// Append makes the writes durable, in order and with one sync, and then readable. It does not store
// a write that changes only the commit index: the next write stores that.
func (l *Log) Append(writes []Write) error {
	if l.failed != nil {
		return l.failed
	}
	before := l.hardState
	frame := l.newFrame(writes)
	if frame == nil {
		return nil
	}
	if l.active.size > segmentHeader && l.active.size+int64(len(frame)) > l.segmentBytes {
		if err := l.roll(before); err != nil {
			return l.fail(err)
		}
	}
	if err := l.writeFrame(frame); err != nil {
		return l.fail(err)
	}
	if l.active.size%endEveryBytes < int64(len(frame)) {
		_ = l.writeEnd() // the older numbers are still true
	}
	return nil
}

// newFrame encodes the writes, and makes their hard state the current one. It returns nil if
// nothing has to be durable.
func (l *Log) newFrame(writes []Write) []byte {
	frame := beginFrame(l.buffer[:0])
	must := false
	last := l.lastPosition()
	for _, w := range writes {
		if w.HardState != nil && !raft.IsEmptyHardState(w.HardState) {
			hs := hardState{w.HardState.GetTerm(), w.HardState.GetVote(), w.HardState.GetCommit()}
			must = must || hs.term != l.hardState.term || hs.vote != l.hardState.vote
			l.setHardState(hs)
		}
		for i, e := range w.Entries {
			if i == 0 && e.GetIndex() <= last.index {
				// This replaces entries of older segments. Store which entry comes before it, so
				// that those segments can be removed later.
				before := l.mustEntryID(e.GetIndex() - 1)
				frame = appendPositionRecord(frame, recordBase, before.index, before.term)
			}
			frame = appendEntryRecord(frame, e)
			last = entryID{e.GetIndex(), e.GetTerm()}
		}
		must = must || len(w.Entries) > 0
	}
	if !must {
		return nil
	}
	frame = appendHardStateRecord(frame, l.hardState.term, l.hardState.vote, l.hardState.commit)
	if cap(frame) <= 1<<20 {
		l.buffer = frame
	}
	return frame
}

// mustEntryID returns the identity of an entry that is in this log according to raft.
func (l *Log) mustEntryID(index uint64) entryID {
	term, err := l.Term(index)
	if err != nil {
		return entryID{index, 0} // overlapping writes of one group: the term is not needed
	}
	return entryID{index, term}
}

func (l *Log) lastPosition() entryID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastLocked()
}

func (l *Log) lastLocked() entryID {
	if n := len(l.mu.positions); n > 0 {
		return entryID{l.mu.base.index + uint64(n), l.mu.positions[n-1].term}
	}
	return l.mu.base
}

// writeFrame writes and syncs a frame to the active segment, then publishes its entries.
func (l *Log) writeFrame(frame []byte) error {
	endFrame(frame, l.sequence)
	start := l.active.size
	if err := l.writeAt(frame, start); err != nil {
		return err
	}
	began := time.Now()
	if err := l.active.file.Sync(); err != nil {
		return err
	}
	l.syncs.Add(time.Since(began))
	l.sequence++
	l.active.size += int64(len(frame))

	l.mu.Lock()
	defer l.mu.Unlock()
	_, err := parseFrame(frame, l.sequence-1, func(at int, r record) error {
		return l.replayLocked(r, l.active.number, start+int64(at))
	})
	return err
}

// writeAt writes to the active segment. It may be repeated after a part has found room, because nothing was synced.
func (l *Log) writeAt(data []byte, position int64) error {
	return l.room.await(func() error {
		_, err := l.active.file.WriteAt(data, position)
		return err
	})
}

// replayLocked adds a durable record to the state in memory, after writing and in recovery.
func (l *Log) replayLocked(r record, segment uint32, offset int64) error {
	switch r.kind {
	case recordEntry:
		index, term := r.position()
		return l.addLocked(index, r, location{term: term, segment: segment, offset: uint32(offset), size: uint32(r.size)})
	case recordHardState:
		l.setHardState(hardState{
			binary.LittleEndian.Uint64(r.payload),
			binary.LittleEndian.Uint64(r.payload[8:]),
			binary.LittleEndian.Uint64(r.payload[16:]),
		})
	case recordBase:
		// The next entries replace everything after this one. That follows from the entries
		// themselves, unless the older segments were removed.
		if index, term := r.position(); len(l.mu.positions) == 0 || index < l.mu.base.index {
			l.resetLocked(entryID{index, term})
		}
	case recordReset:
		index, term := r.position()
		l.resetLocked(entryID{index, term})
	}
	return nil
}

func (l *Log) resetLocked(base entryID) {
	l.mu.base = base
	l.mu.positions, l.mu.cache, l.mu.cacheBytes = nil, nil, 0
}

func (l *Log) addLocked(index uint64, r record, where location) error {
	next := l.mu.base.index + uint64(len(l.mu.positions)) + 1
	if index <= l.mu.base.index {
		return nil // compacted away already
	}
	if index > next {
		return fmt.Errorf("entry %d follows entry %d", index, next-1)
	}
	if index < next {
		l.truncateLocked(index)
	}
	l.mu.positions = append(l.mu.positions, where)
	e := r.entry()
	if e.GetType() == pb.EntryConfChangeV2 {
		l.mu.membersEntry = index
	}
	l.mu.cache = append(l.mu.cache, e)
	l.mu.cacheBytes += entryCost(e)
	l.evictLocked()
	return nil
}

// truncateLocked removes the entries from index on.
func (l *Log) truncateLocked(index uint64) {
	keep := int(index - l.mu.base.index - 1)
	drop := len(l.mu.positions) - keep
	l.mu.positions = l.mu.positions[:keep]
	for ; drop > 0 && len(l.mu.cache) > 0; drop-- {
		end := len(l.mu.cache) - 1
		l.mu.cacheBytes -= entryCost(l.mu.cache[end])
		l.mu.cache[end] = nil
		l.mu.cache = l.mu.cache[:end]
	}
}

// evictLocked keeps the cache within its bound, but always keeps the last entry.
func (l *Log) evictLocked() {
	for l.mu.cacheBytes > l.cacheBytes && len(l.mu.cache) > 1 {
		l.mu.cacheBytes -= entryCost(l.mu.cache[0])
		l.mu.cache[0] = nil
		l.mu.cache = l.mu.cache[1:]
	}
}

// entryCost is about the memory of a cached entry.
func entryCost(e *pb.Entry) int64 { return int64(len(e.GetData())) + 160 }

// roll begins a new segment. Its first frame makes it independent of the older ones. That frame has
// the hard state from before the next entries: with theirs, a crash now would leave a commit index
// beyond the last entry.
func (l *Log) roll(state hardState) error {
	number := l.active.number + 1
	last := l.lastPosition()
	frame := beginFrame(nil)
	frame = appendPositionRecord(frame, recordBase, last.index, last.term)
	frame = appendHardStateRecord(frame, state.term, state.vote, state.commit)
	return l.beginSegment(number, frame)
}

// beginSegment creates a segment with its first frame. The file gets its name when that frame is durable, so no crash
// leaves a segment that looks like an emptied one. Only then does the segment join the list: Compact keeps only the
// last one for certain, and until then the one before has the hard state.
func (l *Log) beginSegment(number uint32, frame []byte) error {
	path := l.segmentPath(number)
	if err := l.writeFirstFrame(number, path+".tmp", frame); err != nil {
		return err
	}
	if err := l.room.await(func() error { return l.fs.Rename(path+".tmp", path) }); err != nil {
		return err
	}
	if err := l.fs.SyncDir(filepath.Dir(path)); err != nil {
		return err
	}
	file, err := l.fs.OpenFile(path) // again, so that errors have its name
	if err != nil {
		return err
	}
	l.active.path = path
	l.active.file = file
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.segments = append(l.mu.segments, l.active)
	return nil
}

// writeFirstFrame makes a new file the active segment, and closes it.
func (l *Log) writeFirstFrame(number uint32, path string, frame []byte) error {
	var file vfs.File
	err := l.room.await(func() (err error) {
		file, err = l.fs.Create(path)
		return err
	})
	if err != nil {
		return err
	}
	l.active = &segment{number: number, path: path, file: file, size: segmentHeader}
	err = l.writeAt(appendSegmentHeader(nil), 0)
	if err == nil {
		err = l.writeFrame(frame)
	}
	return errors.Join(err, file.Close())
}

func (l *Log) segmentPath(number uint32) string {
	return filepath.Join(l.dir, "log", fmt.Sprintf("%08d.wal", number))
}

// fail makes an error final: after a failed write or sync, the content of the disk is unknown.
func (l *Log) fail(err error) error {
	l.failed = fmt.Errorf("wal: writing the log in %s failed, and nothing after it can be acknowledged: %w", l.dir, err)
	return l.failed
}

// Compact removes the entries up to index, which a snapshot must include, and the segments without
// other entries. It may run at the same time as Append.
func (l *Log) Compact(index uint64) error {
	removed := l.compact(index)
	var errs []error
	for _, s := range removed {
		errs = append(errs, s.file.Close(), vfs.RemoveGradually(l.fs, s.path))
	}
	return errors.Join(errs...)
}

// compact removes entries and segments from the state in memory, and returns the segments.
func (l *Log) compact(index uint64) (removed []*segment) {
	newest := l.NewestSnapshot().Index
	l.mu.Lock()
	defer l.mu.Unlock()
	index = min(index, newest, l.lastLocked().index)
	if index <= l.mu.base.index {
		return nil
	}
	n := int(index - l.mu.base.index)
	l.mu.base = entryID{index, l.mu.positions[n-1].term}
	l.mu.positions = append([]location(nil), l.mu.positions[n:]...)
	for len(l.mu.cache) > len(l.mu.positions) {
		l.mu.cacheBytes -= entryCost(l.mu.cache[0])
		l.mu.cache[0] = nil
		l.mu.cache = l.mu.cache[1:]
	}
	return l.unusedSegmentsLocked()
}

// unusedSegmentsLocked removes the first segments that have no needed entry, and returns them.
func (l *Log) unusedSegmentsLocked() (removed []*segment) {
	lowest := l.mu.segments[len(l.mu.segments)-1].number
	for _, p := range l.mu.positions {
		lowest = min(lowest, p.segment)
		if p.segment == l.mu.segments[0].number {
			break
		}
	}
	for l.mu.segments[0].number < lowest {
		removed = append(removed, l.mu.segments[0])
		l.mu.segments = l.mu.segments[1:]
	}
	return removed
}

// InstallSnapshot makes a received snapshot the beginning of the log, and removes all entries. Only
// the log writer may call it.
func (l *Log) InstallSnapshot(id SnapshotID, writes []Write) error {
	if l.failed != nil {
		return l.failed
	}
	for _, w := range writes {
		if hs := w.HardState; hs != nil {
			l.setHardState(hardState{hs.GetTerm(), hs.GetVote(), hs.GetCommit()})
		}
	}
	if err := l.resetTo(id); err != nil {
		return l.fail(err)
	}
	if err := l.adoptSnapshot(id); err != nil {
		return l.fail(err)
	}
	return nil
}

// resetTo begins a segment whose first record is the reset to a snapshot, and removes the older
// segments.
func (l *Log) resetTo(id SnapshotID) error {
	if l.hardState.term < id.Term {
		l.setHardState(hardState{term: id.Term})
	}
	l.hardState.commit = max(l.hardState.commit, id.Index)
	frame := beginFrame(nil)
	frame = appendPositionRecord(frame, recordReset, id.Index, id.Term)
	frame = appendHardStateRecord(frame, l.hardState.term, l.hardState.vote, l.hardState.commit)
	if err := l.beginSegment(l.active.number+1, frame); err != nil {
		return err
	}
	l.mu.Lock()
	removed := l.unusedSegmentsLocked()
	l.mu.Unlock()
	var errs []error
	for _, s := range removed {
		errs = append(errs, s.file.Close(), l.fs.Remove(s.path))
	}
	return errors.Join(errs...)
}

// Close stores the hard state, closes the files, and unlocks the directory. After a failed write it
// stores nothing.
func (l *Log) Close() error {
	var errs []error
	if l.failed == nil {
		frame := beginFrame(nil)
		frame = appendHardStateRecord(frame, l.hardState.term, l.hardState.vote, l.hardState.commit)
		if err := l.writeFrame(frame); !vfs.IsFull(err) { // only the commit index is new, as before a crash
			errs = append(errs, err)
		}
		errs = append(errs, l.settle())
	}
	return errors.Join(append(errs, l.Abandon())...)
}

// Abandon closes the files without another write, like a crash.
func (l *Log) Abandon() error {
	if l.failed == nil {
		l.failed = errors.New("wal: the log is closed")
	}
	l.room.close()
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, s := range l.mu.segments {
		errs = append(errs, s.file.Close())
	}
	l.mu.segments = nil
	if l.endFile != nil {
		errs = append(errs, l.endFile.Close())
		l.endFile = nil
	}
	if l.lock != nil {
		errs = append(errs, l.lock.Close())
		l.lock = nil
	}
	return errors.Join(errs...)
}

// Bytes is the size of all segments except for the active one.
func (l *Log) Bytes() (n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.mu.segments[:max(0, len(l.mu.segments)-1)] {
		n += s.size
	}
	return n
}
