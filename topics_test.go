package understudy

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

func TestCreateTopic(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 2, Properties: map[string]string{"num.partitions": "2", "offsets.topic.num.partitions": "3"}})
	admin := kadm.NewClient(client(t, kgo.SeedBrokers(cluster.Kafka()...)))
	for _, test := range []struct {
		topic                Topic
		partitions, replicas int
	}{
		{Topic{Name: "plain"}, 2, 1},
		{Topic{Name: "shaped", Partitions: 5, Replicas: 2, Properties: map[string]string{"cleanup.policy": "compact"}}, 5, 2},
		{Topic{Name: "__consumer_offsets"}, 3, 2},
	} {
		must.NoError(t, cluster.CreateTopic(t.Context(), test.topic))
		metadata, err := admin.Metadata(t.Context(), test.topic.Name)
		must.NoError(t, err)
		partitions := metadata.Topics[test.topic.Name].Partitions
		if len(partitions) != test.partitions || partitions.NumReplicas() != test.replicas || partitions[0].Leader < 1 {
			t.Errorf("%s has %+v", test.topic.Name, partitions)
		}
	}
	configs, err := admin.DescribeTopicConfigs(t.Context(), "shaped")
	must.NoError(t, err)
	for _, config := range configs[0].Configs {
		if config.Key == "cleanup.policy" && config.MaybeValue() != "compact" {
			t.Errorf("cleanup.policy is %s", config.MaybeValue())
		}
	}
	for want, topic := range map[string]Topic{
		"already exists":     {Name: "plain"},
		"-1 partitions":      {Name: "other", Partitions: -1},
		"REPLICATION_FACTOR": {Name: "other", Replicas: 3},
		"cleanup.polcy":      {Name: "other", Properties: map[string]string{"cleanup.polcy": "compact"}},
		"INVALID_TOPIC":      {Name: "two words"},
	} {
		if err := cluster.CreateTopic(t.Context(), topic); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: want %q, got %v", topic, want, err)
		}
	}
}
