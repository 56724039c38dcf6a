package logdir

import (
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
//	followers                   at half of the reserve; followers thus get what their leader has accepted
//	the cleaner                 at a quarter, so that it can make room after them
//	coordinators                when nothing is free, and half of the ballast is used
//	checkpoints, indexes        when the ballast is used
//
// Reads, retention and deletions continue. The directory stops being full with one and a half times the reserve,
// so that leaders do not move back and forth. Inodes have a reserve, too: see ClaimFiles.

// ErrFull refuses a write for lack of room. Nothing was written. For clients it is NOT_ENOUGH_REPLICAS: all of them
// retry that, which older ones do not after KAFKA_STORAGE_ERROR.
var ErrFull error = fullError{}

type fullError struct{}

func (fullError) Error() string { return "the disk is full" }
func (fullError) Unwrap() error { return kerr.NotEnoughReplicas }

const (
	ballastBytesMax = 8 << 20
	inodeReserveMax = 1000
	// The reserve is at most this part of a volume.
	reserveShare = 10
	// The volume is measured again after this part of the reserve has been claimed.
	measureShare = 16
)

// Purpose decides how much of the reserve a write may use.
type Purpose int8

const (
	ForProducers Purpose = iota
	ForReplicas
	ForCleaner
	ForCoordinators // consumers need their commits, and the markers that end transactions
)

// space is what a log directory knows of its volume.
type space struct {
	ballast *vfs.Ballast
	now     func() time.Time

	setting    atomic.Int64 // SetReserve; negative before its first call
	reserve    atomic.Int64 // for this volume; 0: none
	usable     atomic.Int64 // as last measured; negative: unknown
	unmeasured atomic.Int64 // claimed since the last measurement
	full       atomic.Bool
	fewInodes  atomic.Bool // less than twice their reserve

	measuring             sync.Mutex
	reported, speculative int64 // the file system's free bytes, and the result of Directory.Speculative for them
	trend                 vfs.Trend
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
func (s *space) allows(bytes int64, p Purpose) bool {
	reserve := s.reserve.Load()
	left := s.room() + reserve - bytes
	switch p {
	case ForProducers:
		return left >= reserve && !s.full.Load()
	case ForReplicas:
		return left >= reserve/2
	case ForCleaner:
		return left >= reserve/4
	}
	return left+s.ballast.Held() >= s.ballastBytes()/2
}

// Room returns how many bytes producers can still write.
func (d *Directory) Room() int64 { return d.space.room() }

// SpareRoom returns how many bytes work that can wait may write. That leaves producers half as much as the reserve, or
// a tenth of the volume if the work is modest.
func (d *Directory) SpareRoom(modest bool) int64 {
	if d.MeasureSpace(); d.IsFull() {
		return 0
	}
	margin := d.space.reserve.Load() / 2
	if modest && margin > 0 {
		margin = max(margin, vfs.VolumeOf(d.FS, d.Path).Total/reserveShare)
	}
	return max(d.Room()-margin, 0)
}

// IsFull reports whether the directory refuses producers.
func (d *Directory) IsFull() bool { return d.space.full.Load() }

// ClaimSpace returns ErrFull if there is no room for a write.
func (d *Directory) ClaimSpace(bytes int, p Purpose) error {
	s := &d.space
	if p == ForProducers && s.full.Load() {
		return d.FullError()
	}
	reserve := s.reserve.Load()
	if reserve == 0 {
		return nil
	}
	if s.unmeasured.Load() > reserve/measureShare || s.ballast.Held() < s.ballastBytes() || !s.allows(int64(bytes), p) {
		if d.MeasureSpace(); !s.allows(int64(bytes), p) {
			d.setFull(true)
			return d.FullError()
		}
	}
	s.unmeasured.Add(int64(bytes))
	return nil
}

// CheckRoomForCopy returns ErrFull if a copy of records that are about to be truncated would make the directory full.
// In one that is full already, the copy may use as much as the follower's appends.
func (d *Directory) CheckRoomForCopy(bytes int64, p Purpose) error {
	s := &d.space
	if d.MeasureSpace(); !s.full.Load() {
		p = ForProducers
	}
	if s.allows(bytes, p) {
		return nil
	}
	return noRoomError{fmt.Errorf("the copy needs %d bytes, and %s has %d beyond its reserve", bytes, d.Path, max(s.room(), 0))}
}

// noRoomError is ErrFull with other words, for a directory that need not be full.
type noRoomError struct{ error }

func (noRoomError) Unwrap() error { return ErrFull }

func (d *Directory) FullError() error { return fmt.Errorf("log directory %s: %w", d.Path, ErrFull) }

// NoteFull is called after a write has found no room, and was undone. It returns the error for the response.
func (d *Directory) NoteFull(cause error) error {
	d.setFull(true)
	return fmt.Errorf("%w: %w", d.FullError(), cause)
}

// MeasureSpace asks the file system for the free space, restores the ballast, and decides whether the directory is full.
func (d *Directory) MeasureSpace() {
	s := &d.space
	s.measuring.Lock()
	defer s.measuring.Unlock()
	setting := s.setting.Load()
	volume := d.readVolume(setting, s.unmeasured.Swap(0) > 0)
	total, usable := volume.Total, volume.Usable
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
	inodes := inodeReserve(volume)
	s.fewInodes.Store(volume.FreeInodes < 2*inodes)
	if s.full.Load() {
		reserve, inodes = reserve+reserve/2, inodes+inodes/2
	}
	d.setFull(short || volume.FreeInodes < inodes || usable < max(reserve, 1))
}

// readVolume counts the blocks that XFS takes back as free. That needs a look at each log, so it is only done near the
// reserve, and after a change.
func (d *Directory) readVolume(reserve int64, written bool) vfs.Volume {
	s, volume := &d.space, vfs.VolumeOf(d.FS, d.Path)
	if !volume.Speculates || volume.Usable > 2*reserve || d.Speculative == nil {
		return volume
	}
	if written || volume.Usable != s.reported {
		s.speculative = d.Speculative()
		s.reported = volume.Usable
		volume = vfs.VolumeOf(d.FS, d.Path) // XFS may have taken some back meanwhile
	}
	volume.Usable += s.speculative
	volume.Inodes = 0 // XFS derives them from its free blocks
	return volume
}

// Volume measures the volume for a plan. Its free bytes always include those that XFS takes back.
func (d *Directory) Volume() vfs.Volume {
	volume := vfs.VolumeOf(d.FS, d.Path)
	if volume.Speculates && d.Speculative != nil {
		volume.Usable += d.Speculative()
	}
	return volume
}

func inodeReserve(v vfs.Volume) int64 { return min(v.Inodes/reserveShare, inodeReserveMax) }

// ClaimFiles is called before a new segment or log. The directory is full when less than the reserve of inodes is free.
// At half of it the result is ErrFull: the rest is for coordinators, checkpoints, retention and compaction.
func (d *Directory) ClaimFiles(p Purpose) error {
	if d.space.reserve.Load() == 0 {
		return nil
	}
	volume := vfs.VolumeOf(d.FS, d.Path)
	if volume.FreeInodes >= inodeReserve(volume) {
		return nil
	}
	if d.MeasureSpace(); p != ForCoordinators && d.space.fewInodes.Load() && volume.FreeInodes < inodeReserve(volume)/2 {
		return d.FullError()
	}
	return nil
}

// Fits reports whether there is room for so many bytes now.
func (d *Directory) Fits(bytes int64, p Purpose) bool {
	d.MeasureSpace()
	return d.space.allows(bytes, p)
}

func (d *Directory) setFull(full bool) {
	s := &d.space
	switch {
	case s.full.Swap(full) == full:
	case full:
		d.Logger.Error("disk is full; producers are refused until there is room", "free", s.usable.Load(), "reserve", s.reserve.Load(),
			"fewInodes", s.fewInodes.Load())
	default:
		d.Logger.Info("disk has room again", "free", s.usable.Load())
	}
}

// SetReserve says how many bytes each directory keeps free (understudy.disk.reserve.bytes).
func (ds *Directories) SetReserve(bytes int64) {
	for d := range ds.Usable {
		if d.space.setting.Swap(bytes) != bytes {
			d.MeasureSpace()
		}
	}
}

// Full returns a usable directory that refuses producers for lack of room, or "". It does not wait.
func (ds *Directories) Full() string {
	for d := range ds.Usable {
		if d.space.full.Load() {
			return d.Path
		}
	}
	return ""
}

// Space describes the room in an entry of log.dirs. ok is false if nothing is known of it.
func (ds *Directories) Space(path string) (found cluster.DiskSpace, ok bool) {
	if d := ds.Find(path); d != nil && d.Failure() == nil {
		return d.describeSpace()
	}
	return found, false
}

func (d *Directory) describeSpace() (found cluster.DiskSpace, ok bool) {
	s := &d.space
	found = cluster.DiskSpace{Full: s.full.Load(), Cordoned: d.cordoned.Load(), ReserveBytes: s.reserve.Load(), FewInodes: s.fewInodes.Load()}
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

func (ds *Directories) SpaceMetrics() (list []metric.Metric) {
	for d := range ds.Usable {
		found, ok := d.describeSpace()
		if !ok {
			continue
		}
		gauge := func(name string, value int64) {
			list = append(list, metric.Metric{Name: name, Value: float64(value), Labels: []metric.Label{{Name: "dir", Value: d.Path}}})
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
