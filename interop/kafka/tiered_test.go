package kafka

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/bench/rig"
	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/objectstore/storetest"
	"understudy/internal/process/config"
	"understudy/internal/tools/fleet"
)

func TestLogsThatWereCompactedBeforeTiering(t *testing.T) {
	longtest.Require(t)
	properties := config.TierInto(t.TempDir())
	properties["rlmm.config.remote.log.metadata.topic.replication.factor"] = "1"
	readCompacted(t, properties, func(admin *kadm.Client, topics []string) {
		harness.ConfigureTopics(t, admin, map[string]string{
			"cleanup.policy": "delete", "retention.ms": "-1", "remote.storage.enable": "true", "local.retention.ms": "1",
		}, topics...)
		awaitOnlyRemote(t, admin, topics)
	})
}

// awaitOnlyRemote waits until the leaders have no record of some topics on their disks.
func awaitOnlyRemote(t *testing.T, admin *kadm.Client, topics []string) {
	t.Helper()
	harness.Until(t, "empty local logs", func() error {
		starts, startErr := admin.ListLocalLogStartOffsets(t.Context(), topics...)
		ends, endErr := admin.ListEndOffsets(t.Context(), topics...)
		for _, topic := range topics {
			if start, end := starts[topic][0].Offset, ends[topic][0].Offset; start != end {
				return fmt.Errorf("%s has the offsets from %d to %d", topic, start, end)
			}
		}
		return errors.Join(startErr, endErr, starts.Error(), ends.Error())
	})
}

// Consumers read each record once and in order, after random kills, power cuts and outages of the store.
func TestTieredRecordsOutlastFaults(t *testing.T) {
	longtest.Require(t)
	if missing := rig.Missing(); missing != "" {
		t.Skip(missing)
	}
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	c := startTiered(t)
	const killOne, cutOne, killAll, cutAll = "kill one", "cut the power of one", "kill all", "cut the power of all"
	faults, outages := []string{killOne, cutOne, killAll, cutAll}, []outage{storeWorks, storeRefuses, storeHangs, storeLosesAnswers}
	for _, pair := range random.Perm(len(faults) * len(outages)) {
		fault, outage, victims := faults[pair/len(outages)], outages[pair%len(outages)], c.Brokers
		if fault == killOne || fault == cutOne {
			victims = fleet.Nodes{victims[random.IntN(len(victims))]}
		}
		t.Logf("the store %s; %s", outage, fault)
		stop := c.write(t)
		c.awaitStoreCalls(t, c.storeCalls.Load()+10+random.Int64N(40))
		if fault == cutAll { // it may take acknowledged records, unless they are in the store
			stop()
			awaitOnlyRemote(t, c.admin, c.topics)
			c.outage.Store(outage)
		} else {
			before := c.storeCalls.Load()
			c.outage.Store(outage)
			c.awaitStoreCalls(t, before+1)
		}
		victims.Kill()
		if fault == cutOne || fault == cutAll {
			must.NoError(t, victims.Each(func(node *fleet.Node) error { return rig.Disk(node.DataDir()).LosePower(t.Context()) }))
		}
		if len(victims) == 1 && random.IntN(2) == 0 { // the victim will find its next records only in the store
			c.outage.Store(storeWorks)
			stop()
			awaitOnlyRemote(t, c.admin, c.topics)
			c.outage.Store(outage)
		}
		harness.Start(t, victims...)
		stop() // no acknowledgement needs the store
		c.outage.Store(storeWorks)
		c.settle(t)
	}
	for _, topic := range c.topics {
		c.produce(t, topic, "end")
	}
	must.NoError(t, c.producer.Flush(harness.Limited(t)))
	awaitOnlyRemote(t, c.admin, c.topics)
	c.readWithAll(t)
}

// outage is the behaviour of the store.
type outage string

const (
	storeWorks        outage = "works"
	storeRefuses      outage = "refuses"
	storeHangs        outage = "hangs"
	storeLosesAnswers outage = "loses its answers"
)

// tieredCluster has three brokers with disks of their own. They reach SeaweedFS through a proxy that makes the outages.
type tieredCluster struct {
	*fleet.Fleet
	topics   []string // of one partition each
	producer *kgo.Client
	admin    *kadm.Client
	sent     []*kgo.Record

	outage     atomic.Value
	storeCalls atomic.Int64
	refusals   atomic.Int64 // so many more calls fail, even without an outage
}

func startTiered(t *testing.T) *tieredCluster {
	t.Helper()
	c := &tieredCluster{topics: []string{"a", "b", "c"}}
	bucket := storetest.SeaweedFS(t)
	bucket.Endpoint = c.startProxy(t, bucket.Endpoint)
	properties := foreign.BucketTier(bucket)
	maps.Copy(properties, map[string]string{
		"remote.log.manager.task.interval.ms": "50", "rlmm.config.remote.log.metadata.topic.num.partitions": "3", "min.insync.replicas": "2",
		"zookeeper.session.timeout.ms": "4000",
	})
	c.Fleet = harness.NewFleet(t, fleet.Options{Binary: program, Members: 1, BrokerProperties: properties})
	for _, node := range c.Brokers {
		disk, err := rig.MountDisk(t.Context(), node.DataDir())
		must.NoError(t, err)
		t.Cleanup(func() { node.Kill(); disk.Remove() })
	}
	must.NoError(t, c.Start(harness.Limited(t)))
	c.producer = harness.Client(t, kgo.SeedBrokers(c.Bootstrap()...), kgo.UnknownTopicRetries(-1), kgo.ProducerBatchMaxBytes(4000),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(500),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))
	c.admin = kadm.NewClient(c.producer)
	harness.CreateTopics(t, c.admin, 1, 3, map[string]*string{
		"remote.storage.enable": new("true"), "local.retention.ms": new("100"), "segment.bytes": new("16000"),
	}, c.topics...)
	return c
}

