package commitlog

import (
	"errors"
	"slices"

	"understudy/internal/streaming/cluster"
)

// If a segment's file was cut short or deleted, readers would skip its records. If it was the first, the log would start
// later, and its followers would delete their copies. So a start compares the files with the segmentList, and puts an
// empty segment in the place of missing ones. What a segment lacks is a hole: a Damage at its end.
//
// A log that another program has written last has no list. There, package layout finds a hole at the start by its traces, and
// checkEnd the others, unless the log is compacted. A file that ends within a batch has a hole in any log, and so has
// one before a gap that a crash can have left.

var errHole = errors.New("records are missing before the next segment: a file was cut short or deleted")

// IsHole reports whether the records are missing, rather than wrong.
func (d Damage) IsHole() bool { return d.From == d.To || errors.Is(d.Cause, errHole) }

// findHoles gives the published segments that are too short their Damage.
func (l *loader) findHoles() error {
	for _, s := range l.published.segments {
		if s.fullSize.Load() == 0 {
			continue
		}
		if err := l.checker.rescan(s); err != nil {
			return err
		}
		if len(s.integrity.damages()) == 0 {
			s.fullSize.Store(0)
		}
		s.endChecked.Store(true)
	}
	return nil
}

// fitList makes the list agree with the loaded log. The start waits only if the list says too much, or lacks a hole.
func (l *loader) fitList() error {
	at, present := l.location, l.log.presentList()
	if slices.Equal(present, at.listed) {
		return nil
	}
	if len(l.log.Damages()) > 0 {
		if err := l.log.updateList(); err != nil {
			return err
		}
	}
	at.background(taskFiles)
	return at.unlistIf(func(s listedSegment) bool { return !slices.Contains(present, s) })
}

// StoreMayHave reports whether tiered storage has the records of a hole, or has not told yet. See DropCopied.
func (r Repairer) StoreMayHave(hole Damage) bool {
	below := r.log.copiedBelow.Load()
	return r.log.Config().Tiered && (below == nil || hole.Next <= *below)
}

// mustReachNext reports whether the i-th segment must end where the next one begins.
func (c *checker) mustReachNext(now view, i int) bool {
	contiguous := c.location.configured.Load() && !c.compacted()
	return i < len(now.segments)-1 && (contiguous || now.segments[i].fullSize.Load() > 0)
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
	short := s.fullSize.Load() > 0
	if n > 0 && v.damaged[n-1].To == v.limit {
		if short { // it was cut within a batch
			v.damaged[n-1].Cause = errHole
		}
		return
	}
	if n == 0 && v.gaps(s.base) && !short {
		return
	}
	if end := v.endBefore(len(v.batches), s.base); end < next {
		v.damaged = append(v.damaged, Damage{Path: s.log.path(), From: v.limit, To: v.limit, First: end, Next: next, Cause: errHole})
	}
}

// IsLostBeginning reports whether a damage is an empty segment at the start of a log that is not tiered.
func (r Repairer) IsLostBeginning(damage Damage) bool {
	return damage.To == 0 && damage.First <= r.log.StartOffset() && r.log.writer.filesShowStart()
}

// SkipLostBeginning lets the log start at a later offset, because no replica has the records before it. Truncations lists them.
func (r Repairer) SkipLostBeginning(below cluster.Offset) error {
	l := r.log
	from := l.StartOffset()
	if from >= below {
		return nil
	}
	if err := r.NoteLosses(cluster.Loss{From: from, Next: below}); err != nil {
		return err
	}
	if err := l.AdvanceStart(below); err != nil {
		return err
	}
	l.location.dir().Logger.Error("no replica has the first records; the log starts after them", "topic", l.location.tp.Topic,
		"partition", l.location.tp.Partition, "from", from, "start", below)
	return nil
}
