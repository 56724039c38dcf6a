package foreign

import (
	"path/filepath"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/tools/fleet"
)

// Servers log more than the tools, because their logs explain a failed test. The last line of a key counts.
const serverLogging = logging + `log4j.rootLogger=INFO,out
log4j.logger.kafka.server.KafkaConfig=WARN
log4j.logger.org.apache.zookeeper.ZooKeeper=WARN
`

// terminatedJVM is the exit status of a JVM that SIGTERM shut down.
const terminatedJVM = 143

// Apache returns Apache ZooKeeper 3.9 for the members of an ensemble and Apache Kafka 3.9 in ZooKeeper mode
// for brokers. The process of a node is the JVM itself, with a small heap; it is ready when
// it answers by its own protocol.
func Apache(t testing.TB) *fleet.Program {
	t.Helper()
	return ApacheFrom(jars(t, Kafka39), jars(t, ZooKeeper39), harness.WriteFile(t, t.TempDir(), "log4j.properties", serverLogging))
}

// ApacheFrom is Apache for programs that are not tests. It takes two folders of Jars, and the brokers' log4j.properties.
func ApacheFrom(kafka, zookeeper, logging string) *fleet.Program {
	common := []string{
		"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-Xms64m",
		"-Xverify:none", // tests start hundreds of JVMs, which would verify the same released classes
		"-Dlog4j.configuration=file:" + logging,
		"-Dlogback.configurationFile=" + filepath.Join(zookeeper, "logback.xml"),
	}
	return &fleet.Program{
		Name: "Apache", Await: fleet.AwaitServing, Terminated: terminatedJVM,
		Command: func(role, config string) []string {
			command := append([]string(nil), common...)
			if role == "coordinator" {
				return append(command, "-Xmx128m", "-Dzookeeper.admin.enableServer=false", "-Dzookeeper.jmx.log4j.disable=true",
					"-Dznode.container.checkIntervalMs=3600000", // never: it would change trees that are compared
					"-cp", filepath.Join(zookeeper, "libs", "*"), "org.apache.zookeeper.server.quorum.QuorumPeerMain", config)
			}
			return append(command, "-Xmx256m", "-cp", filepath.Join(kafka, "libs", "*"), "kafka.Kafka", config)
		},
	}
}
