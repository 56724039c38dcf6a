package broker

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/logtest"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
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
	c.until("the log names the loss", func() bool { return strings.Contains(c.log.String(), "from=0 next=1 down=[2]") })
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
		request := kmsg.NewPtrDescribeLogDirsRequest()
		request.UnknownTags.Set(cluster.RepairRoomTag, nil)
		response, err := request.RequestWith(t.Context(), producer.Broker(2))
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

func TestConsumersGetWhatAnyReplicaHasOfMissingSegments(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for name, test := range map[string]struct {
		deleted [][]int // for each broker
		want    []int64
	}{
		"alone":       {[][]int{{2}}, []int64{0, 1, 3, 4, 5}},
		"different":   {[][]int{{1}, {3}}, []int64{0, 1, 2, 3, 4, 5}},
		"overlapping": {[][]int{{1, 2}, {2, 3}}, []int64{0, 1, 3, 4, 5}},
		"the first":   {[][]int{{0}, {3}}, []int64{0, 1, 2, 3, 4, 5}},
		"reversed":    {[][]int{{3}, {0}}, []int64{0, 1, 2, 3, 4, 5}},
	} {
		for _, policy := range []string{"delete", "compact"} {
			t.Run(name+"/"+policy, func(t *testing.T) {
				t.Parallel()
				c := newPastCluster(t, len(test.deleted))
				c.createTopic("t", 1, int16(len(test.deleted)), map[string]*string{
					"segment.bytes": new("100"), "cleanup.policy": &policy, "min.compaction.lag.ms": new("3600000"),
				})
				producer := c.client(kgo.DefaultProduceTopic("t"))
				for range 6 {
					must.NoError(t, producer.ProduceSync(t.Context(), kgo.KeyStringRecord("k", "v")).FirstErr())
				}
				for i, offsets := range test.deleted {
					c.shutdown(i + 1)
					for _, offset := range offsets {
						must.NoError(t, os.Remove(filepath.Join(c.dir, fmt.Sprint(i+1), "log", "t-0", fmt.Sprintf("%020d.log", offset))))
					}
				}
				var brokers []*Broker
				for i := range test.deleted {
					brokers = append(brokers, c.start(i+1))
				}
				var got, named []int64
				for _, b := range brokers {
					c.until("the repair", func() bool { return len(b.logs.Damaged()) == 0 })
				}
				for _, r := range consume(t, c.client(kgo.ConsumeTopics("t")), len(test.want)) {
					got = append(got, r.Offset)
				}
				c.until("the loss is named", func() bool { return strings.Contains(c.log.String(), "from=2 next=3") == (len(got) < 6) })
				for _, b := range brokers {
					for _, loss := range b.logs.Get(cluster.TopicPartition{Topic: "t"}).Truncations() {
						named = append(named, int64(loss.From))
					}
				}
				if !slices.Equal(got, test.want) || len(named) != len(brokers)*(6-len(got)) {
					t.Errorf("offsets %v, and losses at %v", got, named)
				}
			})
		}
	}
}

// Segments have five records. The store has those below 10.
func TestMissingSegmentsOfATieredLog(t *testing.T) {
	for name, test := range map[string]struct {
		deleted [][]int // for each broker
		trimmed bool    // the copied segments have left the disks
		lost    bool    // the offsets 10 to 14
	}{
		"copied":                   {deleted: [][]int{{5}}},
		"copied and the first":     {deleted: [][]int{{0}, {0, 5}}},
		"the first local one":      {deleted: [][]int{{10}, {}}, trimmed: true},
		"the other's first":        {deleted: [][]int{{}, {10}}, trimmed: true},
		"the only first local one": {deleted: [][]int{{10}}, trimmed: true, lost: true},
		"copied ones and the next": {deleted: [][]int{{0, 5, 10}}, lost: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTieredCluster(t, len(test.deleted), 1, nil)
			c.set("local.retention.ms", "-2")
			for id := range c.brokers {
				c.until("the setting", func() bool { return c.log(id, 0) != nil && c.log(id, 0).Config().LocalRetentionMs > 1 })
			}
			c.produce(0, 0, 11)
			c.until("the copies", func() bool {
				has := c.log(1, 0).Repairer().StoreMayHave
				return !has(commitlog.Damage{Next: 11}) && has(commitlog.Damage{Next: 10})
			})
			if test.trimmed {
				c.set("local.retention.bytes", "1")
				c.awaitLocalStart(0, 10)
			}
			for _, b := range c.brokers {
				b.tier.Close()
			}
			c.produce(0, 11, 20)
			for i, bases := range test.deleted {
				c.shutdown(i + 1)
				for _, base := range bases {
					must.NoError(t, os.Remove(filepath.Join(c.dir, fmt.Sprint(i+1), "log", "t-0", fmt.Sprintf("%020d.log", base))))
				}
			}
			for i := range test.deleted {
				c.start(i + 1)
			}
			for id, b := range c.brokers {
				c.until("the repair", func() bool { return len(b.logs.Damaged()) == 0 })
				if losses := c.log(id, 0).Losses(); (len(losses) > 0) != test.lost {
					t.Errorf("broker %d has given up %v", id, losses)
				}
			}
			var want, got []int64
			for offset := range int64(20) {
				if !test.lost || offset/5 != 2 {
					want = append(want, offset)
				}
			}
			for _, r := range consume(t, c.client(kgo.ConsumeTopics("t")), len(want)) {
				got = append(got, r.Offset)
			}
			if !slices.Equal(got, want) {
				t.Errorf("offsets %v", got)
			}
		})
	}
}
