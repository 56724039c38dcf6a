package commitlog

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/streaming/cluster"
)

// The names in a partition's folder, as Kafka has them (LocalLog, LogFileUtils).
const (
	logSuffix       = ".log"
	indexSuffix     = ".index"
	timeIndexSuffix = ".timeindex"
	txnIndexSuffix  = ".txnindex"
	snapshotSuffix  = ".snapshot"
	deletedSuffix   = ".deleted"
	droppedSuffix   = ".dropped" + deletedSuffix // see drop
	cleanedSuffix   = ".cleaned"
	swapSuffix      = ".swap"

	epochCheckpointName   = "leader-epoch-checkpoint"
	epochHistoryName      = "leader-epoch-history" // ours: see epochHistory
	epochBeginName        = "leader-epoch-begin"   // ours: see EpochBegin
	offsetGapsName        = "offset-gaps"          // ours: see markerFile
	lowerEpochsName       = "leader-epochs-decrease"
	joiningName           = "replica-joining"              // ours: see joining.go
	remoteRecordsName     = "remote-records"               // ours: see twostarts.go
	segmentListName       = "segment-list" + deletedSuffix // ours: see segmentList
	moveSourceName        = "move-source"                  // ours: see future.takeOver
	moveTargetName        = "move-target"
	partitionMetadataName = "partition.metadata"
	stagedMetadataName    = partitionMetadataName + ".tmp"

	offsetDigits = 20
)

// segmentSuffixes are the suffixes of a segment's files.
var segmentSuffixes = []string{logSuffix, indexSuffix, timeIndexSuffix, txnIndexSuffix}

// offsetName returns the name of a file that is named by an offset: 20 digits and a suffix.
func offsetName(offset cluster.Offset, suffix string) string {
	return fmt.Sprintf("%0*d%s", offsetDigits, int64(offset), suffix)
}

// parseOffsetName reads a name that offsetName made.
func parseOffsetName(name, suffix string) (cluster.Offset, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok || len(digits) != offsetDigits {
		return 0, false
	}
	offset, err := strconv.ParseUint(digits, 10, 63)
	return cluster.Offset(offset), err == nil
}

// leadingOffset returns the offset in the name of any file of a segment.
func leadingOffset(name string) (cluster.Offset, bool) {
	digits, _, _ := strings.Cut(name, ".")
	return parseOffsetName(digits, "")
}

// isBrokers reports whether a broker of either kind gives this name to an entry of a partition's folder.
func isBrokers(name string) bool {
	if name == unfinishedCopy {
		return true
	}
	for _, addition := range []string{".tmp", droppedSuffix, deletedSuffix, swapSuffix, cleanedSuffix} {
		name = strings.TrimSuffix(name, addition)
	}
	if _, ok := leadingOffset(name); ok {
		return name[offsetDigits:] == snapshotSuffix || slices.Contains(segmentSuffixes, name[offsetDigits:])
	}
	return ownName.MatchString(name) || slices.Contains([]string{
		epochCheckpointName, epochHistoryName, epochBeginName, offsetGapsName, lowerEpochsName, joiningName, remoteRecordsName,
		strings.TrimSuffix(segmentListName, deletedSuffix), moveSourceName, moveTargetName, partitionMetadataName, spareSnapshotName,
	}, name)
}

// ownName matches truncationFormat, lossFormat and lostBeginningFormat.
var ownName = regexp.MustCompile(`^(truncated|given-up|lost-beginning)(--?\d+){2,4}(-unproven)?$`)

// partition.metadata has no newline at its end.
func encodePartitionMetadata(id cluster.TopicID) []byte {
	return fmt.Appendf(nil, "version: 0\ntopic_id: %s", id)
}

func decodePartitionMetadata(data []byte) (cluster.TopicID, error) {
	values := make(map[string]string)
	for line := range strings.SplitSeq(string(data), "\n") {
		if key, value, ok := strings.Cut(line, ":"); ok {
			values[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	if version := values["version"]; version != "0" {
		return cluster.TopicID{}, fmt.Errorf("version is %.40q, not 0", version)
	}
	return cluster.ParseTopicID(values["topic_id"])
}
