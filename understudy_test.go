package understudy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/tiering/archive"
)

// start starts a cluster, which is stopped at the end of the test at the latest.
func start(t *testing.T, config Config) *Cluster {
	t.Helper()
	cluster, err := Start(t.Context(), config)
	must.NoError(t, err)
	t.Cleanup(func() { stop(t, cluster) })
	return cluster
}

// stop stops a cluster twice, like a test that also has a deferred Stop.
func stop(t *testing.T, cluster *Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := errors.Join(cluster.Stop(ctx), cluster.Stop(ctx)); err != nil {
		t.Error(err)
	}
}

func client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	made, err := kgo.NewClient(options...)
	must.NoError(t, err)
	t.Cleanup(made.Close)
	return made
}

// When Start returns, clients can use every broker: each knows all others and the controller. The
// test asks each broker once, without a retry.
func TestStartedMeansUsable(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 3, Properties: map[string]string{"default.replication.factor": "3"}})
	var answers []*kmsg.MetadataResponse
	for _, addr := range cluster.Kafka() {
		one := client(t, kgo.SeedBrokers(addr))
		request := kmsg.NewPtrMetadataRequest()
		request.Topics = []kmsg.MetadataRequestTopic{}
		answer, err := request.RequestWith(t.Context(), one.SeedBrokers()[0])
		must.NoError(t, err)
		answers = append(answers, answer)
	}
	for i, answer := range answers {
		if len(answer.Brokers) != 3 || answer.ControllerID < 0 {
			t.Errorf("broker %d knows %d brokers and controller %d", i+1, len(answer.Brokers), answer.ControllerID)
		}
	}
	producer := client(t, kgo.SeedBrokers(cluster.Kafka()[2]), kgo.AllowAutoTopicCreation())
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "first", Value: []byte("x")}).FirstErr(); err != nil {
		t.Error(err)
	}
}

func TestStartFindsItsDataAgain(t *testing.T) {
	longtest.Slow(t)
	config := Config{Data: t.TempDir(), Brokers: 2}
	cluster := start(t, config)
	producer := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.AllowAutoTopicCreation())
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "kept", Value: []byte("still here")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	stop(t, cluster)
	cluster = start(t, config)
	consumer := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.ConsumeTopics("kept"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	records := consumer.PollRecords(ctx, 1).Records()
	if len(records) != 1 || string(records[0].Value) != "still here" {
		t.Errorf("got %v", records)
	}
}

// The offsets topic gets as many replicas as there are brokers.
func TestInternalTopicsAreReplicated(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 2})
	one := client(t, kgo.SeedBrokers(cluster.Kafka()...))
	admin := kadm.NewClient(one)
	if _, err := admin.FetchOffsets(t.Context(), "anybody"); err != nil {
		t.Fatal(err)
	}
	const internal = "__consumer_offsets"
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	topics, err := admin.ListTopicsWithInternal(ctx)
	for err == nil && len(topics[internal].Partitions) == 0 { // the broker that answers does not know the topic yet
		topics, err = admin.ListTopicsWithInternal(ctx)
	}
	must.NoError(t, err)
	for _, topic := range topics {
		for _, partition := range topic.Partitions {
			if len(partition.Replicas) != 2 {
				t.Errorf("%s-%d has replicas %v", topic.Topic, partition.Partition, partition.Replicas)
			}
		}
	}
}

// A failed start returns an error that says what to do. It leaves nothing behind, and does not
// prevent the next start.
func TestFailedStarts(t *testing.T) {
	longtest.Slow(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	defer taken.Close()
	data := t.TempDir()
	running := start(t, Config{Data: data})
	other := t.TempDir()
	for _, test := range []struct {
		name   string
		config Config
		want   []string
	}{
		{"no data", Config{}, []string{"data directory"}},
		{"data in use", Config{Data: data}, []string{data, "in use", "stop it"}},
		{"zookeeper without a port", Config{Data: other, ZooKeeper: "localhost"}, []string{"ZooKeeper", "localhost", "host:port"}},
		{"kafka port in use", Config{Data: other, Kafka: taken.Addr().String()}, []string{taken.Addr().String(), "in use"}},
		{"zookeeper port in use", Config{Data: other, ZooKeeper: taken.Addr().String()}, []string{taken.Addr().String(), "in use"}},
		{"no port", Config{Data: other, Kafka: "localhost"}, []string{"localhost", "host:port"}},
		{"port not a number", Config{Data: other, Kafka: "localhost:kafka"}, []string{"localhost:kafka", "port"}},
		{"port too large", Config{Data: other, Kafka: "127.0.0.1:70000"}, []string{"127.0.0.1:70000", "65535"}},
		{"no room for the ports", Config{Data: other, Kafka: "127.0.0.1:65534", Brokers: 3}, []string{"127.0.0.1:65534", "65535", "3 brokers"}},
		{"everywhere", Config{Data: other, Kafka: "0.0.0.0:0"}, []string{"0.0.0.0", "address"}},
		{"negative", Config{Data: other, Brokers: -1}, []string{"-1", "brokers"}},
		{"bad property", Config{Data: other, Properties: map[string]string{"num.partitions": "many"}}, []string{"num.partitions", "many"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			cluster, err := Start(t.Context(), test.config)
			if err == nil {
				stop(t, cluster)
				t.Fatal("it started")
			}
			for _, want := range test.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q does not say %q", err, want)
				}
			}
		})
	}
	stop(t, running)
	for range 2 {
		stop(t, start(t, Config{Data: other, Brokers: 3}))
	}
}

