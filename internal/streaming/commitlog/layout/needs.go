package layout

import (
	"slices"

	"understudy/internal/streaming/cluster"
)

// needs returns the scans that are missing. After a clean stop of our own broker there are none.
func (d *decision) needs() (needs []Need) {
	depths := make([]Depth, len(d.Segments))
	reached := cluster.Offset(0) // by the batches of earlier segments
	for i, s := range d.Segments {
		depths[i] = d.depthOf(s, d.Segments[i+1:])
		if s.Base < reached {
			depths[i] = Whole
		}
		if runs := d.believedRuns(s, d.Segments[i+1:]); s.Scan.Depth == Whole && len(runs) > 0 {
			reached = max(reached, runs[len(runs)-1].Next)
		}
	}
	verifiedAfter := false // a recovery compares its first batch with the one before it
	for i, s := range slices.Backward(d.Segments) {
		if s.Size == 0 {
			verifiedAfter = verifiedAfter || depths[i] >= Tail
			continue
		}
		if verifiedAfter {
			depths[i] = max(depths[i], Headers)
		}
		verifiedAfter = depths[i] >= Tail
		if s.Scan.Depth < depths[i] {
			needs = append(needs, Need{s.Base, depths[i]})
		}
	}
	slices.Reverse(needs)
	return needs
}

// depthOf returns how much of a segment must be read for its own sake.
func (d *decision) depthOf(segment Segment, later []Segment) Depth {
	s := judged{Segment: segment, runs: segment.Scan.Runs}
	read := s.Scan.Depth > Unread
	switch {
	case !s.Indexed:
		return Whole
	case read && (s.intactSize() != s.Size || (len(later) > 0 && s.end() > later[0].Base)):
		return Whole
	case len(later) == 0:
		return d.depthOfLast(&s)
	case d.isUnflushed(segment, later, s.end()):
		return Tail
	case d.listVouchesFor(segment, later):
		return Unread
	}
	return Headers
}

func (d *decision) depthOfLast(s *judged) Depth {
	switch {
	case !d.Clean || !d.RecoveryPoint.Known:
		return Tail
	case d.KnownEnd:
		return Unread
	case s.Scan.Depth == Unread && s.Size > 0, s.end() == d.RecoveryPoint.Offset:
		return Headers
	}
	return Whole // a clean stop leaves the recovery point at the end of the log
}

// listVouchesFor reports whether a closed segment is as the list has it, and is followed by the segment that the list expects.
func (d *decision) listVouchesFor(s Segment, later []Segment) bool {
	if !d.isAsListed(s) {
		return false
	}
	for len(later) > 1 && later[0].Size == 0 && d.listedSize(later[0].Base) == 0 { // the list has no empty segments
		later = later[1:]
	}
	i, _ := d.findListed(s.Base)
	if i == len(d.Listed)-1 {
		return len(later) == 1
	}
	return d.Listed[i+1].Base == later[0].Base
}
