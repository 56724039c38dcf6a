package commitlog

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
)

// The scrubber repeatedly reads the inactive segments, at a modest rate. So a flipped bit is found
// while other replicas still have a good copy.

// scrubPiece is how much is read at a time.
const scrubPiece = 256 << 10

// scrubAuditBytes is how much the scrubber audits at a time. Each audit reads whole transaction indexes.
const scrubAuditBytes = 16 << 20

// When the scrubber has found nothing to read, it rests for scrubPause, and for scrubPausePerLog more
// with each log that it has to look at.
const (
	scrubPause       = 10 * time.Second
	scrubPausePerLog = time.Millisecond
)

// runScrubber reads the directory at its share of the broker's rate.
func (k *keeper) runScrubber() {
	m := k.m
	rate := float64(m.config.ScrubBytesPerSecond) / float64(len(m.keepers))
	pace := func(bytes int64) bool {
		wait := scrubPause + time.Duration(len(m.All()))*scrubPausePerLog
		if bytes > 0 {
			wait = time.Duration(float64(bytes) / rate * float64(time.Second))
		}
		select {
		case <-time.After(wait):
			return true
		case <-m.stop:
			return false
		}
	}
	for from := k.readScrubPosition(); !m.stopping() && k.dir.Failure() == nil; from = (scrubPosition{}) {
		if k.scrubFrom(from, pace) == 0 && from == (scrubPosition{}) {
			pace(0)
		}
	}
}

// scrubFrom reads the logs from a position to the last one, and returns the number of bytes. It has no turn during pace.
func (k *keeper) scrubFrom(from scrubPosition, pace func(bytes int64) bool) (read int64) {
	noted := int64(0)
	for l := range k.logs {
		tp, offset := l.location.tp, cluster.Offset(0)
		if k.m.stopping() || tp.Compare(from.tp) < 0 {
			continue
		}
		if tp == from.tp {
			offset = from.offset
		}
		turn := upkeepTurn(k.dir)
		l.examiner.scrub(offset, func(bytes int64, next cluster.Offset) bool {
			read += bytes
			turn.end()
			continues := pace(bytes)
			turn = upkeepTurn(k.dir)
			if read-noted >= scrubNoteBytes || !continues {
				noted = read
				k.writeScrubPosition(scrubPosition{tp, next})
			}
			return continues
		})
		turn.end()
	}
	return read
}

// scrubPosition is how far the scrubber has got. A round can take longer than a process lives, so the next one
// continues with that segment. The file is only a hint: it gets no fsync, and without it a round begins.
type scrubPosition struct {
	tp     cluster.TopicPartition
	offset cluster.Offset
}

const (
	scrubPositionName   = "scrub-position" // in each log directory
	scrubPositionFormat = "0 %s %d %d\n"
	scrubNoteBytes      = 64 << 20 // between two writes of the file
)

func (k *keeper) readScrubPosition() (p scrubPosition) {
	data, _ := vfs.ReadSmall(k.dir.FS, filepath.Join(k.dir.Path, scrubPositionName))
	if _, err := fmt.Sscanf(string(data), scrubPositionFormat, &p.tp.Topic, &p.tp.Partition, &p.offset); err != nil {
		return scrubPosition{}
	}
	return p
}

func (k *keeper) writeScrubPosition(p scrubPosition) {
	data := fmt.Appendf(nil, scrubPositionFormat, p.tp.Topic, p.tp.Partition, p.offset)
	_ = vfs.WriteFile(k.dir.FS, filepath.Join(k.dir.Path, scrubPositionName), data, false) // only a hint
}

// Scrub reads all inactive segments once, without a limit on the rate. The background also does
// this regularly, at a limited rate.
func (m *Manager) Scrub() {
	for _, l := range m.All() {
		l.examiner.scrub(0, func(int64, cluster.Offset) bool { return true })
	}
}

// scrub reads the log's inactive segments from an offset on, examines those in which it finds something wrong, and
// audits their transaction indexes. It calls pace with the number of bytes read, and the offset after them.
// pace reports whether to continue.
func (e *examiner) scrub(from cluster.Offset, pace func(bytes int64, next cluster.Offset) bool) {
	now := e.published.view()
	segments := now.segments
	for i, s := range segments {
		if e.location.failure() == nil && e.published.suspected(e.checker.checkEnd(now, i)) != nil {
			_ = e.examine(s) // if it cannot be read, the loop below reports that
		}
	}
	segments = segments[now.floor(from):]
	audited := segments[0].base
	for _, s := range segments[:len(segments)-1] {
		if e.location.failure() != nil {
			return
		}
		unaudited := int64(0)
		err := e.checker.scrubSegment(s, func(bytes int64, next cluster.Offset, last bool) (err error) {
			if unaudited += bytes; unaudited >= scrubAuditBytes || last {
				unaudited = 0
				audited, err = e.auditAll(audited, next)
			}
			if !pace(bytes, next) {
				return errScrubStopped
			}
			return err
		})
		if err != nil {
			if errors.Is(err, errScrubStopped) {
				return
			}
			if e.published.suspected(err) != nil {
				err = e.examine(s)
			}
			if err != nil && !isSegmentDeleted(err) {
				e.location.dir().Logger.Warn("cannot read a segment to check it", "path", s.log.path(), "error", err)
			}
		}
	}
}

var errScrubStopped = errors.New("the scrubber was stopped")

// scrubSegment checks the batches between the known damages, one piece at a time. A piece ends with
// the batch in which it has become large enough. After each one, it calls checked.
func (c *checker) scrubSegment(s *segment, checked func(bytes int64, next cluster.Offset, last bool) error) error {
	next := s.base
	limit := s.size.Load()
	damaged := s.integrity.damages()
	for position := int64(0); position < limit; {
		to, after, err := c.scrubPiece(s, position, limit, next, damaged)
		if err != nil {
			return err
		}
		if err := checked(to-position, after, to >= limit); err != nil {
			return err
		}
		position, next = to, after
	}
	return nil
}

func (c *checker) scrubPiece(s *segment, from, limit int64, expected cluster.Offset, damaged []Damage) (to int64, next cluster.Offset, err error) {
	file, err := c.location.files.acquire(&s.log)
	if err != nil {
		return 0, 0, err
	}
	defer c.location.files.release(&s.log)
	buffer := recoveryBuffers.Get().(*[]byte)
	defer recoveryBuffers.Put(buffer)
	reader := &batchReader{file: file, path: s.log.path, limit: limit, buffer: *buffer}
	position, first := from, expected
	for position < limit && position-from < scrubPiece {
		if at := damageFrom(damaged, position); at < len(damaged) && damaged[at].From == position {
			position, expected = damaged[at].To, damaged[at].Next
			continue
		}
		header, size, err := reader.check(position)
		if err != nil {
			return 0, 0, err
		}
		if err := c.fits(s, header, position, expected, math.MaxInt64); err != nil {
			return 0, 0, err
		}
		expected = header.NextOffset()
		position += size
	}
	s.integrity.note(batchRange{from, position, first, expected})
	return position, expected, nil
}
