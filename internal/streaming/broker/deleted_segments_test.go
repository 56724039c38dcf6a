package broker

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/logtest"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

func TestConsumersReadOnWhileTheReplicaWithTheOldestSegmentIsDown(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, map[string]*string{"segment.bytes": new("100")}) // one batch
	c.write("t", 4)
	c.shutdown(2)
	c.shutdown(1)
	must.NoError(t, os.Remove(filepath.Join(c.dir, "1", "log", "t-0", fmt.Sprintf("%020d.log", 0))))
	c.extra["understudy.election.replica.wait.ms"] = "100"
	c.start(1)
	if got := consume(t, c.client(kgo.ConsumeTopics("t")), 3); got[0].Offset != 1 {
		t.Errorf("the first record has offset %d", got[0].Offset)
	}
	c.until("the log names the loss", func() bool { return strings.Contains(c.log.String(), "from=0 start=1 down=[2]") })
}

func TestALossOnFewerThanMinInsyncReplicasIsNotGivenUp(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 3)
	c.createTopic("t", 1, 3, map[string]*string{"segment.bytes": new("100"), "min.insync.replicas": new("2")})
	c.shutdown(3) // it lacks the records, but has not lost them
	c.write("t", 4)
	c.shutdown(2)
	c.shutdown(1)
	must.NoError(t, os.Remove(filepath.Join(c.dir, "1", "log", "t-0", fmt.Sprintf("%020d.log", 0))))
	c.extra["understudy.election.replica.wait.ms"] = "1"
	c.start(3)
	c.start(1)
	c.until("the leader waits", func() bool { return strings.Contains(c.log.String(), "a replica that may have the records is down") })
	c.start(2)
	if got := consume(t, c.client(kgo.ConsumeTopics("t")), 4); got[0].Offset != 0 {
		t.Errorf("the first record has offset %d", got[0].Offset)
	}
}

func TestARepairLeavesTheRoomThatAnOperatorHasMade(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	const recordBytes, deleted = 50_000, 10
	c, log := newTestCluster(t, 0, nil), &logtest.Buffer{}
	c.logger = slog.New(slog.NewTextHandler(log, nil))
	smallDisks(c)
	c.start(1)
	dir, disks := c.start(2).config.LogDirs[0], c.fs.(*vfs.Mem)
	c.awaitAlive(2)
	c.createTopic("t", 1, 2, map[string]*string{"segment.bytes": new("60000"), "min.insync.replicas": new("2")}) // one batch
	producer := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	write := func() {
		must.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, recordBytes)}).FirstErr())
	}
	for range deleted + 2 {
		write()
	}
	c.shutdown(2)
	for offset := range deleted {
		must.NoError(t, disks.Remove(filepath.Join(dir, "t-0", fmt.Sprintf("%020d.log", offset))))
	}
	disks.Fill(dir, smallDiskBytes/11+deleted*recordBytes) // it was full before
	b := c.start(2)
	c.awaitAlive(2)
	producer = c.client(kgo.ProducerBatchCompression(kgo.NoCompression())) // the port has changed
	c.until("the broker tells that it needs room", func() bool {
		response, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(t.Context(), producer.Broker(2))
		if err != nil || len(response.Dirs[0].Topics) == 0 {
			return false
		}
		_, told := cluster.Tagged(&response.Dirs[0].Topics[0].Partitions[0].UnknownTags, cluster.RepairRoomTag)
		return told
	})
	c.await("a full ISR", func(image *metadata.Image) bool { return len(image.Topic("t").Partitions[0].ISR) == 2 })
	write()
	if strings.Contains(log.String(), "disk is full") {
		t.Error("the repair has filled the disk")
	}

	disks.Fill(dir, -1)
	c.until("the repair", func() bool { return len(b.logs.Damaged()) == 0 })
	if size := b.logs.Get(cluster.TopicPartition{Topic: "t"}).Size(); size < (deleted+3)*recordBytes {
		t.Errorf("the replica has %d bytes", size)
	}
}
