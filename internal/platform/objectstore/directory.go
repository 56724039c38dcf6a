package objectstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"understudy/internal/platform/processor"
	"understudy/internal/platform/vfs"
)

const (
	// directoryCalls bounds the goroutines that a hanging mount can hold. Further calls wait.
	directoryCalls = 64
	// partialSuffix marks a file that is being written. Delete removes one that a crash has left.
	partialSuffix = ".partial"
	// createAttempts is how often Put makes a folder that a Delete, of any process, removes as empty.
	createAttempts = 10
)

// step is small enough for the processor's cache, so that copying from it costs little.
type step [256 << 10]byte

type directory struct {
	fs    vfs.FS
	root  string
	calls chan struct{}
	steps sync.Pool
}

// NewDirectory returns a store whose keys are paths below root. It never creates root: a missing one
// may be a missing mount.
func NewDirectory(fsys vfs.FS, root string) Store {
	return &directory{
		fs: fsys, root: filepath.Clean(root), calls: make(chan struct{}, directoryCalls),
		steps: sync.Pool{New: func() any { return new(step) }},
	}
}

// call runs work on another goroutine, because a system call cannot be cancelled.
func (d *directory) call(ctx context.Context, verb, key string, work func(file string, caller *loan) error) error {
	if !filepath.IsLocal(key) {
		return fmt.Errorf("%s %q: the key is no path below %s", verb, key, d.root)
	}
	file, caller, done := filepath.Join(d.root, key), new(loan), make(chan error, 1)
	defer caller.end()
	if ctx.Err() == nil {
		select {
		case d.calls <- struct{}{}:
			go func() {
				defer func() { <-d.calls }()
				done <- d.explain(work(file, caller))
			}()
		case <-ctx.Done():
		}
	}
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", verb, file, err)
	}
	return nil
}

// explain keeps a missing root from looking like a missing object.
func (d *directory) explain(err error) error {
	if errors.Is(err, ErrNotFound) {
		return cmp.Or(d.checkRoot(), err)
	}
	return err
}

func (d *directory) checkRoot() error {
	if _, err := d.fs.Stat(d.root); err != nil {
		return fmt.Errorf("the directory of the store is not there; mount or create it: %w", err)
	}
	return nil
}

// ifAbsent replaces the error for a missing file.
func ifAbsent(err, instead error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return instead
	}
	return err
}

func (d *directory) Put(ctx context.Context, key string, size int64, body io.Reader) error {
	return d.call(ctx, "write", key, func(file string, caller *loan) error {
		partial := file + partialSuffix
		if _, err := d.fs.Stat(file); err == nil { // several brokers may replace an object at the same time
			partial = file + "." + rand.Text() + partialSuffix
		}
		err := cmp.Or(d.write(partial, caller.reader(Exactly(body, size))), ctx.Err()) // the end of ctx cuts the body short
		if err == nil {
			err = d.fs.Rename(partial, file)
		}
		if err != nil {
			_ = d.remove(partial) // Delete tries again
		}
		for err == nil && file != d.root {
			file = filepath.Dir(file)
			err = d.fs.SyncDir(file)
		}
		return err
	})
}

