package admin

import (
	"slices"
	"strconv"
)

const (
	losesValues     = "the brokers may delete the older records of each key sooner."
	losesTombstones = "the brokers may delete tombstones sooner, so that a slow reader misses deletions."
)

// compactionKeys are the settings that decide when compaction removes a record. Those of segments are among them,
// because the cleaner leaves the active segment alone.
var compactionKeys = []struct {
	topic, broker string
	rising        bool // a higher value removes records sooner; otherwise a lower one
	loss          string
}{
	{"min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", false, losesValues},
	{"max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms", false, losesValues},
	{"min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", false, losesValues},
	{"delete.retention.ms", "log.cleaner.delete.retention.ms", false, losesTombstones},
	{"segment.ms", "log.roll.ms", false, losesValues},
	{"segment.jitter.ms", "log.roll.jitter.ms", true, losesValues},
	{"segment.bytes", "log.segment.bytes", false, losesValues},
	{"segment.index.bytes", "log.index.size.max.bytes", false, losesValues},
}

// soonerCompaction describes the changes that let compaction remove records sooner. A value that is not known may do so.
func soonerCompaction(of Resource, view *SettingsPreview) (losses []string) {
	for _, setting := range compactionKeys {
		key := setting.topic
		if of.Kind == "broker" {
			key = setting.broker
		}
		before, err1 := strconv.ParseFloat(view.Before[key], 64)
		after, err2 := strconv.ParseFloat(view.After[key], 64)
		mayLoseMore := err1 != nil || err2 != nil || after != before && after > before == setting.rising
		if view.Before[key] != view.After[key] && mayLoseMore {
			losses = append(losses, "With this "+key+" and compaction, "+setting.loss)
		}
	}
	return losses
}

// brokerKeyOf returns the setting of brokers from which a topic inherits one that removes records. For others, it returns "".
func brokerKeyOf(key string) string {
	for _, setting := range compactionKeys {
		if setting.topic == key {
			return setting.broker
		}
	}
	if slices.Contains(retentionKeys, key) {
		return "log." + key
	}
	return ""
}
