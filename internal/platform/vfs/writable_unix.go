//go:build unix

package vfs

import (
	"errors"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// CheckWritable returns an error if this user could not write to a file or directory, or create it with its parents.
// It opens nothing, so it may be asked about a lock.
func CheckWritable(path string) error {
	err := unix.Faccessat(unix.AT_FDCWD, path, unix.W_OK, unix.AT_EACCESS)
	switch parent := filepath.Dir(path); {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist) && parent != path:
		return CheckWritable(parent)
	}
	return &fs.PathError{Op: "write to", Path: path, Err: err}
}
