package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"

	"github.com/twmb/franz-go/pkg/kerr"
)

// logDirectory is one entry of log.dirs.
type logDirectory struct {
	path    string
	fs      vfs.FS
	logger  *slog.Logger
	figures *figures
	lock    io.Closer

	meta    metaProperties
	hasMeta bool

	broken    atomic.Pointer[error]
	onFailure func(dir string, err error)

	recoveryPoints offsetCheckpoint
	starts         offsetCheckpoint
	highWatermarks offsetCheckpoint
	cleaned        offsetCheckpoint // how far compacted logs were cleaned
	remover        remover
	turns          syncTurns
	space          space

	// some records what is true of at least one log. Periodic work visits the logs only then.
	some struct {
		moved   atomic.Bool // its high watermark, since the last periodic checkpoint
		damaged atomic.Bool // now or earlier
		flushed atomic.Bool // by flush.ms or flush.messages, now or earlier
	}

	cleanShutdown bool                              // the mark was there at start
	found         map[cluster.TopicPartition]string // partition directories found at start
	futures       []foundFuture                     // the same
	logs          atomic.Int64                      // hosted logs and futures
	cordoned      atomic.Bool                       // it gets no new logs
	deletions     atomic.Bool                       // logs were deleted since the names were synced

	// creating is the last partition that was to get a folder here. If the directory has failed at that, the
	// folder may exist, and another one must not be made. The manager's lock guards it.
	creating cluster.TopicPartition
}

// openDirectory locks a log directory and reads the files that describe it. After an error nothing
// stays locked, and Directories.doWithout can use the directory that is returned.
func openDirectory(fsys vfs.FS, path string, logger *slog.Logger, figures *figures, onFailure func(string, error)) (*logDirectory, error) {
	d := &logDirectory{path: path, fs: fsys, logger: logger.With("dir", path), figures: figures, onFailure: onFailure, found: make(map[cluster.TopicPartition]string)}
	if err := d.make(); err != nil {
		return d, fmt.Errorf("cannot create log directory %s: %w", path, err)
	}
	lock, err := fsys.Lock(filepath.Join(path, lockName))
	if errors.Is(err, vfs.ErrLocked) {
		return d, fmt.Errorf("log directory %s is in use by another broker (%w): stop it, or choose another log.dirs", path, err)
	}
	if err != nil {
		return d, fmt.Errorf("log directory %s: %w", path, err)
	}
	d.lock = lock
	if err := d.read(); err != nil {
		d.unlock()
		return d, err
	}
	return d, nil
}

func (d *logDirectory) unlock() {
	if d.lock != nil {
		_ = d.lock.Close()
		d.lock = nil
	}
}

func (d *logDirectory) make() error {
	if info, err := d.fs.Stat(d.path); err == nil {
		if !info.IsDir() {
			return &fs.PathError{Op: "mkdir", Path: d.path, Err: errors.New("there is a file of that name")}
		}
		return nil
	}
	if err := d.fs.MkdirAll(d.path); err != nil {
		return err
	}
	return d.fs.SyncDir(filepath.Dir(d.path))
}

