package kafka

import (
	"bytes"
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"understudy"
	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
)

// librdkafka has several batches in flight when the first is refused. It must not begin a new epoch, in which it would
// also repeat the batches of other partitions whose responses were lost.
func TestRefusedBatchKeepsLibrdkafkasEpoch(t *testing.T) {
	kcat, ctx := foreign.Kcat(t), harness.Limited(t)
	cluster, err := understudy.Start(ctx, understudy.Config{Data: t.TempDir(), Faults: true})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cluster.Stop(context.Background()) }()
	server := cluster.Kafka()[0]
	produceLines(t, server, "t", []byte("first"))
	// The delay lets the batches gather. The log knows the producer after the first of them.
	for _, fault := range []understudy.Fault{
		{Kind: understudy.Delay, Request: "Produce", Delay: 200 * time.Millisecond},
		{Kind: understudy.Refuse, Request: "Produce", Error: "NOT_ENOUGH_REPLICAS"},
	} {
		if _, err := cluster.Provoke(ctx, fault); err != nil {
			t.Fatal(err)
		}
	}
	const lines = "a\nb\nc\nd\ne\n"
	producer := exec.CommandContext(ctx, kcat, "-P", "-b", server, "-t", "t", "-d", "eos",
		"-X", "enable.idempotence=true", "-X", "batch.num.messages=1", "-X", "linger.ms=50")
	producer.Stdin = strings.NewReader(lines)
	if printed, err := producer.CombinedOutput(); err != nil || bytes.Contains(printed, []byte("epoch bump")) {
		t.Errorf("%v:\n%s", err, printed)
	}
	read, err := exec.CommandContext(ctx, kcat, "-C", "-e", "-q", "-b", server, "-t", "t").Output()
	if refusals := cluster.Faults()[1].Done; err != nil || string(read) != "first\n"+lines || refusals != 1 {
		t.Errorf("after %d refusals: %q, %v", refusals, read, err)
	}
}
