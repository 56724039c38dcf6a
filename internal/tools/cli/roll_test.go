package cli

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy"
	"understudy/internal/coordination/zkclient"
)

func TestObstacles(t *testing.T) {
	topics := []admin.Topic{{MinInSync: 2, Partitions: []admin.Partition{
		{Topic: "ready", Replicas: []int32{1, 2, 3}, InSync: []int32{1, 2, 3}},
		{Topic: "wait", Replicas: []int32{1, 2, 3}, InSync: []int32{1, 2}},
		{Topic: "stuck", Replicas: []int32{1, 2}, InSync: []int32{1, 2}},
		{Topic: "elsewhere", Replicas: []int32{3, 4}, InSync: []int32{4}},
	}}}
	waiting, stuck := obstacles(topics, 1)
	if !slices.Equal(waiting, []string{"wait-0"}) || !slices.Equal(stuck, []string{"stuck-0"}) {
		t.Errorf("got %v and %v", waiting, stuck)
	}
	if got := behind(topics, 3); !slices.Equal(got, []string{"wait-0", "elsewhere-0"}) {
		t.Errorf("not in sync: %v", got)
	}
	if got := unlisted(topics, kadm.BrokerDetails{{NodeID: 1}, {NodeID: 3}}); !slices.Equal(got, []int32{2, 4}) {
		t.Errorf("not in the list: %v", got)
	}
}

// TestRoll restarts two brokers of a cluster in this process.
func TestRoll(t *testing.T) {
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Brokers: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	servers := strings.Join(cluster.Kafka(), ",")
	client, err := admin.Connection{Servers: servers}.Connect(t.Output())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: "orders", Partitions: 2, Factor: 3, Settings: map[string]string{"min.insync.replicas": "2"}}); err != nil {
		t.Fatal(err)
	}
	registry, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: cluster.ZooKeeper()})
	if err != nil {
		t.Fatal(err)
	}
	defer registry.Abandon()
	before, err := client.BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var order []int32
	var output, progress bytes.Buffer
	r := &roller{session: &session{Client: client, to: admin.Connection{Servers: servers}, out: &output}, registry: registry, pace: pace{limit: time.Minute, progress: &progress}}
	r.restart = func(ctx context.Context, broker kadm.BrokerDetail) error {
		order = append(order, broker.NodeID)
		if err := cluster.KillBroker(int(broker.NodeID)); err != nil {
			return err
		}
		return cluster.StartBroker(ctx, int(broker.NodeID))
	}
	another := before.Controller%3 + 1
	if err := r.run(t.Context(), []int32{before.Controller, another}); err != nil {
		t.Fatalf("%v\n%s", err, output.String())
	}
	if want := []int32{another, before.Controller}; !slices.Equal(order, want) {
		t.Errorf("restarted %v, want %v: the controller at the end", order, want)
	}
}

// TestPollReports shows what roll waits for, but not at each attempt.
func TestPollReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output bytes.Buffer
		began := time.Now()
		err := pace{limit: time.Minute, progress: &output}.poll(t.Context(), 0, func() string {
			if time.Since(began) < reportEvery*3/2 {
				return "broker 2 is down"
			}
			return ""
		})
		if want := strings.Repeat("Waiting: broker 2 is down\n", 2); err != nil || output.String() != want {
			t.Errorf("got %q and %v, want %q", output.String(), err, want)
		}
	})
}
