package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/topics"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"
)

// Manager owns the logs of a broker.
type Manager struct {
	config Config
	files  *fileCache
	dirs   logdir.Directories
	logger *slog.Logger

	metrics metrics
	some    someLogs
	role    clusterRole

	// changes is held to add or remove a log. Its holder may wait for a disk.
	changes struct {
		sync.Mutex
		closed bool
		// preferred has the directories for logs that do not exist yet: see Move.
		preferred map[cluster.TopicPartition]*logdir.Directory
		// refusedNew has the new partitions that found no room for a folder. They are still new at the next attempt.
		refusedNew map[cluster.TopicPartition]bool
	}

	// mu is never held during disk I/O: a broker whose disk hangs needs it to refuse requests.
	mu struct {
		sync.RWMutex
		logs    map[cluster.TopicPartition]*Log
		ordered cluster.Roster[Log] // the same
	}

	keepers map[*logdir.Directory]*keeper // does not change after Open
	stop    chan struct{}
	stopped sync.WaitGroup

	stepped schedule // of the compaction in Background
	cleaner *cleaner
	mover   *mover

	expirationMs atomic.Int64 // the current Config.Periods.ProducerExpiration
}

// someLogs records what is true of at least one log. Periodic work visits the logs only then.
type someLogs struct {
	damaged atomic.Bool // now or earlier
}

// Open locks the directories, checks their identity and loads the logs of all at the same time.
// Errors name the directory and what to do.
func Open(config Config) (*Manager, error) {
	setDefaults(&config)
	if len(config.Dirs) == 0 {
		return nil, errors.New("log.dirs names no directory")
	}
	if p := config.Periods; min(p.RetentionCheck, p.Checkpoint, p.HighWatermark, p.ProducerExpiration, p.ProducerExpirationCheck) <= 0 {
		return nil, fmt.Errorf("commitlog: not all periods are set: %+v", p)
	}
	m := &Manager{
		config:  config,
		logger:  config.Logger,
		keepers: make(map[*logdir.Directory]*keeper),
		stop:    make(chan struct{}),
		stepped: schedule{},
		mover:   newMover(),
	}
	m.expirationMs.Store(config.Periods.ProducerExpiration.Milliseconds())
	m.mu.logs = make(map[cluster.TopicPartition]*Log)
	m.changes.refusedNew = make(map[cluster.TopicPartition]bool)
	m.changes.preferred = make(map[cluster.TopicPartition]*logdir.Directory)
	if err := m.open(); err != nil {
		m.dirs.Unlock()
		return nil, err
	}
	m.cleaner = newCleaner(m)
	if !config.Stepped {
		for k := range m.usableKeepers {
			k.start()
		}
		if len(config.Dirs) > 1 {
			m.stopped.Go(m.runMover)
		}
	}
	return m, nil
}

func setDefaults(config *Config) {
	if config.FS == nil {
		config.FS = vfs.OS()
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Clocks == nil {
		config.Clocks = func(now time.Time) (time.Time, time.Time) { return now, now }
	}
	config.RecoveryThreads = cmp.Or(config.RecoveryThreads, runtime.GOMAXPROCS(0))
	config.FlushBytes = cmp.Or(config.FlushBytes, defaultFlushBytes)
	config.SyncAfter = cmp.Or(config.SyncAfter, defaultSyncAfter)
	config.OpenFilesMax = cmp.Or(config.OpenFilesMax, defaultOpenFilesMax())
}

func (m *Manager) nowMs() int64 { return m.config.Now().UnixMilli() }

// unknownMs is a time at which nothing is old.
const unknownMs = 0

// ExpiryMs returns the time for a deletion by age: the earlier of both clocks, or unknownMs.
func (m *Manager) ExpiryMs(now time.Time) int64 {
	earliest, _ := m.config.Clocks(now)
	return max(earliest.UnixMilli(), unknownMs)
}

func (m *Manager) expiryMs() int64 { return m.ExpiryMs(m.config.Now()) }

// find opens the directories, and adds their logs without loading them.
func (m *Manager) find() (err error) {
	c := &m.config
	c.FS, err = m.dirs.Open(logdir.Config{
		Paths: c.Dirs, FS: c.FS, ClusterID: c.ClusterID, BrokerID: c.BrokerID, Logger: c.Logger, Now: c.Now,
		IsBrokers: isBrokers, OnFailure: c.OnDirFailure, OnOffline: m.abandon, OnDamagedCheckpoint: func() { m.metrics.rebuilt(damagedCheckpoint) },
	})
	if err != nil {
		return err
	}
	m.files = newFileCache(c.FS, c.OpenFilesMax)
	for _, d := range m.dirs.All() {
		m.keepers[d] = newKeeper(m, d)
	}
	m.removeDuplicates()
	for d := range m.dirs.Usable {
		if err := m.addFound(d); err != nil {
			return err
		}
	}
	return nil
}

func (m *Manager) open() error {
	if err := m.find(); err != nil {
		return err
	}
	dirs := slices.Collect(m.dirs.Usable)
	var group errgroup.Group
	group.SetLimit(m.threads(len(dirs)))
	failures := make([]error, len(dirs))
	for i, d := range dirs {
		group.Go(func() error {
			failures[i] = m.loadAll(d)
			return nil
		})
	}
	_ = group.Wait()
	for i, d := range dirs {
		if err := m.dirs.HandleStartError(d, failures[i]); err != nil {
			return err
		}
	}
	m.resumeMoves()
	return nil
}

func (m *Manager) abandon(d *logdir.Directory) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for tp, l := range m.mu.logs {
		if l.location.dir() == d {
			delete(m.mu.logs, tp)
			m.mu.ordered.Set(tp, nil)
		}
	}
	d.LogCount.Store(0)
}

