package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"

	"understudy/internal/platform/vfs"
)

// OpenCopy opens a copy of a member's directory for reading. It changes nothing there. The copy must
// be complete: files that a running member could do without, or repair, may be missing because the
// copying was interrupted.
func OpenCopy(fsys vfs.FS, dir string) (*Log, error) {
	l := newCopy(fsys, dir)
	if err := l.readCopy(); err != nil {
		_ = l.Abandon()
		if corrupt, ok := errors.AsType[*CorruptionError](err); ok {
			err = fmt.Errorf("wal: the copy %s is damaged or not complete (%s: %s); stop the server that it comes from, and "+
				"copy the whole directory again, for example with cp -rL", dir, corrupt.File, corrupt.Cause)
		}
		return nil, err
	}
	return l, nil
}

func newCopy(fsys vfs.FS, dir string) *Log {
	return &Log{snapshots: snapshots{fs: fsys, dir: dir}, logger: slog.New(slog.DiscardHandler), copied: true, cacheBytes: 16 << 20, sequence: 1}
}

func (l *Log) readCopy() error {
	if _, err := readIdentity(l.fs, identityPath(l.dir)); err != nil {
		return err
	}
	damaged, err := l.findSnapshot()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return &CorruptionError{File: filepath.Join(l.dir, "snapshot"), Cause: "the folder is missing"}
	case err != nil:
		return err
	case len(damaged) > 0:
		return damaged[0].cause
	}
	if err := l.readSegments(); err != nil {
		return err
	}
	last, wanted := l.lastPosition().index, max(l.NewestSnapshot().Index, l.hardState.commit)
	switch {
	case l.active == nil:
		return &CorruptionError{File: filepath.Join(l.dir, "log"), Cause: "all files of the log are missing"}
	case last < wanted:
		return &CorruptionError{File: l.active.path, Cause: fmt.Sprintf("the log ends at entry %d, and entry %d existed", last, wanted)}
	}
	return l.checkBase(l.NewestSnapshot())
}

// refuseForeign returns an error for a directory that has no identity but data. A first start that
// was interrupted leaves a log without content. If the log is damaged, the error says that, too.
func refuseForeign(fsys vfs.FS, dir string) error {
	entries, err := fsys.List(filepath.Join(dir, "log"))
	if err != nil || len(entries) == 0 {
		return nil // there is no log
	}
	l := newCopy(fsys, dir)
	defer func() { _ = l.Abandon() }()
	foreign := fmt.Errorf("wal: %s holds a log but no %s; restore that file or choose an empty directory", dir, IdentityFile)
	if err := l.readSegments(); err != nil || l.hardState != (hardState{}) || l.lastPosition() != (entryID{}) {
		return errors.Join(foreign, err)
	}
	return nil
}
