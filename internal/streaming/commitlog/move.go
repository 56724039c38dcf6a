package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/quota"
)

// preferredMax bounds the directories that are remembered for logs that do not exist. Beyond it, all are forgotten.
const preferredMax = 100_000

// Move begins to move a partition's log to another log directory (KIP-113), and ends a move to any other one. If
// there is no such log, it returns REPLICA_NOT_AVAILABLE, and remembers the directory for the log's creation.
func (m *Manager) Move(tp cluster.TopicPartition, dir string) error {
	target := m.dirs.Find(dir)
	switch {
	case !logdir.FitsFuture(tp):
		return fmt.Errorf("commitlog: the name of %s is too long for a move: %w", tp, kerr.InvalidTopicException)
	case target == nil:
		return fmt.Errorf("commitlog: %s is not in log.dirs: %w", dir, kerr.LogDirNotFound)
	case target.Failure() != nil:
		return target.Failure()
	}
	l, err := m.getOrPrefer(tp, target)
	if err != nil {
		return err
	}
	l.moving.Lock()
	defer l.moving.Unlock()
	if err := l.Failed(); err != nil {
		return err
	}
	if f := l.future.Load(); f != nil && f.dir == target {
		return nil
	}
	if target == l.location.dir() {
		l.cancelMoveLocked()
		return nil
	}
	if err := m.checkMove(l, target); err != nil {
		return err
	}
	l.cancelMoveLocked()
	return m.beginMoveLocked(l, target)
}

func (m *Manager) getOrPrefer(tp cluster.TopicPartition, target *logdir.Directory) (*Log, error) {
	m.changes.Lock()
	defer m.changes.Unlock()
	if l := m.Get(tp); l != nil {
		return l, nil
	}
	if err := target.CheckNotCordoned(); err != nil {
		return nil, err
	}
	if len(m.changes.preferred) >= preferredMax {
		clear(m.changes.preferred)
	}
	tp.Topic = strings.Clone(tp.Topic) // it may be a part of a request
	m.changes.preferred[tp] = target
	return nil, fmt.Errorf("commitlog: there is no log of %s: %w", tp, kerr.ReplicaNotAvailable)
}

func (m *Manager) checkMove(l *Log, target *logdir.Directory) error {
	if err := target.CheckNotCordoned(); err != nil {
		return err
	}
	for _, d := range m.dirs.All() {
		if err := d.Failure(); err != nil { // it may have a future, and Apache's broker does not start with two
			return err
		}
	}
	if size := l.Size(); size > target.Room() || target.IsFull() {
		return fmt.Errorf("commitlog: %s has no room for the %d bytes of %s: %w", target.Path, size, l.location.tp, kerr.KafkaStorageError)
	}
	return nil
}

func (m *Manager) beginMoveLocked(l *Log, target *logdir.Directory) error {
	tp := l.location.tp
	f := &future{log: l, dir: target, path: filepath.Join(target.Path, logdir.UniqueName(tp, logdir.FutureSuffix))}
	if err := errors.Join(target.DropStaleCheckpoints(tp), target.FS.MkdirAll(f.path)); err != nil {
		return target.Fail(err)
	}
	target.LogCount.Add(1)
	l.future.Store(f)
	m.mover.add(f)
	m.logger.Info("move between log directories begun", "topic", tp.Topic, "partition", tp.Partition, "from", l.Dir(), "to", target.Path)
	return nil
}

// cancelMoveLocked ends the log's move, if there is one, and deletes the copy.
func (l *Log) cancelMoveLocked() {
	if f := l.endMoveLocked(); f != nil && f.dir.Failure() == nil {
		_ = f.dir.Discard(l.location.tp, f.path, 0) // the failure is recorded and reported
		for _, checkpoint := range f.dir.Checkpoints() {
			checkpoint.Remove(l.location.tp)
		}
	}
}

