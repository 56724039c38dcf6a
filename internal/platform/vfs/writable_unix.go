//go:build unix

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// CheckWritable returns an error if this user could not read and write a file or directory, or create it with its parents.
// It opens nothing, so it may be asked about a lock.
func CheckWritable(path string) error {
	err := unix.Faccessat(unix.AT_FDCWD, path, unix.R_OK|unix.W_OK, unix.AT_EACCESS)
	switch parent := filepath.Dir(path); {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrNotExist) && parent != path:
		return CheckWritable(parent)
	}
	return &fs.PathError{Op: "write to", Path: path, Err: err}
}

var user = sync.OnceValue(os.Geteuid)

// CheckWritableEntry is CheckWritable for an entry of List, with its Info. It needs no system call for the user's own file.
func CheckWritableEntry(dir string, entry fs.DirEntry, info fs.FileInfo) error {
	const readWrite = 0o600
	stat, isReal := info.Sys().(*syscall.Stat_t)
	if !isReal || int(stat.Uid) == user() && info.Mode()&readWrite == readWrite && !IsLink(entry) {
		return nil
	}
	return CheckWritable(filepath.Join(dir, entry.Name()))
}
