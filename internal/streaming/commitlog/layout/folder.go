// Package layout decides what a start makes of a partition's folder.
//
// The caller reads the folder into a Folder, without changing it. Decide returns a Plan: either more segments to scan, or the
// steps that turn the files into a log. decide.go has the table of precedence. The package reads and writes nothing, so a broker
// that starts and a tool that only looks come to the same Plan.
package layout

import (
	"understudy/internal/streaming/cluster"
)

// Folder is everything that a start knows before it changes a file.
type Folder struct {
	Segments []Segment // ascending
	Listed   []Listed  // the list of segments, ascending; nil: it is missing or damaged

	// The entries in the checkpoints of the log directory.
	RecoveryPoint, LogStart, HighWatermark, Cleaned Checkpoint

	Clean    bool // the log directory has the mark of a clean stop
	KnownEnd bool // the hint of that stop shows that the last segment still ends at the recovery point

	Epochs []cluster.EpochStart // of the leader epoch checkpoint

	Gaps        bool // the folder has the marker offset-gaps
	LowerEpochs bool // it has the marker leader-epochs-decrease
	Remote      bool // it has the marker remote-records
	Tiered      bool // its topic has tiered storage

	Traces Traces
}

// Checkpoint is a log's entry in a checkpoint file. Invariant: Offset is 0 unless Known.
type Checkpoint struct {
	Offset cluster.Offset
	Known  bool
}

// Listed is a closed segment that was fsynced with this size.
type Listed struct {
	Base cluster.Offset
	Size int64 // above 0
}

// Traces are what deleted segments and earlier programs leave behind.
type Traces struct {
	OffsetIndexes, TimeIndexes []cluster.Offset // of all such files, with or without their segment
	Renamed                    []cluster.Offset // of the segments that a broker was deleting or replacing
	Placeholder                bool             // an earlier version has noted that the first segment is one
}

// Segment is a file of batches.
type Segment struct {
	Base     cluster.Offset
	Size     int64
	Indexed  bool // it has the indexes that its batches need
	Replaced bool // Apache's cleaner has just written it
	Scan     Scan
}

// Depth is how much of a segment is read. Each includes the earlier ones.
type Depth int8

const (
	Unread Depth = iota
	// Headers reads those after the last index entry. It verifies no checksum.
	Headers
	// Tail verifies the batches from an index entry below Plan.Flushed on. If any is wrong, the caller reads all.
	Tail
	// Whole verifies all batches.
	Whole
)

// Scan is what a read of a segment has found.
type Scan struct {
	Depth Depth
	// Runs has the batches that are intact and in order. Any bytes between them, and after the last one, are not.
	// With Headers, it has one run that reaches the end of the file, or none if the headers do not lead there.
	Runs []Run
	// IntactTo is the position after the last batch with a right checksum, also if that batch is out of order.
	// If the scan has left bytes unchecked, it is the end of the file.
	IntactTo int64
	// Sparse reports that offsets are missing between batches, and that a later batch confirms this.
	Sparse bool
	// Unconfirmed reports that the last run is a single batch whose base offset does not follow from the bytes before it.
	// No checksum covers a base offset.
	Unconfirmed bool
}

// Run is adjoining batches of one leader epoch. A new run begins with the first batch that reaches the base of a later segment,
// or the log start.
type Run struct {
	From, To    int64 // positions
	First, Next cluster.Offset
	Epoch       cluster.LeaderEpoch
	// AfterZeros reports that the damage before the run has a sector of zeros, as data that did not reach the disk leaves it.
	AfterZeros bool
	// Enclosed reports that the run begins within the damaged batch before it. It can be part of a record's value.
	Enclosed bool
}
