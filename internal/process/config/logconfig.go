package config

import (
	"strconv"
	"strings"

	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/compaction"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/record"
)

// LogConfig builds the settings of a topic's logs from the broker's layers and the topic's own
// values. Like Kafka, it skips invalid values of the topic, which a znode can have if it was
// written by hand or by a newer Kafka. The error reports them, and the settings are usable anyway.
func LogConfig(broker BrokerLayers, topic map[string]string) (commitlog.LogConfig, error) {
	valid, err := usable(topic)
	values := Effective(broker, valid)
	whole := func(name string) int64 {
		number, _ := strconv.ParseInt(values[name], 10, 64)
		return number
	}
	is := func(name string) bool { return strings.EqualFold(values[name], "true") }
	policies := list(values["cleanup.policy"])
	ratio, _ := strconv.ParseFloat(javaDouble(values["min.cleanable.dirty.ratio"]), 64)
	c := commitlog.LogConfig{
		SegmentBytes:       whole("segment.bytes"),
		SegmentMs:          whole("segment.ms"),
		SegmentJitterMs:    whole("segment.jitter.ms"),
		SegmentIndexBytes:  int32(whole("segment.index.bytes")),
		IndexIntervalBytes: int32(whole("index.interval.bytes")),
		Delete:             contains(policies, "delete"),
		Compact:            contains(policies, "compact"),
		Compaction: compaction.Policy{
			MinDirtyRatio:     ratio,
			MinLagMs:          whole("min.compaction.lag.ms"),
			MaxLagMs:          whole("max.compaction.lag.ms"),
			DeleteRetentionMs: whole("delete.retention.ms"),
		},
		RetentionMs:           whole("retention.ms"),
		RetentionBytes:        whole("retention.bytes"),
		FileDeleteDelayMs:     min(whole("file.delete.delay.ms"), forever.Milliseconds()),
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
	if values["message.timestamp.type"] == "LogAppendTime" {
		c.TimestampType = record.LogAppendTime
	}
	// The deprecated key limits each direction whose newer key has its default
	// (LogConfig.messageTimestampBeforeMaxMs and …AfterMaxMs).
	if difference := whole("message.timestamp.difference.max.ms"); values["message.timestamp.difference.max.ms"] != longMax {
		if values["message.timestamp.before.max.ms"] == longMax {
			c.TimestampBeforeMs = difference
		}
		if values["message.timestamp.after.max.ms"] == longMax {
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
	return c, err
}

// usable returns the valid values of a topic, and an error that reports the others.
func usable(topic map[string]string) (map[string]string, error) {
	err := ValidateTopic(topic)
	if err == nil {
		return topic, nil
	}
	valid := make(map[string]string, len(topic))
	for name, value := range topic {
		if ValidateTopic(map[string]string{name: value}) == nil {
			valid[name] = value
		}
	}
	return valid, err
}
