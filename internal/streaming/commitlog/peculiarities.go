package commitlog

import (
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"
	"understudy/internal/platform/vfs"
)

// peculiarity records whether something is possible in a log that is damage in other logs. An empty
// file keeps this information for later processes. It is created before the first such batch.
//
//   - offset-gaps: offsets may be missing between the batches, or all records of a batch. They are
//     missing where compaction has removed them, in this log or in the one that it was copied from.
//     In any other log, each batch follows the one before it, and a gap is damage: no checksum covers
//     a batch's base offset.
//   - leader-epochs-decrease: leader epochs may decrease along the log. They do after ZooKeeper's
//     data went back in time, if Apache's controller then counts from a lower number again. In any
//     other log, a lower epoch is a flipped bit, or a piece of a truncated log that is back after a
//     power loss. In these logs, epochs prove nothing, and the records are served as they are.
type peculiarity struct{ possible atomic.Bool }

func (p *peculiarity) load(entries []fs.DirEntry, name string) {
	p.possible.Store(slices.ContainsFunc(entries, func(entry fs.DirEntry) bool { return entry.Name() == name }))
}

// expect creates the file. The next sync of the directory makes it durable.
func (p *peculiarity) expect(files *fileCache, path string) error {
	if p.possible.Load() {
		return nil
	}
	if err := vfs.WriteFile(files.fs, path, nil, false); err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	p.possible.Store(true)
	return nil
}

// Compacted reports whether a cleaner may have removed batches, here or in another replica.
func (l *Log) Compacted() bool { return l.checker.compacted() }

func (c *checker) compacted() bool { return c.gaps.possible.Load() || c.home.config.Load().Compact }

func (c *checker) expectGaps() error {
	return c.gaps.expect(c.home.files, c.home.filePath(offsetGapsName))
}

func (c *checker) expectLowerEpochs() error {
	if !c.lowerEpochs.possible.Load() {
		c.home.dir().Logger.Warn("leader epochs decrease in this log: ZooKeeper's data went back in time; the records stay readable",
			"topic", c.home.tp.Topic, "partition", c.home.tp.Partition)
	}
	return c.lowerEpochs.expect(c.home.files, c.home.filePath(lowerEpochsName))
}

// expectAtEnd prepares the log for a peculiar batch that is about to be appended.
func (w *writer) expectAtEnd(p *peculiarity, expect func() error) error {
	if p.possible.Load() {
		return nil
	}
	w.published.active().namesSynced = false // the next fsync of records includes the file's name
	return expect()
}