// Directories returns the log directories.
func (m *Manager) Directories() *logdir.Directories { return &m.dirs }

// addFound adds a log for each folder of a directory, without loading it.
func (m *Manager) addFound(d *logdir.Directory) error {
	for _, tp := range slices.SortedFunc(maps.Keys(d.FoundLogs), cluster.TopicPartition.Compare) {
		if other := m.Get(tp); other != nil {
			return duplicateError(d.FS, tp, other.location.path(), d.FoundLogs[tp])
		}
		m.add(m.newLog(d, tp))
		d.LogCount.Add(1)
	}
	return nil
}

// loadingThreads is how many logs of a directory are loaded at the same time after a clean stop. Each needs a few small reads.
const loadingThreads = 8

// loadAll loads the logs of a directory with several threads. It removes the mark of a clean shutdown last, before
// the first append: a start that follows a crash of this one needs the same evidence.
func (m *Manager) loadAll(d *logdir.Directory) error {
	began := m.config.Now()
	var group errgroup.Group
	threads := max(m.config.RecoveryThreads, 1)
	ends := takeKnownEnds(d)
	if d.CleanShutdown {
		threads = max(threads, m.threads(loadingThreads))
	}
	group.SetLimit(threads)
	for l := range m.keepers[d].logs {
		tp := l.location.tp
		group.Go(func() error {
			loader := m.newLoader(l)
			loader.knownEnds = ends
			if err := loader.load(describe(d, tp)); err != nil {
				return fmt.Errorf("cannot load log %s: %w", l.location.path(), err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if err := d.RemoveCleanMark(); err != nil {
		return fmt.Errorf("log directory %s: %w", d.Path, err)
	}
	if len(d.FoundLogs) > 0 {
		m.logger.Info("logs loaded", "dir", d.Path, "logs", len(d.FoundLogs), "clean", d.CleanShutdown, "took", m.config.Now().Sub(began))
	}
	d.FoundLogs = nil
	return nil
}

// SetProducerExpiration changes Config.Periods.ProducerExpiration.
func (m *Manager) SetProducerExpiration(after time.Duration) {
	m.expirationMs.Store(after.Milliseconds())
}

func (m *Manager) newLog(d *logdir.Directory, tp cluster.TopicPartition) *Log {
	at := &location{tp: tp, files: m.files, metrics: &m.metrics, some: &m.some, role: &m.role, now: m.config.Now}
	at.setDir(d)
	at.expiryMs = m.expiryMs
	l := newLog(at, m.config.FlushBytes)
	at.flusher = func() *flusher { return m.keepers[at.dir()].flusher }
	at.background = func(what task) { at.flusher().enqueue(l, what) }
	at.appended = func(bytes int64, records cluster.Offset) { at.flusher().appended(l, bytes, records) }
	return l
}

// Get returns a partition's log, or nil if there is none here.
func (m *Manager) Get(tp cluster.TopicPartition) *Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.mu.logs[tp]
}

// recreated is the high watermark at the start of a log that was created for a partition that is not new.
const recreated cluster.Offset = 1

// GetOrCreate returns a partition's log. If there is none, it creates one in a directory with
// room. isNew means that the controller has just created the partition. Without isNew, it
// creates no log while a directory is offline, because the log may be there.
func (m *Manager) GetOrCreate(tp cluster.TopicPartition, topicID cluster.TopicID, config LogConfig, isNew bool) (*Log, error) {
	m.changes.Lock()
	defer m.changes.Unlock()
	l := m.Get(tp)
	if l == nil {
		var err error
		if l, err = m.createLocked(tp, topicID, isNew); err != nil {
			return nil, err
		}
		defer m.add(l) // last, so that no lookup finds it without its settings
	}
	if err := l.Failed(); err != nil {
		return nil, err
	}
	if err := l.SetTopicID(topicID); err != nil {
		return nil, err
	}
	l.SetConfig(config)
	return l, nil
}

func (m *Manager) add(l *Log) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.logs[l.location.tp] = l
	m.mu.ordered.Set(l.location.tp, l)
	l.location.flusher().bareIDs.Store(true)
}

// Unavailable returns the error that GetOrCreate would return because of a failed directory.
func (m *Manager) Unavailable(tp cluster.TopicPartition, isNew bool) error {
	m.changes.Lock()
	defer m.changes.Unlock()
	if l := m.Get(tp); l != nil {
		return l.Failed()
	}
	_, err := m.dirs.Choose(tp, isNew, nil)
	return err
}

func (m *Manager) createLocked(tp cluster.TopicPartition, topicID cluster.TopicID, isNew bool) (*Log, error) {
	if m.changes.closed {
		return nil, fmt.Errorf("commitlog: create %s: the logs are closed: %w", tp, kerr.KafkaStorageError)
	}
	if topics.ValidateName(tp.Topic) != nil || tp.Partition < 0 {
		return nil, fmt.Errorf("commitlog: %s is not a valid partition name: %w", tp, kerr.InvalidTopicException)
	}
	isNew = isNew || m.changes.refusedNew[tp]
	best, err := m.dirs.Choose(tp, isNew, m.changes.preferred[tp])
	if err != nil {
		return nil, err
	}
	best.Creating = tp
	l := m.newLog(best, tp)
	if err := best.DropStaleCheckpoints(tp); err != nil {
		return nil, best.Fail(err)
	}
	if err = best.ClaimFiles(l.location.purposeOf(Replication)); err == nil {
		err = m.config.FS.MkdirAll(l.location.path())
	}
	if errors.Is(err, logdir.ErrFull) || vfs.IsFull(err) { // only this replica is offline
		m.changes.refusedNew[tp] = isNew
		m.keepers[best].refusedLog.Store(true)
		return nil, fmt.Errorf("commitlog: create %s: %s has no room for a folder: %w", tp, best.Path, kerr.KafkaStorageError)
	} else if err != nil {
		return nil, best.Fail(err)
	}
	loader := m.newLoader(l)
	if err = loader.create(); err == nil && !best.IsFull() && m.keepers[best].flusher.createsFilesNow() {
		err = unlessFull(loader.createFiles(topicID)) // otherwise their first use creates them
	}
	if err != nil {
		return nil, best.Fail(err)
	}
	if !isNew { // the partition may have records; as a high watermark, the doubt outlives this process
		l.writer.startHighWatermark.Store(int64(recreated))
	}
	delete(m.changes.preferred, tp)
	delete(m.changes.refusedNew, tp)
	best.LogCount.Add(1)
	best.NoteNewFolder()
	return l, nil
}

// Delete renames the log's directory for deletion. The files are removed after
// file.delete.delay.ms, and slices in use stay readable. If there is no such log, Delete returns
// nil, unless the log may be in a failed directory.
func (m *Manager) Delete(tp cluster.TopicPartition) error {
	return m.delete(tp, func(l *Log) error { return l.discardFolder(false) })
}

// DeleteReplica is Delete for a partition that continues on other brokers. It keeps the copies of
// committed records that the replica had to truncate, because no other replica has these.
func (m *Manager) DeleteReplica(tp cluster.TopicPartition) error {
	return m.delete(tp, func(l *Log) error { return l.discardFolder(true) })
}

// SetAside is Delete, but the whole folder stays, as a stray one.
func (m *Manager) SetAside(tp cluster.TopicPartition) error {
	return m.delete(tp, func(l *Log) error {
		stray, err := l.renameToStray()
		if err == nil {
			m.logger.Warn("the folder of another topic with the same name is set aside", "folder", stray, "topicID", l.TopicID())
		}
		return err
	})
}

func (m *Manager) delete(tp cluster.TopicPartition, vacate func(*Log) error) error {
	m.changes.Lock()
	delete(m.changes.refusedNew, tp)
	m.mu.Lock()
	l := m.mu.logs[tp]
	delete(m.mu.logs, tp)
	m.mu.ordered.Set(tp, nil)
	m.mu.Unlock()
	m.changes.Unlock()
	if l == nil {
		return m.dirs.MayBeOffline(tp)
	}
	l.moving.Lock()
	l.cancelMoveLocked()
	l.close()
	l.moving.Unlock()
	d := l.location.dir()
	d.LogCount.Add(-1)
	for _, checkpoint := range d.Checkpoints() {
		checkpoint.Remove(tp)
	}
	if err := d.Failure(); err != nil {
		return err
	}
	if err := vacate(l); err != nil {
		return err
	}
	d.HighWatermarkMoved.Store(true)
	m.logger.Debug("log deleted", "topic", tp.Topic, "partition", tp.Partition, "dir", d.Path)
	return nil
}

// close makes the log refuse all requests, waits for operations in progress, and closes its files.
func (l *Log) close() {
	l.location.closed.Store(true)
	l.begin.Lock()
	defer l.begin.Unlock()
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	l.writer.Lock()
	defer l.writer.Unlock()
	for _, s := range l.published.segments {
		s.markDeleted()
	}
	l.synced.Lock()
	l.synced.turn.Broadcast()
	l.synced.Unlock()
}

// All returns the logs in order of topic and partition. The caller must not change the slice:
// tasks share it until a log is added or removed.
func (m *Manager) All() []*Log {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.ordered.All()
}

// Damaged returns the logs with damaged batches.
func (m *Manager) Damaged() (logs []*Log) {
	if !m.some.damaged.Load() {
		return nil
	}
	for _, l := range m.All() {
		if len(l.Damages()) > 0 {
			logs = append(logs, l)
		}
	}
	return logs
}

// CheckpointedHighWatermark returns a partition's high watermark in the checkpoint, or 0.
func (m *Manager) CheckpointedHighWatermark(tp cluster.TopicPartition) cluster.Offset {
	l := m.Get(tp)
	for _, d := range m.dirs.All() {
		if offset, ok := d.HighWatermarks.Get(tp); ok && (l == nil || l.location.dir() == d) {
			return offset
		}
	}
	return 0
}

// Close stops the background work and closes all logs. clean flushes them and leaves the
// clean-shutdown mark; otherwise the directories look as after a crash.
func (m *Manager) Close(clean bool) error {
	m.changes.Lock()
	if m.changes.closed {
		m.changes.Unlock()
		return nil
	}
	m.changes.closed = true
	m.changes.Unlock()
	close(m.stop)
	m.stopped.Wait()
	var failure error
	if clean {
		failure = m.closeClean()
	}
	for _, l := range m.All() {
		l.close()
	}
	m.dirs.Unlock()
	return failure
}

// closingThreads is how many logs a clean close flushes at the same time. Flushes wait for the
// disk, not for the processor, and file systems commit concurrent fsyncs together.
const closingThreads = 32

func (m *Manager) closeClean() error {
	var failures struct {
		sync.Mutex
		errs []error
	}
	var group errgroup.Group
	group.SetLimit(m.threads(closingThreads))
	start := func(task func() error) {
		group.Go(func() error {
			if err := task(); err != nil {
				failures.Lock()
				failures.errs = append(failures.errs, err)
				failures.Unlock()
			}
			return nil
		})
	}
	for _, l := range m.All() {
		if l.location.dir().Failure() == nil {
			start(l.closeClean)
		}
	}
	_ = group.Wait()
	for _, logs := range bareByTopic(m.All()) {
		start(func() error { return shareTopicID(logs) })
	}
	_ = group.Wait()
	failures.errs = append(failures.errs, m.CheckpointHighWatermarks(), m.writeAllCheckpoints())
	full := slices.ContainsFunc(failures.errs, vfs.IsFull) // something is not flushed, so the next start recovers
	for d := range m.dirs.Usable {
		if full {
			break
		}
		m.keepers[d].writeKnownEnds()
		failures.errs = append(failures.errs, d.MarkClean())
	}
	return errors.Join(slices.DeleteFunc(failures.errs, vfs.IsFull)...)
}

func (l *Log) closeClean() error {
	if err := l.Failed(); err != nil {
		return err
	}
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	return l.flush(true)
}

func (m *Manager) writeAllCheckpoints() (err error) {
	for d := range m.dirs.Usable {
		for _, checkpoint := range d.Checkpoints() {
			checkpoint.Retain(func(tp cluster.TopicPartition) bool {
				l := m.Get(tp)
				return l != nil && l.location.dir() == d
			})
			err = errors.Join(err, d.WriteCheckpoint(checkpoint))
		}
	}
	return err
}

// Full returns a directory that refuses producers, and the replicas in all such directories. Without a replica there,
// it returns neither.
func (m *Manager) Full() (dir string, replicas cluster.Replicas) {
	if dir = m.dirs.Full(); dir == "" {
		return "", ""
	}
	hasRoom := false
	for d := range m.dirs.Usable {
		hasRoom = hasRoom || !d.IsFull()
	}
	if !hasRoom {
		return dir, cluster.AllReplicas
	}
	var in []cluster.TopicPartition
	dir = ""
	for _, l := range m.All() {
		if d := l.location.dir(); d.IsFull() && d.Failure() == nil {
			dir, in = d.Path, append(in, l.location.tp)
		}
	}
	return dir, cluster.ReplicasOf(in)
}
