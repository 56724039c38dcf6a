package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/layout"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/record"
)

// lostBeginningFormat names the empty file with which earlier versions mark a placeholder, by its offsets.
const lostBeginningFormat = "lost-beginning-%d-%d"

// survey reads a partition's folder for layout.Decide. It changes no file, and uses only the path and the files of its location.
type survey struct {
	location *location
	folder   layout.Folder

	entries   []fs.DirEntry
	segments  []*segment       // those of folder.Segments
	snapshots []cluster.Offset // ascending
	orphans   []string         // indexes without a segment, and links to files that are gone
	replaced  []cluster.Offset // see layout.Segment.Replaced
	denied    error            // this user cannot open a segment or an index for writing, as fileCache does at its first use

	list         segmentList // nil: it is missing or damaged
	epochs       []epochEntry
	epochsKnown  bool  // the checkpoint exists and parses
	epochsDamage error // why it does not parse

	confirmedFrom cluster.Offset                   // with folder.KnownEnd: the leader epochs are confirmed from here on
	trusted       map[cluster.Offset]trustedPrefix // by base, for the segments of which only the tail was scanned
}

// decide reads as much of the segments as the decision needs.
func (v *survey) decide(hints knownEnds) (layout.Plan, error) {
	if err := v.describeSegments(); err != nil {
		return layout.Plan{}, err
	}
	if n := len(v.segments); n > 0 && v.folder.Clean {
		v.confirmedFrom, v.folder.KnownEnd = hints.lookUp(v.location.tp, v.epochs, v.segments[n-1], v.folder.RecoveryPoint.Offset)
	}
	for {
		plan := layout.Decide(v.folder)
		if len(plan.Needs) == 0 {
			return plan, nil
		}
		for _, need := range plan.Needs {
			i, _ := findSegment(v.segments, need.Base)
			var err error
			if v.folder.Segments[i].Scan, err = v.scan(i, need.Depth, plan.Flushed); err != nil {
				return layout.Plan{}, err
			}
		}
	}
}

// readUsable is readNames for a start, which needs more permissions than a preview.
func (v *survey) readUsable() error {
	if err := v.readNames(); err != nil {
		return err
	}
	return v.denied
}

func (v *survey) has(name string) bool {
	return slices.ContainsFunc(v.entries, func(entry fs.DirEntry) bool { return entry.Name() == name })
}

// isLinked reports whether the file of a segment was a symbolic link when the folder was listed.
func (v *survey) isLinked(s *segment) bool {
	name := offsetName(s.base, logSuffix)
	return slices.ContainsFunc(v.entries, func(entry fs.DirEntry) bool { return vfs.IsLink(entry) && entry.Name() == name })
}

// readNames lists the folder, and reads its list of segments and its leader epochs.
func (v *survey) readNames() error {
	var err error
	if v.entries, err = v.location.files.fs.List(v.location.path()); err != nil {
		return err
	}
	v.segments = nil
	v.snapshots = nil
	v.orphans = nil
	v.folder.Traces = layout.Traces{}
	if err := v.leaveOutBrokenLinks(); err != nil {
		return err
	}
	for _, note := range []func(fs.DirEntry) error{v.noteSegment, v.noteOther} {
		for _, entry := range v.entries { // sorted by name, and so by offset
			if err := note(entry); err != nil {
				return err
			}
		}
	}
	v.folder.Gaps = v.has(offsetGapsName)
	v.folder.LowerEpochs = v.has(lowerEpochsName)
	v.folder.Remote = v.has(remoteRecordsName)
	v.folder.Traces.Placeholder = v.placeholderNote() != ""
	v.readEpochs()
	return v.readList()
}

// leaveOutBrokenLinks counts a file as missing if the target of its link is. Records are not given up like that: their disk may
// only not be mounted.
func (v *survey) leaveOutBrokenLinks() error {
	var whole []fs.DirEntry
	for _, entry := range v.entries {
		name, broken := entry.Name(), vfs.CheckLink(entry)
		_, isAside := parseTruncation(name)
		hasRecords := strings.HasSuffix(name, logSuffix) || strings.HasSuffix(name, logSuffix+swapSuffix)
		switch {
		case broken == nil, isAside:
			whole = append(whole, entry)
		case hasRecords, !errors.Is(broken, fs.ErrNotExist):
			return broken
		default:
			v.orphans = append(v.orphans, name)
		}
	}
	v.entries = whole
	return nil
}

func (v *survey) noteSegment(entry fs.DirEntry) error {
	base, ok := parseOffsetName(entry.Name(), logSuffix)
	if !ok {
		return nil
	}
	info, err := entry.Info()
	if err != nil {
		return err
	}
	v.noteAccess(entry, info)
	s := newSegment(v.location, base)
	s.size.Store(info.Size())
	s.inherited = info.Size() > 0
	s.integrity.startFound(info.Size())
	s.index.offsets.onDisk = noIndexFile
	s.index.times.onDisk = noIndexFile
	v.segments = append(v.segments, s)
	return nil
}

