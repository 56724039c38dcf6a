package commitlog

import (
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"

	"understudy/internal/platform/descriptors"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// fileCache bounds the number of open files of all logs. It opens a file when a caller first
// acquires it, and keeps it open while any caller holds it. If more than max files are open, it
// closes the least recently used ones that no caller holds. If descriptors get scarce, it closes
// all of those. It never closes a file in use, so there can be more than max.
type fileCache struct {
	fs      vfs.FS
	max     int
	heldMax int64        // see tooManyHeld
	held    atomic.Int64 // files that have a holder; changed under mu

	offered sync.Once // its idle files, for connections

	mu struct {
		sync.Mutex
		open int
		// idle is the ring of open files that no caller holds, least recently used first.
		idle cachedFile
	}
}

// cachedFile is one file of a segment. It is ready for use when dir, base and suffix are set. The
// cache's lock guards the fields below them.
type cachedFile struct {
	dir    string
	base   cluster.Offset
	suffix string

	opening    sync.Mutex // held while a goroutine opens the file, so that others wait for it
	file       vfs.File   // nil while closed
	holders    int
	scarce     bool // its descriptor is one of the last; constant while it has a holder
	deleted    bool
	prev, next *cachedFile // in the idle ring; nil outside
}

// errSegmentDeleted says that the file was deleted or replaced. A caller that found it in an older list
// of segments must read the list again.
var errSegmentDeleted = fmt.Errorf("commitlog: segment was deleted: %w", fs.ErrNotExist)

// defaultOpenFilesMax is half of the process's descriptors, within bounds. Opening a file costs more than a small append.
func defaultOpenFilesMax() int { return int(min(max(descriptors.Limit()/2, 1000), 50_000)) }

func newFileCache(fsys vfs.FS, max int) *fileCache {
	cache := &fileCache{fs: fsys, max: max, heldMax: math.MaxInt64}
	if limit := descriptors.Limit(); limit >= 0 {
		cache.heldMax = limit / 2
	}
	cache.mu.idle.prev, cache.mu.idle.next = &cache.mu.idle, &cache.mu.idle
	return cache
}

func (f *cachedFile) path() string { return filepath.Join(f.dir, offsetName(f.base, f.suffix)) }

// acquire returns the open file, and keeps it open until release. It creates a missing file.
func (c *fileCache) acquire(f *cachedFile) (vfs.File, error) {
	if file, err := c.hold(f); file != nil || err != nil {
		return file, err
	}
	f.opening.Lock()
	defer f.opening.Unlock()
	if file, err := c.hold(f); file != nil || err != nil {
		return file, err
	}
	file, err := c.fs.OpenFile(f.path())
	if err != nil {
		return nil, err
	}
	if f.suffix == logSuffix {
		vfs.WidenReadAhead(file) // otherwise a reader that lags waits for the disk in every fetch
	}
	c.mu.Lock()
	if f.deleted {
		c.mu.Unlock()
		_ = file.Close()
		return nil, errSegmentDeleted
	}
	f.file, f.holders = file, 1
	c.mu.open++
	c.held.Add(1)
	keep := c.max
	os := file.OSFile()
	f.scarce = os != nil && descriptors.Scarce(os)
	if f.scarce {
		keep = 0
	}
	victims := c.evictLocked(keep)
	c.mu.Unlock()
	closeFiles(victims)
	if os != nil {
		c.offered.Do(func() { descriptors.Offer(c, (*fileCache).closeIdle) })
	}
	return file, nil
}

// tooManyHeld reports whether the caller should release a file that it can do without. A response holds the files of
// all its partitions. If it took the last descriptor, it would wait for the next one forever.
func (c *fileCache) tooManyHeld(f *cachedFile) bool { return f.scarce || c.held.Load() > c.heldMax }

// closeIdle closes the files that no caller holds, and returns their number.
func (c *fileCache) closeIdle() int {
	c.mu.Lock()
	victims := c.evictLocked(0)
	c.mu.Unlock()
	closeFiles(victims)
	return len(victims)
}

// hold returns the file if it is open.
func (c *fileCache) hold(f *cachedFile) (vfs.File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.deleted {
		return nil, errSegmentDeleted
	}
	if f.file == nil {
		return nil, nil
	}
	c.unlinkLocked(f)
	if f.holders == 0 {
		c.held.Add(1)
	}
	f.holders++
	return f.file, nil
}

func (c *fileCache) release(f *cachedFile) {
	c.mu.Lock()
	var victims []vfs.File
	f.holders--
	if f.holders == 0 {
		c.held.Add(-1)
		if f.deleted || f.scarce {
			victims = append(victims, f.file)
			f.file = nil
			c.mu.open--
		} else {
			last := c.mu.idle.prev
			f.prev, f.next = last, &c.mu.idle
			last.next, c.mu.idle.prev = f, f
			victims = c.evictLocked(c.max)
		}
	}
	c.mu.Unlock()
	closeFiles(victims)
}

// markDeleted makes further acquires fail. The file is closed when its last holder releases it. forget
// waits for an open in progress: afterwards no caller opens the file, and so creates it, and the
// file can be renamed or removed.
func (c *fileCache) markDeleted(f *cachedFile) {
	f.opening.Lock()
	defer f.opening.Unlock()
	c.mu.Lock()
	var victims []vfs.File
	f.deleted = true
	if f.file != nil && f.holders == 0 {
		c.unlinkLocked(f)
		victims = append(victims, f.file)
		f.file = nil
		c.mu.open--
	}
	c.mu.Unlock()
	closeFiles(victims)
}

func (c *fileCache) isDeleted(f *cachedFile) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return f.deleted
}

func (c *fileCache) unlinkLocked(f *cachedFile) {
	if f.next != nil {
		f.prev.next, f.next.prev = f.next, f.prev
		f.prev, f.next = nil, nil
	}
}

// evictLocked takes out idle files while more than keep are open.
func (c *fileCache) evictLocked(keep int) (victims []vfs.File) {
	for c.mu.open > keep && c.mu.idle.next != &c.mu.idle {
		f := c.mu.idle.next
		c.unlinkLocked(f)
		victims = append(victims, f.file)
		f.file = nil
		c.mu.open--
	}
	return victims
}

// closeFiles closes files outside the lock. Errors do not matter here: written data is in the page
// cache, and a later fsync through another descriptor reports what went wrong.
func closeFiles(files []vfs.File) {
	for _, file := range files {
		_ = file.Close()
	}
}
