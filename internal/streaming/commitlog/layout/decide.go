package layout

import (
	"cmp"
	"math"
	"slices"

	"understudy/internal/streaming/cluster"
)

// Three rules hold for every Plan:
//
//  1. Checkpoints, marks and hints only spare work. Without them, a start reads more, and keeps the same records.
//  2. A start removes only a torn end, and records below the log start. Whatever else it takes out of the log, it keeps aside.
//  3. Every intact batch stays in the log, unless it was deleted, is there twice, or follows what a crash has destroyed.
//
// What follows the work of a crash must go: it was never fsynced, can be of another history than the rest, and would hide from
// the other replicas that this one lacks records. So everything depends on whether a crash can have changed a segment. The first
// row that applies counts:
//
//	evidence                                               can a crash have changed it?
//	-----------------------------------------------------  --------------------------------------------------------
//	the mark of a clean stop                               no
//	the list has the segment, with its size                no
//	it is the last segment                                 yes, from Plan.Flushed on
//	it ends at or below Plan.Flushed, the highest of:      no
//	  the recovery point, the cleaner's checkpoint,
//	  and the end of the last listed segment
//	there is no recovery point                             no: a log checkpoints before it rolls, so it was lost
//	otherwise                                              yes, from Plan.Flushed on
//
// The segments are judged in their order, and for each the rows in theirs:
//
//	finding                                  if a crash can have done it       otherwise
//	---------------------------------------  --------------------------------  -----------------------------------------
//	zeros between batches                    the log ends before them          damage
//	batches within a damaged batch           the log ends before that one      damage
//	other damage between batches             damage                            damage
//	a lower leader epoch                     the log ends before it (a)        stays
//	batches beyond the next segment's base   the log ends with them (b)        one copy goes aside (overlap.go)
//	bytes after the segment's whole content  are cut                           are cut
//	other bytes after the last batch         the log ends before them          damage (c)
//	a gap before the next segment            stays, and is a hole (d)          stays; a hole if the list says so (e)
//
//	(a) unless the leader epoch checkpoint has it
//	(b) if the two segments have different leader epochs there
//	(c) in the last segment, only if a clean stop says where it ended; otherwise they are cut
//	(d) a copy of a running broker can have a cleaner's gap there, so a repair decides. If no intact batch of the same history
//	    follows directly, the gap is a torn end, and the log ends before it
//	(e) see holes.go; also if the list ends before it, and no recovery point says whether it is the work of a crash
//
// start.go decides where the log begins.

// Decide returns the plan for a folder.
func Decide(f Folder) Plan {
	d := &decision{Folder: f, rest: slices.Clone(f.Segments), latestEpoch: cluster.NoLeaderEpoch}
	d.plan.Flushed = f.flushed()
	d.plan.Gaps = f.hasGaps()
	if needs := d.needs(); len(needs) > 0 {
		return Plan{Needs: needs, Flushed: d.plan.Flushed}
	}
	for len(d.rest) > 0 {
		s := d.rest[0]
		d.rest = d.rest[1:]
		d.judge(s)
	}
	d.reachStart()
	d.leaveOutDeleted()
	d.findHoles()
	d.findStarts()
	d.findRecoveryPoint()
	d.add(Step{Action: Tidy})
	slices.SortStableFunc(d.plan.Steps, func(a, b Step) int {
		if a.Action == Remove && b.Action == Remove {
			return cmp.Compare(b.Base, a.Base)
		}
		return cmp.Compare(a.Action, b.Action)
	})
	return d.plan
}

// decision is the state of Decide.
type decision struct {
	Folder
	plan Plan

	kept []kept    // the segments that were judged and stay, ascending
	rest []Segment // those after the one that is being judged

	latestEpoch cluster.LeaderEpoch // of the last kept batch, if it was read
	// unproven reports that the log keeps something that a later start could take for the work of a crash.
	unproven bool
}

// kept is a segment that stays.
type kept struct {
	base cluster.Offset
	size int64          // before any Cut
	end  cluster.Offset // of its last intact batch; its base if it has none, or was not read
	// whole reports that it was read, and that no batch is missing at its end.
	whole   bool
	overlap bool // the next segment takes its last offsets
	short   bool // a gap follows that a crash can have left, and that no list shows
}

func (d *decision) add(step Step) { d.plan.Steps = append(d.plan.Steps, step) }

