package wal

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"understudy/internal/platform/vfs"
)

// RecoveryFile is the name of the file with the mark.
const RecoveryFile = "recovering.json"

// Recovery is the mark of a directory whose state was damaged and set aside. The member no longer
// knows how it voted and what it acknowledged, so it must not vote until it has the state of the
// others. The mark is written before the damaged files are moved, and deleted when the member may
// vote again.
type Recovery struct {
	// Floor is the highest term that was read from the damaged files.
	Floor uint64 `json:"floor"`
	// Term is the term that the member enters, above every term in which it may have voted. It is 0
	// until the others have reported their terms.
	Term  uint64 `json:"term"`
	Cause string `json:"cause"`
}

// ReadRecovery returns the mark of a directory, or nil if there is none. A damaged mark counts as
// one without a term, so that the others are asked again.
func ReadRecovery(fsys vfs.FS, dir string) (*Recovery, error) {
	data, err := vfs.ReadSmall(fsys, filepath.Join(dir, RecoveryFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	r := Recovery{Cause: "unknown"}
	if !json.Valid(data) {
		return &r, nil
	}
	if err := json.Unmarshal(data, &r); err != nil {
		r = Recovery{Cause: err.Error()}
	}
	return &r, nil
}

// Store makes the mark durable.
func (r *Recovery) Store(fsys vfs.FS, dir string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return replaceFile(fsys, filepath.Join(dir, RecoveryFile), func(f vfs.File) error {
		_, err := f.Write(append(data, '\n'))
		return err
	})
}

// EndRecovery deletes the mark, and syncs that.
func EndRecovery(fsys vfs.FS, dir string) error {
	if err := fsys.Remove(filepath.Join(dir, RecoveryFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(dir)
}

// SetAside marks the directory of o, and renames its log and snapshots. The new names contain the
// time. Nothing is deleted. Then Open starts with an empty log. cause is the error that Open has
// returned before.
func SetAside(o Options, cause error) (*Recovery, error) {
	lock, err := o.FS.Lock(filepath.Join(o.Dir, ".lock"))
	if err != nil {
		return nil, fmt.Errorf("wal: locking %s: %w", o.Dir, err)
	}
	defer func() { _ = lock.Close() }()
	mark, err := ReadRecovery(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	if mark == nil {
		mark = &Recovery{}
	}
	floor, err := highestTerm(o.FS, o.Dir)
	if err != nil {
		return nil, err
	}
	mark.Floor, mark.Term, mark.Cause = max(mark.Floor, mark.Term, floor), 0, cause.Error()
	if err := mark.Store(o.FS, o.Dir); err != nil {
		return nil, err
	}
	now := time.Now
	if o.Now != nil {
		now = o.Now
	}
	suffix := ".damaged-" + now().UTC().Format("20060102T150405.000")
	names := []string{"log", "snapshot"}
	var corrupt *CorruptionError
	if errors.As(cause, &corrupt) && filepath.Base(corrupt.File) == IdentityFile {
		names = append(names, IdentityFile)
	}
	if corrupt != nil && filepath.Base(filepath.Dir(corrupt.File)) == MembersFolder {
		names = append(names, MembersFolder)
	}
	for _, name := range names {
		from := filepath.Join(o.Dir, name)
		if err := o.FS.Rename(from, from+suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return mark, o.FS.SyncDir(o.Dir)
}

// highestTerm returns the highest term in the readable part of a damaged directory: in all hard
// states and snapshots with valid checksums. Every frame has a hard state.
func highestTerm(fsys vfs.FS, dir string) (term uint64, err error) {
	l := &Log{snapshots: snapshots{fs: fsys, dir: dir}}
	numbers, err := l.listSegments()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	for _, number := range numbers {
		data, err := vfs.ReadFile(fsys, l.segmentPath(number))
		if err != nil {
			return 0, err
		}
		term = max(term, highestTermIn(data))
	}
	indexes, err := l.listSnapshots()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	for _, index := range indexes {
		f, err := fsys.Open(l.snapshotPath(index))
		if err != nil {
			return 0, err
		}
		id, err := verifySnapshot(f, l.snapshotPath(index))
		_ = f.Close()
		if err == nil {
			term = max(term, id.Term)
		}
	}
	return term, nil
}

// highestTermIn searches for hard states at every byte, because frames may be damaged.
func highestTermIn(data []byte) (term uint64) {
	const size = recordHeader + 1 + hardStatePayload
	for at := 0; at+size <= len(data); at++ {
		if binary.LittleEndian.Uint32(data[at:]) != 1+hardStatePayload || recordType(data[at+recordHeader]) != recordHardState {
			continue
		}
		if r, err := parseRecord(data[at : at+size]); err == nil {
			term = max(term, binary.LittleEndian.Uint64(r.payload))
		}
	}
	return term
}