// endMoveLocked ends the log's move, and returns it, or nil.
func (l *Log) endMoveLocked() *future {
	f := l.future.Swap(nil)
	if f != nil {
		f.dir.LogCount.Add(-1)
	}
	return f
}

// Future describes the copy that a move makes.
type Future struct {
	Dir  string // an entry of log.dirs
	Size int64
	End  cluster.Offset // about as far as the records are copied
}

// Locate returns the log's directory, and its future if it is being moved.
func (l *Log) Locate() (dir string, moving *Future) {
	f := l.future.Load() // first, because the move ends after the log has changed its directory
	d := l.location.dir()
	if f == nil || f.dir == d {
		return d.Path, nil
	}
	return d.Path, &Future{Dir: f.dir.Path, Size: f.size.Load(), End: cluster.Offset(f.end.Load())}
}

// SetMoveThrottle limits the bytes per second that moves copy; negative: no limit.
func (m *Manager) SetMoveThrottle(bytesPerSecond int64) {
	m.mover.rate.SetLimit(bytesPerSecond)
	m.mover.limit.Store(bytesPerSecond)
	m.mover.wake.Wake()
}

// mover carries out the moves, one after the other, so that each frees its space early.
type mover struct {
	rate  *quota.Rate
	limit atomic.Int64 // of the rate
	wake  queue.Signal

	mu      sync.Mutex
	futures []*future // in the order of the requests; some may have ended
}

func newMover() *mover {
	v := &mover{rate: quota.NewRate(11, time.Second), wake: queue.NewSignal()}
	v.limit.Store(quota.Unlimited)
	return v
}

func (v *mover) add(f *future) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.futures = append(v.futures, f)
	v.wake.Wake()
}

const (
	// A step copies a quarter of a second's allowance, within these bounds. Appends wait for the last step.
	stepBytesMin = 1 << 10
	stepBytesMax = 4 << 20
	// busyPause is the pause after a log could not be switched because it is being compacted.
	busyPause = 100 * time.Millisecond
	idlePause = time.Hour
)

func (m *Manager) runMover() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-m.stop:
			return
		case <-m.mover.wake.Ready():
		case <-timer.C:
		}
		timer.Reset(m.mover.step(m.config.Now))
	}
}

// step does the next piece of the first move, and returns how long to wait.
func (v *mover) step(now func() time.Time) (pause time.Duration) {
	f := v.first()
	if f == nil {
		return idlePause
	}
	if wait := v.rate.Excess(now()); wait > 0 {
		return wait
	}
	bytes := int64(stepBytesMax)
	if limit := v.limit.Load(); limit >= 0 {
		bytes = min(max(limit/4, stepBytesMin), stepBytesMax)
	}
	copied, busy := f.advance(bytes)
	v.rate.Record(now(), copied)
	if !busy {
		return 0
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.futures = append(v.futures[1:], f)
	return busyPause
}

func (v *mover) first() *future {
	v.mu.Lock()
	defer v.mu.Unlock()
	for len(v.futures) > 0 {
		if f := v.futures[0]; f.log.future.Load() == f {
			return f
		}
		v.futures[0], v.futures = nil, v.futures[1:]
	}
	return nil
}

// advance does one step of a move, and ends the move if it cannot continue.
func (f *future) advance(bytes int64) (copied int64, busy bool) {
	l := f.log
	l.moving.Lock()
	defer l.moving.Unlock()
	if l.future.Load() != f {
		return 0, false
	}
	before := f.written
	err := cmp.Or(l.Failed(), f.dir.Failure())
	if err == nil {
		err = f.step(bytes)
	}
	if busy = errors.Is(err, errBusy); err != nil && !busy {
		f.dir.Logger.Error("move between log directories given up", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition, "error", err)
		if l.Failed() != nil {
			l.endMoveLocked() // the copy may be all that is left of the log
		} else {
			l.cancelMoveLocked()
		}
	}
	return f.written - before, busy
}
