package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"understudy/internal/platform/vfs"
)

// IsDirectory reports whether a directory has the data of a member.
func IsDirectory(fsys vfs.FS, dir string) bool {
	_, err := readIdentity(fsys, identityPath(dir))
	return err == nil || errors.Is(err, ErrCorrupt)
}

// Check reads the files of a member, which can run, and returns the damaged ones. It changes nothing.
func Check(fsys vfs.FS, dir string) (damaged []*CorruptionError, err error) {
	l := &Log{snapshots: snapshots{fs: fsys, dir: dir}}
	indexes, err := l.listSnapshots()
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // Rehearse names what is missing
		return nil, err
	}
	segments, err := l.listSegments()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	_, identity := readIdentity(fsys, identityPath(dir))
	results := []error{identity}
	for _, index := range indexes {
		_, err := l.checkSnapshot(index)
		results = append(results, err)
	}
	for i, number := range segments {
		results = append(results, l.checkSegment(number, i == len(segments)-1))
	}
	for _, err := range results {
		var corrupt *CorruptionError
		switch {
		case errors.As(err, &corrupt):
			damaged = append(damaged, corrupt)
		case err != nil && !errors.Is(err, fs.ErrNotExist): // removed since
			return damaged, err
		}
	}
	return damaged, nil
}

// Rehearse returns the error that Open would have for the files of a directory together, such as for a missing one. It changes
// nothing. The member can run, and the directory can be empty.
func Rehearse(fsys vfs.FS, dir string) error {
	l := newCopy(fsys, dir)
	defer func() { _ = l.Abandon() }()                        // nothing was written
	if err := l.rehearse(); !errors.Is(err, fs.ErrNotExist) { // otherwise a running member has removed a file since
		return err
	}
	return nil
}

func (l *Log) rehearse() error {
	identity, err := readIdentity(l.fs, identityPath(l.dir))
	l.known = err == nil
	if errors.Is(err, fs.ErrNotExist) {
		err = refuseForeign(l.fs, l.dir)
	}
	if err != nil {
		return err
	}
	if _, err := checkOwner(l.fs, l.dir, identity.Log, 0); err != nil {
		return err
	}
	if _, err := ReadMembers(l.fs, l.dir); err != nil {
		return err
	}
	if err := l.readSegments(); err != nil {
		return err
	}
	if l.active == nil {
		return l.explainMissingLog()
	}
	// After the log: a running member stores a snapshot before it removes the entries.
	if _, err := l.findSnapshot(); err != nil {
		if _, missing := l.fs.Stat(filepath.Join(l.dir, "snapshot")); missing == nil {
			return err
		}
	}
	return l.checkBase(l.NewestSnapshot())
}

// checkSegment checks the frames of one segment. The last one may end with a frame that is being
// written, or that a crash has interrupted.
func (l *Log) checkSegment(number uint32, last bool) error {
	path := l.segmentPath(number)
	data, err := vfs.ReadFile(l.fs, path)
	if err != nil {
		return err
	}
	if err := checkBeginning(path, data); err != nil {
		return err
	}
	at := segmentHeader
	sequence, _, _ := parseFrameHeader(data[at:])
	for at < len(data) {
		size, cause := parseFrame(data[at:], sequence, func(int, record) error { return nil })
		if size == 0 {
			if _, later := laterFrame(data[at+1:], sequence); !last || later || !looksTorn(data[at:], int64(at)) {
				return &CorruptionError{File: path, Offset: int64(at), Cause: fmt.Sprint(cause)}
			}
			return nil
		}
		at += size
		sequence++
	}
	return nil
}
