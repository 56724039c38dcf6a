package vfs

import "errors"

// A disk serves requests more or less in turn. A sync of a few bytes waits for a large file that is being
// synced, and on a file system that discards free blocks, for one that is being removed: about a
// millisecond for each MiB. So large files are written and freed in steps.
const stepBytes = 1 << 20

// GradualWriter writes a file, and syncs it after each step. The caller syncs the rest.
type GradualWriter struct {
	File     File
	unsynced int
}

// Write implements io.Writer.
func (w *GradualWriter) Write(p []byte) (int, error) {
	n, err := w.File.Write(p)
	if w.unsynced += n; err == nil && w.unsynced >= stepBytes {
		w.unsynced, err = 0, w.File.Sync()
	}
	return n, err
}

// WritebackBytes is the step of WriteBack. It is large enough to keep a fast disk busy.
const WritebackBytes = 4 * stepBytes

// WriteBack writes the first step of a part of a file from the page cache to the disk, and returns how far it has got.
// That makes nothing durable. A system that cannot write a part syncs the file. An error counts like that of a Sync: the
// system reports it only once.
func WriteBack(file File, from, to int64) (reached int64, err error) {
	reached = min(from+WritebackBytes, to)
	err = watch(file, func() error { return writeRange(file, from, reached) })
	if errors.Is(err, errors.ErrUnsupported) {
		return to, file.Sync()
	}
	return reached, final(err)
}

// RemoveGradually removes a file, and on Linux frees its space in steps. Whoever has the file open, or
// knows it by another name, keeps all of it.
func RemoveGradually(fsys FS, path string) error {
	if wrapped, ok := fsys.(*ballastFS); ok {
		fsys = wrapped.FS
	}
	if _, real := fsys.(osFS); real {
		return removeGradually(path)
	}
	return fsys.Remove(path)
}
