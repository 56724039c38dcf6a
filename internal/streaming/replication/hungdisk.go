package replication

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// diskWrites counts the writes in progress in one log directory.
//
// A change of role and the removal of a log count as writes, also while they wait for the log's background work. The
// controller's requests run one at a time, so a directory without appends could otherwise stop all of them unnoticed.
type diskWrites struct {
	directory string
	logdir.Writes
	syncs logdir.Writes // see watchSync
}

// disks are the log directories that have been written to.
type disks struct {
	mu  sync.Mutex
	all []*diskWrites
}

// anyDirectory represents the directory of a log that is being created or moved.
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

// beginWrite is Writes.Begin for the directory that has the log now.
func (h *hosted) beginWrite() *atomic.Int32 { return h.currentDisk().Begin() }

// watchSync fsyncs a durable log up to its end. Appends to the page cache succeed on a device that hangs, so only this
// shows it. Many fsyncs wait for each other on a slow disk. So they count as one write, which begins again when any ends.
func (h *hosted) watchSync(syncTo func(cluster.Offset) error) error {
	syncs := &h.currentDisk().syncs
	defer syncs.Begin().Add(-1)
	defer syncs.NoteProgress()
	return syncTo(h.log.EndOffset())
}

func (h *hosted) currentDisk() *diskWrites {
	disk := h.disk.Load()
	if directory := h.log.Dir(); disk == nil || disk.directory != directory {
		disk = h.m.disks.of(directory)
		h.disk.Store(disk)
	}
	return disk
}

// beginRemoval is Writes.Begin for a log that need not be hosted.
func (m *Manager) beginRemoval(tp cluster.TopicPartition) *atomic.Int32 {
	if l := m.config.Logs.Get(tp); l != nil {
		if directory, moving := l.Locate(); moving == nil {
			return m.disks.of(directory).Begin()
		}
	}
	return m.disks.of(anyDirectory).Begin()
}

// MoveLog is commitlog.Manager.Move. The start of a move counts as a write to the target.
func (m *Manager) MoveLog(tp cluster.TopicPartition, directory string) error {
	if l, target := m.config.Logs.Get(tp), m.config.Logs.Directories().Find(directory); l != nil && target != nil {
		if _, moving := l.Locate(); moving == nil { // otherwise it waits for the earlier move, on another disk
			defer m.disks.of(target.Path).Begin().Add(-1)
		}
	}
	return m.config.Logs.Move(tp, directory)
}

// backgroundGrace is for how many calls of LongestWrite background work does not count: a minute by default.
// It is long because the flush of a large segment is slow on a healthy disk, too.
const backgroundGrace = 600

// LongestWrite returns the log directory with the oldest write in progress, and for how many calls that has lasted.
// A write is no older than the oldest system call: waits for a processor, or in a line that moves, do not count.
func (m *Manager) LongestWrite() (directory string, calls int) {
	m.disks.mu.Lock()
	defer m.disks.mu.Unlock()
	for _, d := range m.disks.all {
		if age := max(d.Tick(), d.syncs.Tick()); age > 0 && age >= calls {
			directory, calls = d.directory, age
		}
	}
	if logs := m.config.Logs; logs != nil {
		calls = min(calls, logs.Directories().Calls.Tick())
		if directory == anyDirectory {
			var paths []string
			for d := range logs.Directories().Usable {
				paths = append(paths, d.Path)
			}
			directory = cmp.Or(strings.Join(paths, " or "), directory)
		}
		for d := range logs.Directories().Usable {
			if age := d.Background.Tick() - backgroundGrace; age > calls {
				directory, calls = d.Path, age
			}
		}
	}
	return directory, calls
}