// flushed returns the offset below which the batches are known to have been fsynced. Apache's cleaner fsyncs its segments,
// and can be far ahead of the recovery point.
func (f *Folder) flushed() cluster.Offset {
	flushed := max(f.RecoveryPoint.Offset, f.Cleaned.Offset)
	if len(f.Listed) == 0 {
		return flushed
	}
	lastListed := f.Listed[len(f.Listed)-1].Base
	for _, s := range f.Segments {
		if s.Base > lastListed {
			return max(flushed, s.Base)
		}
	}
	return max(flushed, lastListed)
}

// hasGaps reports whether a cleaner has removed batches from the log, or from the one that it was copied from.
func (f *Folder) hasGaps() bool {
	return f.Gaps || f.Cleaned.Known || slices.ContainsFunc(f.Segments, func(s Segment) bool { return s.Replaced || s.Scan.Sparse })
}

func (f *Folder) findListed(base cluster.Offset) (at int, found bool) {
	return slices.BinarySearchFunc(f.Listed, base, func(l Listed, base cluster.Offset) int { return cmp.Compare(l.Base, base) })
}

// listedSize returns 0 for a segment that is not in the list.
func (f *Folder) listedSize(base cluster.Offset) int64 {
	i, found := f.findListed(base)
	if !found {
		return 0
	}
	return f.Listed[i].Size
}

func (f *Folder) isAsListed(s Segment) bool { return s.Size > 0 && f.listedSize(s.Base) == s.Size }

// crashCanHaveChanged is the first table, for the segment that is being judged.
func (d *decision) crashCanHaveChanged(s Segment) bool {
	switch {
	case d.Clean, d.isAsListed(s):
		return false
	case len(d.rest) == 0:
		return true
	case d.rest[0].Base <= d.plan.Flushed:
		return false
	}
	return d.RecoveryPoint.Known
}

// judged is a segment with the runs that stay so far.
type judged struct {
	Segment
	runs    []Run
	size    int64 // after a Cut
	damaged bool  // it keeps bytes that are no intact batches
	overlap bool
	short   bool
}

func (s *judged) end() cluster.Offset {
	if len(s.runs) == 0 {
		return s.Base
	}
	return s.runs[len(s.runs)-1].Next
}

// intactSize returns the position after the last run.
func (s *judged) intactSize() int64 {
	if len(s.runs) == 0 {
		return 0
	}
	return s.runs[len(s.runs)-1].To
}

// judge is the second table.
func (d *decision) judge(segment Segment) {
	s := &judged{Segment: segment, size: segment.Size}
	if s.Size > 0 && s.Scan.Depth == Unread {
		d.keepUnread(s)
		return
	}
	s.runs = d.believedRuns(segment, d.rest)
	d.judgeRuns(s)
	d.judgeOverlaps(s)
	d.plan.Gaps = d.plan.Gaps || d.keepsUnconfirmed(s)
	if len(d.rest) > 0 {
		d.judgeClosedEnd(s)
	}
	if len(d.rest) == 0 { // also if the log has just ended here
		d.judgeLastEnd(s)
	}
	d.keep(s)
}

// keepUnread keeps a segment that the list or the hint of a clean stop has vouched for.
func (d *decision) keepUnread(s *judged) {
	d.kept = append(d.kept, kept{base: s.Base, size: s.Size, end: s.Base})
	d.latestEpoch = cluster.NoLeaderEpoch
	if len(d.rest) == 0 {
		d.plan.End = d.RecoveryPoint.Offset
	}
}

// believedRuns leaves out a last batch whose base offset cannot be right. It then counts as damage.
func (d *decision) believedRuns(s Segment, later []Segment) []Run {
	runs := s.Scan.Runs
	if !s.Scan.Unconfirmed {
		return runs
	}
	last := runs[len(runs)-1]
	others := judged{Segment: s, runs: runs[:len(runs)-1]}
	nextWithoutGap := others.end() + last.Next - last.First
	var believed bool
	switch point := d.RecoveryPoint; {
	case len(later) > 0 && last.Next <= later[0].Base:
		believed = true
	case len(later) > 0: // a cleaner has joined segments, but never with the last one
		believed = d.plan.Gaps && nextWithoutGap != later[0].Base && last.Next <= later[len(later)-1].Base && d.listedSize(later[0].Base) == 0
	case point.Known && (last.Next == point.Offset || last.First == point.Offset):
		believed = true
	case len(others.runs) > 0 && max(others.end(), d.LogStart.Offset) < point.Offset && point.Offset < last.First:
		believed = false // the log once ended within the gap, so a batch did
	default:
		believed = d.plan.Gaps && nextWithoutGap != point.Offset
	}
	if believed {
		return runs
	}
	return others.runs
}

