package vfs

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// OS returns the file system of the operating system.
func OS() FS { return hooked(osFS{}) }

type osFS struct{}

const (
	osFileMode = 0o644
	osDirMode  = 0o755
)

func (osFS) Create(path string) (File, error) {
	return wrapOSFile(openOS(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC))
}

func (osFS) Open(path string) (File, error) { return wrapOSFile(openOS(path, os.O_RDONLY)) }

func openOS(path string, flag int) (*os.File, error) {
	return withDescriptor(func() (*os.File, error) { return os.OpenFile(path, flag, osFileMode) })
}

func (osFS) OpenFile(path string) (File, error) {
	file, err := openOS(path, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	// Go refuses WriteAt on a file that was opened with O_APPEND.
	if _, err := file.Seek(0, io.SeekEnd); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("seek to the end of %s: %w", path, err)
	}
	keepAccessTime(file)
	return osFile{file}, nil
}

func (osFS) Remove(path string) error              { return os.Remove(path) }
func (osFS) Rename(from, to string) error          { return os.Rename(from, to) }
func (osFS) Link(from, to string) error            { return os.Link(from, to) }
func (osFS) MkdirAll(path string) error            { return os.MkdirAll(path, osDirMode) }
func (osFS) Stat(path string) (fs.FileInfo, error) { return os.Stat(path) }
func (osFS) Lock(path string) (io.Closer, error)   { return lockFile(path) }

func (osFS) List(path string) ([]fs.DirEntry, error) {
	entries, err := withDescriptor(func() ([]fs.DirEntry, error) { return os.ReadDir(path) })
	for i, entry := range entries {
		if !IsLink(entry) {
			continue
		}
		link := filepath.Join(path, entry.Name())
		leadsTo, _ := os.Readlink(link) // only for a message
		target, statErr := os.Stat(link)
		entries[i] = describeLink(entry.Name(), link, leadsTo, target, statErr)
	}
	return entries, err
}

func (osFS) RemoveAll(path string) error {
	_, err := withDescriptor(func() (struct{}, error) { return struct{}{}, os.RemoveAll(path) })
	return err
}

func (osFS) SyncDir(path string) error {
	dir, err := openOS(path, os.O_RDONLY)
	if err != nil {
		return err
	}
	err = dir.Sync()
	if closeErr := dir.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("sync directory %s: %w", path, err)
	}
	return nil
}

// osFile adds OSFile to an os.File, and replaces Sync with a cheaper one where the system has it.
type osFile struct{ *os.File }

func wrapOSFile(file *os.File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return osFile{file}, nil
}

func (f osFile) OSFile() *os.File { return f.File }
func (f osFile) Sync() error      { return syncData(f.File) }
