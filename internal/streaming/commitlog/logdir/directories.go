// Package logdir owns the entries of log.dirs, with everything that belongs to a directory and not
// to one log: its lock, meta.properties, the offset checkpoints, the mark of a clean shutdown, its
// free space, and whether it has failed. It knows the names of the partitions' folders, and nothing
// of their content: that belongs to package commitlog.
//
// Unless their comments say otherwise, methods may be called concurrently.
package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Config configures Directories.
type Config struct {
	Paths     []string // log.dirs; created if missing
	FS        vfs.FS
	ClusterID string           // "": BindCluster checks it later
	BrokerID  cluster.BrokerID // cluster.NoBroker: the one in meta.properties
	Logger    *slog.Logger
	Now       func() time.Time
	// IsBrokers reports whether a broker has made an entry of a partition's folder, by its name.
	IsBrokers func(name string) bool

	OnFailure           func(dir string, err error) // once for each directory that fails; may be nil
	OnOffline           func(*Directory)            // before that, for one that fails at the start
	OnDamagedCheckpoint func()
}

// Directories are the entries of log.dirs: which broker they belong to, and which ones are usable.
type Directories struct {
	// Calls are the system calls in all directories: through a lock, a write to one can wait for another.
	Calls Writes

	all        []*Directory
	configured int // the length of all, once all are open
	abandon    func(*Directory)

	mu       sync.Mutex
	identity metaProperties
}

// Open locks the directories, and checks their identity. It returns the file system for all work in
// them, which frees the ballast when a volume is full. After an error the caller calls Unlock.
func (ds *Directories) Open(config Config) (vfs.FS, error) {
	ds.configured, ds.abandon = len(config.Paths), config.OnOffline
	config.FS = vfs.Watched(config.FS, ds.Calls.Begin)
	var ballasts []*vfs.Ballast
	for _, path := range config.Paths {
		ballasts = append(ballasts, vfs.NewBallast(config.FS, path))
	}
	config.FS = vfs.WithBallast(config.FS, ballasts...)
	for i, path := range config.Paths {
		d, err := openDirectory(&config, filepath.Clean(path))
		ds.all = append(ds.all, d)
		d.space.start(ballasts[i], config.Now)
		d.Remover.isBrokers = config.IsBrokers
		d.Remover.nowMs = func() int64 { return config.Now().UnixMilli() }
		if err := ds.HandleStartError(d, err); err != nil {
			return nil, err
		}
	}
	return config.FS, ds.identify(metaProperties{config.ClusterID, config.BrokerID})
}

// All returns the directories, also those that have failed.
func (ds *Directories) All() []*Directory { return ds.all }

// Usable yields the directories that have not failed.
func (ds *Directories) Usable(yield func(*Directory) bool) {
	for _, d := range ds.all {
		if d.Failure() == nil && !yield(d) {
			return
		}
	}
}

// HandleStartError handles an error of a directory at the start. If the directory's disk has failed and
// there is another directory, the failed one is offline, as if it had failed later
// (LogManager.createAndValidateLogDirs, loadLogs). Any other error needs an operator, and is
// returned.
func (ds *Directories) HandleStartError(d *Directory, err error) error {
	ofDisk := errors.As(err, new(*fs.PathError)) || errors.As(err, new(*os.LinkError))
	usable := ds.configured
	for _, other := range ds.all {
		if other == d || other.Failure() != nil {
			usable--
		}
	}
	if !ofDisk || usable == 0 {
		return err
	}
	ds.abandon(d)
	_ = d.Fail(err) // which logs and reports it
	return nil
}

// identify checks that all directories belong to the same broker and cluster.
func (ds *Directories) identify(configured metaProperties) error {
	identity := configured
	for _, d := range ds.all {
		if err := d.checkIdentity(identity); err != nil {
			return err
		}
		if d.hasMeta {
			identity.clusterID = cmp.Or(identity.clusterID, d.meta.clusterID)
			if identity.brokerID == cluster.NoBroker {
				identity.brokerID = d.meta.brokerID
			}
		}
	}
	ds.identity = identity
	if configured.clusterID == "" || identity.brokerID == cluster.NoBroker {
		return nil
	}
	return ds.bindAll(identity)
}

func (ds *Directories) bindAll(identity metaProperties) error {
	for d := range ds.Usable {
		if err := ds.HandleStartError(d, d.bind(identity)); err != nil {
			return err
		}
	}
	return nil
}

