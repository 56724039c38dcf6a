package layout

import (
	"understudy/internal/streaming/cluster"
)

// Plan is what a start does with a folder.
type Plan struct {
	// Needs lists the scans that the decision still lacks. The caller makes them and asks again. Until there are none,
	// only Flushed is set.
	Needs []Need
	// Flushed is the offset below which the batches are known to have been fsynced before the start. It can be above End.
	Flushed cluster.Offset

	// Steps are in the order in which they are applied. After a crash between any two, Decide keeps the same records.
	Steps []Step

	// Invariant: LogStart <= LocalStart <= End.
	LogStart, LocalStart, End cluster.Offset
	// RecoveryPoint is the offset below which the batches are fsynced after the steps. Invariant: RecoveryPoint <= End.
	RecoveryPoint cluster.Offset

	Clean        bool // the log is as a clean stop has left it, or shorter
	Gaps         bool // the log needs the marker offset-gaps
	LowerEpochs  bool // it needs the marker leader-epochs-decrease
	IgnoredStart bool // the checkpointed log start cannot be right
}

// Need asks for a scan.
type Need struct {
	Base  cluster.Offset
	Depth Depth
}

// Range is offsets. Next is exclusive.
type Range struct{ First, Next cluster.Offset }

// Action is what a Step does. The steps of a Plan are sorted by it.
type Action int8

const (
	// Sync fsyncs the segments, and checkpoints Plan.RecoveryPoint. It comes before any evidence is removed.
	Sync Action = iota
	// List writes a list that has only this segment, which is missing.
	List
	// Tidy deletes indexes without a segment, and the files that a broker was about to delete.
	Tidy
	// Remove takes a segment out of the log. The last one goes first.
	Remove
	// Cut shortens a segment to Size.
	Cut
	// Placeholder puts an empty segment in the place of a missing one, which had Size bytes.
	Placeholder
	// Hole notes that a segment had Size bytes, and has fewer now.
	Hole
	// Reindex finds the damage in a segment that no crash has touched, and rebuilds its indexes.
	Reindex
	// Recover rebuilds all that other files say of a segment's batches after Plan.Flushed.
	Recover
)

// Step is one change of the folder.
type Step struct {
	Action Action
	Rule   Rule // of Remove, Cut, Placeholder and Hole
	Base   cluster.Offset
	Size   int64
	// Offsets are those that Remove and Cut take out, as far as they are known, or that a Placeholder or a Hole lacks.
	// For Reindex and Recover, they reach from the end of the batch before the segment to the end of the segment.
	Offsets Range
	// Aside reports that Remove or Cut takes out more than a torn end, and must keep it.
	Aside bool
	// KeepFrom is the position from which it is kept. What is before that stays in the log, or is below the log start.
	KeepFrom int64
	// Damaged reports that Reindex or Recover will find damage, which stays for a repair.
	Damaged bool
}

// Rule is the reason for a step. It completes the sentence "A start does this, because ...".
type Rule string

const (
	TornEnd       Rule = "the file does not end with an intact batch"
	Surplus       Rule = "bytes follow the last batch of the segment"
	Unwritten     Rule = "a power loss has left zeros in the log"
	TwoHistories  Rule = "a power loss has brought truncated batches back"
	LostEnd       Rule = "an earlier segment has lost its end in a crash"
	Overlap       Rule = "another segment has the same offsets"
	BelowStart    Rule = "the log ends before its start offset"
	ListedSegment Rule = "the list of segments has more"
	TracedSegment Rule = "other files show that the log began earlier"
)

// ByCrash reports whether a crash alone can make the rule apply.
func (r Rule) ByCrash() bool { return r != Overlap }