func (v *survey) noteAccess(entry fs.DirEntry, info fs.FileInfo) {
	if v.denied == nil {
		v.denied = vfs.CheckWritableEntry(v.location.path(), entry, info)
	}
}

// noIndexFile is the number of entries in a missing index, until lacksIndexes has seen it.
const noIndexFile = -1

// noteOther notes a snapshot, an index, or a segment that was being deleted or replaced.
func (v *survey) noteOther(entry fs.DirEntry) error {
	offset, ok := leadingOffset(entry.Name())
	if !ok {
		return nil
	}
	traces := &v.folder.Traces
	suffix := entry.Name()[offsetDigits:]
	switch suffix {
	case snapshotSuffix:
		v.snapshots = append(v.snapshots, offset)
	case indexSuffix:
		traces.OffsetIndexes = append(traces.OffsetIndexes, offset)
	case timeIndexSuffix:
		traces.TimeIndexes = append(traces.TimeIndexes, offset)
	case logSuffix + deletedSuffix, logSuffix + swapSuffix: // Apache's broker leaves the first after a truncation, too
		v.replaced = append(v.replaced, offset)
	}
	switch {
	case suffix == logSuffix:
	case strings.HasPrefix(suffix, logSuffix):
		traces.Renamed = append(traces.Renamed, offset)
	case slices.Contains(segmentSuffixes, suffix):
		return v.noteIndex(entry, offset, suffix)
	}
	return nil
}

func (v *survey) noteIndex(entry fs.DirEntry, base cluster.Offset, suffix string) error {
	i, found := findSegment(v.segments, base)
	if !found {
		v.orphans = append(v.orphans, entry.Name())
		return nil
	}
	info, err := entry.Info()
	if err != nil {
		return err
	}
	v.noteAccess(entry, info)
	switch s := v.segments[i]; suffix {
	case indexSuffix:
		s.index.offsets.onDisk = int(info.Size()) / offsetEntrySize
	case timeIndexSuffix:
		s.index.times.onDisk = int(info.Size()) / timeEntrySize
	case txnIndexSuffix:
		s.hasTxnIndex.Store(true)
	}
	return nil
}

// placeholderNote returns the name of the file in lostBeginningFormat, if the folder has it.
func (v *survey) placeholderNote() string {
	if len(v.segments) < 2 || v.segments[0].length() > 0 {
		return ""
	}
	note := fmt.Sprintf(lostBeginningFormat, v.segments[0].base, v.segments[1].base)
	if !v.has(note) {
		return ""
	}
	return note
}

func (v *survey) readEpochs() {
	data, err := logdir.ReadCheckpoint(v.location.files.fs, v.location.filePath(epochCheckpointName))
	if err == nil {
		v.epochs, err = decodeEpochs(data)
	}
	v.epochsKnown = err == nil
	if err != nil {
		v.epochs = nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		v.epochsDamage = err
	}
	v.folder.Epochs = epochStarts(v.epochs)
}

func (v *survey) readList() error {
	if !v.has(segmentListName) {
		return nil
	}
	var err error
	v.list, err = readSegmentList(v.location.files.fs, v.location.path())
	v.folder.Listed = nil
	for _, s := range v.list {
		v.folder.Listed = append(v.folder.Listed, layout.Listed{Base: s.base, Size: s.size})
	}
	return err
}

func (v *survey) describeSegments() error {
	for _, s := range v.segments {
		lacks, err := s.lacksIndexes()
		if err != nil {
			return err
		}
		v.folder.Segments = append(v.folder.Segments, layout.Segment{
			Base: s.base, Size: s.length(), Indexed: !lacks, Replaced: slices.Contains(v.replaced, s.base),
		})
	}
	return nil
}

// lacksIndexes reports whether a segment that was found at the start has lost an index. An empty segment
// needs none: a reader of a bare log creates only the .log file. An empty time index is right if no batch
// has a timestamp. Only the first batch and those after the last offset index entry are checked for one.
func (s *segment) lacksIndexes() (bool, error) {
	size := s.length()
	missing := s.index.offsets.onDisk == noIndexFile || s.index.times.onDisk == noIndexFile
	s.index.offsets.onDisk = max(s.index.offsets.onDisk, 0)
	s.index.times.onDisk = max(s.index.times.onDisk, 0)
	if size == 0 || missing || s.index.times.onDisk > 0 {
		return size > 0 && missing, nil
	}
	tail, err := s.lookupPosition(size)
	if err != nil {
		return false, err
	}
	timed := false
	err = scan(s, size, func(scanner *headerScanner) error {
		first, _, err := scanner.find(0, func(record.Batch) bool { return true })
		timed = first.maxTimestamp >= 0
		if err == nil && !timed {
			_, timed, err = scanner.find(min(tail.position, size), func(header record.Batch) bool { return header.MaxTimestamp() >= 0 })
		}
		return err
	})
	if errors.Is(err, ErrCorrupt) {
		return true, nil
	}
	return timed, err
}
