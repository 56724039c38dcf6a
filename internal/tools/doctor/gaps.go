package doctor

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/tools/admin"
)

// logOutline is which offsets the segments of one partition have.
type logOutline struct {
	next   int64      // the offset after the last batch
	holes  [][2]int64 // offsets that are missing between segments, with an exclusive end
	sparse bool       // offsets are missing within segments, so it was compacted
	unsure bool       // a segment could not be read to its end
}

// add takes the next segment.
func (l *logOutline) add(segment segmentOutline, first bool) {
	if !first && segment.base > l.next {
		l.holes = append(l.holes, [2]int64{l.next, segment.base})
	}
	l.next, l.sparse = segment.next, l.sparse || segment.sparse
}

// segmentOutline is what checkSegment has read.
type segmentOutline struct {
	size       int64
	base, next int64
	sparse     bool
}

// readCheckpoint returns the offsets of a checkpoint file, by the folder of the partition. A missing file has none.
func readCheckpoint(dir, name string) map[string]int64 {
	data, _ := os.ReadFile(filepath.Join(dir, name))
	offsets := map[string]int64{}
	for line := range strings.Lines(string(data)) {
		if fields := strings.Fields(line); len(fields) == 3 {
			offsets[filepath.Join(dir, fields[0]+"-"+fields[1])], _ = strconv.ParseInt(fields[2], 10, 64)
		}
	}
	return offsets
}

// indexes reports whether the time index of the segment that had a hole's first offset ends within the hole.
// Compaction replaces a segment together with its indexes.
func indexes(folder string, hole [2]int64) bool {
	const entrySize = 12 // a timestamp, and the offset after the segment's base
	paths, _ := filepath.Glob(filepath.Join(escapeGlob(folder), "*.timeindex"))
	for _, path := range slices.Backward(paths) {
		base, err := strconv.ParseInt(strings.TrimSuffix(filepath.Base(path), ".timeindex"), 10, 64)
		if err != nil || base > hole[0] {
			continue
		}
		data, _ := os.ReadFile(path) // a missing index proves nothing
		if len(data) < entrySize || len(data)%entrySize != 0 {
			return false
		}
		last := base + int64(binary.BigEndian.Uint32(data[len(data)-4:]))
		return hole[0] <= last && last < hole[1]
	}
	return false
}

const lostFilesRemedy = "If other brokers have the partition, stop this broker, move the partition's folder away, and start it: " +
	"it copies the records from the others. Otherwise restore the files from a backup."

// gapRemedy says how the wait at a hole between segments ends.
const gapRemedy = "If no replica has a segment from the middle of a log, consumers skip its records. Start the brokers of all " +
	"replicas: the leader may wait for their answers."

// hasFiles reports whether a folder has files that match one of the patterns.
func hasFiles(folder string, patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		paths, _ := filepath.Glob(filepath.Join(escapeGlob(folder), pattern))
		return len(paths) > 0
	})
}

// findTiering returns a test for the folders that Apache's broker may have tiered. Unlike ours, it does not mark them. But its
// checkpoint has the start of each tiered log, and that of another only if it is within a segment, and so never 0.
func findTiering(dir string, starts map[string]int64, clean bool) func(folder string) bool {
	apache := hasFiles(dir, "remote-log-index-cache") // only in the first log directory
	used := apache || hasFiles(dir, admin.RemoteMetadataTopic+"-*") || slices.Contains(slices.Collect(maps.Values(starts)), 0)
	return func(folder string) bool {
		_, listed := starts[folder]
		return used && listed || apache && !clean // the checkpoint can be older than the topic
	}
}

