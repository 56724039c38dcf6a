package logdir

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/topics"
)

// The names in a log directory, as Kafka has them (LogManager, LocalLog).
const (
	deleteSuffix = "-delete"
	FutureSuffix = "-future"
	StraySuffix  = "-stray"

	lockName                = ".lock"
	metaPropertiesName      = "meta.properties"
	cleanShutdownName       = ".kafka_cleanshutdown"
	recoveryPointName       = "recovery-point-offset-checkpoint"
	logStartName            = "log-start-offset-checkpoint"
	highWatermarkName       = "replication-offset-checkpoint"
	cleanedName             = "cleaner-offset-checkpoint"
	remoteIndexCacheDirName = "remote-log-index-cache"
	clusterMetadataDirName  = "__cluster_metadata-0"
	damagedSuffix           = ".damaged" // ours
)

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
		if marked[4] == deleteSuffix {
			return cluster.TopicPartition{}, dirDelete
		}
		if tp, kind := parseDirName(marked[1] + "-" + marked[2]); marked[4] == FutureSuffix && kind == dirPartition {
			return tp, dirFuture
		}
		return cluster.TopicPartition{}, dirOther
	}
	dash := strings.LastIndexByte(name, '-')
	if dash <= 0 {
		return cluster.TopicPartition{}, dirForeign
	}
	partition, err := strconv.ParseUint(name[dash+1:], 10, 31)
	if err != nil || topics.ValidateName(name[:dash]) != nil {
		return cluster.TopicPartition{}, dirForeign
	}
	return cluster.TopicPartition{Topic: name[:dash], Partition: int32(partition)}, dirPartition
}

// isNeeded reports whether a start without this entry of a log directory could lack records, or serve deleted ones.
func isNeeded(name string) bool {
	_, isPartition := ParsePartition(name)
	return isPartition || name == metaPropertiesName || name == logStartName || name == highWatermarkName
}

// ParsePartition returns the partition whose log is in a folder of this name.
func ParsePartition(name string) (tp cluster.TopicPartition, ok bool) {
	tp, kind := parseDirName(name)
	return tp, kind == dirPartition
}

// ParseStray returns the partition in the name of a folder that ends with StraySuffix.
func ParseStray(name string) (tp cluster.TopicPartition, ok bool) {
	if !strings.HasSuffix(name, StraySuffix) {
		return tp, false
	}
	tp, kind := parseDirName(name[:max(strings.LastIndexByte(name, '.'), 0)])
	return tp, kind == dirPartition
}

const dirNameLengthMax = 255

// FitsFuture reports whether the name of a partition's future has room for the whole name of the topic.
func FitsFuture(tp cluster.TopicPartition) bool {
	return len(tp.String())+len(".")+32+len(FutureSuffix) <= dirNameLengthMax
}

// UniqueName returns a new name for a directory that is to be deleted, a future or a stray. Long
// topic names are shortened so that the file system accepts the result.
func UniqueName(tp cluster.TopicPartition, mark string) string {
	var unique [16]byte
	_, _ = rand.Read(unique[:]) // never fails
	suffix := fmt.Sprintf("-%d.%s%s", tp.Partition, hex.EncodeToString(unique[:]), mark)
	topic := tp.Topic
	if excess := len(topic) + len(suffix) - dirNameLengthMax; excess > 0 {
		topic = topic[:len(topic)-excess]
	}
	return topic + suffix
}