func (d *logDirectory) read() error {
	data, err := readWholeFile(d.fs, filepath.Join(d.path, metaPropertiesName))
	switch {
	case err == nil:
		if d.meta, err = decodeMetaProperties(data); err != nil {
			return fmt.Errorf("%s is refused: %w", filepath.Join(d.path, metaPropertiesName), err)
		}
		d.hasMeta = true
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	for _, checkpoint := range []struct {
		of   *offsetCheckpoint
		name string
	}{{&d.recoveryPoints, recoveryPointName}, {&d.starts, logStartName}, {&d.highWatermarks, highWatermarkName}, {&d.cleaned, cleanedName}} {
		path := filepath.Join(d.path, checkpoint.name)
		offsets, err := readOffsets(d.fs, path)
		if errors.Is(err, ErrCorrupt) {
			// All are derived: without them more is recovered and cleaned, and a follower learns
			// the rest from its leader.
			d.logger.Error("checkpoint damaged; setting it aside and recovering all logs without it", "path", path, "error", err)
			d.figures.rebuilt(damagedCheckpoint)
			offsets, err = offsetsByPartition{}, d.fs.Rename(path, path+damagedSuffix)
		}
		if err != nil {
			return err
		}
		checkpoint.of.fs, checkpoint.of.path, checkpoint.of.offsets = d.fs, path, offsets
		checkpoint.of.written = maps.Clone(offsets)
	}
	_, missing := d.fs.Stat(filepath.Join(d.path, cleanShutdownName))
	d.cleanShutdown = missing == nil
	return d.list()
}

// list finds the partitions, and schedules the removal of files that unfinished deletions left.
func (d *logDirectory) list() error {
	entries, err := d.fs.List(d.path)
	if err != nil {
		return err
	}
	d.remover.fs, d.remover.logger = d.fs, d.logger
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		path := filepath.Join(d.path, entry.Name())
		switch tp, kind := parseDirName(entry.Name()); kind {
		case dirPartition:
			d.found[tp] = path
		case dirFuture:
			d.futures = append(d.futures, foundFuture{tp, path})
		case dirDelete:
			d.remover.later(path, 0)
		case dirOther:
			if strings.HasSuffix(entry.Name(), strayDirSuffix) {
				d.logger.Warn("a folder has records that are not part of a log; delete it when you no longer need them", "path", path)
			} else if entry.Name() != clusterMetadataDirName { // in a container, the data of the ensemble's member
				d.logger.Warn("ignoring a directory of an unsupported feature", "path", path)
			}
		case dirForeign:
			return fmt.Errorf("log directory %s contains %q, which is not a partition's directory: move it elsewhere, or set another log.dirs", d.path, entry.Name())
		}
	}
	return nil
}

// discard renames a partition's folder for deletion, and has it removed after a delay.
func (d *logDirectory) discard(tp cluster.TopicPartition, path string, delayMs int64) error {
	target := filepath.Join(d.path, markedDirName(tp, deleteDirSuffix))
	if err := d.fs.Rename(path, target); err != nil {
		return d.fail(err)
	}
	d.deletions.Store(true)
	d.remover.later(target, delayMs)
	return nil
}

// removeCleanMark removes the mark of a clean shutdown. If the process dies from now on, the next
// start treats that as a crash.
func (d *logDirectory) removeCleanMark() error {
	if !d.cleanShutdown {
		return nil
	}
	if err := d.fs.Remove(filepath.Join(d.path, cleanShutdownName)); err != nil {
		return err
	}
	return d.fs.SyncDir(d.path)
}

// bind checks the directory's identity, and gives it one if it has none.
func (d *logDirectory) bind(identity metaProperties) error {
	if err := d.checkIdentity(identity); err != nil || d.hasMeta {
		return err
	}
	if err := replaceFile(d.fs, filepath.Join(d.path, metaPropertiesName), identity.encode(), true); err != nil {
		return fmt.Errorf("log directory %s: write %s: %w", d.path, metaPropertiesName, err)
	}
	d.meta, d.hasMeta = identity, true
	return nil
}

func (d *logDirectory) checkIdentity(identity metaProperties) error {
	if !d.hasMeta {
		return nil
	}
	path := filepath.Join(d.path, metaPropertiesName)
	if identity.clusterID != "" && d.meta.clusterID != "" && d.meta.clusterID != identity.clusterID {
		return fmt.Errorf("log directory %s belongs to cluster %s, not to %s: choose another log.dirs or zookeeper.connect (see %s)",
			d.path, d.meta.clusterID, identity.clusterID, path)
	}
	if identity.brokerID != cluster.NoBroker && d.meta.brokerID != cluster.NoBroker && d.meta.brokerID != identity.brokerID {
		return fmt.Errorf("log directory %s belongs to broker %d, not to %d: set broker.id=%d or choose another log.dirs (see %s)",
			d.path, d.meta.brokerID, identity.brokerID, d.meta.brokerID, path)
	}
	return nil
}

func (d *logDirectory) failure() error {
	if broken := d.broken.Load(); broken != nil {
		return *broken
	}
	return nil
}

// fail marks the directory as failed until the process restarts. It returns the error for the
// caller's response.
func (d *logDirectory) fail(cause error) error {
	err := fmt.Errorf("commitlog: log directory %s failed: %w: %w", d.path, cause, kerr.KafkaStorageError)
	if d.broken.CompareAndSwap(nil, &err) {
		d.logger.Error("log directory failed; its partitions are offline until the broker restarts", "error", cause)
		if d.onFailure != nil {
			d.onFailure(d.path, err)
		}
	}
	return d.failure()
}

