package vfs

import (
	"fmt"
	"io/fs"
	"path/filepath"
)

// Operators move files and folders to another disk, and put symbolic links in their places. So List describes the target
// of a link, as Stat does. Remove and Rename act on the link itself.

// linkEntry is the entry of a symbolic link.
type linkEntry struct {
	name   string
	target fs.FileInfo // nil if the link is broken
	broken error
}

// describeLink returns the entry for the link at a path. target and err are the results of Stat.
func describeLink(name, path, leadsTo string, target fs.FileInfo, err error) fs.DirEntry {
	if err == nil {
		return linkEntry{name: name, target: target}
	}
	return linkEntry{name: name, broken: fmt.Errorf("%s is a symbolic link to %s: %w; "+
		"mount that disk, or delete the link if its target is lost", path, leadsTo, err)}
}

func (e linkEntry) Name() string               { return e.name }
func (e linkEntry) IsDir() bool                { return e.Type().IsDir() }
func (e linkEntry) Info() (fs.FileInfo, error) { return e.target, e.broken }

func (e linkEntry) Type() fs.FileMode {
	if e.target == nil {
		return fs.ModeSymlink
	}
	return fs.ModeSymlink | e.target.Mode().Type()
}

// IsLink reports whether an entry of List is a symbolic link.
func IsLink(entry fs.DirEntry) bool { return entry.Type()&fs.ModeSymlink != 0 }

// CheckLink returns an error if an entry of List is a symbolic link whose target is missing or cannot be reached.
// OpenFile would create an empty target, for example below the mount point of a disk that is not mounted.
func CheckLink(entry fs.DirEntry) error {
	link, _ := entry.(linkEntry)
	return link.broken
}

// CheckLinksTo returns the error of CheckLink if a path, or a directory above it, is such a link.
func CheckLinksTo(fsys FS, path string) error {
	path = filepath.Clean(path)
	parent := filepath.Dir(path)
	if _, err := fsys.Stat(path); err == nil || parent == path {
		return nil
	}
	entries, _ := fsys.List(parent) // if that fails, the link may be further up
	for _, entry := range entries {
		if entry.Name() == filepath.Base(path) {
			return CheckLink(entry)
		}
	}
	return CheckLinksTo(fsys, parent)
}
