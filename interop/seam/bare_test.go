package seam

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Of many new logs, our broker leaves most without files, and after their first record without indexes.
// Apache's broker continues with both.
func TestApacheTakesBareLogs(t *testing.T) {
	const topic, partitions = "many", 500
	a := &archive{stage: setUp(t, cast{ensemble: ours, members: 1, brokers: []kind{ours}})}
	a.node = a.Brokers[0]
	a.restart(t, a.node)
	a.reconnect(t)
	if _, err := a.admin.CreateTopic(limited(t), partitions, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	var bare []int32
	for number := range int32(partitions) {
		if files, err := os.ReadDir(filepath.Join(a.node.DataDir(), fmt.Sprint(topic, "-", number))); err == nil && len(files) == 0 {
			bare = append(bare, number)
		}
	}
	if len(bare) < 2 {
		t.Fatalf("only the partitions %v have empty folders", bare)
	}
	write := func(partition int32, value string) {
		t.Helper()
		if err := a.client.ProduceSync(limited(t), &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write(bare[0], "before")

	a.node.Kill()
	a.kinds[1] = apache
	a.node.Use(a.program(apache))
	a.restart(t, a.node)
	a.reconnect(t)
	a.awaitLeaders(t, topic)
	write(bare[0], "after")
	write(bare[1], "first")
	start := kgo.NewOffset().AtStart()
	a.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {bare[0]: start, bare[1]: start}})
	var read []string
	for len(read) < 3 {
		fetches := a.client.PollFetches(limited(t))
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %v: %v", read, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { read = append(read, fmt.Sprint(string(r.Value), " at ", r.Offset)) })
	}
	if slices.Sort(read); !slices.Equal(read, []string{"after at 1", "before at 0", "first at 0"}) {
		t.Errorf("read %v", read)
	}
}
