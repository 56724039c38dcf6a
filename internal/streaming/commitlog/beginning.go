package commitlog

import (
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
)

// In a log without a segmentList, only traces show that the oldest files were deleted by hand.
//
// Only a clean stop leaves the leader epochs up to date. After another, the log's own deletions can have left an earlier
// epoch, so a start then asks for all traces: that epoch, and both indexes of the segment.

// lostBeginningFormat names the empty file with which earlier versions mark a placeholder, by its offsets.
const lostBeginningFormat = "lost-beginning-%d-%d"

// lostBeginning returns the base of the segments that are missing before the first one, which begins at first. The
// traces are indexes without a segment, and an earlier leader epoch. start is the checkpointed one.
func lostBeginning(entries []fs.DirEntry, epochs []epochEntry, start cluster.Offset) (base, first cluster.Offset, lost bool) {
	first = math.MaxInt64
	var indexed, renamed []cluster.Offset
	for _, entry := range entries {
		offset, ok := leadingOffset(entry.Name())
		switch suffix := strings.TrimPrefix(entry.Name(), offsetName(offset, "")); {
		case !ok:
		case suffix == logSuffix:
			first = min(first, offset)
		case suffix == indexSuffix, suffix == timeIndexSuffix:
			indexed = append(indexed, offset)
		case strings.HasPrefix(suffix, logSuffix): // a broker was deleting or replacing it
			renamed = append(renamed, offset)
		}
	}
	if first == math.MaxInt64 || start >= first || len(epochs) > 0 && epochs[0].start == first {
		return 0, 0, false
	}
	earlier := func(offset cluster.Offset) bool { return offset < first }
	indexed = slices.DeleteFunc(indexed, func(offset cluster.Offset) bool {
		return !earlier(offset) || slices.ContainsFunc(renamed, func(other cluster.Offset) bool { return offset <= other && earlier(other) })
	})
	switch {
	case len(indexed) > 0:
		return slices.Min(indexed), first, true
	case len(epochs) == 0 || !earlier(epochs[0].start) || slices.ContainsFunc(renamed, earlier):
		return 0, 0, false
	case start >= epochs[0].start: // it can be within a batch
		return 0, first, true
	}
	return epochs[0].start, first, true
}

// LostBeginning returns the offsets whose files are missing before the first segment in a partition's folder; none
// if from is not below next. start is that of the directory's checkpoint, or 0. It changes nothing.
func LostBeginning(fsys vfs.FS, folder string, start cluster.Offset) (from, next cluster.Offset) {
	// The folder is listed first, because a broker that runs deletes the files first. What is unreadable is no trace.
	entries, _ := fsys.List(folder)
	if slices.ContainsFunc(entries, func(entry fs.DirEntry) bool { return entry.Name() == remoteRecordsName }) {
		return 0, 0
	}
	data, _ := logdir.ReadCheckpoint(fsys, filepath.Join(folder, epochCheckpointName))
	epochs, _ := decodeEpochs(data)
	base, first, _ := lostBeginning(entries, epochs, start)
	return max(base, start), first
}

// guessList returns a list with the missing first segment, if there are traces of one.
func (l *loader) guessList(segments []*segment, clean bool, start cluster.Offset) segmentList {
	const unknownSize = 1
	if len(segments) > 1 && segments[0].length() == 0 {
		if note := fmt.Sprintf(lostBeginningFormat, segments[0].base, segments[1].base); l.hasFound(note) {
			l.location.dir().Remover.Schedule(l.location.filePath(note), 0)
			return segmentList{{segments[0].base, unknownSize}}
		}
	}
	base, first, lost := lostBeginning(l.found, l.checkpointed, start)
	if lost && !clean {
		indexed := l.hasFound(offsetName(base, indexSuffix)) && l.hasFound(offsetName(base, timeIndexSuffix))
		lost = indexed && len(l.checkpointed) > 0 && l.checkpointed[0].start < first
	}
	if !lost || len(segments) == 0 || segments[0].base != first {
		return nil
	}
	return segmentList{{base, unknownSize}}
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
