package commitlog

import (
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"

	"understudy/internal/platform/vfs"
)

// markerFile is an empty file that allows something in a log that counts as damage in other logs.
// It is created before the first batch that needs it.
//
//   - offset-gaps: offsets may be missing between the batches, or all records of a batch. They are
//     missing where compaction has removed them, in this log or in the one that it was copied from.
//     In any other log, each batch follows the one before it, and a gap is damage: no checksum covers
//     a batch's base offset.
//   - leader-epochs-decrease: leader epochs may decrease along the log. They do after ZooKeeper's
//     data went back in time, if Apache's controller then counts from a lower number again. In any
//     other log, a lower epoch is a flipped bit, or a piece of a truncated log that is back after a
//     power loss. In these logs, epochs prove nothing, and the records are served as they are.
type markerFile struct{ exists atomic.Bool }

func (f *markerFile) load(entries []fs.DirEntry, name string) {
	f.exists.Store(slices.ContainsFunc(entries, func(entry fs.DirEntry) bool { return entry.Name() == name }))
}

// create creates the file. The next sync of the directory makes it durable.
func (f *markerFile) create(files *fileCache, path string) error {
	if f.exists.Load() {
		return nil
	}
	if err := vfs.WriteFile(files.fs, path, nil, false); err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	f.exists.Store(true)
	return nil
}

// Compacted reports whether a cleaner may have removed batches, here or in another replica.
func (l *Log) Compacted() bool { return l.checker.compacted() }

func (c *checker) compacted() bool { return c.gaps.exists.Load() || c.location.config.Load().Compact }

func (c *checker) allowGaps() error {
	return c.gaps.create(c.location.files, c.location.filePath(offsetGapsName))
}

func (c *checker) allowLowerEpochs() error {
	if !c.lowerEpochs.exists.Load() {
		c.location.dir().Logger.Warn("leader epochs decrease in this log: ZooKeeper's data went back in time; the records stay readable",
			"topic", c.location.tp.Topic, "partition", c.location.tp.Partition)
	}
	return c.lowerEpochs.create(c.location.files, c.location.filePath(lowerEpochsName))
}

// markBeforeAppend creates a marker file for a batch that is about to be appended.
func (w *writer) markBeforeAppend(f *markerFile, create func() error) error {
	if f.exists.Load() {
		return nil
	}
	w.published.active().namesSynced = false // the next fsync of records includes the file's name
	return create()
}
