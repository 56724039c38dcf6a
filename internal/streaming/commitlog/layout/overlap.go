package layout

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// A segment reaches beyond the base of the next one if a folder was copied twice into one place, and a cleaner, a truncation or
// another replica's rolls have changed the segments in between. One of the two copies goes aside. The first row that applies counts:
//
//	the next segment                                                    what goes aside
//	------------------------------------------------------------------  -----------------------
//	has another leader epoch there, and a crash can have undone a cut   all later segments
//	ends in an earlier leader epoch than this one has there             the next segment
//	has offsets of its own, as has this one, and only one is listed     the one that is not listed
//	has more offsets of its own than the end of this one                the end of this segment
//	otherwise                                                           the next segment
//
// A segment's own offsets are those of which no other segment has an intact batch. Usually one of the two has none.

// judgeOverlaps continues until the segment ends at or before the next one.
func (d *decision) judgeOverlaps(s *judged) {
	for len(d.rest) > 0 && s.end() > d.rest[0].Base {
		next := d.later(0)
		shared := slices.IndexFunc(s.runs, func(run Run) bool { return run.Next > next.Base })
		if d.isUndoneTruncation(s, shared, next) {
			d.removeRest(TwoHistories)
			return
		}
		d.unproven = true
		superseded := len(next.runs) > 0 && next.lastEpoch() < s.runs[shared].Epoch
		if superseded || !d.nextAddsMore(s, shared, next) {
			d.removeNext(Overlap)
			continue
		}
		if d.isAsListed(s.Segment) {
			d.plan.Flushed = max(d.plan.Flushed, s.end())
		}
		d.cut(s, shared, Overlap)
		s.overlap = true
		d.latestEpoch = s.lastEpoch()
	}
}

// later returns one of the segments that are still to be judged.
func (d *decision) later(i int) *judged {
	return &judged{Segment: d.rest[i], runs: d.believedRuns(d.rest[i], d.rest[i+1:])}
}

// isUndoneTruncation reports whether a power loss may have restored the batches that a truncation had removed before a roll.
func (d *decision) isUndoneTruncation(s *judged, shared int, next *judged) bool {
	if d.Clean || !d.isUnflushed(s.Segment, d.rest, s.end()) || !d.RecoveryPoint.Known {
		return false
	}
	return len(next.runs) == 0 || (next.runs[0].First == next.Base && next.runs[0].Epoch != s.runs[shared].Epoch)
}

// nextAddsMore reports whether the log loses less without the runs of this segment from shared on than without the next segment.
func (d *decision) nextAddsMore(s *judged, shared int, next *judged) bool {
	var others []Range
	for i := 1; i < len(d.rest); i++ {
		others = append(others, d.accountsFor(d.later(i))...)
	}
	ownOfNext := countOutside(next.runs, slices.Concat(others, d.accountsFor(s)))
	ownOfEnd := countOutside(s.runs[shared:], slices.Concat(others, d.accountsFor(next)))
	listed, nextListed := d.listedSize(s.Base) > 0, d.listedSize(next.Base) > 0
	if ownOfNext > 0 && ownOfEnd > 0 && listed != nextListed {
		return nextListed
	}
	return ownOfNext > ownOfEnd
}

// accountsFor returns the offsets that a segment has, or that a cleaner has removed from it.
func (d *decision) accountsFor(s *judged) (ranges []Range) {
	previous := Run{Next: s.Base}
	for _, run := range s.runs {
		if run.From == previous.To {
			run.First = previous.Next
		}
		ranges = append(ranges, Range{run.First, run.Next})
		previous = run
	}
	i, _ := d.findListed(s.Base)
	if d.isAsListed(s.Segment) && previous.To == s.Size && i+1 < len(d.Listed) {
		ranges = append(ranges, Range{previous.Next, d.Listed[i+1].Base})
	}
	return ranges
}

// countOutside counts the offsets of runs that are in none of the ranges.
func countOutside(runs []Run, ranges []Range) (count cluster.Offset) {
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	for _, run := range runs {
		at := run.First
		for _, r := range ranges {
			count += max(min(r.First, run.Next)-at, 0)
			at = max(at, r.First, r.Next)
		}
		count += max(run.Next-at, 0)
	}
	return count
}

func (s *judged) lastEpoch() cluster.LeaderEpoch {
	if len(s.runs) == 0 {
		return cluster.NoLeaderEpoch
	}
	return s.runs[len(s.runs)-1].Epoch
}