func TestIPv6(t *testing.T) {
	longtest.Slow(t)
	if probe, err := net.Listen("tcp", "[::1]:0"); err != nil {
		t.Skip("no IPv6 here: ", err)
	} else {
		_ = probe.Close()
	}
	cluster := start(t, Config{Data: t.TempDir(), Kafka: "[::1]:0", ZooKeeper: "[::1]:0", Brokers: 2})
	for _, addr := range append(cluster.Kafka(), cluster.ZooKeeper()) {
		if !strings.HasPrefix(addr, "[::1]:") {
			t.Errorf("address %s", addr)
		}
	}
	producer := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.AllowAutoTopicCreation())
	for i := range 10 {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: fmt.Sprint("six-", i), Value: []byte("x")}).FirstErr(); err != nil {
			t.Error(err)
		}
	}
}

// A killed broker can be started again, with its address and its data.
func TestKilledBrokerIsStartedAgain(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 2})
	addresses := cluster.Kafka()
	producer := client(t, kgo.SeedBrokers(addresses[1]), kgo.AllowAutoTopicCreation())
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "kept", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	leader, _, err := producer.PartitionLeader("kept", 0)
	must.NoError(t, err)
	if err := cluster.StartBroker(t.Context(), int(leader)); err == nil {
		t.Error("a running broker was started")
	}
	if err := cluster.KillBroker(int(leader)); err != nil {
		t.Fatal(err)
	}
	if conn, err := net.Dial("tcp", addresses[leader-1]); err == nil {
		conn.Close()
		t.Error("a killed broker accepts connections")
	}
	for _, id := range []int{0, int(leader), 3} {
		if err := cluster.KillBroker(id); err == nil {
			t.Errorf("broker %d, which does not run, was killed", id)
		}
	}
	if err := cluster.StartBroker(t.Context(), int(leader)); err != nil {
		t.Fatal(err)
	}
	if now := cluster.Kafka(); !slices.Equal(now, addresses) {
		t.Errorf("the addresses were %v and are %v", addresses, now)
	}
	consumer := client(t, kgo.SeedBrokers(addresses[leader-1]), kgo.ConsumeTopics("kept"))
	if records := consumer.PollRecords(t.Context(), 1).Records(); len(records) != 1 {
		t.Errorf("got %v", records)
	}
}

func TestTierNeedsOnlyADirectory(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Tier: filepath.Join(t.TempDir(), "new")})
	admin := kadm.NewClient(client(t, kgo.SeedBrokers(cluster.Kafka()...)))
	_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"remote.storage.enable": new("true")}, "t")
	must.NoError(t, err)
	config, err := cluster.brokerConfig(1)
	must.NoError(t, err)
	store, err := archive.New(config.Tiering.Archive)
	must.NoError(t, err)
	if err := store.Check(t.Context()); err != nil || config.Tiering.MetadataReplicas != 1 {
		t.Errorf("%+v, %v", config.Tiering, err)
	}
}

// refusals is a log of franz-go that fails the test at an error code.
type refusals struct {
	t    *testing.T
	code *kerr.Error
}

func (r refusals) Write(line []byte) (int, error) {
	if strings.Contains(string(line), r.code.Message) {
		r.t.Errorf("%s", line)
	}
	return len(line), nil
}

// After each refusal, franz-go pauses for 5 s by default.
func TestNoLeaderRefusesTheFirstTransaction(t *testing.T) {
	t.Parallel()
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 3, Properties: map[string]string{"num.partitions": "3"}})
	writer := producer(t, cluster, kgo.TransactionalID("first"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.WithLogger(kgo.BasicLogger(refusals{t, kerr.NotEnoughReplicas}, kgo.LogLevelDebug, nil)))
	// This creates __transaction_state before the other topic, so each leader has heard of it.
	_, _, err := writer.ProducerID(t.Context())
	must.NoError(t, errors.Join(err, writer.BeginTransaction()))
	for partition := range int32(3) {
		must.NoError(t, writer.ProduceSync(t.Context(), &kgo.Record{Partition: partition}).FirstErr())
	}
}
