package wal

import (
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/vfs"
)

// room keeps a member alive on a full disk. A write first takes its space from a ballast: the log refuses nothing
// while it can store it, because brokers need the ensemble to move their leaders away from full disks. When the
// ballast is used up, the write waits. For the ensemble that is a disk that hangs, and another member leads.
type room struct {
	fs     vfs.FS
	logDir string
	logger *slog.Logger
	// The log may be on a volume of its own. The other ballast is for the files that a start writes.
	ofLog, ofRest *vfs.Ballast

	giveUp atomic.Pointer[<-chan struct{}] // see AwaitRoomUntil
	full   atomic.Bool
	usable atomic.Int64 // negative: unknown
	wanted atomic.Int64 // the size of a whole ofLog; 0: unknown
	trend  vfs.Trend

	stop    chan struct{}
	closing sync.Once
	watcher sync.WaitGroup
}

const (
	logBallastBytes  = 16 << 20
	restBallastBytes = 256 << 10
	// A ballast is at most this part of its volume.
	ballastShare = 10
	// So is a segment, because the active one is never removed.
	segmentShare = 16
	roomPoll     = 50 * time.Millisecond
	measureEvery = time.Second
)

// ErrGaveUp ends a write that has waited for room until the member stopped.
var ErrGaveUp = errors.New("the member has stopped while its disk was full")

// newRoom gives the options a file system with ballasts, unless the log is stepped.
func newRoom(o *Options) *room {
	r := &room{fs: o.FS, logDir: filepath.Join(o.Dir, "log"), logger: o.Logger, stop: make(chan struct{})}
	r.usable.Store(-1)
	if !o.Stepped {
		r.ofLog, r.ofRest = vfs.NewBallast(o.FS, r.logDir), vfs.NewBallast(o.FS, o.Dir)
		o.FS = vfs.WithBallast(o.FS, r.ofLog, r.ofRest)
	}
	return r
}

// fitSegment returns the size of segments on this volume.
func (r *room) fitSegment(bytes int64) int64 {
	if total, _ := vfs.Space(r.fs, r.logDir); total > 0 {
		return min(bytes, total/segmentShare)
	}
	return bytes
}

// start measures the volume until close, if its size is known.
func (r *room) start() {
	if total, _ := vfs.Space(r.fs, r.logDir); total < 0 {
		return
	}
	r.watcher.Go(func() {
		ticker := time.NewTicker(measureEvery)
		defer ticker.Stop()
		for {
			r.measure()
			select {
			case <-r.stop:
				return
			case <-ticker.C:
			}
		}
	})
}

func (r *room) close() {
	if r != nil {
		r.closing.Do(func() { close(r.stop) })
		r.watcher.Wait()
	}
}

// measure restores the ballasts. The disk counts as full while it cannot.
func (r *room) measure() {
	restore := func(ballast *vfs.Ballast, dir string, bytes int64) (short bool) {
		total, usable := vfs.Space(r.fs, dir)
		bytes = min(bytes, total/ballastShare)
		missing := bytes - ballast.Held()
		return total >= 0 && (missing > 0 && usable < 2*missing || usable == 0 || vfs.IsFull(ballast.Resize(bytes)))
	}
	short := restore(r.ofRest, filepath.Dir(r.logDir), restBallastBytes)
	short = restore(r.ofLog, r.logDir, logBallastBytes) || short
	total, usable := vfs.Space(r.fs, r.logDir)
	r.usable.Store(usable)
	r.wanted.Store(min(logBallastBytes, total/ballastShare))
	r.trend.Note(time.Now(), usable)
	switch {
	case r.full.Swap(short) == short:
	case short:
		r.logger.Error("the coordinator's disk is full; writes use a reserve, and then wait", "dir", r.logDir, "reserve", r.ofLog.Held())
	default:
		r.logger.Info("disk has room again", "dir", r.logDir, "free", usable)
	}
}

// await repeats a write while the disk is full.
func (r *room) await(write func() error) error {
	for {
		err := write()
		if !vfs.IsFull(err) || r == nil || r.giveUp.Load() == nil {
			return err
		}
		select {
		case <-*r.giveUp.Load():
			return errors.Join(ErrGaveUp, err)
		case <-time.After(roomPoll):
		}
	}
}

// AwaitRoomUntil makes the log's writes wait on a full disk, until stop is closed. Otherwise they fail.
func (l *Log) AwaitRoomUntil(stop <-chan struct{}) { l.room.giveUp.Store(&stop) }

// SurvivesFullDisk reports whether the error of a snapshot only says that the disk is full, and the log waits for room.
func (l *Log) SurvivesFullDisk(err error) bool { return vfs.IsFull(err) && l.room.giveUp.Load() != nil }

// NearlyStuck reports whether the disk is full, and half of the ballast is used.
func (l *Log) NearlyStuck() bool {
	r := l.room
	return r.full.Load() && r.ofLog.Held()+r.usable.Load() < r.wanted.Load()/2
}

// Crowded reports whether the volume needs the space of the log's older segments. That begins long before it is full,
// while a snapshot still fits.
func (l *Log) Crowded() bool {
	usable, older := l.room.usable.Load(), l.Bytes()
	return usable >= 0 && older > 0 && (l.room.full.Load() || older > usable/3)
}

// MakeRoom reports whether a snapshot of this size fits. It takes the space from the log's ballast, if the segments that
// the snapshot replaces give it back.
func (l *Log) MakeRoom(bytes int64) bool {
	const slack = 16 << 10 // the file's frame, and whole blocks
	r := l.room
	_, usable := vfs.Space(r.fs, l.dir)
	missing := bytes + slack - usable
	if usable < 0 || missing <= 0 {
		return true
	}
	held := r.ofLog.Held()
	return missing <= min(held, l.Bytes()/2) && r.ofLog.Resize(held-missing) == nil
}

// Room describes the log's volume.
type Room struct {
	Full  bool
	Bytes int64         // free; negative: unknown
	Lasts time.Duration // at the rate of the last hour; negative: unknown, or the free space does not shrink
}

// Room returns what was last measured.
func (l *Log) Room() Room {
	found := Room{Full: l.room.full.Load(), Bytes: l.room.usable.Load(), Lasts: -1}
	if lasts, known := l.room.trend.Lasts(found.Bytes); found.Full {
		found.Lasts = 0
	} else if known {
		found.Lasts = lasts
	}
	return found
}
