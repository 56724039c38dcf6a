package kafka

import (
	"bufio"
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

// librdkafka remembers a group's coordinator, and would wait for ever for one that has left the metadata.
func TestLibrdkafkaSendsOffsetsToTheNextCoordinator(t *testing.T) {
	longtest.Require(t)
	python, ctx := foreign.Python(t, confluentKafka), harness.Limited(t)
	cluster := harness.StartFleet(t, fleet.Options{Binary: program})
	admin := kadm.NewClient(harness.Client(t, kgo.SeedBrokers(cluster.Bootstrap()...)))
	harness.CreateTopics(t, admin, 3, 3, nil, "t")

	producer := exec.CommandContext(ctx, python, "testdata/lost_coordinator.py", strings.Join(cluster.Bootstrap(), ","), "g")
	var complaints bytes.Buffer
	producer.Stderr = &complaints
	in, err := producer.StdinPipe()
	must.NoError(t, err)
	out, err := producer.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, producer.Start())
	survivor := 0
	if bufio.NewScanner(out).Scan() {
		coordinator := admin.FindGroupCoordinators(ctx, "g")["g"]
		must.NoError(t, coordinator.Err)
		cluster.Brokers[coordinator.NodeID-1].Kill()
		survivor = int(coordinator.NodeID) % 3
	}
	must.NoError(t, in.Close())
	if err := producer.Wait(); err != nil {
		t.Fatalf("%v:\n%s", err, &complaints)
	}
	admin = kadm.NewClient(harness.Client(t, kgo.SeedBrokers(cluster.Bootstrap()[survivor]))) // the first one remembers the coordinator, too
	offsets, err := admin.FetchOffsets(kadm.RequireStable(ctx), "g")
	if committed, _ := offsets.Lookup("t", 0); err != nil || committed.At != 2 {
		t.Errorf("the group is at offset %d: %v", committed.At, err)
	}
}
