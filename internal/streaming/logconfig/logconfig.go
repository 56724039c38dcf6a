// Package logconfig turns the keys of a topic into the settings of its logs.
package logconfig

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/compaction"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/record"
)

// deleteDelayMaxMs is a hundred years. Longer times overflow a time.Duration.
const deleteDelayMaxMs = 100 * 365 * 24 * 3600 * 1000

// asTotalRetention is the default of local.retention.ms and local.retention.bytes.
const asTotalRetention = -2

// Of returns the settings that follow from a valid value for each key (config.TopicValues).
func Of(values map[string]string) commitlog.LogConfig {
	whole := func(name string) int64 {
		number, _ := strconv.ParseInt(values[name], 10, 64)
		return number
	}
	local := func(total string) int64 {
		if limit := whole("local." + total); limit != asTotalRetention {
			return limit
		}
		return whole(total)
	}
	is := func(name string) bool { return strings.EqualFold(values[name], "true") }
	policies := strings.Split(values["cleanup.policy"], ",")
	ratio, _ := strconv.ParseFloat(values["min.cleanable.dirty.ratio"], 64)
	c := commitlog.LogConfig{
		SegmentBytes:       whole("segment.bytes"),
		SegmentMs:          whole("segment.ms"),
		SegmentJitterMs:    whole("segment.jitter.ms"),
		SegmentIndexBytes:  int32(whole("segment.index.bytes")),
		IndexIntervalBytes: int32(whole("index.interval.bytes")),
		Delete:             slices.Contains(policies, "delete"),
		Compact:            slices.Contains(policies, "compact"),
		Compaction: compaction.Policy{
			MinDirtyRatio:     ratio,
			MinLagMs:          whole("min.compaction.lag.ms"),
			MaxLagMs:          whole("max.compaction.lag.ms"),
			DeleteRetentionMs: whole("delete.retention.ms"),
		},
		RetentionMs:           whole("retention.ms"),
		RetentionBytes:        whole("retention.bytes"),
		LocalRetentionMs:      local("retention.ms"),
		LocalRetentionBytes:   local("retention.bytes"),
		FileDeleteDelayMs:     min(whole("file.delete.delay.ms"), deleteDelayMaxMs),
		MaxMessageBytes:       int32(whole("max.message.bytes")),
		MinInsyncReplicas:     int32(whole("min.insync.replicas")),
		ThrottledLeaders:      quota.ParseReplicas(values["leader.replication.throttled.replicas"]),
		ThrottledFollowers:    quota.ParseReplicas(values["follower.replication.throttled.replicas"]),
		TimestampType:         record.CreateTime,
		TimestampBeforeMs:     whole("message.timestamp.before.max.ms"),
		TimestampAfterMs:      whole("message.timestamp.after.max.ms"),
		Downconversion:        is("message.downconversion.enable"),
		FlushMessages:         whole("flush.messages"),
		FlushMs:               whole("flush.ms"),
		UncleanLeaderElection: is("unclean.leader.election.enable"),
	}
	c.Tiered = is("remote.storage.enable") && !c.Compact // as UnifiedLog.isRemoteLogEnabled
	if values["message.timestamp.type"] == "LogAppendTime" {
		c.TimestampType = record.LogAppendTime
	}
	// The deprecated key limits each direction whose newer key has its default
	// (LogConfig.messageTimestampBeforeMaxMs and …AfterMaxMs).
	if difference := whole("message.timestamp.difference.max.ms"); difference != math.MaxInt64 {
		if whole("message.timestamp.before.max.ms") == math.MaxInt64 {
			c.TimestampBeforeMs = difference
		}
		if whole("message.timestamp.after.max.ms") == math.MaxInt64 {
			c.TimestampAfterMs = difference
		}
	}
	if name := values["compression.type"]; name != "producer" {
		codec := record.None
		if name != "uncompressed" {
			codec, _ = record.ParseCodec(name) // the key accepts known codecs only
		}
		c.Compression = &codec
		if level := int(whole("compression." + name + ".level")); level != -1 || name != "gzip" {
			c.CompressionLevel = level
		}
	}
	return c
}
