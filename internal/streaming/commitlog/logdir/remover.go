package logdir

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"understudy/internal/platform/vfs"
)

// Remover deletes files and directories some time later.
type Remover struct {
	fs     vfs.FS
	logger *slog.Logger
	nowMs  func() int64

	isBrokers func(name string) bool // see Config

	mu    sync.Mutex
	queue []removal
}

type removal struct {
	path  string
	dueMs int64
}

func (r *Remover) Schedule(path string, delayMs int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	due := int64(0)
	if delayMs > 0 {
		due = r.nowMs() + delayMs
	}
	r.queue = append(r.queue, removal{path, due})
}

// Run deletes the files and directories that are due, up to threads of them at a time.
func (r *Remover) Run(nowMs int64, threads int) {
	r.mu.Lock()
	var due []string
	kept := r.queue[:0]
	for _, entry := range r.queue {
		if entry.dueMs <= nowMs {
			due = append(due, entry.path)
		} else {
			kept = append(kept, entry)
		}
	}
	r.queue = kept
	r.mu.Unlock()
	var group errgroup.Group
	group.SetLimit(threads)
	for _, path := range due {
		group.Go(func() error {
			if err := r.remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				r.logger.Warn("cannot delete files", "path", path, "error", err)
			}
			return nil
		})
	}
	_ = group.Wait()
}

// remove deletes a file or a folder. If a folder is a symbolic link, the broker's files in its target go, too, and the
// operator's stay. The target of a linked file stays.
func (r *Remover) remove(path string) error {
	if strings.HasSuffix(path, deleteSuffix) {
		entries, _ := r.fs.List(path) // RemoveAll reports what cannot be read
		for _, entry := range entries {
			if !r.isBrokers(entry.Name()) {
				continue
			}
			if err := r.fs.RemoveAll(filepath.Join(path, entry.Name())); err != nil {
				return err
			}
		}
	}
	return r.fs.RemoveAll(path)
}
