package vfs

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