// keepsUnconfirmed reports whether the segment's last batch stays, although a gap is before it.
func (d *decision) keepsUnconfirmed(s *judged) bool {
	n := len(s.runs)
	if !s.Scan.Unconfirmed || n < len(s.Scan.Runs) {
		return false
	}
	before := judged{Segment: s.Segment, runs: s.runs[:n-1]}
	return before.intactSize() == s.runs[n-1].From
}

// judgeRuns looks between the batches of a segment.
func (d *decision) judgeRuns(s *judged) {
	crash := d.crashCanHaveChanged(s.Segment)
	for i, run := range s.runs {
		if rule, found := d.unfinishedWrite(s, i); found {
			if crash {
				d.endLog(s, i, rule)
				return
			}
			d.unproven = true
		}
		if run.Epoch == cluster.NoLeaderEpoch {
			continue
		}
		if run.Epoch < d.latestEpoch && run.First >= d.plan.Flushed && s.Scan.Depth >= Tail && !d.LowerEpochs && !d.plan.LowerEpochs {
			if crash && !slices.Contains(d.Epochs, cluster.EpochStart{Epoch: run.Epoch, Start: run.First}) {
				d.endLog(s, i, TwoHistories)
				return
			}
			d.plan.LowerEpochs = true
		}
		d.latestEpoch = run.Epoch
	}
}

// unfinishedWrite reports whether the damage before the i-th run looks like a write that a crash has interrupted.
func (d *decision) unfinishedWrite(s *judged, i int) (rule Rule, found bool) {
	run := s.runs[i]
	if run.AfterZeros && run.First > d.plan.Flushed {
		return Unwritten, true
	}
	before := judged{Segment: s.Segment, runs: s.runs[:i]}
	return TornEnd, run.Enclosed && before.end() >= d.plan.Flushed
}

// judgeClosedEnd looks between the last batch of a segment and the next segment.
func (d *decision) judgeClosedEnd(s *judged) {
	next := d.rest[0].Base
	if d.isAsListed(s.Segment) {
		d.plan.Flushed = max(d.plan.Flushed, next)
	}
	complete := s.end() == next || d.isCompleteByList(s)
	trailing := s.intactSize() < s.size
	crash := d.crashCanHaveChanged(s.Segment)
	unspannable := next-s.Base > math.MaxInt32 // the writer fsyncs before such a gap
	gap := !trailing && !unspannable
	switch {
	case complete && trailing:
		d.cut(s, len(s.runs), Surplus)
	case complete:
	case crash && trailing, crash && gap && !d.continuesAfterGap():
		d.removeRest(LostEnd)
	default:
		beyondList := d.Listed != nil && !d.Clean && next > d.plan.Flushed
		s.short = gap && (crash || beyondList)
		s.damaged = s.damaged || trailing
		// A hole needs no proof. Below a recovery point, it would pass for a cleaner's gap until the list has it.
		d.unproven = d.unproven || (next > d.plan.Flushed && !s.short)
	}
}

// continuesAfterGap reports whether the next segment that is not empty begins with an intact batch, of no earlier leader epoch.
func (d *decision) continuesAfterGap() bool {
	i := slices.IndexFunc(d.rest, func(s Segment) bool { return s.Size > 0 })
	if i < 0 {
		return false
	}
	runs := d.later(i).runs
	return len(runs) > 0 && runs[0].From == 0 && (runs[0].Epoch >= d.latestEpoch || d.LowerEpochs)
}

func (d *decision) isCompleteByList(s *judged) bool {
	return s.intactSize() > 0 && s.intactSize() == d.listedSize(s.Base)
}

// judgeLastEnd looks after the last batch of the log.
func (d *decision) judgeLastEnd(s *judged) {
	d.plan.End = s.end()
	switch {
	case s.intactSize() == s.size:
	case d.isCompleteByList(s), d.Clean && s.end() == d.RecoveryPoint.Offset:
		d.cut(s, len(s.runs), Surplus)
	case d.Clean && s.end() < d.RecoveryPoint.Offset:
		s.damaged = true
		d.plan.End = d.RecoveryPoint.Offset
	default:
		d.cut(s, len(s.runs), TornEnd)
	}
}

