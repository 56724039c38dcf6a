package commitlog

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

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

// enqueue adds a task for a log to the background work. The number of logs bounds the queue.
func (m *Manager) enqueue(l *Log, what task) {
	if l.location.bare.Load() && what != taskCheckpoint {
		return
	}
	m.work.Lock()
	defer m.work.Unlock()
	if what == taskNewEpoch {
		if m.work.newEpochs++; m.work.newEpochs > newEpochsPerTick {
			return
		}
		what = taskFiles
	}
	m.work.tasks[l] |= what
	m.wake.Wake()
}

// runFlusher carries out the tasks that logs ask for.
func (m *Manager) runFlusher() {
	for {
		select {
		case <-m.stop:
			return
		case <-m.wake.Ready():
		}
		m.runTasks()
	}
}

// Background does the work that is due now, for a manager without goroutines (Config.Stepped).
func (m *Manager) Background() {
	m.runTasks()
	m.tick(&m.stepped)
	m.removeDue()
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
func (m *Manager) runTasks() {
	m.work.Lock()
	tasks := m.work.tasks
	m.work.tasks = make(map[*Log]task)
	m.work.Unlock()
	logs := slices.SortedFunc(maps.Keys(tasks), func(a, b *Log) int { return a.location.tp.Compare(b.location.tp) })
	for _, l := range logs {
		if tasks[l]&taskWriteback != 0 {
			l.startWriteback()
		}
	}
	m.writeAllPending(logs, tasks) // small files first: they are quick
	for _, l := range logs {
		if m.stopping() {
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
			_ = m.CheckpointHighWatermarks(nil)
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

// runTicker does the periodic work.
func (m *Manager) runTicker() {
	due := schedule{next: make(map[string]time.Time)}
	m.eachTick(func() { m.tick(&due) })
}

// runRemover is apart from the ticker, because some disks take seconds to delete a segment.
func (m *Manager) runRemover() { m.eachTick(m.removeDue) }

func (m *Manager) eachTick(do func()) {
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-m.stop:
			return
		case <-ticker.C:
			do()
		}
	}
}

// schedule knows when each periodic task is due again. A task is due for the first time one
// interval after the first call.
type schedule struct{ next map[string]time.Time }

func (s *schedule) due(name string, now time.Time, interval time.Duration) bool {
	next, known := s.next[name]
	if known && now.Before(next) {
		return false
	}
	s.next[name] = now.Add(interval)
	return known
}

func (m *Manager) tick(due *schedule) {
	m.work.Lock()
	m.work.newEpochs, m.work.newLogs = 0, 0
	m.work.Unlock()
	now := m.config.Now()
	for d := range m.dirs.Usable {
		d.MeasureSpace()
	}
	if due.due("recovery points", now, recoveryPointWriteInterval) {
		_ = m.dirs.WriteCheckpoints(func(d *logdir.Directory) []*logdir.OffsetCheckpoint {
			return []*logdir.OffsetCheckpoint{&d.RecoveryPoints}
		})
	}
	if due.due("start offsets", now, m.config.Periods.Checkpoint) {
		_ = m.dirs.WriteCheckpoints(func(d *logdir.Directory) []*logdir.OffsetCheckpoint {
			return []*logdir.OffsetCheckpoint{&d.StartOffsets}
		})
	}
	if due.due("high watermarks", now, m.config.Periods.HighWatermark) && m.some.moved.Swap(false) {
		_ = m.CheckpointHighWatermarks(nil)
	}
	if due.due("retention", now, m.config.Periods.RetentionCheck) || m.dirs.Full() != "" && due.due("full", now, retentionWhenFull) {
		m.RunRetention()
	}
	if due.due("producers", now, m.config.Periods.ProducerExpirationCheck) {
		for _, l := range m.All() {
			l.writer.Lock()
			l.producers.table.Expire(now.UnixMilli(), m.expirationMs.Load())
			l.writer.Unlock()
		}
	}
	m.flushByTime(now.UnixMilli())
}

// removeDue removes the files of deleted segments and logs.
func (m *Manager) removeDue() {
	for d := range m.dirs.Usable {
		if d.IsFull() {
			d.Remover.Run(math.MaxInt64) // file.delete.delay.ms protects no reader here: they keep their files open
		} else {
			d.Remover.Run(m.nowMs())
		}
	}
}

// RunRetention applies retention to all logs now. The background also does this regularly.
func (m *Manager) RunRetention() {
	nowMs := m.nowMs()
	for _, l := range m.All() {
		writes := l.location.dir().Background.Begin()
		err := cmp.Or(l.deleteOld(nowMs), l.deleteDoubtfulCopies(nowMs))
		writes.Add(-1)
		if err != nil {
			m.logger.Warn("cannot delete old segments", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "error", err)
		}
	}
}

// flushByTime serves flush.ms and flush.messages where a topic sets them. With flush.messages=1,
// the append itself waits for the fsync (SyncTo).
func (m *Manager) flushByTime(nowMs int64) {
	if !m.some.flushed.Load() {
		return
	}
	for _, l := range m.All() {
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
			m.enqueue(l, taskFlush)
		}
	}
}
