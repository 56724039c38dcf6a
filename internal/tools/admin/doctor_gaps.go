package admin

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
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

const lostFilesRemedy = "If other brokers have the partition, stop this broker, move the partition's folder away, and start it: " +
	"it copies the records from the others. Otherwise restore the files from a backup."

// checkOutlines finds records whose files are gone or empty. flushed has the recovery points from before the logs were read.
func checkOutlines(dir string, logs map[string]*logOutline, flushed map[string]int64) Findings {
	var found Findings
	cleaned := readCheckpoint(dir, "cleaner-offset-checkpoint")
	for _, folder := range slices.Sorted(maps.Keys(logs)) {
		for _, hole := range logs[folder].holes {
			if !logs[folder].sparse && !logs[folder].unsure && hole[1] > cleaned[folder] {
				found.add(Critical, fmt.Sprintf("%s lacks the offsets %d to %d. Unless the topic is or was compacted, "+
					"a segment is missing or was cut.", folder, hole[0], hole[1]-1), lostFilesRemedy)
			}
		}
	}
	// The checkpoint of a broker that runs can be older than a truncation or a deletion.
	severity, unless := Note, " A broker that runs may just have truncated or deleted it."
	if _, err := os.Stat(filepath.Join(dir, ".kafka_cleanshutdown")); err == nil {
		severity, unless = Critical, ""
	}
	for _, folder := range slices.Sorted(maps.Keys(flushed)) {
		if log := cmp.Or(logs[folder], &logOutline{}); !log.unsure && log.next < flushed[folder] {
			found.add(severity, fmt.Sprintf("%s ends at offset %d, but the broker had flushed it up to %d.%s",
				folder, log.next, flushed[folder], unless), lostFilesRemedy)
		}
	}
	return found.limited()
}