func (d *directory) write(file string, body io.Reader) error {
	f, err := d.create(file)
	if err != nil {
		return err
	}
	buffer := d.steps.Get().(*step)
	defer d.steps.Put(buffer)
	if _, err = io.CopyBuffer(&vfs.GradualWriter{File: f}, body, buffer[:]); err == nil {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

func (d *directory) create(file string) (f vfs.File, err error) {
	for range createAttempts {
		if err = d.checkRoot(); err != nil {
			break
		}
		if err = d.fs.MkdirAll(filepath.Dir(file)); err == nil {
			f, err = d.fs.Create(file)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return f, err
}

func (d *directory) ReadAt(ctx context.Context, key string, p []byte, offset int64) error {
	return d.call(ctx, "read", key, func(file string, caller *loan) error {
		f, err := d.fs.Open(file)
		if err != nil {
			return ifAbsent(err, ErrNotFound)
		}
		defer f.Close()
		buffer := d.steps.Get().(*step) // a read that hangs must not write to p later
		defer d.steps.Put(buffer)
		for part := range slices.Chunk(p, len(buffer)) {
			if n, err := f.ReadAt(buffer[:len(part)], offset); n < len(part) {
				if errors.Is(err, io.EOF) {
					return ErrSize
				}
				return err
			}
			caller.use(func() { copy(part, buffer[:]) })
			offset += int64(len(part))
			processor.Yield()
		}
		return nil
	})
}

// Get takes the size from the open file, because the object may be replaced at any time.
func (d *directory) Get(ctx context.Context, key string, limit int64) (object []byte, err error) {
	err = d.call(ctx, "read", key, func(file string, caller *loan) error {
		f, err := d.fs.Open(file)
		if err != nil {
			return ifAbsent(err, ErrNotFound)
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil || info.Size() > limit {
			return cmp.Or(err, ErrSize)
		}
		data := make([]byte, info.Size())
		if n, err := f.ReadAt(data, 0); n < len(data) {
			return err
		}
		caller.use(func() { object = data })
		return nil
	})
	return object, err
}

func (d *directory) Size(ctx context.Context, key string) (size int64, err error) {
	err = d.call(ctx, "find", key, func(file string, caller *loan) error {
		info, err := d.fs.Stat(file)
		if err == nil {
			caller.use(func() { size = info.Size() })
		}
		return ifAbsent(err, ErrNotFound)
	})
	return size, err
}

func (d *directory) List(ctx context.Context, prefix string) ([]string, error) {
	return d.list(ctx, prefix, true)
}

func (d *directory) Folders(ctx context.Context, prefix string) ([]string, error) {
	keys, err := d.list(ctx, prefix, false)
	return FoldersOf(keys, prefix), err
}

func (d *directory) list(ctx context.Context, prefix string, recursive bool) (keys []string, err error) {
	folder := path.Dir(prefix)
	err = d.call(ctx, "list", folder, func(_ string, caller *loan) error {
		found, err := d.appendKeys(nil, folder, prefix, recursive)
		caller.use(func() { keys = found })
		return cmp.Or(err, d.checkRoot())
	})
	slices.Sort(keys)
	return keys, err
}

func (d *directory) appendKeys(keys []string, folder, prefix string, recursive bool) ([]string, error) {
	entries, err := d.fs.List(filepath.Join(d.root, folder))
	if err != nil {
		return keys, ifAbsent(err, nil)
	}
	for _, entry := range entries {
		switch key := path.Join(folder, entry.Name()); {
		case !strings.HasPrefix(key, prefix):
		case entry.IsDir() && !recursive:
			keys = append(keys, key+"/")
		case entry.IsDir():
			if keys, err = d.appendKeys(keys, key, prefix, true); err != nil {
				return nil, err
			}
		case !strings.HasSuffix(key, partialSuffix):
			keys = append(keys, key)
		}
	}
	return keys, nil
}

func (d *directory) Delete(ctx context.Context, key string) error {
	return d.call(ctx, "delete", key, func(file string, _ *loan) error {
		return cmp.Or(ifAbsent(d.fs.Remove(file+partialSuffix), nil), d.remove(file), d.checkRoot())
	})
}

// remove durably removes a file, and the folders that are empty without it.
func (d *directory) remove(file string) error {
	if err := ifAbsent(vfs.RemoveGradually(d.fs, file), nil); err != nil {
		return err
	}
	folder := filepath.Dir(file)
	for folder != d.root && d.removeIfEmpty(folder) {
		folder = filepath.Dir(folder)
	}
	return ifAbsent(d.fs.SyncDir(folder), nil)
}

// removeIfEmpty reports whether the folder is gone. It looks first, because Remove would also take
// a symbolic link to a folder that has objects.
func (d *directory) removeIfEmpty(folder string) bool {
	if info, err := os.Lstat(folder); err == nil && !info.IsDir() {
		return false
	}
	return ifAbsent(d.fs.Remove(folder), nil) == nil
}
