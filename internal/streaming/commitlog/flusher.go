package commitlog

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// A flusher schedules what the logs of one directory write to the disk in the background.
//
// Records are fsynced when the backlog says so. That is all that a power loss needs: a recovery rebuilds the rest.
// Tasks write that rest, which takes several fsyncs for each log. Tasks and bulk have a goroutine each, so the records of
// other logs never wait for them. Logs with flush.messages=1 are not in the backlog: their callers wait in Log.SyncTo.
type flusher struct {
	m                        *Manager
	dir                      *logdir.Directory
	checkpointHighWatermarks func() error

	hasRecords, hasBulk, hasTasks queue.Signal

	bareIDs atomic.Bool // a bare log may lack partition.metadata

	mu struct { // never held during I/O
		sync.Mutex
		backlog   backlog
		tasks     map[*Log]task
		newEpochs int // since the last tick
		newLogs   int // the same
	}
}

func newFlusher(m *Manager, d *logdir.Directory, checkpoint func() error) *flusher {
	f := &flusher{m: m, dir: d, checkpointHighWatermarks: checkpoint}
	f.hasRecords, f.hasBulk, f.hasTasks = queue.NewSignal(), queue.NewSignal(), queue.NewSignal()
	f.mu.backlog = backlog{syncAfter: m.config.SyncAfter, byLog: make(map[*Log]*unsynced)}
	f.mu.tasks = make(map[*Log]task)
	return f
}

func (f *flusher) start() {
	f.m.stopped.Go(func() {
		for f.await(f.hasRecords, f.syncDue()) {
		}
	})
	f.m.stopped.Go(func() {
		for f.await(f.hasBulk, time.Time{}) {
			f.writeBackBulk()
		}
	})
	f.m.stopped.Go(func() {
		for f.await(f.hasTasks, time.Time{}) {
			f.runTasks()
		}
	})
}

// step does the work of all goroutines.
func (f *flusher) step() {
	f.writeBackBulk()
	f.runTasks()
	f.syncDue()
}

// await waits for a signal, or until a time that is not zero. It returns false when the manager stops.
func (f *flusher) await(signal queue.Signal, until time.Time) bool {
	var alarm <-chan time.Time
	if !until.IsZero() {
		alarm = time.After(until.Sub(f.m.config.Now()))
	}
	select {
	case <-f.m.stop:
		return false
	case <-signal.Ready():
	case <-alarm:
	}
	return true
}

// tick has new epochs written, and renews the allowances for them and for new logs.
func (f *flusher) tick() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.newEpochs > 0 {
		f.hasTasks.Wake()
	}
	f.mu.newEpochs, f.mu.newLogs = 0, 0
}

// appended adds records to the backlog. They are published already, so an fsync that begins later covers them.
func (f *flusher) appended(l *Log, bytes int64, records cluster.Offset) {
	config := l.location.config.Load()
	if config.FlushMessages == 1 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.backlog.add(l, bytes, records, config, f.m.config.Now) {
		f.hasRecords.Wake()
	}
	if f.mu.backlog.nextBulky() != nil {
		f.hasBulk.Wake()
	}
}

// SyncSoon has the records of all logs fsynced now, in the background. It does not block. It is for signs that
// machines are failing: this one may be next.
func (m *Manager) SyncSoon() {
	for k := range m.usableKeepers {
		k.flusher.mu.Lock()
		k.flusher.mu.backlog.hurryAll()
		k.flusher.mu.Unlock()
		k.flusher.hasRecords.Wake()
	}
}

// failoverTime lets a failover end first. Fsyncs at the same time would make its pause a fifth longer.
const failoverTime = 50 * time.Millisecond

// SyncSoon has the records of a log that has lost a replica fsynced after failoverTime. It does not block.
func (l *Log) SyncSoon() {
	f := l.location.flusher()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.backlog.hurry(l, f.m.config.Now().Add(failoverTime)) {
		f.hasRecords.Wake()
	}
}

// Backpressure returns how long a writer of so many bytes should pause, without a lock, because the disk is behind.
func (l *Log) Backpressure(bytes int) time.Duration {
	f := l.location.flusher()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.backlog.pause(bytes)
}

func (f *flusher) age() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.backlog.age(f.m.config.Now())
}

