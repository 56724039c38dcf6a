package commitlog

import (
	"cmp"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/platform/metric"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// A log directory keeps a reserve on its volume. Writes stop one after the other as that is used up:
//
//	producers, moves            when less than the reserve is free; the directory is then full
//	followers, the cleaner      at half of the reserve; followers thus get what their leader has accepted
//	coordinators                when nothing is free, and half of the ballast is used
//	checkpoints, indexes        when the ballast is used
//
// Reads, retention and deletions continue. The directory stops being full with one and a half times the reserve,
// so that leaders do not move back and forth.

// ErrFull refuses a write for lack of room. Nothing was written. For clients it is NOT_ENOUGH_REPLICAS: all of them
// retry that, which older ones do not after KAFKA_STORAGE_ERROR.
var ErrFull error = fullError{}

type fullError struct{}

func (fullError) Error() string { return "the disk is full" }
func (fullError) Unwrap() error { return kerr.NotEnoughReplicas }

const (
	ballastBytesMax = 8 << 20
	// The reserve is at most this part of a volume.
	reserveShare = 10
	// The volume is measured again after this part of the reserve has been claimed.
	measureShare = 16
)

// purpose decides how much of the reserve a write may use.
type purpose int8

const (
	forProducers purpose = iota
	forReplicas
	forCoordinators // consumers need their commits, and the markers that end transactions
)

func (h *home) purposeOf(origin Origin) purpose {
	switch {
	case origin == Coordinator || h.tp.Topic == "__consumer_offsets" || h.tp.Topic == "__transaction_state":
		return forCoordinators
	case origin == Replication:
		return forReplicas
	}
	return forProducers
}

// space is what a log directory knows of its volume.
type space struct {
	ballast *vfs.Ballast
	now     func() time.Time

	setting    atomic.Int64 // SetReserve; negative before its first call
	reserve    atomic.Int64 // for this volume; 0: none
	usable     atomic.Int64 // as last measured; negative: unknown
	unmeasured atomic.Int64 // claimed since the last measurement
	full       atomic.Bool

	measuring sync.Mutex
	trend     vfs.Trend
}

func (s *space) start(ballast *vfs.Ballast, now func() time.Time) {
	s.ballast, s.now = ballast, now
	s.setting.Store(-1)
	s.usable.Store(-1)
}

func (s *space) ballastBytes() int64 { return min(s.reserve.Load()/4, ballastBytesMax) }

// room returns how many bytes producers can still write.
func (s *space) room() int64 {
	usable := s.usable.Load()
	if usable < 0 {
		return math.MaxInt64
	}
	return usable - s.unmeasured.Load() - s.reserve.Load()
}

// allows reports whether a write leaves enough for more important ones.
func (s *space) allows(bytes int64, p purpose) bool {
	reserve := s.reserve.Load()
	left := s.room() + reserve - bytes
	switch p {
	case forProducers:
		return left >= reserve && !s.full.Load()
	case forReplicas:
		return left >= reserve/2
	}
	return left+s.ballast.Held() >= s.ballastBytes()/2
}

// claim returns ErrFull if there is no room for a write.
func (d *logDirectory) claim(bytes int, p purpose) error {
	s := &d.space
	if p == forProducers && s.full.Load() {
		return d.fullError()
	}
	reserve := s.reserve.Load()
	if reserve == 0 {
		return nil
	}
	if s.unmeasured.Load() > reserve/measureShare || s.ballast.Held() < s.ballastBytes() || !s.allows(int64(bytes), p) {
		if d.measure(); !s.allows(int64(bytes), p) {
			d.setFull(true)
			return d.fullError()
		}
	}
	s.unmeasured.Add(int64(bytes))
	return nil
}

// checkRoomForCopy returns ErrFull if a copy of records that are about to be truncated would make the directory full.
// In one that is full already, the copy may use as much as the follower's appends.
func (d *logDirectory) checkRoomForCopy(bytes int64, p purpose) error {
	s := &d.space
	if d.measure(); !s.full.Load() {
		p = forProducers
	}
	if s.allows(bytes, p) {
		return nil
	}
	return noRoomError{fmt.Errorf("the copy needs %d bytes, and %s has %d beyond its reserve", bytes, d.path, max(s.room(), 0))}
}

// noRoomError is ErrFull with other words, for a directory that need not be full.
type noRoomError struct{ error }

func (noRoomError) Unwrap() error { return ErrFull }

func (d *logDirectory) fullError() error { return fmt.Errorf("log directory %s: %w", d.path, ErrFull) }

// ranOut is called after a write has found no room, and was undone. It returns the error for the response.
func (d *logDirectory) ranOut(cause error) error {
	d.setFull(true)
	return fmt.Errorf("%w: %w", d.fullError(), cause)
}

// unlessFull is for writes that can wait: their content stays in memory.
func unlessFull(err error) error {
	if err != nil && vfs.IsFull(err) {
		return nil
	}
	return err
}

// measure asks the file system for the free space, restores the ballast, and decides whether the directory is full.
func (d *logDirectory) measure() {
	s := &d.space
	s.measuring.Lock()
	defer s.measuring.Unlock()
	s.unmeasured.Store(0)
	total, usable := vfs.Space(d.fs, d.path)
	setting := s.setting.Load()
	if total < 0 || setting < 0 {
		s.reserve.Store(0)
		s.usable.Store(usable)
		d.setFull(false) // the next write finds out
		return
	}
	reserve := min(setting, total/reserveShare)
	s.reserve.Store(reserve)
	// A quota does not show in the free space. The ballast that cannot be restored shows it.
	missing := s.ballastBytes() - s.ballast.Held()
	short := missing > 0 && usable-missing < reserve/4
	if missing != 0 && !short {
		err := s.ballast.Resize(s.ballastBytes())
		if short = vfs.IsFull(err); err == nil {
			usable -= missing
		}
	}
	s.usable.Store(usable)
	s.trend.Note(s.now(), usable)
	if s.full.Load() {
		reserve += reserve / 2
	}
	d.setFull(short || usable < max(reserve, 1))
}

func (d *logDirectory) setFull(full bool) {
	s := &d.space
	switch {
	case s.full.Swap(full) == full:
	case full:
		d.logger.Error("disk is full; producers are refused until there is room", "free", s.usable.Load(), "reserve", s.reserve.Load())
	default:
		d.logger.Info("disk has room again", "free", s.usable.Load())
	}
}

// SetReserve says how many bytes each directory keeps free (understudy.disk.reserve.bytes).
func (ds *Directories) SetReserve(bytes int64) {
	for d := range ds.usable {
		if d.space.setting.Swap(bytes) != bytes {
			d.measure()
		}
	}
}

// Full returns a usable directory that refuses producers for lack of room, or "". It does not wait.
func (ds *Directories) Full() string {
	for d := range ds.usable {
		if d.space.full.Load() {
			return d.path
		}
	}
	return ""
}

// Full returns a directory that refuses producers, and the replicas in all such directories. Without a replica there,
// it returns neither.
func (m *Manager) Full() (dir string, replicas cluster.Replicas) {
	if dir = m.dirs.Full(); dir == "" {
		return "", ""
	}
	hasRoom := false
	for d := range m.dirs.usable {
		hasRoom = hasRoom || !d.space.full.Load()
	}
	if !hasRoom {
		return dir, cluster.AllReplicas
	}
	// A disk that hangs can hold the lock, and the caller is the one to report that.
	if m.mu.TryLock() {
		m.lastListed.Store(new(m.mu.ordered.All()))
		m.mu.Unlock()
	}
	var in []cluster.TopicPartition
	dir = ""
	for _, l := range *cmp.Or(m.lastListed.Load(), new([]*Log)) {
		if d := l.home.dir(); d.space.full.Load() && d.failure() == nil {
			dir, in = d.path, append(in, l.home.tp)
		}
	}
	return dir, cluster.ReplicasOf(in)
}

// Space describes the room in an entry of log.dirs. ok is false if nothing is known of it.
func (ds *Directories) Space(path string) (found cluster.DiskSpace, ok bool) {
	if d := ds.find(path); d != nil && d.failure() == nil {
		return d.describeSpace()
	}
	return found, false
}

func (d *logDirectory) describeSpace() (found cluster.DiskSpace, ok bool) {
	s := &d.space
	found = cluster.DiskSpace{Full: s.full.Load(), Cordoned: d.cordoned.Load(), ReserveBytes: s.reserve.Load()}
	if s.usable.Load() < 0 {
		return found, found.Full
	}
	if !found.Full {
		found.RoomBytes = max(s.room(), 0)
		if lasts, known := s.trend.Lasts(found.RoomBytes); known {
			found.SecondsLeft = new(int64(lasts / time.Second))
		}
	}
	return found, true
}

func (ds *Directories) spaceMetrics() (list []metric.Metric) {
	for d := range ds.usable {
		found, ok := d.describeSpace()
		if !ok {
			continue
		}
		gauge := func(name string, value int64) {
			list = append(list, metric.Metric{Name: name, Value: float64(value), Labels: []metric.Label{{Name: "dir", Value: d.path}}})
		}
		gauge("understudy_log_dir_room_bytes", found.RoomBytes)
		if found.Full {
			gauge("understudy_log_dir_full", 1)
			gauge("understudy_log_dir_seconds_until_full", 0)
			continue
		}
		gauge("understudy_log_dir_full", 0)
		if found.SecondsLeft != nil {
			gauge("understudy_log_dir_seconds_until_full", *found.SecondsLeft)
		}
	}
	return list
}
