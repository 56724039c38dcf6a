package config

import (
	"slices"
	"strings"
	"time"
)

const (
	cruiseControlClass  = "com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter"
	cruiseControlPrefix = "cruise.control.metrics."
)

// CruiseControl says where and how often a broker writes the metrics for Cruise Control.
type CruiseControl struct {
	Topic    string
	Interval time.Duration
	// These are for the creation of the topic. Without Partitions it gets the broker's defaults.
	Partitions  int32
	Factor      int16
	TopicConfig map[string]string
}

// cruiseControlKeys are those of the reporter that have an effect here, without their prefix.
var cruiseControlKeys = index([]key{
	{name: "reporter.metrics.reporting.interval.ms", typ: Long, fallback: "60000", check: atLeast(1)},
	{name: "topic", typ: String, fallback: "__CruiseControlMetrics"},
	{name: "topic.auto.create", typ: Bool, fallback: "false"},
	{name: "topic.min.insync.replicas", typ: Short, fallback: "-1"},
	{name: "topic.num.partitions", typ: Int, fallback: "-1"},
	{name: "topic.replication.factor", typ: Short, fallback: "-1"},
	{name: "topic.retention.ms", typ: Long, fallback: "18000000"},
})

// cruiseControlKey takes a key of the reporter. It returns false for other keys.
func (s *settings) cruiseControlKey(name, value string) bool {
	rest, found := strings.CutPrefix(name, cruiseControlPrefix)
	if !found {
		return false
	}
	if k := cruiseControlKeys.byName[rest]; k != nil {
		own := *k
		own.name = name
		s.take(&own, value, "Cruise Control")
		return true
	}
	s.values[name] = value // kept for DescribeConfigs
	s.warn(name, "", "no effect here: the broker writes Cruise Control's metrics as it talks to other brokers")
	return true
}

// reporters reads metric.reporters.
func (s *settings) reporters(b *Broker) {
	classes := s.list("metric.reporters")
	if others := slices.DeleteFunc(slices.Clone(classes), func(class string) bool { return class == cruiseControlClass }); len(others) > 0 {
		s.warn("metric.reporters", strings.Join(others, ","),
			"known to Kafka, no effect here: it names Java metrics reporters, of which only that of Cruise Control is built in")
	}
	if !slices.Contains(classes, cruiseControlClass) {
		return
	}
	own := &settings{table: cruiseControlKeys, values: map[string]string{}}
	for name := range cruiseControlKeys.byName {
		if value, given := s.values[cruiseControlPrefix+name]; given {
			own.values[name] = value
		}
	}
	c := &CruiseControl{Topic: own.str("topic"), Interval: own.ms("reporter.metrics.reporting.interval.ms")}
	if own.bool("topic.auto.create") && own.int("topic.replication.factor") > 0 {
		c.Partitions, c.Factor = own.int32("topic.num.partitions"), own.int16("topic.replication.factor")
		c.TopicConfig = map[string]string{"cleanup.policy": "delete", "retention.ms": own.str("topic.retention.ms")}
		if own.int("topic.min.insync.replicas") > 0 {
			c.TopicConfig["min.insync.replicas"] = own.str("topic.min.insync.replicas")
		}
	}
	b.CruiseControl = c
}
