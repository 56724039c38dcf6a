package broker

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/logtest"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/member"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/metadata"
)

// pastCluster is a cluster whose ensemble can go back in time.
type pastCluster struct {
	*testCluster
	data     string // of the ensemble
	ensemble *member.Server
	count    int
	written  []string
	log      *logtest.Buffer // of the brokers
}

func newPastCluster(t *testing.T, brokers int) *pastCluster {
	log := &logtest.Buffer{}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(log.String())
		}
	})
	c := &pastCluster{
		testCluster: &testCluster{
			t: t, dir: t.TempDir(), brokers: map[int]*Broker{}, extra: map[string]string{"transaction.state.log.replication.factor": "1"},
			logger: slog.New(slog.NewTextHandler(log, nil)),
		},
		data: filepath.Join(t.TempDir(), "data"), count: brokers, log: log,
	}
	c.startAll()
	t.Cleanup(c.stopAll)
	return c
}

func (c *pastCluster) startAll() {
	c.t.Helper()
	c.startEnsemble("127.0.0.1:0")
	for id := 1; id <= c.count; id++ {
		c.start(id)
	}
	c.awaitAlive(c.count)
}

func (c *pastCluster) startEnsemble(address string) {
	c.t.Helper()
	ensemble, err := member.Start(c.t.Context(), member.Config{
		DataDir: c.data, ClientAddr: address, TickTime: 500 * time.Millisecond, Logger: testLogger(c.t),
		MinSessionTimeout: time.Second, MaxSessionTimeout: time.Minute,
	})
	if err == nil {
		err = ensemble.AwaitServing(c.t.Context())
	}
	must.NoError(c.t, err)
	c.ensemble, c.servers = ensemble, ensemble.Addr()
}

func (c *pastCluster) stopAll() {
	for id := range c.brokers {
		c.shutdown(id)
	}
	if c.ensemble != nil {
		c.stopEnsemble()
	}
}

func (c *pastCluster) stopEnsemble() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_ = c.ensemble.Stop(ctx)
	c.ensemble = nil
}

// write appends records by a new producer.
func (c *pastCluster) write(topic string, count int) {
	c.t.Helper()
	producer := c.client(kgo.DefaultProduceTopic(topic))
	for range count {
		value := strconv.Itoa(len(c.written))
		must.NoError(c.t, producer.ProduceSync(c.t.Context(), kgo.StringRecord(value)).FirstErr())
		c.written = append(c.written, value)
	}
	producer.Close()
}

// reader is a consumer, with what it has read.
type reader struct {
	*kgo.Client
	got []string
}

func (c *pastCluster) reader(topic string) *reader {
	return &reader{Client: c.client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMaxAge(time.Second))}
}

// check waits until a reader has read all that was written, each record once and in order.
func (c *pastCluster) check(when string, r *reader) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	for len(r.got) < len(c.written) && ctx.Err() == nil {
		r.PollFetches(ctx).EachRecord(func(record *kgo.Record) { r.got = append(r.got, string(record.Value)) })
	}
	if !slices.Equal(r.got, c.written) {
		c.t.Fatalf("%s: read %v, want %v\n%s", when, r.got, c.written, c.log.String())
	}
}

func (c *pastCluster) awaitISR(topic string, size int) {
	c.t.Helper()
	c.await("all replicas of "+topic+" in sync", func(image *metadata.Image) bool {
		state, found := image.Partition(cluster.TopicPartition{Topic: topic})
		return found && state.Leader >= 0 && len(state.ISR) == size
	})
}

// awaitOlderEnsemble waits until a running broker stops because the ensemble has older data.
func (c *pastCluster) awaitOlderEnsemble(id int) {
	c.t.Helper()
	select {
	case err := <-c.brokers[id].Fatal():
		if !errors.Is(err, registration.ErrOlderEnsemble) {
			c.t.Fatal(err)
		}
	case <-time.After(time.Minute):
		c.t.Fatalf("the broker continues\n%s", c.log.String())
	}
}

// restore replaces the data of the ensemble. All servers must have stopped.
func (c *pastCluster) restore(backup string) {
	c.t.Helper()
	must.NoError(c.t, os.RemoveAll(c.data))
	must.NoError(c.t, os.CopyFS(c.data, os.DirFS(backup)))
}

func (c *pastCluster) backup() string {
	c.t.Helper()
	backup := c.t.TempDir()
	must.NoError(c.t, os.CopyFS(backup, os.DirFS(c.data)))
	return backup
}

// The ensemble is restored from a backup. All records stay readable, those of new producers are stored,
// and a consumer that has run all the time continues.
func TestRestoredEnsemble(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 1)
	c.createTopic("t", 1, 1, nil)
	c.write("t", 3)
	c.extra["listeners"] = "PLAINTEXT://" + c.brokers[1].Endpoints()[0].Address()
	running := c.reader("t")
	c.stopAll()
	backup := c.backup()
	for range 3 {
		c.startAll()
		c.write("t", 2)
		c.check("before the restore", running)
		c.stopAll()
	}
	c.restore(backup)
	c.startAll()
	c.check("after the restore", c.reader("t"))
	c.write("t", 2)
	c.check("after the restore, from the beginning", c.reader("t"))
	c.check("after the restore, running", running)
}

