package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"understudy"
	"understudy/internal/checks/harness"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// TestExplainFinds names a cluster in each way that other commands know, too.
func TestExplainFinds(t *testing.T) {
	servers := startServers(t, understudy.Config{})
	run := func(line string) (string, error) { return execute(t, strings.Fields(line)...) }
	broker := servers.Kafka()[0]
	if _, err := run("topic create plays -c " + broker); err != nil {
		t.Fatal(err)
	}
	profile := harness.WriteFile(t, t.TempDir(), "client.properties", "bootstrap.servers="+broker)
	for _, flags := range []string{"-c " + broker, "-c " + servers.ZooKeeper(), "-c " + profile, "--server " + servers.ZooKeeper()} {
		if text, err := run("explain plays-0 " + flags); err != nil || !strings.Contains(text, "plays-0 is led by broker 1") {
			t.Errorf("%s: %q, %v", flags, text, err)
		}
	}
	if text, err := run("explain --last -c " + servers.ZooKeeper() + "/brokers"); err == nil || !strings.Contains(err.Error(), "chroot") {
		t.Errorf("where no cluster is: %q, %v", text, err)
	}
	t.Setenv("UNDERSTUDY_CLUSTER", profile)
	text, err := run("explain plays -o json")
	var shown shownHistory
	if err != nil || json.Unmarshal([]byte(text), &shown) != nil || len(shown.Partitions) != 1 || shown.Partitions[0].Leader != 1 {
		t.Errorf("%q, %v", text, err)
	}
	if text, err := run("explain --last -o json"); err != nil || text != "null\n" {
		t.Errorf("%q, %v", text, err)
	}
}

func TestExplainHasSickBrokersInJSON(t *testing.T) {
	since := time.Date(2020, 1, 1, 6, 0, 0, 0, time.UTC)
	overview := &journal.Overview{Sick: journal.Sickness{
		{Broker: 3, Since: since, Symptom: journal.SlowDisk, Witnesses: []cluster.BrokerID{1, 2}, Until: since.Add(time.Minute)},
	}}
	text, err := json.Marshal(elections(overview, nil, since))
	if want := `{"partitions":[],"elections":[],"sickBrokers":[{"broker":3,"since":"2020-01-01T06:00:00Z","symptom":"slow-disk",` +
		`"witnesses":[1,2],"returns":"2020-01-01T06:01:00Z"}]}`; err != nil || string(text) != want {
		t.Errorf("%s, %v", text, err)
	}
}
