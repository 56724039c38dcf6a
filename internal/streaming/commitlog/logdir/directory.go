package logdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"understudy/internal/platform/invariant"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Directory is one entry of log.dirs.
type Directory struct {
	Path   string
	FS     vfs.FS
	Logger *slog.Logger
	lock   io.Closer

	meta    metaProperties
	hasMeta bool

	broken    atomic.Pointer[error]
	onFailure func(dir string, err error)
	onDamage  func()

	RecoveryPoints OffsetCheckpoint
	StartOffsets   OffsetCheckpoint
	HighWatermarks OffsetCheckpoint
	CleanedOffsets OffsetCheckpoint // how far compacted logs were cleaned
	Remover        Remover
	Turns          Turns
	SyncQueue      SyncQueue
	Background     Writes             // flushes, retention and checkpoints
	Violations     invariant.Reporter // of its logs
	space          space

	// Speculative adds up vfs.BytesAfterEnd for the logs. It is set before the reserve, and is called under a log's locks.
	Speculative func() int64

	// HighWatermarkMoved is set if that of any log has, since the last periodic checkpoint.
	HighWatermarkMoved atomic.Bool

	// HasStrays is set if a folder that ends with StraySuffix may be due for deletion, now or later.
	HasStrays atomic.Bool

	CleanShutdown bool                              // the mark was there at start
	FoundLogs     map[cluster.TopicPartition]string // partition directories found at start, until they are loaded
	FoundLinks    map[cluster.TopicPartition]bool   // those of them that are symbolic links
	FoundFutures  []FoundFuture                     // the same
	LogCount      atomic.Int64                      // hosted logs and futures
	cordoned      atomic.Bool                       // it gets no new logs
	deletions     atomic.Bool                       // logs were deleted since the names were synced
	newFolders    atomic.Bool                       // or created

	// Creating is the last partition that was to get a folder here. If the directory has failed at that, the
	// folder may exist, and another one must not be made. The manager's lock guards it.
	Creating cluster.TopicPartition
}

