package seam

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/harness"
)

// Of many new logs, our broker leaves most without files, and after their first record without indexes.
// Apache's broker continues with both.
func TestApacheTakesBareLogs(t *testing.T) {
	const topic, partitions = "many", 500
	a := &archive{stage: setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours}})}
	a.node = a.Brokers[0]
	a.restart(t, a.node)
	a.reconnect(t)
	harness.CreateTopics(t, a.admin, partitions, 1, nil, topic)
	var bare []int32
	for number := range int32(partitions) {
		if files, err := os.ReadDir(filepath.Join(a.node.DataDir(), fmt.Sprint(topic, "-", number))); err == nil && len(files) <= 1 { // the topic id
			bare = append(bare, number)
		}
	}
	if len(bare) < 2 {
		t.Fatalf("only the partitions %v have no segment", bare)
	}
	write := func(partition int32, value string) {
		t.Helper()
		harness.Produce(t, a.client, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)})
	}
	write(bare[0], "before")

	a.node.Kill()
	a.continueWith(t, apache, topic)
	write(bare[0], "after")
	write(bare[1], "first")
	start := kgo.NewOffset().AtStart()
	a.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {bare[0]: start, bare[1]: start}})
	var read []string
	for _, r := range harness.Consume(t, a.client, 3) {
		read = append(read, fmt.Sprint(string(r.Value), " at ", r.Offset))
	}
	if slices.Sort(read); !slices.Equal(read, []string{"after at 1", "before at 0", "first at 0"}) {
		t.Errorf("read %v", read)
	}
}
