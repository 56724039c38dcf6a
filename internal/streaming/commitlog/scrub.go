package commitlog

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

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

func (m *Manager) runScrubber() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	m.stopped.Go(func() {
		<-m.stop
		cancel()
	})
	pace := func(bytes int64) bool {
		wait := scrubPause + time.Duration(len(m.All()))*scrubPausePerLog
		if bytes > 0 {
			wait = time.Duration(float64(bytes) / float64(m.config.ScrubBytesPerSecond) * float64(time.Second))
		}
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-timer.C:
			return true
		case <-ctx.Done():
			return false
		}
	}
	for {
		read := int64(0)
		for _, l := range m.All() {
			l.examiner.scrub(func(bytes int64) bool {
				read += bytes
				return pace(bytes)
			})
			if m.stopping() {
				return
			}
		}
		if read == 0 && !pace(0) {
			return
		}
	}
}

// Scrub reads all inactive segments once, without a limit on the rate. The background also does
// this regularly, at a limited rate.
func (m *Manager) Scrub() {
	for _, l := range m.All() {
		l.examiner.scrub(func(int64) bool { return true })
	}
}

// scrub reads the log's inactive segments, examines those in which it finds something wrong, and
// audits their transaction indexes. It calls pace with the number of bytes read. pace reports whether
// to continue.
func (e *examiner) scrub(pace func(bytes int64) bool) {
	now := e.published.view()
	segments := now.segments
	for i, s := range segments {
		if e.location.failure() == nil && e.published.suspected(e.checker.checkEnd(now, i)) != nil {
			_ = e.examine(s) // if it cannot be read, the loop below reports that
		}
	}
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
			if !pace(bytes) {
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
		if at := slices.IndexFunc(damaged, func(d Damage) bool { return d.From == position }); at >= 0 {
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
