package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sync/atomic"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/commitlog/logdir"
)

// future is the copy of a log in another log directory, in a folder that ends with -future. It is made of the
// log's files, segment by segment, while the log is in use. The log's moving lock guards it.
//
// Apache's broker continues the move if it finds such a folder, so at any moment the folder is a log whose
// segments follow each other without a hole. A segment's .log file ends with .cleaned until all files of the
// segment are complete and synced. The epoch checkpoint comes last: without it, that broker trusts only what it
// has recovered itself.
type future struct {
	log  *Log
	dir  *logdir.Directory
	path string

	begun   bool
	copies  []*segmentCopy  // of the log's first segments; only the last one may be unfinished
	folders map[string]bool // those within the log's folder that are copied: see Truncation
	written int64           // all bytes so far

	size, end atomic.Int64 // see Future
}

// segmentCopy is what a future has of one segment.
type segmentCopy struct {
	of       *segment
	edits    uint64           // of the segment, when the copy began
	sizes    map[string]int64 // of the files that exist, by suffix
	finished bool             // the .log file has its name
}

// companionSuffixes are those of the files that are copied with a segment's batches.
var companionSuffixes = []string{indexSuffix, timeIndexSuffix, txnIndexSuffix, snapshotSuffix}

// errBusy postpones the switch while segments are being replaced.
var errBusy = errors.New("the log is being compacted")

// step copies about so many bytes. If no more are left, it makes the copy the log.
func (f *future) step(bytes int64) error {
	l := f.log
	if err := f.begin(); err != nil {
		return err
	}
	l.writer.Lock()
	now := l.published.view()
	stale := f.takeStale(now)
	c := f.unfinished(now)
	l.writer.Unlock()
	if err := f.remove(stale); err != nil {
		return err
	}
	at := len(f.copies) - 1
	limit, active := now.limit(at), at == len(now.segments)-1
	from := c.sizes[logSuffix]
	to := min(limit, from+bytes)
	if f.dir.MeasureSpace(); f.dir.Room() < to-from {
		return f.dir.FullError()
	}
	err := f.copyBatches(c, to)
	if err == nil && to == limit {
		err = f.copyCompanions(c)
	}
	if !f.current(c) { // whatever was read, or could not be read, the next step removes it
		return nil
	}
	f.noteProgress(c)
	switch {
	case err != nil || to < limit:
		return err
	case !active:
		return f.finish(c)
	}
	if err := f.copyFolders(); err != nil {
		return err
	}
	return f.takeOver(bytes)
}

// begin writes the topic's id, so that the copy is never taken for that of another topic of the same name.
func (f *future) begin() error {
	id := f.log.TopicID()
	if f.begun || id.IsZero() || f.log.location.bare.Load() && f.log.topicID.isDirty() && !f.log.topicID.isStaged() {
		return nil
	}
	f.begun = true
	return f.failed(vfs.ReplaceFile(f.dir.FS, filepath.Join(f.path, partitionMetadataName), encodePartitionMetadata(id), true))
}

// failed handles the error of an operation in the future's directory, which may be nil.
func (f *future) failed(err error) error {
	switch {
	case err == nil:
		return nil
	case vfs.IsFull(err):
		return f.dir.NoteFull(err)
	}
	return f.dir.Fail(err)
}

// current reports whether the log still has the segment as it was when its copy began.
func (f *future) current(c *segmentCopy) bool {
	l := f.log
	l.writer.Lock()
	defer l.writer.Unlock()
	now := l.published.view()
	return c.matches(now.segments[now.floor(c.of.base)])
}

func (c *segmentCopy) matches(s *segment) bool { return c.of == s && c.edits == s.edits.Load() }

// takeStale takes out the copies of segments that were deleted or changed, and all copies after a changed one.
// It returns them in an order of removal that leaves no hole. The caller holds the writer's lock.
func (f *future) takeStale(now view) (stale []*segmentCopy) {
	for len(f.copies) > 0 && f.copies[0].of.base < now.segments[0].base {
		stale, f.copies = append(stale, f.copies[0]), f.copies[1:]
	}
	good := 0
	for good < min(len(f.copies), len(now.segments)) && f.copies[good].matches(now.segments[good]) {
		good++
	}
	if good == len(now.segments) && f.copies[good-1].finished { // a truncation has made it the active one again
		good--
	}
	for _, c := range slices.Backward(f.copies[good:]) {
		stale = append(stale, c)
	}
	f.copies = f.copies[:good]
	return stale
}

// unfinished returns the copy to work on. The caller holds the writer's lock, and has called takeStale.
func (f *future) unfinished(now view) *segmentCopy {
	if n := len(f.copies); n == 0 || f.copies[n-1].finished {
		s := now.segments[n]
		f.copies = append(f.copies, &segmentCopy{of: s, edits: s.edits.Load(), sizes: map[string]int64{}})
	}
	return f.copies[len(f.copies)-1]
}

func (f *future) remove(stale []*segmentCopy) error {
	for _, c := range stale {
		for _, suffix := range append([]string{logSuffix}, companionSuffixes...) {
			if err := f.removeFile(c, suffix); err != nil {
				return err
			}
		}
		if err := f.failed(f.dir.FS.SyncDir(f.path)); err != nil {
			return err
		}
	}
	return nil
}

func (f *future) removeFile(c *segmentCopy, suffix string) error {
	size, exists := c.sizes[suffix]
	if !exists {
		return nil
	}
	if suffix == logSuffix {
		f.size.Add(-size)
	}
	delete(c.sizes, suffix)
	if err := f.dir.FS.Remove(f.pathOf(c, suffix)); !errors.Is(err, fs.ErrNotExist) {
		return f.failed(err)
	}
	return nil
}

