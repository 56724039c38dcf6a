package commitlog

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

const (
	tickInterval               = time.Second
	recoveryPointWriteInterval = time.Second // at most, after flushes
	retentionWhenFull          = time.Second // instead of log.retention.check.interval.ms
)

// newEpochsPerTick limits the epoch checkpoints that are written because an epoch has begun. After
// a failover of thousands of partitions, their fsyncs would keep the disk from the records. The
// other checkpoints wait for their logs' next flush. That is early enough: only a flush moves the
// recovery point, and both this broker and Apache's read later epochs from the batches.
const newEpochsPerTick = 100

// A keeper does the background work of one log directory. It has goroutines of its own, so a disk that is slow or
// hangs delays no other one.
type keeper struct {
	m    *Manager
	dir  *logdir.Directory
	wake queue.Signal // there are tasks

	work struct {
		sync.Mutex
		tasks     map[*Log]task
		newEpochs int // since the last tick
		newLogs   int // the same
	}
	schedule schedule // belongs to the caller of tick
}

func newKeeper(m *Manager, d *logdir.Directory) *keeper {
	k := &keeper{m: m, dir: d, wake: queue.NewSignal(), schedule: schedule{}}
	k.work.tasks = make(map[*Log]task)
	return k
}

func (k *keeper) start() {
	k.m.stopped.Go(k.runFlusher)
	k.m.stopped.Go(func() { k.eachTick(k.tick) })
	k.m.stopped.Go(func() { k.eachTick(k.removeDue) }) // apart, because some disks take seconds to delete a segment
	if k.m.config.Compact {
		k.m.stopped.Go(k.runCleaner)
	}
}

// usableKeepers yields those of the directories that have not failed, in the order of log.dirs.
func (m *Manager) usableKeepers(yield func(*keeper) bool) {
	m.dirs.Usable(func(d *logdir.Directory) bool { return yield(m.keepers[d]) })
}

// logs yields the logs in the directory.
func (k *keeper) logs(yield func(*Log) bool) {
	for _, l := range k.m.All() {
		if l.location.dir() == k.dir && !yield(l) {
			return
		}
	}
}

// enqueue adds a task for a log to the background work. The number of logs bounds the queue.
func (k *keeper) enqueue(l *Log, what task) {
	if l.location.bare.Load() && what != taskCheckpoint {
		return
	}
	k.work.Lock()
	defer k.work.Unlock()
	if what == taskNewEpoch {
		if k.work.newEpochs++; k.work.newEpochs > newEpochsPerTick {
			return
		}
		what = taskFiles
	}
	k.work.tasks[l] |= what
	k.wake.Wake()
}

// runFlusher carries out the tasks that logs ask for.
func (k *keeper) runFlusher() {
	for {
		select {
		case <-k.m.stop:
			return
		case <-k.wake.Ready():
		}
		k.runTasks()
	}
}

// Background does the work that is due now, for a manager without goroutines (Config.Stepped).
func (m *Manager) Background() {
	for _, work := range []func(*keeper){(*keeper).runTasks, (*keeper).tick, (*keeper).removeDue} {
		for k := range m.usableKeepers {
			work(k)
		}
	}
	m.mover.step(m.config.Now)
	if m.config.Compact && m.stepped.due("compaction", m.config.Now(), m.cleaner.config.Backoff) {
		m.Compact()
	}
}

// writingThreads is how many logs have their small files written at the same time. Each file is
// fsynced, and a file system commits concurrent fsyncs together. Written one at a time, the files
// of a thousand new partitions take two thousand commits, and every client that creates a topic
// waits for them.
const writingThreads = 32

// runTasks writes small files and flushes logs. It flushes one log at a time, because all use the
// same disk.
func (k *keeper) runTasks() {
	k.work.Lock()
	tasks := k.work.tasks
	k.work.tasks = make(map[*Log]task)
	k.work.Unlock()
	logs := slices.SortedFunc(maps.Keys(tasks), func(a, b *Log) int { return a.location.tp.Compare(b.location.tp) })
	for _, l := range logs {
		if tasks[l]&taskWriteback != 0 {
			l.startWriteback()
		}
	}
	k.m.writeAllPending(logs, tasks) // small files first: they are quick
	for _, l := range logs {
		if k.m.stopping() {
			return
		}
		if l.Failed() == nil && tasks[l]&(taskFlush|taskCheckpoint) != 0 {
			writes := l.location.dir().Background.Begin()
			_ = l.Flush() // the failure is recorded and reported
			writes.Add(-1)
		}
	}
	for _, l := range logs {
		if tasks[l]&taskCheckpoint != 0 {
			_ = k.checkpointHighWatermarks()
			return
		}
	}
}

func (m *Manager) writeAllPending(logs []*Log, tasks map[*Log]task) {
	var group errgroup.Group
	group.SetLimit(writingThreads)
	for _, l := range logs {
		if m.stopping() {
			break // a clean close does all of it
		}
		what := tasks[l] & (taskFiles | taskTopicID)
		if what == 0 {
			continue
		}
		if m.config.Stepped {
			l.writePending(what)
			continue
		}
		group.Go(func() error {
			l.writePending(what) // a failure is recorded and reported
			return nil
		})
	}
	_ = group.Wait()
}

