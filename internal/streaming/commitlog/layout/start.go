package layout

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// Where the log begins. The first row that applies counts.
//
//	the local start                                                     is
//	------------------------------------------------------------------  -------------------------------------------
//	the checkpoint is above the log's end and above its high watermark  the first segment: the checkpoint is wrong
//	the checkpoint is above the log's end                               the checkpoint; all segments go
//	otherwise                                                           the checkpoint or, if higher, the first
//	                                                                    segment or placeholder
//
//	the log start
//	------------------------------------------------------------------  -------------------------------------------
//	no record can be remote                                             the local start
//	the folder has remote-records, and the checkpoint has the log       the checkpoint
//	otherwise                                                           the checkpoint or, if higher, the first
//	                                                                    leader epoch
//
// Records below the checkpoint were deleted on request, so none of them is kept aside.

// MayHaveRemote reports whether missing first segments are normal for the log.
func (f *Folder) MayHaveRemote() bool { return f.Remote || f.Tiered }

// start returns the checkpointed log start, or 0 if that is unknown or wrong.
func (d *decision) start() cluster.Offset {
	if d.plan.IgnoredStart {
		return 0
	}
	return d.LogStart.Offset
}

// reachStart resolves a checkpointed start above the end of the log.
func (d *decision) reachStart() {
	start := d.LogStart.Offset
	if len(d.kept) == 0 || start <= d.plan.End {
		return
	}
	if start > d.HighWatermark.Offset { // records are deleted only after they were committed
		d.plan.IgnoredStart = true
		return
	}
	d.plan.Steps = slices.DeleteFunc(d.plan.Steps, func(step Step) bool { return step.Action != Remove })
	for _, k := range d.kept {
		s := d.found(k.base)
		end := max(k.end, s.end())
		d.add(Step{Action: Remove, Rule: BelowStart, Base: k.base, Offsets: Range{k.base, end}, Aside: s.Scan.IntactTo > 0})
	}
	d.kept = nil
}

// leaveOutDeleted takes the batches below the log start out of what the steps keep aside.
func (d *decision) leaveOutDeleted() {
	for i := range d.plan.Steps {
		step := &d.plan.Steps[i]
		if !step.Aside || step.Offsets.First >= d.start() {
			continue
		}
		s := d.found(step.Base)
		if s.Scan.Depth < Tail { // its offsets are not known
			continue
		}
		for _, run := range s.runs {
			if run.Next <= d.start() {
				step.KeepFrom = max(step.KeepFrom, run.To)
			}
		}
		step.Aside = s.Scan.IntactTo > step.KeepFrom
		step.Offsets.First = min(d.start(), step.Offsets.Next)
	}
}

// found returns a segment with all runs of its scan.
func (d *decision) found(base cluster.Offset) *judged {
	i, _ := slices.BinarySearchFunc(d.Segments, base, func(s Segment, base cluster.Offset) int { return cmp.Compare(s.Base, base) })
	return &judged{Segment: d.Segments[i], runs: d.Segments[i].Scan.Runs}
}

func (d *decision) findStarts() {
	p := &d.plan
	p.LocalStart = max(d.start(), 0)
	if len(d.kept) > 0 {
		p.LocalStart = max(p.LocalStart, d.kept[0].base)
	} else {
		p.End = p.LocalStart
	}
	p.LogStart = p.LocalStart
	if d.MayHaveRemote() {
		p.LogStart = min(d.remoteStart(), p.LocalStart)
	}
}

// remoteStart is too low if in doubt, because remote records below the log start get deleted.
func (d *decision) remoteStart() cluster.Offset {
	pinned := d.Remote && d.LogStart.Known && !d.plan.IgnoredStart
	if pinned || len(d.Epochs) == 0 {
		return d.start()
	}
	return max(d.start(), d.Epochs[0].Start)
}