// checkOutlines finds records whose files are gone or empty. flushed has the recovery points from before the logs were
// read, and ran is whether a broker used the directory then.
func checkOutlines(dir string, logs map[string]*logOutline, flushed map[string]int64, ran bool, denied unreadable) Findings {
	var found Findings
	const cleanedName, startsName = "cleaner-offset-checkpoint", "log-start-offset-checkpoint"
	if denied.within(filepath.Join(dir, cleanedName)) || denied.within(filepath.Join(dir, startsName)) {
		return nil // they tell which offsets are missing with good reason
	}
	cleaned, starts := readCheckpoint(dir, cleanedName), readCheckpoint(dir, startsName)
	clean := hasFiles(dir, ".kafka_cleanshutdown")
	tiering := findTiering(dir, starts, clean)
	nextStartOf := previewStarts(dir)
	var remote []string
	var planned Findings // never left out
	for _, folder := range slices.Sorted(maps.Keys(logs)) {
		if denied.within(folder) {
			continue
		}
		log, before := logs[folder], len(found)
		start := nextStartOf(folder)
		switch lost, isLost := start.folder.LostBeginning(); {
		case !isLost:
		case tiering(folder):
			remote = append(remote, filepath.Base(folder))
		default:
			found.add(Critical, fmt.Sprintf("%s lacks the offsets %d to %d: its first segments are missing.", folder, lost.First, lost.Next-1),
				"If other brokers have the partition, move this folder away before you start the broker: it copies the records "+
					"from them. Otherwise they may delete their copies when it leads.")
		}
		for _, hole := range log.holes {
			lacks := fmt.Sprintf("%s lacks the offsets %d to %d", folder, hole[0], hole[1]-1)
			switch {
			case log.unsure, hole[1] <= starts[folder]:
			case indexes(folder, hole):
				found.add(Critical, lacks+", which its indexes have: a segment is missing or was cut.", lostFilesRemedy+" "+gapRemedy)
			case log.sparse, hole[1] <= cleaned[folder]:
			case clean || !hasFiles(folder, "offset-gaps", "0*.deleted", "*.swap"): // a cleaner can be ahead of its checkpoint
				found.add(Warning, lacks+". Unless the topic is or was compacted, a segment is missing.", lostFilesRemedy+" "+gapRemedy)
			}
		}
		missing := start.missingListed()
		if len(missing) > 0 && ran { // a running broker may have added a segment since its folder was listed
			still := nextStartOf(folder).missingListed()
			missing = slices.DeleteFunc(missing, func(name string) bool { return !slices.Contains(still, name) })
		}
		if len(missing) > 0 && len(found) == before {
			found.add(Critical, fmt.Sprintf("%s lacks segments that its list names: %s.", folder, admin.Some(missing)),
				"Start the broker, or restart it: it copies them from other replicas, or reads them from tiered storage. "+gapRemedy)
		}
		if !ran && len(found) == before && !log.unsure {
			found = append(found, start.checkHoles()...)
		}
		if !ran { // a running broker changes its files between two reads
			planned = append(planned, start.checkPlan()...)
		}
	}
	for _, folder := range slices.Sorted(maps.Keys(flushed)) {
		log := cmp.Or(logs[folder], &logOutline{})
		if log.unsure || log.next >= flushed[folder] || denied.within(folder) {
			continue
		}
		if _, err := os.Stat(folder); errors.Is(err, fs.ErrNotExist) {
			found = append(found, checkAbsentFolder(folder, flushed[folder], clean, ran)...)
			continue
		}
		severity, unless := Critical, ""
		if ran && !clean { // the checkpoint can be older than a truncation
			severity, unless = Note, " The broker runs, and may just have truncated or deleted it."
		}
		found.add(severity, fmt.Sprintf("%s ends at offset %d, but the broker had flushed it up to %d.%s",
			folder, log.next, flushed[folder], unless), lostFilesRemedy)
	}
	if len(remote) > 0 {
		found.add(Note, "The first records of these partitions seem to be in tiered storage, and are not checked: "+admin.Some(remote)+".",
			"Nothing to do if their topics have remote.storage.enable=true. Otherwise their first segments are missing. "+lostFilesRemedy)
	}
	return append(found.limited(), planned...)
}

// checkAbsentFolder describes a folder that only the checkpoint has. The broker's other log directories are unknown here.
func checkAbsentFolder(folder string, flushed int64, clean, ran bool) (found Findings) {
	severity, deleted := Warning, ""
	switch { // the checkpoint can be older than a deletion
	case clean:
	case ran:
		severity, deleted = Note, " The broker runs, and may just have moved or deleted it."
	case hasFiles(filepath.Dir(folder), filepath.Base(folder)+".*-delete"):
		return nil
	default:
		deleted = " The broker may have moved or deleted it just before it ended."
	}
	found.add(severity, fmt.Sprintf("%s is not in this log directory, where the broker had flushed it up to %d.%s", folder, flushed, deleted),
		"Nothing to do if the folder is in another directory of log.dirs: run doctor on that one. If it is lost, the broker copies "+
			"the records from other replicas. Without any, it needs a backup.")
	return found
}
