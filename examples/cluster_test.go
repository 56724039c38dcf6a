// Package examples shows tests that use understudy as their Kafka. The module is one of its own,
// as yours is; its go.mod has the line that finds understudy in a folder next to it.
package examples

import (
	"context"
	"log"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
)

// cluster is started once for all tests. Each test uses topics of its own.
var cluster *understudy.Cluster

func TestMain(m *testing.M) {
	ctx := context.Background()
	data, err := os.MkdirTemp("", "understudy-")
	if err != nil {
		log.Fatal(err)
	}
	// A broker that has just restarted may not be in sync yet. With a minimum of 1, the next kill could hit the only one that is.
	properties := map[string]string{"default.replication.factor": "3", "min.insync.replicas": "2"}
	cluster, err = understudy.Start(ctx, understudy.Config{Data: data, Brokers: 3, Faults: true, Properties: properties})
	if err != nil {
		log.Fatal(err)
	}
	status := m.Run()
	if err := cluster.Stop(ctx); err != nil {
		log.Print(err)
	}
	os.RemoveAll(data)
	os.Exit(status)
}

func TestOrdersArriveInOrder(t *testing.T) {
	client := connect(t, kgo.DefaultProduceTopic("orders"), kgo.ConsumeTopics("orders"))
	for _, order := range []string{"tea", "milk", "sugar"} {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(order)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for len(got) < 3 {
		fetches := client.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, record := range fetches.Records() {
			got = append(got, string(record.Value))
		}
	}
	if got[0] != "tea" || got[1] != "milk" || got[2] != "sugar" {
		t.Errorf("got %q", got)
	}
}

func TestOrdersSurviveABroker(t *testing.T) {
	client := connect(t, kgo.DefaultProduceTopic("paid"))
	produce := func() {
		t.Helper()
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("tea")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for id := 1; id <= 3; id++ {
		produce()
		if err := cluster.KillBroker(id); err != nil {
			t.Fatal(err)
		}
		produce()
		if err := cluster.StartBroker(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}
}

func connect(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(cluster.Kafka()...), kgo.AllowAutoTopicCreation(),
		kgo.MetadataMinAge(10*time.Millisecond))...) // how soon franz-go looks for a new leader; 5 s by default
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}
