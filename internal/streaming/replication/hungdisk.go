package replication

import (
	"slices"
	"sync"
	"sync/atomic"
)

// diskWrites counts the writes in progress in one log directory, without a clock and without a lock. They
// are in two groups. New ones join the present group, which changes when the other one has emptied. So the
// other group stays occupied only while a single write lasts.
type diskWrites struct {
	directory string
	present   atomic.Int32
	groups    [2]atomic.Int32
	stuck     int // calls of LongestWrite in a row that have found the other group occupied
}

// begin returns the counter from which the caller subtracts 1 when the write has ended.
func (d *diskWrites) begin() *atomic.Int32 {
	group := &d.groups[d.present.Load()]
	group.Add(1)
	return group
}

// disks are the log directories that have been written to.
type disks struct {
	mu  sync.Mutex
	all []*diskWrites
}

// anyDirectory represents the directory of a log that is being created.
const anyDirectory = "log.dirs"

func (d *disks) of(directory string) *diskWrites {
	d.mu.Lock()
	defer d.mu.Unlock()
	if at := slices.IndexFunc(d.all, func(w *diskWrites) bool { return w.directory == directory }); at >= 0 {
		return d.all[at]
	}
	d.all = append(d.all, &diskWrites{directory: directory})
	return d.all[len(d.all)-1]
}

// beginWrite is diskWrites.begin for the directory that has the log now.
func (h *hosted) beginWrite() *atomic.Int32 {
	disk := h.disk.Load()
	if directory := h.log.Dir(); disk == nil || disk.directory != directory {
		disk = h.m.disks.of(directory)
		h.disk.Store(disk)
	}
	return disk.begin()
}

// LongestWrite returns the log directory with the oldest write in progress, and for how many calls that has lasted.
func (m *Manager) LongestWrite() (directory string, calls int) {
	m.disks.mu.Lock()
	defer m.disks.mu.Unlock()
	for _, d := range m.disks.all {
		if other := 1 - d.present.Load(); d.groups[other].Load() == 0 {
			d.present.Store(other)
			d.stuck = 0
		} else if d.stuck++; d.stuck >= calls {
			directory, calls = d.directory, d.stuck
		}
	}
	return directory, calls
}
