package commitlog

import (
	"log/slog"
	"math"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/compaction"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/record"
)

// Config configures a Manager. Zero sizes take the defaults named here.
type Config struct {
	Dirs []string // log.dirs; created if missing
	FS   vfs.FS   // nil: the operating system's

	// ClusterID is the cluster id that meta.properties must have. If it is "", Directories.BindCluster
	// checks the id later, and writes missing files: a broker locks and recovers its directories
	// before it connects to the ensemble.
	ClusterID string
	// BrokerID is broker.id. With cluster.NoBroker, the manager uses the id in meta.properties.
	BrokerID cluster.BrokerID

	Periods Periods

	RecoveryThreads int   // num.recovery.threads.per.data.dir; default: one per processor
	FlushBytes      int64 // appended bytes after which a log is flushed in the background; 64 MiB
	OpenFilesMax    int   // files kept open; see defaultOpenFilesMax

	// SyncAfter is how long records wait for their fsync, if the disk has time; 0.7 s.
	SyncAfter time.Duration

	// ScrubBytesPerSecond is how fast the background reads inactive segments to find damage
	// (understudy.log.scrub.bytes.per.second); 0: not at all.
	ScrubBytesPerSecond int64

	// Compact turns compaction on (log.cleaner.enable); SetCleaner configures it.
	Compact bool

	// Tiered reports whether a topic has remote.storage.enable at the start; nil: the broker has no tiered storage.
	Tiered func(topic string) bool
	// OnDirFailure is called once for each directory in which I/O fails. From then on, the logs in
	// the directory refuse all requests. It runs on the goroutine that got the error, possibly
	// under a log's lock, so it must not call this package.
	OnDirFailure func(dir string, err error)
	// OnRoom is called when a directory has room again after it had none for a new log. It must not block.
	OnRoom func(dir string)

	// Stepped makes the manager start no goroutines: its owner calls Manager.Background.
	Stepped bool
	// Bare leaves each new log without files until its first record, as if thousands were created.
	Bare bool

	Logger *slog.Logger     // nil: discard
	Now    func() time.Time // nil: time.Now; for retention and expiry
	// Clocks returns the earlier and the later of a result of Now and the cluster's time. Both are zero while that is
	// unknown. nil: Now is right.
	Clocks func(now time.Time) (earliest, latest time.Time)
}

// Periods are the times of a Manager's periodic work. All but InitialDelay must be set.
type Periods struct {
	RetentionCheck          time.Duration // log.retention.check.interval.ms
	Checkpoint              time.Duration // log.flush.offset.checkpoint.interval.ms, and of start offsets
	HighWatermark           time.Duration // replica.high.watermark.checkpoint.interval.ms
	ProducerExpiration      time.Duration // producer.id.expiration.ms
	ProducerExpirationCheck time.Duration // producer.id.expiration.check.interval.ms
	InitialDelay            time.Duration // log.initial.task.delay.ms: until the first retention check
}

// LogConfig is the configuration of one topic's logs, as effective values.
type LogConfig struct {
	SegmentBytes       int64 // segment.bytes
	SegmentMs          int64 // segment.ms
	SegmentJitterMs    int64 // segment.jitter.ms
	SegmentIndexBytes  int32 // segment.index.bytes
	IndexIntervalBytes int32 // index.interval.bytes

	Delete            bool // cleanup.policy contains delete
	Compact           bool // cleanup.policy contains compact
	Compaction        compaction.Policy
	RetentionMs       int64 // retention.ms; negative: unlimited
	RetentionBytes    int64 // retention.bytes; negative: unlimited
	FileDeleteDelayMs int64 // file.delete.delay.ms

	Tiered              bool  // remote.storage.enable, unless the log is compacted; the next two count only then
	LocalRetentionMs    int64 // local.retention.ms, with -2 resolved; negative: unlimited
	LocalRetentionBytes int64 // local.retention.bytes, likewise
	TierChosen          bool  // the topic sets remote.storage.enable, to either value

	MaxMessageBytes   int32 // max.message.bytes, of a whole batch
	MinInsyncReplicas int32 // min.insync.replicas; not used here, carried for replication and repair

	// Carried for replication, too: {leader,follower}.replication.throttled.replicas.
	ThrottledLeaders, ThrottledFollowers *quota.Replicas

	TimestampType     record.TimestampType // message.timestamp.type
	TimestampBeforeMs int64                // message.timestamp.before.max.ms
	TimestampAfterMs  int64                // message.timestamp.after.max.ms

	// Compression is compression.type; nil keeps the producer's.
	Compression      *record.Codec
	CompressionLevel int // 0: the codec's default

	// Downconversion lets clients from before Kafka 0.11 read the log
	// (message.downconversion.enable); carried for the broker.
	Downconversion bool

	FlushMessages int64 // flush.messages
	FlushMs       int64 // flush.ms

	UncleanLeaderElection bool // unclean.leader.election.enable; carried for the controller
}

// DefaultLogConfig returns Kafka's defaults.
func DefaultLogConfig() LogConfig {
	return LogConfig{
		SegmentBytes:        1 << 30,
		SegmentMs:           7 * 24 * 3600 * 1000,
		SegmentIndexBytes:   10 << 20,
		IndexIntervalBytes:  4096,
		Delete:              true,
		Compaction:          compaction.Policy{MinDirtyRatio: 0.5, MaxLagMs: math.MaxInt64, DeleteRetentionMs: 24 * 3600 * 1000},
		RetentionMs:         7 * 24 * 3600 * 1000,
		RetentionBytes:      -1,
		LocalRetentionMs:    7 * 24 * 3600 * 1000,
		LocalRetentionBytes: -1,
		FileDeleteDelayMs:   60_000,
		MaxMessageBytes:     1048588,
		MinInsyncReplicas:   1,
		TimestampType:       record.CreateTime,
		TimestampBeforeMs:   math.MaxInt64,
		TimestampAfterMs:    math.MaxInt64,
		Downconversion:      true,
		FlushMessages:       math.MaxInt64,
		FlushMs:             math.MaxInt64,
	}
}

const (
	defaultFlushBytes = 64 << 20
	defaultSyncAfter  = 700 * time.Millisecond // leaves the rest of a second for the fsync
)
