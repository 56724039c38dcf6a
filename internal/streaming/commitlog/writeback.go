package commitlog

import (
	"fmt"

	"understudy/internal/platform/vfs"
)

// An fsync puts all that a file has in the page cache into the disk's queue. Appends to other logs, and a coordinator on
// the same disk, then wait behind it for seconds. So segments are written back one step at a time, and their fsyncs have
// little left to do.
const writebackBytes = vfs.WritebackBytes

// catchUp writes a log back until less than a step is left. If its producers are faster than the disk, backpressure
// ends that.
func (f *flusher) catchUp(l *Log) {
	defer f.dir.Background.Begin().Add(-1)
	for wrote := true; wrote && !f.m.stopping() && l.Failed() == nil && l.location.dir() == f.dir; {
		l.writer.Lock()
		segments := l.writer.unsyncedSegments()
		l.writer.Unlock()
		var err error
		if wrote, err = l.location.writeBack(segments); err != nil {
			_ = l.location.fail(err) // it is recorded and reported
		}
	}
}

// writeBack writes what the segments have now, unless that is less than a step. It leaves out the end of the last one,
// which the next append may change.
func (h *location) writeBack(segments []*segment) (wrote bool, err error) {
	// With flush.messages=1 little is unwritten, and an error must reach the fsync that a producer waits for.
	if h.config.Load().FlushMessages == 1 {
		return false, nil
	}
	end := func(i int) int64 {
		size := segments[i].size.Load()
		if i == len(segments)-1 {
			size -= size % writebackBytes
		}
		return size
	}
	var unwritten int64
	for i, s := range segments {
		unwritten += max(end(i)-s.writtenBack.Load(), 0)
	}
	if unwritten < writebackBytes {
		return false, nil
	}
	for i, s := range segments {
		if err := h.writeBackSegment(s, end(i)); err != nil && !isSegmentDeleted(err) {
			return false, err
		}
	}
	return true, nil
}

// writeBackSegment shares the steps with other goroutines that call it.
func (h *location) writeBackSegment(s *segment, to int64) error {
	for from := s.writtenBack.Load(); from < to; from = s.writtenBack.Load() {
		file, err := h.files.acquire(&s.log)
		if err != nil {
			return err
		}
		reached, err := vfs.WriteBack(file, from, to)
		h.files.release(&s.log)
		if err != nil {
			return fmt.Errorf("sync %s: %w", s.log.path(), err)
		}
		s.writtenBack.CompareAndSwap(from, reached)
		h.dir().Background.NoteProgress()
	}
	return nil
}

// startWriteback lets the first fsync of a take find the new blocks of all its logs, so the file system writes its own
// data once.
func (f *flusher) startWriteback(taken []*unsynced) {
	defer f.dir.Background.Begin().Add(-1)
	for _, u := range taken {
		if u.needsWriteback() || u.log.location.dir() != f.dir {
			continue
		}
		now, files := u.log.published.view(), u.log.location.files
		if file, _ := files.hold(&now.active().log); file != nil { // a closed file is not worth opening
			vfs.StartWriteback(file, now.activeSize)
			files.release(&now.active().log)
		}
	}
}
