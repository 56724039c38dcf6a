package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Directories are the entries of log.dirs: which broker they belong to, and which ones are usable.
type Directories struct {
	all        []*logDirectory
	configured int // the length of all, once all are open
	// abandon makes the Manager forget the logs of a directory that fails at the start.
	abandon func(*logDirectory)

	mu       sync.Mutex
	identity metaProperties
}

// open locks the directories, and checks their identity.
func (ds *Directories) open(config *Config, figures *figures, ballasts []*vfs.Ballast) error {
	ds.configured = len(config.Dirs)
	for i, path := range config.Dirs {
		d, err := openDirectory(config.FS, filepath.Clean(path), config.Logger, figures, config.OnDirFailure)
		ds.all = append(ds.all, d)
		d.space.start(ballasts[i], config.Now)
		d.remover.nowMs = func() int64 { return config.Now().UnixMilli() }
		if err := ds.doWithout(d, err); err != nil {
			return err
		}
	}
	return ds.identify(metaProperties{config.ClusterID, config.BrokerID})
}

// usable yields the directories that have not failed.
func (ds *Directories) usable(yield func(*logDirectory) bool) {
	for _, d := range ds.all {
		if d.failure() == nil && !yield(d) {
			return
		}
	}
}

// doWithout handles an error of a directory at the start. If the directory's disk has failed and
// there is another directory, the failed one is offline, as if it had failed later
// (LogManager.createAndValidateLogDirs, loadLogs). Any other error needs an operator, and is
// returned.
func (ds *Directories) doWithout(d *logDirectory, err error) error {
	ofDisk := errors.As(err, new(*fs.PathError)) || errors.As(err, new(*os.LinkError))
	usable := ds.configured
	for _, other := range ds.all {
		if other == d || other.failure() != nil {
			usable--
		}
	}
	if !ofDisk || usable == 0 {
		return err
	}
	ds.abandon(d)
	_ = d.fail(err) // which logs and reports it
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
	for d := range ds.usable {
		if err := ds.doWithout(d, d.bind(identity)); err != nil {
			return err
		}
	}
	return nil
}

// BindCluster compares meta.properties with the cluster's id, and writes the missing files. Use it
// if Config.ClusterID is "". It may be called again with the same id.
func (ds *Directories) BindCluster(clusterID string, brokerID cluster.BrokerID) error {
	identity := metaProperties{clusterID, brokerID}
	for _, d := range ds.all { // all are checked before any is written
		if err := d.checkIdentity(identity); err != nil {
			return err
		}
	}
	if err := ds.bindAll(identity); err != nil {
		return err
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.identity = identity
	return nil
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

// choose returns the directory for a new log. It avoids those that are cordoned or full, unless all are.
// Of the others it takes the preferred one, which may be nil, or else the one with the fewest logs among those that
// have at least half as much room as any. The caller holds the manager's lock.
func (ds *Directories) choose(tp cluster.TopicPartition, isNew bool, preferred *logDirectory) (*logDirectory, error) {
	var candidates []*logDirectory
	for _, d := range ds.all {
		if err := d.failure(); err == nil {
			candidates = append(candidates, d)
		} else if !isNew || d.creating == tp {
			return nil, mayBeOffline(tp, err)
		}
	}
	if len(candidates) == 0 {
		return nil, fmt.Errorf("commitlog: create %s: no log directory is usable: %w", tp, kerr.KafkaStorageError)
	}
	prefer := func(good func(*logDirectory) bool) {
		if slices.ContainsFunc(candidates, good) {
			candidates = slices.DeleteFunc(candidates, func(d *logDirectory) bool { return !good(d) })
		}
	}
	prefer(func(d *logDirectory) bool { return !d.cordoned.Load() })
	prefer(func(d *logDirectory) bool { return !d.space.full.Load() })
	prefer(func(d *logDirectory) bool { return d == preferred })
	most := int64(0)
	for _, d := range candidates {
		most = max(most, d.space.room())
	}
	prefer(func(d *logDirectory) bool { return d.space.room() >= most/2 })
	return slices.MinFunc(candidates, func(a, b *logDirectory) int { return cmp.Compare(a.logs.Load(), b.logs.Load()) }), nil
}

// find returns the directory of a path, which may be absolute where log.dirs is not. It returns nil for others.
func (ds *Directories) find(path string) *logDirectory {
	for _, d := range ds.all {
		if absolute, err := filepath.Abs(d.path); d.path == path || err == nil && absolute == path {
			return d
		}
	}
	return nil
}

// SetCordoned closes these entries of log.dirs to new logs and moves, and opens the others (KIP-1066).
func (ds *Directories) SetCordoned(paths []string) {
	for _, d := range ds.all {
		d.cordoned.Store(slices.ContainsFunc(paths, func(path string) bool { return filepath.Clean(path) == d.path }))
	}
}

func mayBeOffline(tp cluster.TopicPartition, failure error) error {
	return fmt.Errorf("commitlog: there is no log of %s; it may be in a failed directory: %w", tp, failure)
}

// MayBeOffline returns an error if a missing log may be in a failed directory.
func (ds *Directories) MayBeOffline(tp cluster.TopicPartition) error {
	for _, d := range ds.all {
		if err := d.failure(); err != nil {
			return mayBeOffline(tp, err)
		}
	}
	return nil
}

// SecureDeletions makes the deletions so far survive a power loss. A deleted log that reappears
// would block the next topic of that name.
func (ds *Directories) SecureDeletions() error {
	var failures error
	for _, d := range ds.all {
		if !d.deletions.Swap(false) || d.failure() != nil {
			continue
		}
		if err := d.fs.SyncDir(d.path); err != nil {
			failures = errors.Join(failures, d.fail(err))
		}
	}
	return failures
}

func (ds *Directories) writeCheckpoints(of func(*logDirectory) []*offsetCheckpoint) error {
	var failures []error
	for d := range ds.usable {
		for _, checkpoint := range of(d) {
			if err := checkpoint.write(false); vfs.IsFull(err) {
				failures = append(failures, d.ranOut(err)) // the old file stays until there is room
			} else if err != nil {
				failures = append(failures, d.fail(err))
			}
		}
	}
	return errors.Join(failures...)
}

func (ds *Directories) unlock() {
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

// takeMoved reports whether a high watermark may have moved since the last call.
func (ds *Directories) takeMoved() (moved bool) {
	for _, d := range ds.all {
		moved = d.some.moved.Swap(false) || moved
	}
	return moved
}
