package broker

import (
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// One disk of several fails. Other brokers take over all its partitions, also idle ones. The
// partitions on the other disk stay, and producers find the new leaders.
func TestPartitionsOfAFailedDiskMove(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	dead := filepath.Join(c.dir, "1", "more")
	var failing atomic.Bool
	c.dirs = []string{"log", "more"}
	c.fs = vfs.WithFaults(vfs.OS(), func(_ vfs.Operation, path string) error {
		if failing.Load() && strings.HasPrefix(path, dead) {
			return syscall.EIO
		}
		return nil
	})
	for id := 1; id <= 3; id++ {
		c.start(id)
	}
	c.awaitAlive(3)
	c.createTopic("t", 6, 3, nil)
	producer := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce := func(partition int32) {
		t.Helper()
		must.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: partition, Value: []byte("v")}).FirstErr())
	}
	var there []int32
	for _, log := range c.brokers[1].logs.All() {
		produce(log.TopicPartition().Partition)
		if log.Dir() == dead {
			there = append(there, log.TopicPartition().Partition)
		}
	}
	if len(there) != 3 {
		t.Fatalf("partitions %v are in the directory", there)
	}
	failing.Store(true)
	produce(there[0])
	c.await("other leaders", func(image *metadata.Image) bool {
		for number, state := range image.Topic("t").Partitions {
			if offline := slices.Contains(there, int32(number)); offline == slices.Contains(state.ISR, cluster.BrokerID(1)) || state.Leader < 0 {
				return false
			}
		}
		return true
	})
	for partition := range int32(6) {
		produce(partition)
	}
}