// endLog lets the log end with the first runs of a segment.
func (d *decision) endLog(s *judged, runs int, rule Rule) {
	d.cut(s, runs, rule)
	d.removeRest(rule)
}

// cut leaves a segment its first runs.
func (d *decision) cut(s *judged, runs int, rule Rule) {
	next := s.end()
	s.runs = s.runs[:runs]
	s.size = s.intactSize()
	intact := s.Scan.IntactTo > s.size
	wasFlushed := rule != Surplus && s.end() < d.plan.Flushed
	step := Step{Action: Cut, Rule: rule, Base: s.Base, Size: s.size, Offsets: Range{s.end(), next}, Aside: intact || wasFlushed}
	step.KeepFrom = s.size
	earlier := slices.IndexFunc(d.plan.Steps, func(other Step) bool { return other.Action == Cut && other.Base == s.Base })
	if earlier < 0 {
		d.add(step)
		return
	}
	step.Offsets.Next = d.plan.Steps[earlier].Offsets.Next
	d.plan.Steps[earlier] = step
}

// removeRest takes all later segments out of the log.
func (d *decision) removeRest(rule Rule) {
	for len(d.rest) > 0 {
		d.removeNext(rule)
	}
}

func (d *decision) removeNext(rule Rule) {
	s := d.later(0)
	d.rest = d.rest[1:]
	onlyTorn := s.Size == 0 || (s.Scan.Depth >= Tail && s.Scan.IntactTo == 0 && s.Base >= d.plan.Flushed)
	d.add(Step{Action: Remove, Rule: rule, Base: s.Base, Offsets: Range{s.Base, s.end()}, Aside: !onlyTorn})
}

// keep adds a segment to the log, with the step that makes its other files agree with its batches.
func (d *decision) keep(s *judged) {
	step := Step{Base: s.Base, Offsets: Range{s.Base, d.plan.End}, Damaged: s.damaged || s.hasInnerDamage()}
	if n := len(d.kept); n > 0 && d.kept[n-1].whole {
		step.Offsets.First = d.kept[n-1].end
	}
	if len(d.rest) > 0 {
		step.Offsets.Next = d.rest[0].Base
	}
	switch {
	case d.isUnflushed(s.Segment, d.rest, s.end()):
		step.Action = Recover
		d.add(step)
	case s.Scan.Depth >= Tail && s.Size > 0, len(d.rest) == 0 && s.Size == 0 && s.Base < d.RecoveryPoint.Offset:
		step.Action = Reindex
		d.add(step)
	}
	whole := !s.damaged && !s.short && s.Size >= d.listedSize(s.Base)
	d.kept = append(d.kept, kept{base: s.Base, size: s.Size, end: s.end(), whole: whole, overlap: s.overlap, short: s.short})
}

func (s *judged) hasInnerDamage() bool {
	if s.Scan.Depth < Whole {
		return false
	}
	position := int64(0)
	for _, run := range s.runs {
		if run.From > position {
			return true
		}
		position = run.To
	}
	return false
}

// isUnflushed reports whether a segment can have batches that were never fsynced. end is that of its batches.
func (d *decision) isUnflushed(s Segment, later []Segment, end cluster.Offset) bool {
	switch {
	case len(later) == 0:
		return !d.Clean || end > d.RecoveryPoint.Offset
	case d.isAsListed(s):
		return false
	case d.Clean:
		return later[0].Base > d.plan.Flushed
	}
	// A segment that ends just there may have been truncated, and a power loss can undo that.
	return later[0].Base >= d.plan.Flushed
}

// findRecoveryPoint makes sure that the next start keeps what this one keeps.
func (d *decision) findRecoveryPoint() {
	p := &d.plan
	p.Clean = d.Clean && p.End <= d.RecoveryPoint.Offset
	p.RecoveryPoint = min(p.Flushed, p.End)
	if !d.unproven || len(d.kept) == 0 {
		return
	}
	proven := d.kept[len(d.kept)-1].base
	if d.Clean {
		proven = p.End
	}
	p.RecoveryPoint = max(p.RecoveryPoint, proven)
	if p.RecoveryPoint > d.RecoveryPoint.Offset {
		d.add(Step{Action: Sync})
	}
}