func (c *tieredCluster) startProxy(t *testing.T, store string) (endpoint string) {
	t.Helper()
	target, err := url.Parse(store)
	must.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c.storeCalls.Add(1)
		for c.outage.Load() == storeHangs && t.Context().Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		switch now := c.outage.Load(); {
		case now == storeRefuses, c.refusals.Add(-1) >= 0:
			w.WriteHeader(http.StatusServiceUnavailable)
		case now == storeLosesAnswers:
			proxy.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func (c *tieredCluster) awaitStoreCalls(t *testing.T, want int64) {
	t.Helper()
	harness.Until(t, "calls of the store", func() error {
		if missing := want - c.storeCalls.Load(); missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
}

func (c *tieredCluster) produce(t *testing.T, topic, value string) {
	r := &kgo.Record{Topic: topic, Value: []byte(value)}
	c.sent = append(c.sent, r)
	c.producer.Produce(t.Context(), r, func(r *kgo.Record, err error) {
		if err != nil && t.Context().Err() == nil {
			t.Errorf("record %s: %v", r.Value, err)
		}
	})
}

// write produces until stop, which waits for all acknowledgements.
func (c *tieredCluster) write(t *testing.T) (stop func()) {
	var stopped atomic.Bool
	var writing sync.WaitGroup
	writing.Go(func() {
		for !stopped.Load() && fleet.Sleep(t.Context(), 3*time.Millisecond) == nil {
			for _, topic := range c.topics {
				c.produce(t, topic, fmt.Sprintf("%0100d", len(c.sent)))
			}
		}
	})
	return func() {
		t.Helper()
		stopped.Store(true)
		must.NoError(t, c.producer.Flush(harness.Limited(t))) // the writer may wait for room
		writing.Wait()
		must.NoError(t, c.producer.Flush(harness.Limited(t)))
	}
}

// settle waits until all replicas are in sync, and gives the leadership back to the preferred ones.
func (c *tieredCluster) settle(t *testing.T) {
	t.Helper()
	harness.Until(t, "all replicas in sync", func() error {
		view, err := c.admin.Metadata(t.Context())
		view.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				err = fmt.Errorf("%s-%d: leader %d, ISR %v", p.Topic, p.Partition, p.Leader, p.ISR)
			}
		})
		if err == nil {
			_, err = c.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
		}
		return err
	})
}

// readWithAll compares what each client reads with the acknowledgements.
func (c *tieredCluster) readWithAll(t *testing.T) {
	var want []string
	for _, r := range c.sent {
		want = append(want, fmt.Sprintln(r.Topic, r.Offset, string(r.Value)))
	}
	byTopic := func(a, b string) int { return int(a[0]) - int(b[0]) }
	slices.SortStableFunc(want, byTopic)
	t.Logf("%d records, %d calls of the store", len(want), c.storeCalls.Load())
	addr := c.Brokers[0].Addr
	args := append([]string{addr}, c.topics...)
	check := func(name string, read func(t *testing.T) string) {
		t.Run(name, func(t *testing.T) {
			got := slices.SortedStableFunc(strings.Lines(read(t)), byTopic)
			for i := range min(len(got), len(want)) {
				if got[i] != want[i] {
					t.Fatalf("read %swant %s", got[i], want[i])
				}
			}
			if len(got) != len(want) {
				t.Errorf("read %d records of %d", len(got), len(want))
			}
		})
	}
	check("java", func(t *testing.T) string {
		t.Setenv("CLASSPATH", foreign.CompileJava(t, foreign.Kafka39, "testdata/ReadToEnd.java"))
		c.failFirstReads(t)
		return harness.Output(t, foreign.Java(harness.Limited(t), t, foreign.Kafka39, "ReadToEnd", args...))
	})
	check("librdkafka", func(t *testing.T) (read string) {
		c.failFirstReads(t)
		for _, topic := range c.topics {
			read += harness.Output(t, exec.CommandContext(harness.Limited(t), foreign.Kcat(t), "-b", addr, "-q", "-C", "-e", "-t", topic, "-f", "%t %o %s\n"))
		}
		return read
	})
	check("franz-go", func(t *testing.T) string { return readWithFranzGo(t, addr, c.topics) })
	check("sarama", func(t *testing.T) string { return readWithSarama(t, addr, c.topics) })
	check("kafka-go", func(t *testing.T) string { return readWithKafkaGo(t, addr, c.topics) })
	check("kafkajs", func(t *testing.T) string {
		return runScript(t, foreign.Node(t, "kafkajs@2.2.4"), "node", "kafkajs_read_to_end.js", args...)
	})
}

// failFirstReads empties the brokers' caches, and lets the store refuse more calls than one download makes.
func (c *tieredCluster) failFirstReads(t *testing.T) {
	t.Helper()
	c.Brokers.Kill()
	harness.Start(t, c.Brokers...)
	c.settle(t)
	c.refusals.Store(8)
}
