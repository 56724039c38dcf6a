package broker

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

// Tests of applications start a cluster for a few records, and on a Mac each fsync takes milliseconds. Of the
// 303 replicas here, nine get a record.
func TestFsyncsOfASmallTest(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, map[string]string{"offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "50"})
	var mu sync.Mutex
	var synced []string
	c.fs = vfs.WithFaults(vfs.NewMem(), func(op vfs.Operation, path string) error {
		mu.Lock()
		defer mu.Unlock()
		// Checkpoints of the directories depend on how long the test takes.
		if (op == vfs.OpSync || op == vfs.OpSyncDir) && filepath.Base(path) != "log" && !strings.Contains(path, "offset-checkpoint") {
			synced = append(synced, strings.TrimPrefix(path, c.dir))
		}
		return nil
	})
	for id := 1; id <= 3; id++ {
		c.start(id)
	}
	c.awaitAlive(3)
	c.createTopic("t", 1, 3, nil)
	producer := c.client(kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"))
	must.NoError(t, producer.BeginTransaction())
	must.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord("a")).FirstErr())
	must.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	consumer := c.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	consume(t, consumer, 1)
	must.NoError(t, consumer.CommitUncommittedOffsets(t.Context()))
	consumer.Close()
	for id := 1; id <= 3; id++ {
		c.shutdown(id)
	}
	mu.Lock()
	defer mu.Unlock()
	if t.Log(len(synced)); len(synced) > 160 {
		t.Errorf("%d fsyncs:\n%s", len(synced), strings.Join(synced, "\n"))
	}
}
