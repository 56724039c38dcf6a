package datadir

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// retentionKeys are the settings whose defaults can delete more than another value. spares reports whether a value is one.
var retentionKeys = []struct {
	key    string
	spares func(value string) bool
}{
	{"log.retention.ms", longerThan(7 * 24 * 3600_000)},
	{"log.retention.minutes", longerThan(7 * 24 * 60)},
	{"log.retention.hours", longerThan(7 * 24)},
	{"log.retention.check.interval.ms", longerThan(300_000)},
	{"log.initial.task.delay.ms", longerThan(30_000)},
	{"log.cleanup.policy", func(value string) bool { return !strings.Contains(value, "delete") }},
	{"log.cleaner.enable", func(value string) bool { return strings.EqualFold(value, "false") }},
	{"log.cleaner.threads", func(value string) bool { return value == "0" }},
	{"log.cleaner.min.compaction.lag.ms", longerThan(0)},
	{"log.cleaner.delete.retention.ms", longerThan(24 * 3600_000)},
	{"offsets.retention.minutes", longerThan(7 * 24 * 60)},
}

// retentionTimes are one setting in three units.
var retentionTimes = []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"}

// longerThan takes a negative time for no limit.
func longerThan(fallback int64) func(string) bool {
	return func(value string) bool {
		number, err := strconv.ParseInt(value, 10, 64)
		return err == nil && (number < 0 || number > fallback)
	}
}

// retentionOf returns the properties that the data directory remembers with their values.
func retentionOf(properties map[string]string) map[string]string {
	values := map[string]string{}
	for _, setting := range retentionKeys {
		if value, given := properties[setting.key]; given {
			values[setting.key] = strings.TrimSpace(value)
		}
	}
	return values
}

// KeepRetention adds the properties of the last start without which this one would delete records.
func (s *Start) KeepRetention() {
	last := storedFlags(s.Data)
	given, all := s.Properties, map[string]string{}
	inOtherUnit := slices.ContainsFunc(retentionTimes, func(key string) bool {
		return given[key] != "" && !slices.Contains(last.Properties, key)
	})
	for _, setting := range retentionKeys {
		key, isTime := setting.key, slices.Contains(retentionTimes, setting.key)
		value, known := last.Retention[key]
		if !known && isTime && slices.Contains(last.Properties, key) { // earlier versions have stored only the key
			value, known = "-1", true
		}
		if _, again := given[key]; known && !again && setting.spares(value) && !(isTime && inOtherUnit) {
			all[key] = value
			s.warn(key, "an earlier start of this data directory has set it, and the default would delete records: "+
				"it is %s until you give another value", value)
		}
	}
	maps.Copy(all, given)
	s.Properties = all
}