// syncDue fsyncs the logs that are due. It returns when the next one is, or zero.
func (f *flusher) syncDue() time.Time {
	for !f.m.stopping() {
		began := f.m.config.Now()
		f.mu.Lock()
		taken := f.mu.backlog.take(began)
		next, alone := f.mu.backlog.wakeAt, f.mu.backlog.timeAlone(taken)
		f.mu.Unlock()
		if len(taken) == 0 {
			return next
		}
		f.startWriteback(taken)
		alone = f.together(len(taken), alone, func(i int) { f.sync(taken[i]) })
		f.mu.Lock()
		f.mu.backlog.measured(taken, began.Add(alone), f.m.config.Now())
		f.mu.Unlock()
	}
	return time.Time{}
}

// writeBackBulk writes back the logs that have bulk, one after the other.
func (f *flusher) writeBackBulk() {
	for !f.m.stopping() {
		f.mu.Lock()
		u := f.mu.backlog.nextBulky()
		f.mu.Unlock()
		if u == nil {
			return
		}
		f.catchUp(u.log)
		f.mu.Lock()
		if f.mu.backlog.writtenBack(f.m.config.Now()) {
			f.hasRecords.Wake()
		}
		f.mu.Unlock()
	}
}

func (f *flusher) sync(u *unsynced) {
	defer f.dir.Background.Begin().Add(-1)
	// A move to another directory has fsynced the log. An error without a failure means that it was truncated meanwhile.
	if l := u.log; l.location.dir() == f.dir && l.SyncTo(l.EndOffset()) != nil && l.Failed() == nil {
		f.appended(l, 0, 0)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.backlog.synced(u)
}

// together runs calls that fsync: one at a time for a while, and then syncsTogether at a time. It returns how long
// the first part has lasted.
func (f *flusher) together(count int, alone time.Duration, do func(i int)) time.Duration {
	var next atomic.Int64
	work := func() {
		for i := int(next.Add(1)) - 1; i < count && !f.m.stopping(); i = int(next.Add(1)) - 1 { // a clean close does the rest
			do(i)
		}
	}
	if f.m.config.Stepped || count <= 1 {
		work()
		return 0
	}
	var helpers sync.WaitGroup
	helpers.Add(1)
	began := f.m.config.Now()
	late := time.AfterFunc(alone, func() {
		defer helpers.Done()
		for range min(count-int(next.Load()), syncsTogether-1) {
			helpers.Go(work)
		}
	})
	if work(); !late.Stop() {
		helpers.Wait()
	}
	return min(alone, f.m.config.Now().Sub(began))
}

// newEpochsPerTick limits the epoch checkpoints that are written because an epoch has begun. They wait for
// the tick, because their fsyncs would slow the failover. The others wait for their logs' next flush. That
// is early enough: only a flush moves the recovery point, and both this broker and Apache's read later
// epochs from the batches.
const newEpochsPerTick = 100

// enqueue adds a task for a log to the background work. The number of logs bounds the queue.
func (f *flusher) enqueue(l *Log, what task) {
	if l.location.bare.Load() && what != taskCheckpoint {
		if what == taskTopicID {
			f.bareIDs.Store(true)
		}
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if what == taskNewEpoch {
		if f.mu.newEpochs++; f.mu.newEpochs <= newEpochsPerTick {
			f.mu.tasks[l] |= taskFiles
		}
		return
	}
	f.mu.tasks[l] |= what
	f.hasTasks.Wake()
}

// runTasks writes small files and flushes logs. It flushes one log at a time, because all use the
// same disk.
func (f *flusher) runTasks() {
	f.mu.Lock()
	tasks := f.mu.tasks
	f.mu.tasks = make(map[*Log]task)
	f.mu.Unlock()
	logs := slices.SortedFunc(maps.Keys(tasks), func(a, b *Log) int { return a.location.tp.Compare(b.location.tp) })
	const files = taskFiles | taskTopicID // first, because they are quick
	pending := slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return tasks[l]&files == 0 })
	f.together(len(pending), 0, func(i int) { pending[i].writePending(tasks[pending[i]] & files) })
	for _, l := range logs {
		if f.m.stopping() {
			return
		}
		if tasks[l]&(taskFlush|taskCheckpoint) != 0 {
			f.flush(l)
		}
	}
	for _, l := range logs {
		if tasks[l]&taskCheckpoint != 0 {
			_ = f.checkpointHighWatermarks()
			return
		}
	}
}

func (f *flusher) flush(l *Log) {
	f.catchUp(l)
	defer l.location.dir().Background.Begin().Add(-1)
	defer upkeepTurn(f.dir).end()
	_ = l.Flush() // a failure is recorded and reported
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
