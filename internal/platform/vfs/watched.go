package vfs

import (
	"io/fs"
	"sync/atomic"
)

// Watched returns fsys with a count of the calls in progress. begin raises a counter before each call that can wait for
// a disk, and the call lowers it when it ends. Callers that use OSFile themselves are not counted.
func Watched(fsys FS, begin func() *atomic.Int32) FS { return &watchedFS{fsys, begin} }

type watchedFS struct {
	FS
	begin func() *atomic.Int32
}

func (w *watchedFS) run(call func() error) error {
	defer w.begin().Add(-1)
	return call()
}

func (w *watchedFS) open(path string, open func(string) (File, error)) (File, error) {
	defer w.begin().Add(-1)
	file, err := open(path)
	if err != nil {
		return nil, err
	}
	return &watchedFile{file, w}, nil
}

func (w *watchedFS) Create(path string) (File, error)   { return w.open(path, w.FS.Create) }
func (w *watchedFS) Open(path string) (File, error)     { return w.open(path, w.FS.Open) }
func (w *watchedFS) OpenFile(path string) (File, error) { return w.open(path, w.FS.OpenFile) }

func (w *watchedFS) Remove(path string) error {
	defer w.begin().Add(-1)
	return w.FS.Remove(path)
}

func (w *watchedFS) RemoveAll(path string) error {
	defer w.begin().Add(-1)
	return w.FS.RemoveAll(path)
}

func (w *watchedFS) Rename(from, to string) error {
	defer w.begin().Add(-1)
	return w.FS.Rename(from, to)
}

func (w *watchedFS) Link(from, to string) error {
	defer w.begin().Add(-1)
	return w.FS.Link(from, to)
}

func (w *watchedFS) MkdirAll(path string) error {
	defer w.begin().Add(-1)
	return w.FS.MkdirAll(path)
}

func (w *watchedFS) SyncDir(path string) error {
	defer w.begin().Add(-1)
	return w.FS.SyncDir(path)
}

func (w *watchedFS) List(path string) ([]fs.DirEntry, error) {
	defer w.begin().Add(-1)
	return w.FS.List(path)
}

func (w *watchedFS) Stat(path string) (fs.FileInfo, error) {
	defer w.begin().Add(-1)
	return w.FS.Stat(path)
}

func (w *watchedFS) volume(dir string) Volume {
	defer w.begin().Add(-1)
	return VolumeOf(w.FS, dir)
}

type watchedFile struct {
	File
	fs *watchedFS
}

func (f *watchedFile) Sync() error  { return f.fs.run(f.File.Sync) }
func (f *watchedFile) Close() error { return f.fs.run(f.File.Close) }

func (f *watchedFile) ReadAt(p []byte, offset int64) (int, error) {
	defer f.fs.begin().Add(-1)
	return f.File.ReadAt(p, offset)
}

func (f *watchedFile) WriteAt(p []byte, offset int64) (int, error) {
	defer f.fs.begin().Add(-1)
	return f.File.WriteAt(p, offset)
}

func (f *watchedFile) Write(p []byte) (int, error) {
	defer f.fs.begin().Add(-1)
	return f.File.Write(p)
}

func (f *watchedFile) Truncate(size int64) error {
	defer f.fs.begin().Add(-1)
	return f.File.Truncate(size)
}

func (f *watchedFile) Stat() (fs.FileInfo, error) {
	defer f.fs.begin().Add(-1)
	return f.File.Stat()
}

// watch runs a call that uses the descriptor of a file, and counts it if the file is watched.
func watch(file File, call func() error) error {
	switch f := file.(type) {
	case *ballastFile:
		return watch(f.File, call)
	case *watchedFile:
		return f.fs.run(call)
	}
	return call()
}
