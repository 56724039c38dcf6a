package vfs

import (
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
)

// memLink is a symbolic link.
type memLink struct{ target string }

// linksMax is how many links a path can lead through, as on Linux.
const linksMax = 40

// Symlink creates a symbolic link at a path.
func (m *Mem) Symlink(target, path string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	dir, name, err := m.parent("symlink", path)
	if err != nil {
		return err
	}
	if dir.entries[name] != nil {
		return &fs.PathError{Op: "symlink", Path: path, Err: fs.ErrExist}
	}
	dir.entries[name] = memLink{target}
	m.hasLinks = true
	return nil
}

// resolve replaces the links in a path by their targets. The result need not exist.
func (m *Mem) resolve(op, path string) (string, error) {
	resolved := path
	for range linksMax {
		next, found := m.resolveFirst(resolved)
		if !found {
			return resolved, nil
		}
		resolved = next
	}
	return "", &fs.PathError{Op: op, Path: path, Err: syscall.ELOOP}
}

func (m *Mem) resolveFirst(path string) (resolved string, found bool) {
	if !m.hasLinks {
		return path, false
	}
	names, dir := splitPath(path), m.root
	for i, name := range names {
		switch node := dir.entries[name].(type) {
		case *memDir:
			dir = node
		case memLink:
			from := strings.Join(names[:i], "/")
			if filepath.IsAbs(node.target) {
				from = ""
			}
			return filepath.Join("/", from, node.target, strings.Join(names[i+1:], "/")), true
		default:
			return path, false
		}
	}
	return path, false
}

// entry describes a name in the directory at a path.
func (m *Mem) entry(dir, name string, node memNode) fs.DirEntry {
	link, isLink := node.(memLink)
	if !isLink {
		return fs.FileInfoToDirEntry(describe(name, node))
	}
	path := filepath.Join(dir, name)
	target, err := m.lookup("stat", path)
	return describeLink(name, path, link.target, describe(name, target), err)
}
