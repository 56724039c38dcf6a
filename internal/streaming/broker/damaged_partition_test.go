package broker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/group"
)

// One bit of the only replica of __consumer_offsets flips. The groups of the partition continue, and
// tools can see that the partition is damaged.
func TestGroupsOfADamagedPartition(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{"offsets.topic.num.partitions": "1"})
	c.createTopic("t", 1, 1, nil)
	commit := func(group string, offset int64) {
		t.Helper()
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, offset, -1)
		must.NoError(t, kadm.NewClient(c.client()).CommitAllOffsets(t.Context(), group, offsets))
	}
	commit("damaged", 1)
	commit("whole", 2)
	c.shutdown(1)
	path := filepath.Join(c.dir, "1", "log", group.Topic+"-0", "00000000000000000000.log")
	data, err := os.ReadFile(path)
	must.NoError(t, err)
	data[len(data)/4] ^= 1 // half of the first batch
	must.NoError(t, os.WriteFile(path, data, 0o644))
	c.start(1)
	c.awaitAlive(1)
	client := c.client()
	for name, want := range map[string]int64{"damaged": -1, "whole": 2} {
		fetched, err := kadm.NewClient(client).FetchOffsets(t.Context(), name)
		must.NoError(t, err)
		got := int64(-1)
		if offset, found := fetched.Lookup("t", 0); found {
			got = offset.At
		}
		if got != want {
			t.Errorf("group %s is at %d, want %d", name, got, want)
		}
	}
	commit("damaged", 3)

	request := kmsg.NewPtrListOffsetsRequest()
	request.ReplicaID = -2
	topic, partition := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	topic.Topic, partition.Timestamp = group.Topic, -1
	topic.Partitions = append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(t.Context(), client)
	must.NoError(t, err)
	if answer := response.Topics[0].Partitions[0]; answer.ErrorCode != 0 || answer.Timestamp != 1 {
		t.Errorf("the damage ends at offset %d, want 1 (error code %d)", answer.Timestamp, answer.ErrorCode)
	}
}
