package containers

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
)

// testRust takes the steps of the crate testcontainers-modules 0.16, whose own build takes minutes.
func testRust(t *testing.T, e *engine) {
	common := []string{
		"KAFKA_BROKER_ID=1", "KAFKA_INTER_BROKER_LISTENER_NAME=BROKER", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"CLUSTER_ID=5L6g3nShT-eMCtK--X86sw",
	}
	t.Run("cp-kafka", func(t *testing.T) {
		c := e.launch(t, "9093", append(common, "KAFKA_ZOOKEEPER_CONNECT=localhost:2181",
			"KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092",
			"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://localhost:9092",
		), "/bin/bash", "-c", `
			printf '%s\n' clientPort=2181 dataDir=/var/lib/zookeeper/data dataLogDir=/var/lib/zookeeper/log >zookeeper.properties
			zookeeper-server-start zookeeper.properties &
			. /etc/confluent/docker/bash-config && /etc/confluent/docker/configure && /etc/confluent/docker/launch`)
		c.await("Creating new log file")
		c.run("podman", "exec", c.id, "kafka-configs", "--alter", "--bootstrap-server", "0.0.0.0:9092", "--entity-type", "brokers",
			"--entity-name", "1", "--add-config", "advertised.listeners=[PLAINTEXT://"+c.address+",BROKER://localhost:9092]")
		c.await("Checking need to trigger auto leader balancing")
		c.writeAndRead()
	})
	t.Run("kafka-native", func(t *testing.T) {
		const script = "/opt/kafka/testcontainers_start.sh"
		c := e.launch(t, "9092", append(common, "KAFKA_PROCESS_ROLES=broker,controller",
			"KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094",
			"KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093,CONTROLLER://0.0.0.0:9094",
		), "bash", "-c", `until [ -s $0 ]; do sleep 0.1; done; chmod 755 $0 && $0`, script)
		c.run("podman", "exec", c.id, "sh", "-c", `printf %s "$1" >$0`, script, "#!/usr/bin/env bash\n"+
			"export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://"+c.address+",BROKER://localhost:9093\n/etc/kafka/docker/run\n")
		c.await("Kafka Server started")
		c.writeAndRead()
	})
	t.Run("zookeeper", func(t *testing.T) {
		c := e.launch(t, "2181", []string{"ALLOW_ANONYMOUS_LOGIN=yes"})
		for _, text := range []string{"Started AdminServer", "PrepRequestProcessor (sid:0) started", "ZooKeeper audit is"} {
			c.await(text)
		}
		c.run("podman", "exec", c.id, "zkServer.sh", "status")
	})
}

// launched is a running container.
type launched struct {
	t       *testing.T
	e       *engine
	id      string
	address string // at which its port is published
}

func (e *engine) launch(t *testing.T, port string, variables []string, command ...string) *launched {
	c := &launched{t: t, e: e}
	options := []string{"run", "--detach", "--publish", "127.0.0.1::" + port}
	for _, variable := range variables {
		options = append(options, "--env", variable)
	}
	c.id = strings.TrimSpace(c.run("podman", slices.Concat(options, []string{image}, command)...))
	c.address = strings.TrimSpace(c.run("podman", "port", c.id, port))
	return c
}

// run returns only the stdout of a program.
func (c *launched) run(program string, arguments ...string) string {
	c.t.Helper()
	return harness.Output(c.t, c.e.inside(c.t, exec.CommandContext(harness.Limited(c.t), program, arguments...)))
}

// await waits for a text on the container's stdout.
func (c *launched) await(text string) {
	c.t.Helper()
	harness.Until(c.t, text, func() error {
		if log := c.run("podman", "logs", c.id); !strings.Contains(log, text) {
			return errors.New(log)
		}
		return nil
	})
}

func (c *launched) writeAndRead() {
	c.t.Helper()
	kcat := foreign.Kcat(c.t)
	c.run(kcat, "-b", c.address, "-t", "songs", "-P", "-l", "testdata/song")
	if song := c.run(kcat, "-b", c.address, "-t", "songs", "-C", "-e", "-q"); song != harness.ReadFile(c.t, "testdata/song") {
		c.t.Errorf("read %q", song)
	}
}
