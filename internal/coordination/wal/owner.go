package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"understudy/internal/platform/vfs"
)

// ownerFile, in the folder of the log, has the same number as the identity. The log can be on another
// disk than the rest, so each could get the other half of another member or of another time.
const ownerFile = "owner"

// readOwner returns the number in the folder of the log, 0 if there is none.
func readOwner(fsys vfs.FS, dir string) (uint64, error) {
	data, err := vfs.ReadSmall(fsys, filepath.Join(dir, "log", ownerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	var number uint64
	var sum uint32
	if n, _ := fmt.Sscan(string(data), &number, &sum); n < 2 || sum != sumOf(number) {
		return 0, err // damaged: it is written again
	}
	return number, err
}

// checkOwner returns the number for the identity. Without a number in the log's folder, the two have not
// been tied yet, or the log was set aside.
func checkOwner(fsys vfs.FS, dir string, known, next uint64) (uint64, error) {
	owner, err := readOwner(fsys, dir)
	switch {
	case err != nil:
		return 0, err
	case owner == 0:
		return next, nil
	case known != 0 && known != owner:
		return 0, fmt.Errorf("wal: the log in %s belongs to another data directory than %s: put the right log there; or, if "+
			"it is lost, start the member with an empty dataDir that has only myid", filepath.Join(dir, "log"), dir)
	}
	return owner, nil
}

// tieLog writes the number into the folder of the log, after the identity has it.
func (l *Log) tieLog() error {
	owner, err := readOwner(l.fs, l.dir)
	if err != nil || owner == l.identity.record.Log {
		return err
	}
	return replaceFile(l.fs, filepath.Join(l.dir, "log", ownerFile), func(f vfs.File) error {
		_, err := fmt.Fprintln(f, l.identity.record.Log, sumOf(l.identity.record.Log))
		return err
	})
}
