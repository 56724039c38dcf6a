package commitlog

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"understudy/internal/streaming/cluster"
)

// File and directory names, as Kafka has them (LocalLog, LogFileUtils).
const (
	logSuffix       = ".log"
	indexSuffix     = ".index"
	timeIndexSuffix = ".timeindex"
	txnIndexSuffix  = ".txnindex"
	snapshotSuffix  = ".snapshot"
	deletedSuffix   = ".deleted"
	droppedSuffix   = ".dropped" + deletedSuffix // see drop
	damagedSuffix   = ".damaged"
	cleanedSuffix   = ".cleaned"
	swapSuffix      = ".swap"

	deleteDirSuffix = "-delete"
	futureDirSuffix = "-future"
	strayDirSuffix  = "-stray"

	epochCheckpointName     = "leader-epoch-checkpoint"
	epochHistoryName        = "leader-epoch-history" // ours: see epochHistory
	epochBeginName          = "leader-epoch-begin"   // ours: see EpochBegin
	offsetGapsName          = "offset-gaps"          // ours: see peculiarity
	lowerEpochsName         = "leader-epochs-decrease"
	moveSourceName          = "move-source" // ours: see future.takeOver
	moveTargetName          = "move-target"
	partitionMetadataName   = "partition.metadata"
	lockName                = ".lock"
	metaPropertiesName      = "meta.properties"
	cleanShutdownName       = ".kafka_cleanshutdown"
	recoveryPointName       = "recovery-point-offset-checkpoint"
	logStartName            = "log-start-offset-checkpoint"
	highWatermarkName       = "replication-offset-checkpoint"
	cleanedName             = "cleaner-offset-checkpoint"
	remoteIndexCacheDirName = "remote-log-index-cache"
	clusterMetadataDirName  = "__cluster_metadata-0"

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

// dirKind is the purpose of a directory inside a log directory.
type dirKind int8

const (
	dirForeign   dirKind = iota // Kafka does not create such directories
	dirPartition                // a partition's log
	dirDelete                   // scheduled for deletion
	dirFuture                   // the copy that a move makes
	dirOther                    // Kafka's, but not for us: stray logs, KRaft's metadata
)

var markedDir = regexp.MustCompile(`^(\S+)-(\S+)\.(\S+)(-delete|-future|-stray)$`)

// parseDirName returns the purpose of a directory. For a partition's log and its future, it also
// returns the partition.
func parseDirName(name string) (cluster.TopicPartition, dirKind) {
	if name == remoteIndexCacheDirName || name == clusterMetadataDirName {
		return cluster.TopicPartition{}, dirOther
	}
	if marked := markedDir.FindStringSubmatch(name); marked != nil {
		if marked[4] == deleteDirSuffix {
			return cluster.TopicPartition{}, dirDelete
		}
		if tp, kind := parseDirName(marked[1] + "-" + marked[2]); marked[4] == futureDirSuffix && kind == dirPartition {
			return tp, dirFuture
		}
		return cluster.TopicPartition{}, dirOther
	}
	dash := strings.LastIndexByte(name, '-')
	if dash <= 0 {
		return cluster.TopicPartition{}, dirForeign
	}
	partition, err := strconv.ParseUint(name[dash+1:], 10, 31)
	if err != nil || !legalTopic(name[:dash]) {
		return cluster.TopicPartition{}, dirForeign
	}
	return cluster.TopicPartition{Topic: name[:dash], Partition: int32(partition)}, dirPartition
}

const topicNameLengthMax = 249

// topicPattern has no {1,249}: compiling that takes 1 ms of each start of the program, also of its
// command-line tools.
var topicPattern = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

func legalTopic(name string) bool {
	return len(name) <= topicNameLengthMax && topicPattern.MatchString(name) && name != "." && name != ".."
}

const dirNameLengthMax = 255

// markedLength is how much longer than a partition's name that of its future is.
const markedLength = len(".") + 32 + len(futureDirSuffix)

// markedDirName returns a new name for a directory that is to be deleted, a future or a stray. Long
// topic names are shortened so that the file system accepts the result.
func markedDirName(tp cluster.TopicPartition, mark string) string {
	var unique [16]byte
	_, _ = rand.Read(unique[:]) // never fails
	suffix := fmt.Sprintf("-%d.%s%s", tp.Partition, hex.EncodeToString(unique[:]), mark)
	topic := tp.Topic
	if excess := len(topic) + len(suffix) - dirNameLengthMax; excess > 0 {
		topic = topic[:len(topic)-excess]
	}
	return topic + suffix
}
