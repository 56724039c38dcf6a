// Package vfs is the file system interface through which the servers reach the disk. Tests replace
// the real file system with one in memory that loses unsynced data in a simulated crash, or that
// fails on script.
//
// Paths are those of the operating system. All methods of an FS may be called concurrently. So may
// a File's positional reads and writes.
package vfs

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// FS is a file system.
type FS interface {
	// Create opens an empty file for reading and writing. It truncates an existing file.
	Create(path string) (File, error)
	// Open opens a file for reading.
	Open(path string) (File, error)
	// OpenFile opens a file for reading and writing, creating it if it is missing.
	OpenFile(path string) (File, error)
	// Remove deletes a file or an empty directory; RemoveAll a whole tree.
	Remove(path string) error
	RemoveAll(path string) error
	// Rename replaces the target atomically. It is durable only after SyncDir of the
	// directories concerned.
	Rename(from, to string) error
	// Link gives a file a second name, which must be new. Some file systems cannot do that.
	Link(from, to string) error
	MkdirAll(path string) error
	// List returns the entries of a directory sorted by name. It follows symbolic links: see links.go.
	List(path string) ([]fs.DirEntry, error)
	Stat(path string) (fs.FileInfo, error)
	// SyncDir makes creations, removals and renames in a directory durable.
	SyncDir(path string) error
	// Lock takes an exclusive fcntl lock on a file, as Java's FileChannel.tryLock does. It creates
	// the file if it is missing. Unlike fcntl alone, it also refuses a second holder in this
	// process. If the lock is held, Lock does not wait: it returns an error that matches ErrLocked.
	Lock(path string) (io.Closer, error)
}

// File is an open file.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Write writes at the file's own position, which starts at 0 for Create and at the end for
	// OpenFile.
	io.Writer
	Truncate(size int64) error
	Sync() error
	Stat() (fs.FileInfo, error)
	// OSFile returns the underlying file of the operating system, for sendfile, or nil.
	OSFile() *os.File
}

// ReadFile reads a whole file.
func ReadFile(fsys FS, path string) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f)
}

// SmallBytes is more than any file has that is small by nature, and the first step of ReadWhile.
const SmallBytes = 256 << 10

// ReadSmall reads a file that is small by nature. Of a larger one, which is damaged, it returns the beginning.
func ReadSmall(fsys FS, path string) ([]byte, error) {
	return ReadWhile(fsys, path, func([]byte, int64) bool { return false })
}

// ReadWhile reads a file in steps that double, so that memory follows its valid content and not its size. After each step
// but the last, mayBeValid gets the bytes so far, and the file's size. If it returns false, these bytes are the result, and the
// caller's decoder finds the damage in them.
func ReadWhile(fsys FS, path string, mayBeValid func(beginning []byte, size int64) bool) (data []byte, err error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	for size := info.Size(); ; {
		from := len(data)
		end := int(min(size, max(SmallBytes, 2*int64(from))))
		data = slices.Grow(data, end-from)[:end]
		if n, err := f.ReadAt(data[from:], int64(from)); from+n < end {
			return data[:from+n], err
		}
		if int64(end) == size || !mayBeValid(data, size) {
			return data, nil
		}
	}
}

// ReadAll reads an open file from its beginning.
func ReadAll(f File) ([]byte, error) { return ReadAllInto(nil, f) }

// ReadAllInto is ReadAll with the memory of buffer, if that is large enough.
func ReadAllInto(buffer []byte, f File) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data := slices.Grow(buffer[:0], int(info.Size()))[:info.Size()]
	n, err := f.ReadAt(data, 0)
	if n == len(data) {
		err = nil
	}
	return data[:n], err
}

// ReplaceFile replaces a file atomically: after a crash it has the old content or the new one. With
// durable, it also syncs the directory, so that the new content survives a power loss.
func ReplaceFile(fsys FS, path string, data []byte, durable bool) error {
	temporary := path + ".tmp"
	if err := WriteFile(fsys, temporary, data, true); err != nil {
		return err
	}
	if err := fsys.Rename(temporary, path); err != nil {
		return err
	}
	if !durable {
		return nil
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// WriteFile creates a file with this content. With durable, it syncs the file, but not its directory.
func WriteFile(fsys FS, path string, data []byte, durable bool) error {
	file, err := fsys.Create(path)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, 0)
	if err == nil && durable {
		err = file.Sync()
	}
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	if IsFull(err) { // the directory stays in use, so no part of the file may remain
		return cmp.Or(fsys.Remove(path), err)
	}
	return err
}
