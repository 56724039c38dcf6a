package commitlog

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/commitlog/logdir"
)

const (
	tickInterval               = time.Second
	recoveryPointWriteInterval = time.Second     // at most, after flushes
	retentionWhenFull          = time.Second     // instead of log.retention.check.interval.ms
	retentionWithoutClock      = 5 * time.Second // likewise, until the cluster's time is known
	creationRetry              = 5 * time.Second
)

// A keeper does the background work of one log directory. It has goroutines of its own, so a disk that is slow or
// hangs delays no other one.
type keeper struct {
	m        *Manager
	dir      *logdir.Directory
	flusher  *flusher
	schedule schedule // belongs to the caller of tick

	// These belong to the caller of visitLogs.
	visits    schedule
	unvisited []*Log    // the rest of a round of moveRecoveryPoints
	restUntil time.Time // of that round

	refusedLog atomic.Bool // for lack of room, since the last call of Config.OnRoom
}

func newKeeper(m *Manager, d *logdir.Directory) *keeper {
	k := &keeper{m: m, dir: d, schedule: schedule{}, visits: schedule{}}
	k.flusher = newFlusher(m, d, k.checkpointHighWatermarks)
	d.Speculative = k.speculativeBytes
	return k
}

func (k *keeper) start() {
	k.flusher.start()
	k.m.stopped.Go(func() { k.eachTick(k.tick) })
	k.m.stopped.Go(func() { k.eachTick(k.visitLogs) })
	k.m.stopped.Go(func() { k.eachTick(k.removeDue) }) // apart, because some disks take seconds to delete a segment
	if k.m.config.ScrubBytesPerSecond > 0 {
		k.m.stopped.Go(k.runScrubber)
	}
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

// speculativeBytes looks at the segments that have grown recently: XFS frees the blocks of the others by itself.
func (k *keeper) speculativeBytes() (total int64) {
	recently := k.m.config.Now().Add(-10 * time.Minute) // twice fs.xfs.speculative_prealloc_lifetime
	for l := range k.logs {
		for _, s := range slices.Backward(l.published.view().segments) {
			info, err := k.dir.FS.Stat(s.log.path())
			if err != nil {
				break
			}
			if total += vfs.BytesAfterEnd(info); info.ModTime().Before(recently) {
				break
			}
		}
	}
	return total
}

// Background does the work that is due now, for a manager without goroutines (Config.Stepped).
func (m *Manager) Background() {
	for _, work := range []func(*keeper){func(k *keeper) { k.flusher.step() }, (*keeper).tick, (*keeper).visitLogs, (*keeper).removeDue} {
		for k := range m.usableKeepers {
			work(k)
		}
	}
	m.mover.step(m.config.Now)
	if m.config.Compact && m.stepped.due("compaction", m.config.Now(), m.cleaner.config.Backoff) {
		m.Compact()
	}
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

// schedule knows when each periodic task is due again.
type schedule map[string]time.Time

// due is for a task that first runs one interval after the first call.
func (s schedule) due(name string, now time.Time, interval time.Duration) bool {
	return s.dueAfter(name, now, interval, interval)
}

// dueAfter is for a task that first runs a delay after the first call.
func (s schedule) dueAfter(name string, now time.Time, delay, interval time.Duration) bool {
	next, known := s[name]
	if !known {
		next = now.Add(delay)
		s[name] = next
	}
	if now.Before(next) {
		return false
	}
	s[name] = now.Add(interval)
	return true
}

// tick does the periodic work. Failures are recorded and reported.
func (k *keeper) tick() {
	k.flusher.tick()
	d, periods, now := k.dir, &k.m.config.Periods, k.m.config.Now()
	due := func(name string, interval time.Duration) bool { return k.schedule.due(name, now, interval) }
	_ = d.SyncNewFolders()
	d.MeasureSpace()
	if onRoom := k.m.config.OnRoom; onRoom != nil && !d.IsFull() && due("creation", creationRetry) && k.refusedLog.Swap(false) {
		onRoom(d.Path)
	}
	if due("recovery points", recoveryPointWriteInterval) {
		_ = d.WriteCheckpoint(&d.RecoveryPoints)
	}
	if k.schedule.dueAfter("start offsets", now, min(periods.InitialDelay, periods.Checkpoint), periods.Checkpoint) {
		_ = d.WriteCheckpoint(&d.StartOffsets)
	}
	if due("high watermarks", periods.HighWatermark) && d.HighWatermarkMoved.Swap(false) {
		_ = k.checkpointHighWatermarks()
	}
	if due("topic ids", topicIDInterval) {
		k.writeTopicIDs()
	}
}

// visitLogs does the periodic work that can wait for the disk once for each log. The checkpoints do not wait for that.
func (k *keeper) visitLogs() {
	periods, now := &k.m.config.Periods, k.m.config.Now()
	due := func(name string, interval time.Duration) bool { return k.visits.due(name, now, interval) }
	if len(k.unvisited) == 0 && due("flushes", flushRoundInterval) {
		k.unvisited = slices.Collect(k.logs)
	}
	k.moveRecoveryPoints()
	if k.retentionIsDue(now) {
		k.runRetention()
	}
	if due("producers", periods.ProducerExpirationCheck) {
		k.expireProducers(now)
	}
}

// retentionIsDue follows Kafka's LogManager.startup. A check that could delete nothing by age is repeated soon.
func (k *keeper) retentionIsDue(now time.Time) bool {
	periods := &k.m.config.Periods
	interval := periods.RetentionCheck
	if k.m.ExpiryMs(now) == unknownMs {
		interval = min(interval, retentionWithoutClock)
	}
	if k.visits.dueAfter("retention", now, periods.InitialDelay, interval) {
		return true
	}
	return k.dir.IsFull() && k.visits.due("full", now, retentionWhenFull)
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
	nowMs := k.m.expiryMs()
	deleteDoubtfulStrays(k.dir, nowMs)
	for l := range k.logs {
		writes := k.dir.Background.Begin()
		turn := upkeepTurn(k.dir)
		err := cmp.Or(l.deleteOld(nowMs), l.deleteDoubtfulCopies(nowMs))
		turn.end()
		writes.Add(-1)
		if err != nil {
			k.m.logger.Warn("cannot delete old segments", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "error", err)
		}
	}
}
