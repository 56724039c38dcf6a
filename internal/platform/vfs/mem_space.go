package vfs

import (
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
)

// capacity is the size of a volume, and how much of it another program has taken.
type capacity struct{ total, taken int64 }

// SetCapacity makes a directory a volume whose files can have so many bytes together. A write that exceeds them
// stores what fits, and fails with ENOSPC. The capacity may be less than the files have already.
func (m *Mem) SetCapacity(dir string, bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.capacities == nil {
		m.capacities = map[string]capacity{}
	}
	volume := strings.Join(splitPath(dir), "/")
	m.capacities[volume] = capacity{bytes, m.capacities[volume].taken}
}

// Fill has another program take all but some bytes of a volume. If leave is negative, it gives everything back.
func (m *Mem) Fill(dir string, leave int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	volume := strings.Join(splitPath(dir), "/")
	size, found := m.capacities[volume]
	if !found {
		return
	}
	if size.taken = 0; leave >= 0 {
		node, _ := m.lookup("statfs", volume) // a missing directory has no bytes
		size.taken = max(size.total-bytesIn(node)-leave, 0)
	}
	m.capacities[volume] = size
}

func (m *Mem) volume(dir string) (v Volume) {
	m.mu.Lock()
	defer m.mu.Unlock()
	v.Total, v.Usable = m.spaceLocked(dir)
	return v
}

func (m *Mem) spaceLocked(path string) (total, usable int64) {
	if len(m.capacities) == 0 {
		return -1, -1
	}
	for names := splitPath(path); len(names) > 0; names = names[:len(names)-1] {
		volume := strings.Join(names, "/")
		if size, found := m.capacities[volume]; found {
			node, _ := m.lookup("statfs", volume) // a missing directory has no bytes
			return size.total, max(size.total-size.taken-bytesIn(node), 0)
		}
	}
	return -1, -1
}

func bytesIn(node memNode) (bytes int64) {
	switch node := node.(type) {
	case *memInode:
		bytes = int64(len(node.data))
	case *memDir:
		for _, entry := range node.entries {
			bytes += bytesIn(entry)
		}
	}
	return bytes
}

// writeLocked writes as much as the volume has room for.
func (f *memFile) writeLocked(p []byte, offset int64) (n int, err error) {
	if _, usable := f.mem.spaceLocked(f.path); usable >= 0 {
		if fits := max(int64(len(f.inode.data))+usable-offset, 0); fits < int64(len(p)) {
			p, err = p[:fits], &fs.PathError{Op: "write", Path: filepath.Clean(f.path), Err: syscall.ENOSPC}
		}
	}
	if len(p) > 0 || err == nil {
		f.inode.writeAt(p, offset, f.mem.now())
	}
	return len(p), err
}
