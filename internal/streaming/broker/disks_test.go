package broker

import (
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

func TestMoveBetweenLogDirs(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	c.dirs = []string{"a", "b"}
	b := c.start(1)
	client, tp := c.client(kgo.ProducerBatchCompression(kgo.NoCompression())), cluster.TopicPartition{Topic: "t"}
	first, second := filepath.Join(c.dir, "1", "a"), filepath.Join(c.dir, "1", "b")
	move := func(dir string, want error) {
		t.Helper()
		request := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
			{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}},
		}}
		response, err := request.RequestWith(t.Context(), client.Broker(1))
		must.NoError(t, err)
		if got := kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode); got != want { //nolint:errorlint // nil is expected, too
			t.Fatalf("to %s: %v, want %v", dir, got, want)
		}
	}
	const throttle = "replica.alter.log.dirs.io.max.bytes.per.second"
	set := func(name, value string) {
		t.Helper()
		answers, err := kadm.NewClient(client).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, 1)
		if err != nil || answers[0].Err != nil {
			t.Fatal(answers, err)
		}
		c.until(name, func() bool { return b.dynamic.Layers().Dynamic[name] == value })
		b.applyRunning() // it may be about to
	}
	deposed := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
		{Dir: first, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0}}}},
	}}
	cluster.ControllerEpoch(0).AddTo(&deposed.UnknownTags)
	c.awaitAlive(1)
	refusal, err := deposed.RequestWith(t.Context(), client.Broker(1))
	if err != nil || refusal.Topics[0].Partitions[0].ErrorCode != kerr.StaleControllerEpoch.Code {
		t.Errorf("the balancer of a deposed controller gets %+v, %v", refusal, err)
	}
	move("/nowhere", kerr.LogDirNotFound)
	move(second, kerr.UnknownTopicOrPartition)
	c.createTopic("t", 1, 1, nil)
	must.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 500_000)}).FirstErr())
	if dir := b.logs.Get(tp).Dir(); dir != second {
		t.Fatalf("created in %s", dir)
	}
	set("cordoned.log.dirs", first)
	move(first, kerr.InvalidReplicaAssignment)
	set("cordoned.log.dirs", "")

	set(throttle, "1")
	move(first, nil)
	dirs, err := kadm.NewClient(client).DescribeBrokerLogDirs(t.Context(), 1, nil)
	future, current := dirs[first].Topics["t"][0], dirs[second].Topics["t"][0]
	if err != nil || !future.IsFuture || future.OffsetLag != 1 || current.IsFuture || current.Size <= future.Size {
		t.Fatalf("future %+v, current %+v: %v", future, current, err)
	}
	set(throttle, "1000000000")
	c.until("the move", func() bool { return b.logs.Get(tp).Dir() == first })
	if read := c.client(kgo.ConsumeTopics("t")).PollFetches(t.Context()).Records(); len(read) != 1 || len(read[0].Value) != 500_000 {
		t.Errorf("read %d records", len(read))
	}
}

func TestAFullBrokerHandsOverAndReturns(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c, mem := newTestCluster(t, 0, nil), vfs.NewMem()
	c.fs = mem
	capacity := func(id int, bytes int64) { mem.SetCapacity(filepath.Join(c.dir, strconv.Itoa(id), "log"), bytes) }
	for id := 1; id <= 3; id++ {
		capacity(id, 10<<20)
		c.start(id)
	}
	c.awaitAlive(3)
	c.createTopic("t", 1, 3, nil)
	producer := c.client()
	produce := func() {
		t.Helper()
		must.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr())
	}
	produce()
	full := c.leader("t", 0)
	inSync := func(image *metadata.Image) bool {
		return slices.Contains(image.Topic("t").Partitions[0].ISR, cluster.BrokerID(full))
	}
	capacity(full, 100)
	c.await("another leader", func(image *metadata.Image) bool { return !inSync(image) })
	produce()
	if standing := c.brokers[full].replicas.Standing(); standing > cluster.Doubtful {
		t.Errorf("the full broker is %v", standing)
	}
	capacity(full, 10<<20)
	c.await("its return", inSync)
	produce()
}

func TestAFullDirectoryConcernsOnlyItsReplicas(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c, mem := newTestCluster(t, 0, nil), vfs.NewMem()
	c.fs, c.dirs = mem, []string{"a", "b"}
	for id := 1; id <= 3; id++ {
		for _, dir := range c.dirs {
			mem.SetCapacity(filepath.Join(c.dir, strconv.Itoa(id), dir), 10<<20)
		}
		c.start(id)
	}
	c.awaitAlive(3)
	c.createTopic("t", 2, 3, nil)
	inSync := func(first, second bool) func(*metadata.Image) bool {
		return func(image *metadata.Image) bool {
			partitions := image.Topic("t").Partitions
			return len(c.brokers[2].logs.All()) == 2 && slices.Contains(partitions[0].ISR, 2) == first && slices.Contains(partitions[1].ISR, 2) == second
		}
	}
	for number := range int32(2) { // after this, all replicas have their logs
		record := &kgo.Record{Topic: "t", Partition: number}
		must.NoError(t, c.client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), record).FirstErr())
	}
	logs := c.brokers[2].logs.All()
	mem.SetCapacity(logs[0].Dir(), 100)
	c.await("one replica to give way", inSync(false, true))
	mem.SetCapacity(logs[1].Dir(), 100)
	c.await("both to give way", inSync(false, false))
	mem.SetCapacity(logs[0].Dir(), 10<<20)
	c.await("one to return", inSync(true, false))
}
