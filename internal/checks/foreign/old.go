package foreign

import (
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/tools/fleet"
)

// KafkaRelease returns the broker of a release of Apache Kafka since 1.0, with its clients and its ZooKeeper.
func KafkaRelease(version string) Set {
	scala := "2.13"
	if version < "2.4" {
		scala = "2.12"
	}
	return Set{"kafka-server-" + version, []string{"org.apache.kafka:kafka_" + scala + ":" + version, "org.slf4j:slf4j-reload4j:1.7.36"}}
}

// ApacheRelease is Apache with the servers of KafkaRelease.
func ApacheRelease(t testing.TB, version string) *fleet.Program {
	t.Helper()
	dir := jars(t, KafkaRelease(version))
	return ApacheFrom(dir, dir, harness.WriteFile(t, t.TempDir(), "log4j.properties", serverLogging))
}