// threads returns a limit for concurrent work. A stepped manager works in order, so that the simulator can repeat a run.
func (m *Manager) threads(wanted int) int {
	if m.config.Stepped {
		return 1
	}
	return wanted
}

func (m *Manager) stopping() bool {
	select {
	case <-m.stop:
		return true
	default:
		return false
	}
}

// writePending writes the small files. A deletion of the log waits for it.
func (l *Log) writePending(what task) {
	defer l.location.dir().Background.Begin().Add(-1)
	l.maintenance.Lock()
	defer l.maintenance.Unlock()
	if l.Failed() != nil {
		return
	}
	write := l.writeSmallFiles
	if what == taskTopicID {
		write = l.writeTopicID
	}
	if err := write(false); err != nil {
		_ = l.location.failUnlessFull(err) // the next flush writes them
	}
}

// eachTick calls a function regularly, until the manager stops or the directory fails.
func (k *keeper) eachTick(do func()) {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-k.m.stop:
			return
		case <-ticker.C:
		}
		if k.dir.Failure() != nil {
			return
		}
		do()
	}
}

// schedule knows when each periodic task is due again. A task is due for the first time one
// interval after the first call.
type schedule map[string]time.Time

func (s schedule) due(name string, now time.Time, interval time.Duration) bool {
	next, known := s[name]
	if known && now.Before(next) {
		return false
	}
	s[name] = now.Add(interval)
	return known
}

// tick does the periodic work. Failures are recorded and reported.
func (k *keeper) tick() {
	k.work.Lock()
	k.work.newEpochs, k.work.newLogs = 0, 0
	k.work.Unlock()
	d, periods, now := k.dir, &k.m.config.Periods, k.m.config.Now()
	due := func(name string, interval time.Duration) bool { return k.schedule.due(name, now, interval) }
	d.MeasureSpace()
	if due("recovery points", recoveryPointWriteInterval) {
		_ = d.WriteCheckpoint(&d.RecoveryPoints)
	}
	if due("start offsets", periods.Checkpoint) {
		_ = d.WriteCheckpoint(&d.StartOffsets)
	}
	if due("high watermarks", periods.HighWatermark) && d.HighWatermarkMoved.Swap(false) {
		_ = k.checkpointHighWatermarks()
	}
	if due("retention", periods.RetentionCheck) || d.IsFull() && due("full", retentionWhenFull) {
		k.runRetention()
	}
	if due("producers", periods.ProducerExpirationCheck) {
		for l := range k.logs {
			l.writer.Lock()
			l.producers.table.Expire(now.UnixMilli(), k.m.expirationMs.Load())
			l.writer.Unlock()
		}
	}
	k.flushByTime(now.UnixMilli())
}

// CheckpointHighWatermarks writes replication-offset-checkpoint in all directories. The background also does this
// regularly, and so does Close.
func (m *Manager) CheckpointHighWatermarks() (err error) {
	for k := range m.usableKeepers {
		err = errors.Join(err, k.checkpointHighWatermarks())
	}
	return err
}

func (k *keeper) checkpointHighWatermarks() error {
	for l := range k.logs {
		l.checkpointHighWatermark(l.HighWatermark())
	}
	return k.dir.WriteCheckpoint(&k.dir.HighWatermarks)
}

// removingThreads is how many files are deleted at the same time. On a volume that is mounted with discard, each
// deletion can wait in the device's queue. One at a time, they fall behind fast producers until the disk is full.
const removingThreads = 16

// removeDue removes the files of deleted segments and logs.
func (k *keeper) removeDue() {
	dueMs := k.m.nowMs()
	if k.dir.IsFull() {
		dueMs = math.MaxInt64 // file.delete.delay.ms protects no reader here: they keep their files open
	}
	k.dir.Remover.Run(dueMs, k.m.threads(removingThreads))
}

// RunRetention applies retention to all logs now. The background also does this regularly.
func (m *Manager) RunRetention() {
	for k := range m.usableKeepers {
		k.runRetention()
	}
}

func (k *keeper) runRetention() {
	nowMs := k.m.nowMs()
	for l := range k.logs {
		writes := k.dir.Background.Begin()
		err := cmp.Or(l.deleteOld(nowMs), l.deleteDoubtfulCopies(nowMs))
		writes.Add(-1)
		if err != nil {
			k.m.logger.Warn("cannot delete old segments", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "error", err)
		}
	}
}

// flushByTime serves flush.ms and flush.messages where a topic sets them. With flush.messages=1,
// the append itself waits for the fsync (SyncTo).
func (k *keeper) flushByTime(nowMs int64) {
	if !k.m.some.flushed.Load() {
		return
	}
	for l := range k.logs {
		config := l.location.config.Load()
		if !config.flushesByItself() {
			continue
		}
		l.writer.Lock()
		late := l.writer.unflushed > 0 && nowMs-l.writer.unflushedMs >= config.FlushMs
		many := config.FlushMessages > 1 && l.published.end-l.writer.recoveryPoint >= cluster.Offset(config.FlushMessages)
		ask := (late || many) && !l.writer.flushAsked
		l.writer.flushAsked = l.writer.flushAsked || ask
		l.writer.Unlock()
		if ask {
			k.enqueue(l, taskFlush)
		}
	}
}