// offsetCheckpoint is a checkpoint file, with the content that the next write will give it.
type offsetCheckpoint struct {
	fs   vfs.FS
	path string

	writing sync.Mutex // one write of the file at a time; taken before mu
	mu      sync.Mutex
	offsets offsetsByPartition
	written offsetsByPartition // the content of the file on disk
	dirty   bool
}

func (c *offsetCheckpoint) get(tp cluster.TopicPartition) (cluster.Offset, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	offset, ok := c.offsets[tp]
	return offset, ok
}

func (c *offsetCheckpoint) set(tp cluster.TopicPartition, offset cluster.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known, ok := c.offsets[tp]; !ok || known != offset {
		c.offsets[tp], c.dirty = offset, true
	}
}

func (c *offsetCheckpoint) remove(tp cluster.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.offsets[tp]; ok {
		delete(c.offsets, tp)
		c.dirty = true
	}
}

// adopt gives a partition the offset that it has in another checkpoint, or none.
func (c *offsetCheckpoint) adopt(tp cluster.TopicPartition, from *offsetCheckpoint) {
	if offset, ok := from.get(tp); ok {
		c.set(tp, offset)
	} else {
		c.remove(tp)
	}
}

// retain drops the partitions that this directory no longer hosts.
func (c *offsetCheckpoint) retain(hosted func(cluster.TopicPartition) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := len(c.offsets)
	maps.DeleteFunc(c.offsets, func(tp cluster.TopicPartition, _ cluster.Offset) bool { return !hosted(tp) })
	c.dirty = c.dirty || len(c.offsets) != before
}

// write writes the file if its content has changed, or if always is set.
func (c *offsetCheckpoint) write(always bool) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.mu.Lock()
	if !c.dirty && !always {
		c.mu.Unlock()
		return nil
	}
	data, content := encodeOffsets(c.offsets), maps.Clone(c.offsets)
	c.dirty = false
	c.mu.Unlock()
	if err := replaceFile(c.fs, c.path, data, true); err != nil {
		c.mu.Lock()
		c.dirty = true
		c.mu.Unlock()
		return fmt.Errorf("write %s: %w", c.path, err)
	}
	c.mu.Lock()
	c.written = content
	c.mu.Unlock()
	return nil
}

// mentions reports whether a start after a crash would find an offset for the partition.
func (c *offsetCheckpoint) mentions(tp cluster.TopicPartition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, found := c.written[tp]
	return found
}

// checkpoints returns the directory's files that have an offset for each partition.
func (d *logDirectory) checkpoints() []*offsetCheckpoint {
	return []*offsetCheckpoint{&d.recoveryPoints, &d.starts, &d.highWatermarks, &d.cleaned}
}

// lower makes sure that a partition's offset is not above a limit.
func (c *offsetCheckpoint) lower(tp cluster.TopicPartition, limit cluster.Offset) {
	if offset, ok := c.get(tp); ok && offset > limit {
		c.set(tp, limit)
	}
}

// dropStaleCheckpoints removes the offsets of an earlier log with the same name from the checkpoint
// files. After a crash, a start would apply them to the new log: it would trust records that were
// never synced, or drop records below the earlier log's start.
func (d *logDirectory) dropStaleCheckpoints(tp cluster.TopicPartition) error {
	for _, checkpoint := range d.checkpoints() {
		checkpoint.remove(tp) // still there if the log was deleted by the process before
		if checkpoint.mentions(tp) {
			if err := checkpoint.write(true); err != nil {
				return err
			}
		}
	}
	return nil
}

// onDisk returns the offset that a start after a crash would find.
func (c *offsetCheckpoint) onDisk(tp cluster.TopicPartition) cluster.Offset {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.written[tp]
}

// remover deletes files and directories some time later.
type remover struct {
	fs     vfs.FS
	logger *slog.Logger
	nowMs  func() int64

	mu    sync.Mutex
	queue []removal
}

type removal struct {
	path  string
	dueMs int64
}

func (r *remover) later(path string, delayMs int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	due := int64(0)
	if delayMs > 0 {
		due = r.nowMs() + delayMs
	}
	r.queue = append(r.queue, removal{path, due})
}

// run deletes the files and directories that are due.
func (r *remover) run(nowMs int64) {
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
	for _, path := range due {
		if err := r.fs.RemoveAll(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.logger.Warn("cannot delete files", "path", path, "error", err)
		}
	}
}