func (f *future) pathOf(c *segmentCopy, suffix string) string {
	if suffix == logSuffix && !c.finished {
		suffix += cleanedSuffix
	}
	return filepath.Join(f.path, offsetName(c.of.base, suffix))
}

// copyBatches copies a segment's bytes up to a position.
func (f *future) copyBatches(c *segmentCopy, to int64) error {
	if to == 0 { // a bare log has no file
		if _, err := f.dir.FS.Stat(c.of.log.path()); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	before := c.sizes[logSuffix]
	err := f.extend(c, logSuffix, to)
	f.size.Add(c.sizes[logSuffix] - before)
	return err
}

// copyCompanions copies what the segment's other files have gained. Without an edit, they only grow or disappear.
func (f *future) copyCompanions(c *segmentCopy) error {
	for _, suffix := range companionSuffixes {
		info, err := f.dir.FS.Stat(f.log.location.filePath(offsetName(c.of.base, suffix)))
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() < c.sizes[suffix] {
			if err := f.removeFile(c, suffix); err != nil {
				return err
			}
		}
		if err == nil {
			err = f.extend(c, suffix, info.Size())
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// extend makes one file of a copy so long.
func (f *future) extend(c *segmentCopy, suffix string, size int64) error {
	from, exists := c.sizes[suffix]
	if exists && from == size {
		return nil
	}
	c.sizes[suffix] = from
	if err := f.copyFile(f.log.location.filePath(offsetName(c.of.base, suffix)), f.pathOf(c, suffix), from, size); err != nil {
		return err
	}
	c.sizes[suffix] = size
	return nil
}

// copyBuffer is how many bytes a move reads at a time.
const copyBuffer = 256 << 10

// copyFile copies the bytes between two positions, and syncs them. The target ends with them.
func (f *future) copyFile(sourcePath, targetPath string, from, to int64) error {
	source, err := f.dir.FS.Open(sourcePath)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }()
	target, err := f.dir.FS.OpenFile(targetPath)
	if err != nil {
		return f.failed(err)
	}
	defer func() { _ = target.Close() }()
	if err := target.Truncate(from); err != nil {
		return f.failed(err)
	}
	buffer := make([]byte, min(to-from, copyBuffer))
	for from < to {
		part := buffer[:min(to-from, copyBuffer)]
		if n, err := source.ReadAt(part, from); n < len(part) {
			return fmt.Errorf("read %s at byte %d: %w", sourcePath, from, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		if _, err := target.WriteAt(part, from); err != nil {
			return f.failed(err)
		}
		from += int64(len(part))
		f.written += int64(len(part))
	}
	return f.failed(target.Sync())
}

// finish gives the .log file of a complete copy its name.
func (f *future) finish(c *segmentCopy) error {
	from := f.pathOf(c, logSuffix)
	c.finished = true
	if _, exists := c.sizes[logSuffix]; !exists {
		return nil
	}
	if err := f.dir.FS.Rename(from, f.pathOf(c, logSuffix)); err != nil {
		return f.failed(err)
	}
	return f.failed(f.dir.FS.SyncDir(f.path))
}

func (f *future) noteProgress(c *segmentCopy) {
	if entry, err := c.of.lookupPosition(c.sizes[logSuffix]); err == nil {
		f.end.Store(int64(entry.offset))
	}
}

// copyFolders copies the folders within the log's folder. They never change once they have their name.
func (f *future) copyFolders() error {
	for _, t := range f.log.Truncations() {
		name := filepath.Base(t.Path)
		if t.Path == "" || f.folders[name] {
			continue
		}
		entries, err := f.dir.FS.List(t.Path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // an operator has deleted it
		}
		if err == nil {
			err = f.failed(f.dir.FS.MkdirAll(filepath.Join(f.path, name)))
		}
		if err == nil {
			err = f.copyFiles(entries, t.Path, filepath.Join(f.path, name))
		}
		if err != nil {
			return err
		}
		if f.folders == nil {
			f.folders = map[string]bool{}
		}
		f.folders[name] = true
	}
	return nil
}

// copySmallFiles copies the files that belong to no segment.
func (f *future) copySmallFiles() error {
	entries, err := f.dir.FS.List(f.log.location.path())
	if err != nil {
		return err
	}
	copied := map[string]bool{}
	for _, c := range f.copies {
		for suffix := range c.sizes {
			copied[offsetName(c.of.base, suffix)] = true
		}
	}
	entries = slices.DeleteFunc(entries, func(entry fs.DirEntry) bool {
		leftOver := slices.Contains([]string{deletedSuffix, cleanedSuffix, ".tmp"}, filepath.Ext(entry.Name()))
		return (leftOver && entry.Name() != segmentListName) || copied[entry.Name()]
	})
	return f.copyFiles(entries, f.log.location.path(), f.path)
}

// copyFiles copies the files among the entries of a folder, and syncs their names.
func (f *future) copyFiles(entries []fs.DirEntry, from, to string) error {
	for _, entry := range entries {
		if entry.IsDir() {
			continue
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		target := filepath.Join(to, entry.Name()) // Apache's broker gives up a directory with half a checkpoint
		if err := f.copyFile(filepath.Join(from, entry.Name()), target+cleanedSuffix, 0, info.Size()); err != nil {
			return err
		}
		if err := f.dir.FS.Rename(target+cleanedSuffix, target); err != nil {
			return f.failed(err)
		}
	}
	return f.failed(f.dir.FS.SyncDir(to))
}
