package commitlog

import (
	"errors"

	"understudy/internal/streaming/cluster"
)

// In a log that is not compacted, each segment ends where the next one begins. Otherwise a file was cut short or
// deleted, and readers would skip its records. Such a hole is a Damage without bytes, at the end of the segment
// before it.

var errHole = errors.New("records are missing before the next segment: a file was cut short or deleted. If the topic " +
	"was compacted once, or to continue without them, stop the broker and create an empty file " + offsetGapsName + " in the folder")

// mustReachNext reports whether the i-th segment must end where the next one begins.
func (c *checker) mustReachNext(now view, i int) bool {
	return i < len(now.segments)-1 && c.location.configured.Load() && !c.compacted()
}

// checkEnd returns a suspicion if there is a hole after the i-th segment. It reads the last headers of a segment from
// before the start, once.
func (c *checker) checkEnd(now view, i int) error {
	s := now.segments[i]
	if s.endChecked.Load() || !c.mustReachNext(now, i) {
		return nil
	}
	end, err := s.endAt(now.limit(i))
	if err == nil && end < now.endOf(i) {
		err = suspect(s, "it ends at offset %d, and the next segment begins at %d", end, now.endOf(i))
	}
	if err == nil {
		s.endChecked.Store(true)
	}
	return err
}

// addMissingEnd adds the hole between a segment and the next one, unless other gaps show that the log was compacted.
func (v *segmentScan) addMissingEnd(s *segment, next cluster.Offset) {
	n := len(v.damaged)
	if n > 0 && v.damaged[n-1].To == v.limit || n == 0 && v.gaps(s.base) {
		return
	}
	if end := v.endBefore(len(v.batches), s.base); end < next {
		v.damaged = append(v.damaged, Damage{Path: s.log.path(), From: v.limit, To: v.limit, First: end, Next: next, Cause: errHole})
	}
}
