package kafka

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

func TestKcat(t *testing.T) {
	kcat, topic := foreign.Kcat(t), topicName(t)
	run := func(input []byte, args ...string) string {
		return pipe(t, exec.CommandContext(harness.Limited(t), kcat, append([]string{"-b", bootstrap(), "-q"}, args...)...), input)
	}
	if listing := run(nil, "-L"); !strings.Contains(listing, "3 brokers") {
		t.Fatalf("kcat -L does not show three brokers:\n%s", listing)
	}
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		t.Run(codec, func(t *testing.T) {
			topic, want := topic+"-"+codec, lines("kcat with "+codec, 5000)
			run(want, "-P", "-t", topic, "-z", codec, "-X", "acks=all")
			sameLines(t, []byte(run(nil, "-C", "-t", topic, "-e", "-o", "beginning")), want)
		})
	}
	t.Run("idempotent", func(t *testing.T) {
		topic, want := topic+"-idempotent", lines("kcat, idempotent", 5000)
		run(want, "-P", "-t", topic, "-X", "enable.idempotence=true")
		sameLines(t, []byte(run(nil, "-C", "-t", topic, "-e", "-o", "beginning")), want)
	})
	t.Run("group", func(t *testing.T) {
		topic, want := topic+"-group", lines("kcat, in a group", 1000)
		run(want, "-P", "-t", topic)
		got := run(nil, "-G", topic+"-readers", "-c", "1000", "-X", "auto.offset.reset=earliest", topic)
		sameLines(t, []byte(got), want)
	})
}

// apacheTools tests Apache Kafka's command-line tools of one major version.
func apacheTools(t *testing.T, set foreign.Set) {
	longtest.Require(t)
	topic := topicName(t)
	tool := func(t *testing.T, input []byte, name string, args ...string) string {
		t.Helper()
		return pipe(t, foreign.KafkaTool(harness.Limited(t), t, set, name, append([]string{"--bootstrap-server", bootstrap()}, args...)...), input)
	}
	t.Run("topics", func(t *testing.T) {
		tool(t, nil, "kafka-topics", "--create", "--topic", topic, "--partitions", "12", "--replication-factor", "3")
		description := tool(t, nil, "kafka-topics", "--describe", "--topic", topic)
		if strings.Count(description, "Isr: ") != 12 || !strings.Contains(description, "ReplicationFactor: 3") {
			t.Errorf("unexpected description:\n%s", description)
		}
		tool(t, nil, "kafka-topics", "--alter", "--topic", topic, "--partitions", "15")
		if description := tool(t, nil, "kafka-topics", "--describe", "--topic", topic); strings.Count(description, "Isr: ") != 15 {
			t.Errorf("after adding three partitions:\n%s", description)
		}
		if listing := tool(t, nil, "kafka-topics", "--list"); !strings.Contains(listing, topic) {
			t.Errorf("the topic is not listed:\n%s", listing)
		}
	})
	t.Run("console", func(t *testing.T) {
		want := lines("from the console of "+set.Name, 2000)
		tool(t, want, "kafka-console-producer", "--topic", topic)
		got := tool(t, nil, "kafka-console-consumer", "--topic", topic, "--from-beginning", "--max-messages", "2000", "--group", topic+"-group")
		sameLines(t, []byte(got), want)
	})
	t.Run("groups", func(t *testing.T) {
		groups := func(args ...string) string { // on a busy machine, a JVM needs more than the default of 5 s
			return tool(t, nil, "kafka-consumer-groups", append(args, "--timeout", "120000")...)
		}
		listing := groups("--list")
		if !strings.Contains(listing, topic+"-group") {
			t.Errorf("the group is not listed:\n%s", listing)
		}
		description := groups("--describe", "--group", topic+"-group")
		if !strings.Contains(description, topic) {
			t.Errorf("the group's offsets are not described:\n%s", description)
		}
		groups("--delete", "--group", topic+"-group")
	})
	t.Run("perf", func(t *testing.T) {
		properties := harness.WriteFile(t, t.TempDir(), "producer.properties", "bootstrap.servers="+bootstrap()+"\nacks=all\n")
		producer := foreign.KafkaTool(harness.Limited(t), t, set, "kafka-producer-perf-test", "--topic", topic, "--num-records", "50000", "--record-size", "1000",
			"--throughput", "-1", "--producer.config", properties)
		if report := harness.Output(t, producer); !strings.Contains(report, "50000 records sent") {
			t.Errorf("unexpected report:\n%s", report)
		}
		report := tool(t, nil, "kafka-consumer-perf-test", "--topic", topic, "--messages", "50000", "--timeout", "60000")
		if !strings.Contains(report, "MB.sec") {
			t.Errorf("unexpected report:\n%s", report)
		}
	})
	t.Run("throttled reassignment", func(t *testing.T) { throttledReassignment(t, tool, topic+"-moving") })
	t.Run("election", func(t *testing.T) {
		command := foreign.KafkaTool(harness.Limited(t), t, set, "kafka-leader-election", "--bootstrap-server", bootstrap(), "--election-type", "preferred", "--all-topic-partitions")
		if text, err := command.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, harness.Clip(string(text)))
		}
	})
	t.Run("offsets", func(t *testing.T) {
		offsets := tool(t, nil, "kafka-get-offsets", "--topic", topic)
		if strings.Count(offsets, topic+":") != 15 {
			t.Errorf("not an offset for each of 15 partitions:\n%s", offsets)
		}
	})
	t.Run("configuration", func(t *testing.T) {
		description := tool(t, nil, "kafka-configs", "--describe", "--all", "--entity-type", "topics", "--entity-name", topic)
		if !strings.Contains(description, "min.insync.replicas=1") {
			t.Errorf("unexpected configuration:\n%s", description)
		}
	})
	t.Run("versions", func(t *testing.T) {
		if versions := tool(t, nil, "kafka-broker-api-versions"); !strings.Contains(versions, "Produce(0)") {
			t.Errorf("unexpected versions:\n%s", versions)
		}
	})
	t.Run("deletion", func(t *testing.T) {
		tool(t, nil, "kafka-topics", "--delete", "--topic", topic)
		if listing := tool(t, nil, "kafka-topics", "--list"); strings.Contains(listing, topic+"\n") {
			t.Errorf("the topic is still listed:\n%s", listing)
		}
	})
}

