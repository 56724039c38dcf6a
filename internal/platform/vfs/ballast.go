package vfs

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
)

// BallastName is the name of a Ballast's file.
const BallastName = ".reserve"

// Ballast is a file without meaning that holds space for the other files of a directory. If another program
// fills the volume, a server can still write its checkpoints, delete its data, and start. See WithBallast.
type Ballast struct {
	fs  FS
	dir string

	mu   sync.Mutex   // held while the size changes
	held atomic.Int64 // the file's size
}

// NewBallast returns the ballast of a directory, as an earlier process has left it. The directory need not exist.
func NewBallast(fsys FS, dir string) *Ballast {
	b := &Ballast{fs: fsys, dir: filepath.Clean(dir)}
	if info, err := fsys.Stat(b.path()); err == nil {
		b.held.Store(info.Size())
	}
	return b
}

func (b *Ballast) path() string { return filepath.Join(b.dir, BallastName) }

// Held returns the ballast's size.
func (b *Ballast) Held() int64 { return b.held.Load() }

// Resize gives the ballast a size. After an error it has the old one.
func (b *Ballast) Resize(size int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.resizeLocked(size)
}

func (b *Ballast) resizeLocked(size int64) error {
	held := b.held.Load()
	if size == held {
		return nil
	}
	file, err := b.fs.OpenFile(b.path())
	if err != nil {
		return err
	}
	if size < held {
		err = file.Truncate(size)
	} else if err = watch(file, func() error { return allocate(file, held, size) }); err != nil {
		_ = file.Truncate(held) // if this fails, too, the ballast is larger than it seems
	}
	if err == nil {
		b.held.Store(size)
	}
	return errors.Join(err, file.Close())
}

// release frees some bytes, and reports whether it could. It gives no more than half of the ballast, so that one
// large write leaves room for many small ones.
func (b *Ballast) release(bytes int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	held := b.held.Load()
	return bytes <= held/2 && b.resizeLocked(held-bytes) == nil
}

func writeZeros(file File, from, to int64) error {
	zeros := make([]byte, min(to-from, stepBytes))
	for ; from < to; from += int64(len(zeros)) {
		if _, err := file.WriteAt(zeros[:min(to-from, int64(len(zeros)))], from); err != nil {
			return err
		}
	}
	return nil
}

// WithBallast returns a file system that takes the space for an operation from the ballast of its directory if the
// volume is full. It never repeats an fsync, and IsFull is false for the error of one: what was written before is
// unknown then.
func WithBallast(fsys FS, ballasts ...*Ballast) FS { return &ballastFS{fsys, ballasts} }

type ballastFS struct {
	FS
	ballasts []*Ballast
}

const (
	blockBytes = 4096
	// slackMax is the most that an operation gets beyond its own bytes. It gets little at first, because the
	// program that has filled the volume takes what is left over.
	slackMax = 64 * blockBytes
)

// retry runs an operation that needs about so many bytes, and runs it again if the ballast can make room.
func (f *ballastFS) retry(path string, bytes int, operation func() error) error {
	err := operation()
	for slack := int64(blockBytes); err != nil && IsFull(err) && slack <= slackMax; slack *= 4 {
		if b := f.ballastOf(path); b == nil || !b.release(int64(bytes)+slack) {
			break
		}
		err = operation()
	}
	return err
}

func (f *ballastFS) ballastOf(path string) *Ballast {
	for _, b := range f.ballasts {
		if within, err := filepath.Rel(b.dir, path); err == nil && !strings.HasPrefix(within, ".."+string(filepath.Separator)) {
			return b
		}
	}
	return nil
}

func (f *ballastFS) open(path string, open func(string) (File, error)) (File, error) {
	var file File
	err := f.retry(path, 0, func() (err error) {
		file, err = open(path)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &ballastFile{file, f, path}, nil
}

func (f *ballastFS) Create(path string) (File, error)   { return f.open(path, f.FS.Create) }
func (f *ballastFS) OpenFile(path string) (File, error) { return f.open(path, f.FS.OpenFile) }
func (f *ballastFS) SyncDir(path string) error          { return final(f.FS.SyncDir(path)) }

func (f *ballastFS) MkdirAll(path string) error {
	return f.retry(path, 0, func() error { return f.FS.MkdirAll(path) })
}

func (f *ballastFS) Rename(from, to string) error {
	return f.retry(to, 0, func() error { return f.FS.Rename(from, to) })
}

func (f *ballastFS) Lock(path string) (lock io.Closer, err error) {
	err = f.retry(path, 0, func() (err error) {
		lock, err = f.FS.Lock(path)
		return err
	})
	return lock, err
}

func (f *ballastFS) volume(dir string) Volume { return VolumeOf(f.FS, dir) }

// final hides from IsFull that an fsync has failed for lack of space.
func final(err error) error {
	if err != nil && IsFull(err) {
		return fmt.Errorf("not durable: %s", err.Error())
	}
	return err
}

type ballastFile struct {
	File
	fs   *ballastFS
	path string
}

func (f *ballastFile) Sync() error { return final(f.File.Sync()) }

func (f *ballastFile) WriteAt(p []byte, offset int64) (n int, err error) {
	err = f.fs.retry(f.path, len(p), func() (err error) {
		n, err = f.File.WriteAt(p, offset)
		return err
	})
	return n, err
}

func (f *ballastFile) Write(p []byte) (n int, err error) {
	err = f.fs.retry(f.path, len(p), func() error {
		written, err := f.File.Write(p[n:])
		n += written
		return err
	})
	return n, err
}
