package tiering

import (
	"time"

	"understudy/internal/streaming/tiering/archive"
)

// Config has a broker's settings for tiered storage. A config.Tiering can be assigned to it.
type Config struct {
	Enabled     bool // remote.log.storage.system.enable
	Archive     archive.Config
	Interval    time.Duration // remote.log.manager.task.interval.ms
	FetchWait   time.Duration // remote.fetch.max.wait.ms
	DeleteDelay time.Duration // understudy.remote.delete.delay.ms

	CopyRate, FetchRate int64 // bytes per second; 0: no limit
	Memory              int64 // understudy.remote.read.memory.bytes

	// These are for the creation of __remote_log_metadata.
	MetadataPartitions, MetadataReplicas int
	MetadataRetention                    int64 // milliseconds; negative: unlimited
}