// throttledReassignment moves a partition slowly, changes the throttle, and checks that the
// throttle is removed at the end.
func throttledReassignment(t *testing.T, tool func(t *testing.T, input []byte, name string, args ...string) string, moving string) {
	tool(t, nil, "kafka-topics", "--create", "--topic", moving, "--replica-assignment", "1")
	// Even the lowest rate lets one fetch of 1 MiB pass in each window of 11 s. The move must outlast four slow JVMs.
	tool(t, lines(strings.Repeat("x", 1000), 40_000), "kafka-console-producer", "--topic", moving)
	plan := harness.WriteFile(t, t.TempDir(), "plan.json", fmt.Sprintf(`{"version":1,"partitions":[{"topic":%q,"partition":0,"replicas":[2,3]}]}`, moving))
	settings := func() string {
		return tool(t, nil, "kafka-configs", "--describe", "--entity-type", "brokers", "--entity-name", "1") +
			tool(t, nil, "kafka-configs", "--describe", "--entity-type", "topics", "--entity-name", moving)
	}
	tool(t, nil, "kafka-reassign-partitions", "--execute", "--throttle", "5000", "--reassignment-json-file", plan)
	if text := settings(); !strings.Contains(text, "leader.replication.throttled.rate=5000 ") || !strings.Contains(text, "leader.replication.throttled.replicas=0:1") {
		t.Errorf("the throttle is not set:\n%s", text)
	}
	if text := tool(t, nil, "kafka-reassign-partitions", "--verify", "--reassignment-json-file", plan, "--preserve-throttles"); !strings.Contains(text, "still in progress") {
		t.Errorf("40 MB were copied at 5 kB/s already:\n%s", text)
	}
	tool(t, nil, "kafka-reassign-partitions", "--execute", "--additional", "--throttle", "100000000", "--reassignment-json-file", plan)
	for text := ""; !strings.Contains(text, "is completed"); {
		text = tool(t, nil, "kafka-reassign-partitions", "--verify", "--reassignment-json-file", plan)
	}
	if text := settings(); strings.Contains(text, "throttled") {
		t.Errorf("the throttle is still set:\n%s", text)
	}
}

// TestConsumerProtocol reads with Kafka's own consumer by the protocol of KIP-848, and looks at the group
// with its tool.
func TestConsumerProtocol(t *testing.T) {
	longtest.Require(t)
	topic, want := topicName(t), lines("by the consumer protocol", 2000)
	produceLines(t, seeds()[0], topic, want)
	tool := func(name string, args ...string) string {
		t.Helper()
		return harness.Output(t, foreign.KafkaTool(harness.Limited(t), t, foreign.Kafka4, name, append([]string{"--bootstrap-server", bootstrap(), "--group", topic}, args...)...))
	}
	got := tool("kafka-console-consumer", "--topic", topic, "--from-beginning", "--max-messages", "2000", "--command-property", "group.protocol=consumer")
	sameLines(t, []byte(got), want)
	if state := tool("kafka-consumer-groups", "--describe", "--state"); !strings.Contains(state, "uniform") || !strings.Contains(state, "Empty") {
		t.Errorf("unexpected state:\n%s", state)
	}
	if offsets := tool("kafka-consumer-groups", "--describe"); !strings.Contains(offsets, "2000") {
		t.Errorf("the offsets are not described:\n%s", offsets)
	}
	tool("kafka-consumer-groups", "--delete")
}

func TestApacheKafka39Tools(t *testing.T) { apacheTools(t, foreign.Kafka39) }
func TestApacheKafka4Tools(t *testing.T)  { apacheTools(t, foreign.Kafka4) }

// script runs a client program in another language. The program writes and reads by itself, and
// exits with status 0 if the result is right.
func script(t *testing.T, modules, interpreter, name string, args ...string) {
	t.Helper()
	t.Log(harness.Clip(runScript(t, modules, interpreter, name, append([]string{bootstrap(), topicName(t)}, args...)...)))
}

func TestKafkaPython(t *testing.T) {
	script(t, "", foreign.Python(t, "kafka-python==3.0.12"), "kafka_python_client.py")
}

// confluentKafka has librdkafka, as most clients in C, C++, Python, Rust and .NET do.
const confluentKafka = "confluent-kafka==2.16.1"

func TestConfluentKafka(t *testing.T) {
	script(t, "", foreign.Python(t, confluentKafka), "confluent_client.py")
}

func TestConfluentKafkaWithConsumerProtocol(t *testing.T) {
	script(t, "", foreign.Python(t, "confluent-kafka==2.16.1"), "consumer_protocol.py")
}

func TestKafkaJS(t *testing.T) {
	script(t, foreign.Node(t, "kafkajs@2.2.4"), "node", "kafkajs_client.js")
}