// openDirectory locks a log directory and reads the files that describe it. After an error nothing
// stays locked, and Directories.HandleStartError can use the directory that is returned.
func openDirectory(config *Config, path string) (*Directory, error) {
	d := &Directory{
		Path: path, FS: config.FS, Logger: config.Logger.With("dir", path), onFailure: config.OnFailure, onDamage: config.OnDamagedCheckpoint,
		FoundLogs: make(map[cluster.TopicPartition]string), FoundLinks: make(map[cluster.TopicPartition]bool),
	}
	d.Turns.setLimits()
	if err := d.make(); err != nil {
		return d, fmt.Errorf("cannot create log directory %s: %w", path, err)
	}
	lock, err := d.FS.Lock(LockPath(path))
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

// LockPath returns the file that the broker of a log directory locks.
func LockPath(dir string) string { return filepath.Join(dir, lockName) }

// IsInUse reports whether a broker of either kind may be running in a log directory.
func IsInUse(dir string) bool { return vfs.IsLocked(LockPath(dir)) }

func (d *Directory) unlock() {
	if d.lock != nil {
		_ = d.lock.Close()
		d.lock = nil
	}
}

func (d *Directory) make() error {
	if info, err := d.FS.Stat(d.Path); err == nil {
		if !info.IsDir() {
			return &fs.PathError{Op: "mkdir", Path: d.Path, Err: errors.New("there is a file of that name")}
		}
		return nil
	}
	if err := vfs.CheckLinksTo(d.FS, d.Path); err != nil {
		return err
	}
	if err := d.FS.MkdirAll(d.Path); err != nil {
		return err
	}
	return d.FS.SyncDir(filepath.Dir(d.Path))
}

func (d *Directory) read() error {
	data, err := vfs.ReadSmall(d.FS, filepath.Join(d.Path, metaPropertiesName))
	switch {
	case err == nil:
		if d.meta, err = decodeMetaProperties(data); err != nil {
			return fmt.Errorf("%s is refused: %w", filepath.Join(d.Path, metaPropertiesName), err)
		}
		d.hasMeta = true
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := d.readCheckpoints(d.setAside); err != nil {
		return err
	}
	if err := d.list(); err != nil {
		return err
	}
	d.forgetAbsentLogs()
	if _, err := d.FS.Stat(d.HighWatermarks.path); !d.hasMeta && errors.Is(err, fs.ErrNotExist) {
		return d.removeEmptiedFolders()
	}
	return nil
}

// Inspect reads the checkpoints and the mark of a directory that is not open. The result is only for reading these.
func Inspect(fsys vfs.FS, path string) (*Directory, error) {
	d := &Directory{Path: path, FS: fsys}
	return d, d.readCheckpoints(func(string, error) error { return nil })
}

// readCheckpoints reads them, and the mark of a clean shutdown. A damaged one counts as empty.
func (d *Directory) readCheckpoints(onDamage func(path string, damage error) error) error {
	d.StartOffsets.summed = true // a start that is too high makes all replicas delete records
	for _, checkpoint := range []struct {
		of   *OffsetCheckpoint
		name string
	}{{&d.RecoveryPoints, recoveryPointName}, {&d.StartOffsets, logStartName}, {&d.HighWatermarks, highWatermarkName}, {&d.CleanedOffsets, cleanedName}} {
		checkpoint.of.writes = &d.Background
		path := filepath.Join(d.Path, checkpoint.name)
		offsets, summed, err := readOffsets(d.FS, path)
		if errors.Is(err, errDamaged) {
			offsets = offsetsByPartition{}
			err = onDamage(path, err)
		}
		if err != nil {
			return err
		}
		checkpoint.of.fs, checkpoint.of.path, checkpoint.of.offsets = d.FS, path, offsets
		checkpoint.of.written = maps.Clone(offsets)
		checkpoint.of.dirty = checkpoint.of.summed && !summed && len(offsets) > 0 // the next write adds the checksum
	}
	_, err := d.FS.Stat(filepath.Join(d.Path, cleanShutdownName))
	d.CleanShutdown = err == nil
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// setAside renames a damaged checkpoint. All are derived: without them more is recovered and cleaned, and a follower learns
// the rest from its leader.
func (d *Directory) setAside(path string, damage error) error {
	d.Logger.Error("checkpoint damaged; setting it aside and recovering all logs without it", "path", path, "error", damage)
	d.onDamage()
	return d.FS.Rename(path, path+damagedSuffix)
}

// forgetAbsentLogs removes the offsets that a process leaves in the checkpoints if it dies soon after a deletion.
func (d *Directory) forgetAbsentLogs() {
	for _, checkpoint := range d.Checkpoints() {
		for tp := range checkpoint.written {
			if d.FoundLogs[tp] == "" && !slices.ContainsFunc(d.FoundFutures, func(f FoundFuture) bool { return f.TP == tp }) {
				checkpoint.Remove(tp)
				d.HighWatermarkMoved.Store(true)
			}
		}
	}
}

// removeEmptiedFolders is for a directory that has lost its files, but not its folders. An empty folder
// would pass for a log that never had records. A log without a folder is known to be lost.
func (d *Directory) removeEmptiedFolders() error {
	found := len(d.FoundLogs)
	for _, tp := range slices.SortedFunc(maps.Keys(d.FoundLogs), cluster.TopicPartition.Compare) {
		if d.FoundLinks[tp] || d.mayHaveFiles(d.FoundLogs[tp]) {
			continue
		}
		if err := d.FS.RemoveAll(d.FoundLogs[tp]); err != nil {
			return err
		}
		delete(d.FoundLogs, tp)
	}
	if len(d.FoundLogs) == found {
		return nil
	}
	return d.FS.SyncDir(d.Path) // before meta.properties is written again
}

func (d *Directory) mayHaveFiles(folder string) bool {
	entries, err := d.FS.List(folder)
	return err != nil || slices.ContainsFunc(entries, func(entry fs.DirEntry) bool {
		return !entry.IsDir() || d.mayHaveFiles(filepath.Join(folder, entry.Name()))
	})
}

// list finds the partitions, and schedules the removal of files that unfinished deletions left.
func (d *Directory) list() error {
	entries, err := d.FS.List(d.Path)
	if err != nil {
		return err
	}
	d.Remover.fs, d.Remover.logger = d.FS, d.Logger
	for _, entry := range entries {
		if err := vfs.CheckLink(entry); err != nil && isNeeded(entry.Name()) {
			return err
		}
		path := filepath.Join(d.Path, entry.Name())
		tp, kind := parseDirName(entry.Name())
		isOperators := kind == dirForeign && vfs.IsLink(entry) // such as a shortcut to the broker's messages
		if !entry.IsDir() || isOperators {
			continue
		}
		switch kind {
		case dirPartition:
			d.FoundLogs[tp] = path
			if vfs.IsLink(entry) {
				d.FoundLinks[tp] = true
			}
		case dirFuture:
			d.FoundFutures = append(d.FoundFutures, FoundFuture{tp, path})
		case dirDelete:
			d.Remover.Schedule(path, 0)
		case dirOther:
			if strings.HasSuffix(entry.Name(), StraySuffix) {
				d.HasStrays.Store(true)
				d.Logger.Warn("a folder has records that are not part of a log; delete it when you no longer need them", "path", path)
			} else if entry.Name() != clusterMetadataDirName { // in a container, the data of the ensemble's member
				d.Logger.Warn("ignoring a directory of an unsupported feature", "path", path)
			}
		case dirForeign:
			return fmt.Errorf("log directory %s contains %q, which is not a partition's directory: move it elsewhere, or set another log.dirs", d.Path, entry.Name())
		}
	}
	return nil
}

// Discard renames a partition's folder for deletion, and has it removed after a delay.
func (d *Directory) Discard(tp cluster.TopicPartition, path string, delayMs int64) error {
	target := filepath.Join(d.Path, UniqueName(tp, deleteSuffix))
	if err := d.FS.Rename(path, target); err != nil {
		return d.Fail(err)
	}
	d.deletions.Store(true)
	d.Remover.Schedule(target, delayMs)
	return nil
}

// RemoveCleanMark removes the mark of a clean shutdown. If the process dies from now on, the next
// start treats that as a crash.
func (d *Directory) RemoveCleanMark() error {
	if !d.CleanShutdown {
		return nil
	}
	if err := d.FS.Remove(filepath.Join(d.Path, cleanShutdownName)); err != nil {
		return err
	}
	return d.FS.SyncDir(d.Path)
}

// bind checks the directory's identity, and gives it one if it has none.
func (d *Directory) bind(identity metaProperties) error {
	if err := d.checkIdentity(identity); err != nil || d.hasMeta {
		return err
	}
	if err := vfs.ReplaceFile(d.FS, filepath.Join(d.Path, metaPropertiesName), identity.encode(), true); err != nil {
		return fmt.Errorf("log directory %s: write %s: %w", d.Path, metaPropertiesName, err)
	}
	d.meta, d.hasMeta = identity, true
	return nil
}

func (d *Directory) checkIdentity(identity metaProperties) error {
	if !d.hasMeta {
		return nil
	}
	path := filepath.Join(d.Path, metaPropertiesName)
	if identity.clusterID != "" && d.meta.clusterID != "" && d.meta.clusterID != identity.clusterID {
		return fmt.Errorf("log directory %s belongs to cluster %.80s, not to %s: choose another log.dirs or zookeeper.connect (see %s)",
			d.Path, d.meta.clusterID, identity.clusterID, path)
	}
	if identity.brokerID != cluster.NoBroker && d.meta.brokerID != cluster.NoBroker && d.meta.brokerID != identity.brokerID {
		return fmt.Errorf("log directory %s belongs to broker %d, not to %d: set broker.id=%d or choose another log.dirs (see %s)",
			d.Path, d.meta.brokerID, identity.brokerID, d.meta.brokerID, path)
	}
	return nil
}

func (d *Directory) Failure() error {
	if broken := d.broken.Load(); broken != nil {
		return *broken
	}
	return nil
}

// Fail marks the directory as failed until the process restarts. It returns the error for the
// caller's response.
func (d *Directory) Fail(cause error) error {
	err := fmt.Errorf("commitlog: log directory %s failed: %w: %w", d.Path, cause, kerr.KafkaStorageError)
	if d.broken.CompareAndSwap(nil, &err) {
		d.Logger.Error("log directory failed; its partitions are offline until the broker restarts", "error", cause)
		if d.onFailure != nil {
			d.onFailure(d.Path, err)
		}
	}
	return d.Failure()
}

// FoundFuture is the folder of a move that an earlier process has begun, of either kind of broker.
type FoundFuture struct {
	TP   cluster.TopicPartition
	Path string
}

func (d *Directory) CheckNotCordoned() error {
	if d.cordoned.Load() {
		return fmt.Errorf("commitlog: log directory %s is in cordoned.log.dirs: %w", d.Path, kerr.InvalidReplicaAssignment)
	}
	return nil
}

// KeepAsStray keeps a future whose log is gone, because it may have the only copy of some records.
func (d *Directory) KeepAsStray(found FoundFuture) {
	stray := filepath.Join(d.Path, UniqueName(found.TP, StraySuffix))
	if err := d.FS.Rename(found.Path, stray); err != nil {
		_ = d.Fail(err)
		return
	}
	d.Logger.Warn("the log of an unfinished move is gone; its incomplete copy is kept and not used", "path", stray)
}

// cleanMark is the content of .kafka_cleanshutdown, as Apache's broker writes it in ZooKeeper mode.
const cleanMark = `{"version":0,"brokerEpoch":-1}`

// MarkClean leaves the mark of a clean shutdown.
func (d *Directory) MarkClean() error {
	if err := vfs.WriteFile(d.FS, filepath.Join(d.Path, cleanShutdownName), []byte(cleanMark), true); err != nil {
		return err
	}
	return d.FS.SyncDir(d.Path)
}

// HasForeignFolders reports whether a directory has the cache of tiered storage, or the state of a KRaft quorum.
func HasForeignFolders(fsys vfs.FS, dir string) bool {
	return slices.ContainsFunc([]string{remoteIndexCacheDirName, filepath.Join(clusterMetadataDirName, "quorum-state")}, func(name string) bool {
		_, err := fsys.Stat(filepath.Join(dir, name))
		return err == nil
	})
}