// BindCluster compares meta.properties with the cluster's id, and writes the missing files. Use it
// if Config.ClusterID is "". It may be called again with the same id.
func (ds *Directories) BindCluster(clusterID string, brokerID cluster.BrokerID) error {
	if err := ds.CheckIdentity(clusterID, brokerID); err != nil { // all are checked before any is written
		return err
	}
	identity := metaProperties{clusterID, brokerID}
	if err := ds.bindAll(identity); err != nil {
		return err
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.identity = identity
	return nil
}

// CheckIdentity returns an error if a directory belongs to another cluster or broker.
func (ds *Directories) CheckIdentity(clusterID string, brokerID cluster.BrokerID) error {
	for _, d := range ds.all {
		if err := d.checkIdentity(metaProperties{clusterID, brokerID}); err != nil {
			return err
		}
	}
	return nil
}

// AnyUnbound reports whether a directory has no meta.properties, as on a new disk. BindCluster writes them.
func (ds *Directories) AnyUnbound() bool {
	return slices.ContainsFunc(ds.all, func(d *Directory) bool { return !d.hasMeta })
}

// ClusterID returns the cluster id in meta.properties, or "".
func (ds *Directories) ClusterID() string {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return ds.identity.clusterID
}

// BrokerID returns the broker id from the configuration or meta.properties, or cluster.NoBroker.
func (ds *Directories) BrokerID() cluster.BrokerID {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return ds.identity.brokerID
}

// Choose returns the directory for a new log. It avoids those that are cordoned or full, unless all are.
// Of the others it takes the preferred one, which may be nil, or else the one with the fewest logs among those that
// have at least half as much room as any. The caller holds the manager's lock.
func (ds *Directories) Choose(tp cluster.TopicPartition, isNew bool, preferred *Directory) (*Directory, error) {
	var candidates []*Directory
	for _, d := range ds.all {
		if err := d.Failure(); err == nil {
			candidates = append(candidates, d)
		} else if !isNew || d.Creating == tp {
			return nil, mayBeOffline(tp, err)
		}
	}
	if len(candidates) == 0 {
		return nil, fmt.Errorf("commitlog: create %s: no log directory is usable: %w", tp, kerr.KafkaStorageError)
	}
	prefer := func(good func(*Directory) bool) {
		if slices.ContainsFunc(candidates, good) {
			candidates = slices.DeleteFunc(candidates, func(d *Directory) bool { return !good(d) })
		}
	}
	prefer(func(d *Directory) bool { return !d.cordoned.Load() })
	prefer(func(d *Directory) bool { return !d.space.full.Load() })
	prefer(func(d *Directory) bool { return d == preferred })
	most := int64(0)
	for _, d := range candidates {
		most = max(most, d.space.room())
	}
	prefer(func(d *Directory) bool { return d.space.room() >= most/2 })
	return slices.MinFunc(candidates, func(a, b *Directory) int { return cmp.Compare(a.LogCount.Load(), b.LogCount.Load()) }), nil
}

// Find returns the directory of a path, which may be absolute where log.dirs is not. It returns nil for others.
func (ds *Directories) Find(path string) *Directory {
	for _, d := range ds.all {
		if absolute, err := filepath.Abs(d.Path); d.Path == path || err == nil && absolute == path {
			return d
		}
	}
	return nil
}

// SetCordoned closes these entries of log.dirs to new logs and moves, and opens the others (KIP-1066).
func (ds *Directories) SetCordoned(paths []string) {
	for _, d := range ds.all {
		d.cordoned.Store(slices.ContainsFunc(paths, func(path string) bool { return filepath.Clean(path) == d.Path }))
	}
}

func mayBeOffline(tp cluster.TopicPartition, failure error) error {
	return fmt.Errorf("commitlog: there is no log of %s; it may be in a failed directory: %w", tp, failure)
}

// MayBeOffline returns an error if a missing log may be in a failed directory.
func (ds *Directories) MayBeOffline(tp cluster.TopicPartition) error {
	for _, d := range ds.all {
		if err := d.Failure(); err != nil {
			return mayBeOffline(tp, err)
		}
	}
	return nil
}

// SyncDeletions makes the deletions so far survive a power loss. A deleted log that reappears
// would block the next topic of that name.
func (d *Directory) SyncDeletions() error { return d.syncNamesIf(&d.deletions) }

// NoteNewFolder gives SyncNewFolders something to do.
func (d *Directory) NoteNewFolder() { d.newFolders.Store(true) }

// SyncNewFolders makes the folders of all new logs survive a power loss, with one fsync.
func (d *Directory) SyncNewFolders() error {
	defer d.Background.Begin().Add(-1)
	return d.syncNamesIf(&d.newFolders)
}

func (d *Directory) syncNamesIf(changed *atomic.Bool) error {
	if !changed.Swap(false) {
		return nil
	}
	if err := d.FS.SyncDir(d.Path); err != nil {
		return d.Fail(err)
	}
	return nil
}

func (ds *Directories) Unlock() {
	for _, d := range ds.all {
		d.unlock()
	}
}

// Locks names the locks of the log directories (vfs.LockIdentity).
func (ds *Directories) Locks() []string {
	var names []string
	for _, d := range ds.all {
		if name := vfs.LockIdentity(d.lock); name != "" {
			names = append(names, name)
		}
	}
	return names
}