// After the backup, the broker has led in an epoch without records. Only its note shows that.
func TestEpochOfANoteIsNotUsedAgain(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 1)
	c.createTopic("t", 1, 1, nil)
	c.write("t", 3)
	tp := cluster.TopicPartition{Topic: "t"}
	must.NoError(t, c.brokers[1].logs.Get(tp).NoteEpochBegin(commitlog.EpochBegin{Epoch: 9, Before: 0, Start: 3}, false))
	c.stopAll()
	c.startAll()
	c.write("t", 1)
	if state, _ := c.brokers[1].Partition(tp); state.LeaderEpoch <= 9 {
		t.Errorf("leader epoch %d", state.LeaderEpoch)
	}
}

// In the restored data, broker 1 leads, and all replicas are in sync. But it was away when the last
// records were written.
func TestRestoredEnsembleTrustsTheLogs(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 3)
	c.createTopic("t", 1, 3, nil)
	c.write("t", 3)
	c.stopAll()
	backup := c.backup()
	c.startAll()
	c.awaitISR("t", 3)
	c.write("t", 2)
	c.shutdown(1)
	c.awaitISR("t", 2)
	c.write("t", 2)
	c.stopAll()
	c.restore(backup)
	c.startAll()
	c.awaitISR("t", 3)
	c.check("after the restore", c.reader("t"))
	c.write("t", 2)
	c.check("with new records", c.reader("t"))
}

// The ensemble is restored while a broker runs. It knows a partition's state better, and stops before it
// acts on the old one. In that, the other broker is in sync.
func TestEnsembleRestoredUnderARunningBroker(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, nil)
	c.awaitISR("t", 2)
	c.write("t", 2)
	again := func(address string, restore func()) {
		c.stopEnsemble()
		restore()
		c.startEnsemble(address)
	}
	address, backup := c.ensemble.Addr(), ""
	again(address, func() { backup = c.backup() })
	c.write("t", 2)
	c.shutdown(2)
	c.awaitISR("t", 1)
	c.write("t", 2)
	again(address, func() { c.restore(backup) })
	c.awaitOlderEnsemble(1)
	c.stopAll()
	c.startAll()
	c.awaitISR("t", 2)
	c.check("after the restore", c.reader("t"))
}

// commit commits an offset of a consumer group.
func (c *pastCluster) commit(offset int64) {
	c.t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, offset, -1)
	must.NoError(c.t, kadm.NewClient(c.client()).CommitAllOffsets(c.t.Context(), "group", offsets))
}

func (c *pastCluster) committed() int64 {
	c.t.Helper()
	offsets, err := kadm.NewClient(c.client()).FetchOffsets(c.t.Context(), "group")
	must.NoError(c.t, err)
	found, _ := offsets.Lookup("t", 0)
	return found.At
}

// Broker 1's disk is restored from an older copy, which was made after a clean stop. Its log lacks
// records, although ZooKeeper says that it alone is in sync.
func TestRestoredDisk(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, nil)
	c.write("t", 2)
	c.stopAll()
	disk, copied := filepath.Join(c.dir, "1"), t.TempDir()
	must.NoError(t, os.CopyFS(copied, os.DirFS(disk)))
	c.startAll()
	c.awaitISR("t", 2)
	c.write("t", 2)
	c.shutdown(2) // so that broker 1 is the last in sync
	c.stopAll()
	must.NoError(t, os.RemoveAll(disk))
	must.NoError(t, os.CopyFS(disk, os.DirFS(copied)))
	c.startAll()
	c.awaitISR("t", 2)
	c.check("after the restore of a disk", c.reader("t"))
}

// The ensemble's data are lost. After meta.properties was deleted, and the topics were created again, the
// old records are there, with the offsets that a group has committed.
func TestLostEnsemble(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newPastCluster(t, 2)
	c.extra["offsets.topic.replication.factor"] = "2"
	c.stopAll()
	c.startAll()
	c.createTopic("t", 1, 2, nil)
	c.commit(1)
	for range 2 {
		c.write("t", 2)
		c.stopAll()
		c.startAll()
		c.awaitISR("t", 2)
	}
	c.stopAll()
	c.restore(t.TempDir())
	for id := range c.count {
		must.NoError(t, os.Remove(filepath.Join(c.dir, strconv.Itoa(id+1), "log", "meta.properties")))
	}
	c.startAll()
	c.createTopic("__consumer_offsets", c.brokers[1].config.OffsetsTopicPartitions, 2, map[string]*string{"cleanup.policy": new("compact")})
	c.createTopic("t", 1, 2, nil)
	c.awaitISR("t", 2)
	c.check("with a new ensemble", c.reader("t"))
	if got := c.committed(); got != 1 {
		t.Errorf("the group continues at %d, not at 1", got)
	}
	c.write("t", 2)
	c.stopAll()
	c.startAll()
	c.check("after the next restart", c.reader("t"))
}
