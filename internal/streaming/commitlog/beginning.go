package commitlog

import (
	"errors"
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

// A log starts with its first segment. If the oldest files were deleted by hand, it would start later, and once it
// leads, its followers would delete their copies, too. So a start looks for traces of earlier segments, and puts an
// empty one with a Damage in their place. That is repaired like a hole. If no replica has the records, SkipLostBeginning ends it.
//
// Only a clean stop leaves the leader epochs up to date. After another, the log's own deletions can have left an earlier
// epoch, so a start then asks for all traces: that epoch, and both indexes of the segment.
//
// The traces are gone then. Compaction, too, can leave an empty first segment, so an empty file tells later
// starts that this one is a placeholder for missing ones. Its name has their offsets.

const lostBeginningFormat = "lost-beginning-%d-%d"

var errLostBeginning = errors.New("the first segments are missing: their files were deleted. To continue without them, " +
	"use kafka-delete-records")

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

// addPlaceholderSegment puts a damaged, empty segment before the recovered ones if earlier ones are missing. It returns
// the segments and the recovery point.
func (l *loader) addPlaceholderSegment(
	segments []*segment, clean bool, start, recoveryPoint cluster.Offset,
) ([]*segment, cluster.Offset, error) {
	base, first, lost := lostBeginning(l.found, l.checkpointed, start)
	if lost && !clean {
		has := func(suffix string) bool {
			return slices.ContainsFunc(l.found, func(entry fs.DirEntry) bool { return entry.Name() == offsetName(base, suffix) })
		}
		lost = has(indexSuffix) && has(timeIndexSuffix) && len(l.checkpointed) > 0 && l.checkpointed[0].start < first
	}
	if !lost || l.mayHaveRemote() || len(segments) == 0 || segments[0].base != first {
		return segments, recoveryPoint, l.recallLostBeginning(segments, start)
	}
	var err error
	if points := &l.location.dir().RecoveryPoints; points.OnDisk(l.location.tp) < first { // or a recovery would end the log at the gap
		points.Set(l.location.tp, max(recoveryPoint, first))
		err = points.Write(true)
	}
	s := newSegment(l.location, base)
	if err == nil {
		err = vfs.WriteFile(l.location.files.fs, l.location.filePath(fmt.Sprintf(lostBeginningFormat, base, first)), nil, false)
	}
	if err == nil {
		err = s.createFiles()
	}
	if err == nil { // after a power loss, the traces would not be enough
		err = l.location.files.fs.SyncDir(l.location.path())
	}
	if err != nil {
		s.markDeleted()
		return segments, recoveryPoint, unlessFull(err)
	}
	return slices.Insert(segments, 0, s), max(recoveryPoint, first), l.markMissing(s, first)
}

func (l *loader) markMissing(s *segment, next cluster.Offset) error {
	return l.checker.applyScan(s, &segmentScan{damaged: []Damage{{Path: s.log.path(), First: s.base, Next: next, Cause: errLostBeginning}}}, false)
}

// recallLostBeginning marks the first segment as damaged again if it is still a placeholder. It removes outdated notes.
func (l *loader) recallLostBeginning(segments []*segment, start cluster.Offset) (err error) {
	for _, entry := range l.found {
		var base, next cluster.Offset
		if !strings.HasPrefix(entry.Name(), "lost-") {
			continue
		}
		if _, notNote := fmt.Sscanf(entry.Name(), lostBeginningFormat, &base, &next); notNote != nil {
			continue
		}
		if len(segments) > 1 && segments[0].base == base && segments[0].size.Load() == 0 && segments[1].base == next && start < next {
			err = errors.Join(err, l.markMissing(segments[0], next))
		} else {
			err = errors.Join(err, l.location.files.fs.Remove(l.location.filePath(entry.Name())))
		}
	}
	return err
}

// forgetLostBeginning removes the note after a repair, because compaction may empty the segment again.
func (h *location) forgetLostBeginning(damage Damage) {
	if damage.To == 0 { // if the note stays, the segment is at worst repaired once more
		_ = h.files.fs.Remove(h.filePath(fmt.Sprintf(lostBeginningFormat, damage.First, damage.Next)))
	}
}

// IsLostBeginning reports whether a damage is an empty segment at the start of the log.
func (r Repairer) IsLostBeginning(damage Damage) bool {
	return damage.To == 0 && damage.First <= r.log.StartOffset()
}

// SkipLostBeginning lets the log start at a later offset, because no live replica has the records before it. Truncations lists them.
func (r Repairer) SkipLostBeginning(below cluster.Offset) error {
	l := r.log
	lost := Truncation{From: l.StartOffset(), End: below, Committed: below, TimeMs: l.location.nowMs()}
	if lost.From >= below {
		return nil
	}
	if err := l.AdvanceStart(below); err != nil {
		return err
	}
	l.removed.add(lost)
	l.location.dir().Logger.Error("no replica has the first records; the log starts after them", "topic", l.location.tp.Topic,
		"partition", l.location.tp.Partition, "from", lost.From, "start", below)
	return nil
}
