package kafka

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

// TestQuotas limits a producer and a consumer by kafka-configs while the cluster runs.
func TestQuotas(t *testing.T) {
	longtest.Require(t)
	const bytesPerSecond, messages, size = 500_000, 10_000, 1000
	const saved = 10 * time.Second // a client may use the allowance of this time at once
	topic, kcat := topicName(t), foreign.Kcat(t)
	tool := func(name string, args ...string) string {
		t.Helper()
		return harness.Output(t, foreign.KafkaTool(harness.Limited(t), t, foreign.Kafka39, name, append([]string{"--bootstrap-server", bootstrap()}, args...)...))
	}
	tool("kafka-topics", "--create", "--topic", topic, "--partitions", "1")
	client := []string{"--entity-type", "clients", "--entity-name", topic}
	tool("kafka-configs", append(client, "--alter", "--add-config", "producer_byte_rate=500000,consumer_byte_rate=500000")...)
	if text := tool("kafka-configs", append(client, "--describe")...); !strings.Contains(text, "producer_byte_rate=500000.0") {
		t.Fatalf("the quota is not described:\n%s", text)
	}

	// At this rate the messages take 20 s. After a time without use it is 10 s less, and nobody waits
	// after the last response, of up to 1 MB.
	const fastest = (messages*size-1_000_000)/bytesPerSecond*time.Second - saved
	timed := func(what string, use func()) {
		t.Helper()
		began := time.Now()
		use()
		if took := time.Since(began); took < fastest {
			t.Errorf("%s %d bytes took only %v, want at least %v", what, messages*size, took, fastest)
		}
	}
	timed("producing", func() {
		report := harness.Output(t, foreign.KafkaTool(harness.Limited(t), t, foreign.Kafka39, "kafka-producer-perf-test", "--topic", topic, "--num-records", "10000",
			"--record-size", "1000", "--throughput", "-1", "--producer-props", "bootstrap.servers="+bootstrap(), "client.id="+topic))
		if !strings.Contains(report, "10000 records sent") {
			t.Errorf("unexpected report:\n%s", report)
		}
	})
	timed("consuming", func() {
		got := harness.Output(t, exec.CommandContext(harness.Limited(t), kcat, "-b", bootstrap(), "-q", "-C", "-t", topic, "-e", "-o", "beginning", "-X", "client.id="+topic))
		if len(got) != messages*(size+1) {
			t.Errorf("read %d bytes", len(got))
		}
	})

	tool("kafka-configs", append(client, "--alter", "--delete-config", "producer_byte_rate,consumer_byte_rate")...)
	if text := tool("kafka-configs", append(client, "--describe")...); strings.Contains(text, "byte_rate") {
		t.Errorf("the quota still exists:\n%s", text)
	}
}
