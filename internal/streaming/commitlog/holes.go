package commitlog

import (
	"cmp"
	"errors"
	"slices"

	"understudy/internal/streaming/cluster"
)

// If a segment's file was cut short or deleted, readers would skip its records. If it was the first, the log would start
// later, and its followers would delete their copies. So a start compares the files with the segmentList, and puts an
// empty segment in the place of missing ones. What a segment lacks is a hole: a Damage at its end.
//
// A log that another program has written last has no list. There, beginning.go finds a hole at the start, and checkEnd
// the others, unless the log is compacted.

var errHole = errors.New("records are missing before the next segment: a file was cut short or deleted")

// IsHole reports whether the records are missing, rather than wrong.
func (d Damage) IsHole() bool { return d.From == d.To || errors.Is(d.Cause, errHole) }

// addPlaceholders completes the recovered segments, and sets fullSize where records are missing. It returns the segments
// and the recovery point. A log that lacks its last segments only ends earlier: see LostTail.
func (l *loader) addPlaceholders(segments []*segment, clean bool, start, recoveryPoint cluster.Offset) ([]*segment, cluster.Offset, error) {
	list := l.location.listed
	if list == nil && !l.mayHaveRemote() {
		list = l.guessList(segments, clean, start)
	}
	for _, listed := range list {
		i, found := slices.BinarySearchFunc(segments, listed.base, func(s *segment, base cluster.Offset) int { return cmp.Compare(s.base, base) })
		switch {
		case found && i+1 < len(segments) && segments[i].length() < listed.size:
			segments[i].fullSize.Store(listed.size)
		case !found && i < len(segments) && start < segments[i].base && l.needsPlaceholder(segments[:i], listed.base):
			recoveryPoint = max(recoveryPoint, segments[i].base)
			s, err := l.newPlaceholder(listed, recoveryPoint)
			if err != nil {
				return segments, recoveryPoint, unlessFull(err)
			}
			segments = slices.Insert(segments, i, s)
		}
	}
	return segments, recoveryPoint, nil
}

// needsPlaceholder reports whether nothing else accounts for a missing segment: not the hole before it, and not another
// replica's file that an operator has put there.
func (l *loader) needsPlaceholder(before []*segment, base cluster.Offset) bool {
	if len(before) == 0 {
		return true
	}
	previous := before[len(before)-1]
	if previous.fullSize.Load() > 0 {
		return l.mayHaveRemote() // the store may have only one of the two
	}
	end, err := previous.endAt(previous.length())
	return err != nil || end <= base // its first reader finds the cause of an error
}

func (l *loader) newPlaceholder(listed listedSegment, recoveryPoint cluster.Offset) (*segment, error) {
	at := l.location
	if points := &at.dir().RecoveryPoints; points.OnDisk(at.tp) < recoveryPoint { // or a recovery would end the log at the hole
		points.Set(at.tp, recoveryPoint)
		if err := points.Write(true); err != nil {
			return nil, err
		}
	}
	s := newSegment(at, listed.base)
	s.fullSize.Store(listed.size)
	if err := s.createFiles(); err != nil {
		s.markDeleted()
		return nil, err
	}
	return s, nil
}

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
