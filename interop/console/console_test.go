package console

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/tools/console/consoletest"
	"understudy/internal/tools/fleet"
)

var binary string

func TestMain(m *testing.M) { foreign.RunWith(m, &binary) }

func TestConsoleOfApachesCluster(t *testing.T) {
	f := harness.StartFleet(t, fleet.Options{
		Program: foreign.Apache(t), Members: 1, Brokers: 2,
		BrokerProperties: map[string]string{"offsets.topic.num.partitions": "1", "min.insync.replicas": "1", "zookeeper.session.timeout.ms": "18000"},
	})
	r := consoletest.NewReader(t, startConsole(t, f.Brokers[0].Addr), nil)
	r.Sees("/brokers", f.Brokers[0].Addr, f.Brokers[1].Addr, "standalone")
	fill(t, f)

	r.Sees("/", "All 3 partitions have a leader, and all replicas are in sync.", "critics 1")
	r.Sees("/topics/plays/records", `"acts": 5`)
	r.Sees("/group?id=critics", "1 record behind")
	r.Sees("/acls", "The brokers have no authorizer")
	r.Sees("/group/reset?id=critics&topic=plays&to=latest", "never read 1 record")
	r.Sees("/brokers/1", "offsets.topic.num.partitions 1 server.properties", "Log directories")
	r.Sees("/znodes/brokers/topics", "plays")
	r.Posts("/topics/plays/settings", "setting", "retention.ms", "value", "86400123")
	r.Sees("/topics/plays", "retention.ms 86400123 set for the topic")
	r.Sees("/topics/plays/settings?setting=retention.ms", "Then 604800000 the default")
	r.Posts("/topics", "name", "drafts", "replicas", "2").Is(http.StatusOK, "The topic is created.")
	r.Posts("/topics/drafts/delete", "name", "drafts").Is(http.StatusOK, "The topic is deleted.")

	harness.Stop(t, f.Brokers[0])
	r.Sees("/", "Broker 1 is down since ", "3 partitions are under-replicated.", "No election is on record.",
		"Whether acknowledged records are lost is not known: the controller is Apache's").Lacks("is lost;")
}

// fill makes a topic with a record, and a group that has not read it.
func fill(t *testing.T, f *fleet.Fleet) {
	t.Helper()
	client := harness.Client(t, kgo.SeedBrokers(f.Bootstrap()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))
	defer client.Close()
	admin := kadm.NewClient(client)
	harness.CreateTopics(t, admin, 2, 2, nil, "plays")
	harness.Produce(t, client, &kgo.Record{Topic: "plays", Value: []byte(`{"acts":5}`)})
	var offsets kadm.Offsets
	offsets.AddOffset("plays", 0, 0, -1)
	if err := admin.CommitAllOffsets(t.Context(), "critics", offsets); err != nil {
		t.Fatal(err)
	}
}

// startConsole returns the address that the command prints.
func startConsole(t *testing.T, broker string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), binary, "console", "-c", broker, "--listen", "127.0.0.1:0", "--changes")
	command.Stderr = t.Output()
	output, err := command.StdoutPipe()
	if err := errors.Join(err, command.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { command.Wait() })
	var address string
	if _, err := fmt.Fscanf(output, "The console is at %s", &address); err != nil {
		t.Fatal(err)
	}
	return address
}
