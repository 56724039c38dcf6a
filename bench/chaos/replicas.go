package main

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"understudy/internal/tools/fleet"
)

// compareLogs compares the replicas of a topic on stopped brokers byte by byte. Segments may be cut
// differently, but their concatenated contents must be the same.
func compareLogs(brokers []*fleet.Node, topic string, partitions int) (differences []string, err error) {
	for partition := range partitions {
		var first []byte
		for i, node := range brokers {
			content, err := node.Records(topic, partition)
			if err != nil {
				return differences, err
			}
			if i == 0 {
				first = content
			} else if !bytes.Equal(first, content) {
				differences = append(differences, fmt.Sprintf("the replicas of %s-%d at %s (%d bytes) and %s (%d bytes) differ from byte %d",
					topic, partition, brokers[0].Name, len(first), node.Name, len(content), differAt(first, content)))
			}
		}
	}
	return differences, nil
}

// alikeBound is how long replicas may take to repair damage from each other.
const alikeBound = 8 * time.Second

// awaitAlike waits until the replicas of the load's topic are the same, when nothing writes to it
// any longer. A timeout is no error: the comparison of the stopped brokers decides.
func awaitAlike(ctx context.Context, brokers []*fleet.Node) {
	ctx, cancel := context.WithTimeout(ctx, alikeBound)
	defer cancel()
	for {
		differences, err := compareLogs(brokers, loadTopic, loadPartitions)
		if err == nil && len(differences) == 0 || fleet.Sleep(ctx, 100*time.Millisecond) != nil {
			return
		}
	}
}

func differAt(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}
