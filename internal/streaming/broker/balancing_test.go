package broker

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// replicasOf counts the replicas of a topic by broker.
func replicasOf(image *metadata.Image, topic string) map[cluster.BrokerID]int {
	counts := map[cluster.BrokerID]int{}
	if image.AllLed(topic) {
		for _, p := range image.Topic(topic).Partitions {
			for _, id := range p.Replicas {
				counts[id]++
			}
		}
	}
	return counts
}

func (c *testCluster) awaitReplicas(topic string, want map[cluster.BrokerID]int) {
	c.t.Helper()
	c.await(fmt.Sprint(topic, " on ", want), func(image *metadata.Image) bool { return maps.Equal(replicasOf(image, topic), want) })
}

// awaitStored asks the ensemble until it has something. No event announces that to a test.
func (c *testCluster) awaitStored(want string, read func(*registry.Registry) (any, error)) {
	c.t.Helper()
	c.until("the ensemble has "+want, func() bool {
		got, err := read(c.brokers[slices.Min(slices.Collect(maps.Keys(c.brokers)))].registry)
		return err == nil && fmt.Sprint(got) == want
	})
}

func TestCordonedBrokerGetsNoReplicas(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, map[string]string{"num.partitions": "4"})
	admin := kadm.NewClient(c.client())
	cordon := func(op kadm.IncrementalOp, want string) {
		changes := []kadm.AlterConfig{{Op: op, Name: "cordoned.log.dirs", Value: kadm.StringPtr("*")}}
		if answers, err := admin.AlterBrokerConfigs(t.Context(), changes, 2); err != nil || answers[0].Err != nil {
			t.Fatal(err, answers)
		}
		c.awaitStored(want, func(r *registry.Registry) (any, error) { return r.Cordoned(t.Context()) })
	}
	cordon(kadm.SetConfig, "[2]")
	c.createTopic("a", 4, 1, nil)
	c.shutdown(2)
	c.start(2)
	c.awaitAlive(2)
	admin = kadm.NewClient(c.client())
	if grown, err := admin.CreatePartitions(t.Context(), 4, "a"); err != nil || grown.Error() != nil {
		t.Fatal(err, grown)
	}
	c.awaitReplicas("a", map[cluster.BrokerID]int{1: 8})
	must.NoError(t, c.client().ProduceSync(t.Context(), &kgo.Record{Topic: "automatic"}).FirstErr())
	c.awaitReplicas("automatic", map[cluster.BrokerID]int{1: 4})
	if _, err := admin.CreateTopic(t.Context(), 1, 2, nil, "b"); !errors.Is(err, kerr.InvalidReplicationFactor) {
		t.Errorf("two replicas: %v", err)
	}
	cordon(kadm.DeleteConfig, "[]")
	c.createTopic("b", 1, 2, nil)
}

func TestNewTopicsGoToTheEmptyBroker(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("old", 20, 1, nil)
	c.start(2)
	c.awaitAlive(2)
	inARow, created := 0, 0 // the first ones need not wait for a slow survey
	for ; inARow < 8 && created < 20; created++ {
		name := fmt.Sprint("new", created)
		c.createTopic(name, 1, 1, nil)
		if inARow++; c.leader(name, 0) != 2 {
			inARow = 0
		}
	}
	if inARow < 8 {
		t.Error("the busy broker keeps getting topics")
	}
}

// A new broker fills, and the replicas of a dead one are made again. A limit of the operator stays, and those that an
// earlier controller has listed go.
func TestAutomaticBalance(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, map[string]string{
		"understudy.auto.balance.enable": "true", "understudy.auto.balance.dead.broker.ms": "500", "leader.imbalance.check.interval.seconds": "1",
	})
	c.createTopic("a", 6, 2, map[string]*string{"follower.replication.throttled.replicas": kadm.StringPtr("*")})
	const count = 600
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: "a", Key: fmt.Append(nil, i)}
	}
	must.NoError(t, c.client().ProduceSync(t.Context(), records...).FirstErr())
	c.start(3)
	c.awaitReplicas("a", map[cluster.BrokerID]int{1: 4, 2: 4, 3: 4})
	limits := func(r *registry.Registry) (any, error) {
		listed, listErr := r.BalancerLimits(t.Context())
		topic, topicErr := r.TopicConfig(t.Context(), "a")
		broker, brokerErr := r.BrokerConfig(t.Context(), 2)
		return []any{listed, topic, broker}, errors.Join(listErr, topicErr, brokerErr)
	}
	const operators = "[[] map[follower.replication.throttled.replicas:*] map[]]"
	c.awaitStored(operators, limits)

	ensemble := c.brokers[2].registry
	stored := ensemble.Execute(t.Context(), nil, []registry.Op{{
		Kind: registry.OpCreate, Path: "/understudy/balancer",
		Data: []byte(`{"version":1,"limits":[{"kind":"brokers","entity":"2","key":"leader.replication.throttled.rate","value":"7"}]}`),
	}})[0]
	limit := func(config map[string]string) { config["leader.replication.throttled.rate"] = "7" }
	must.NoError(t, errors.Join(stored.Err, ensemble.UpdateEntityConfig(t.Context(), "brokers", "2", limit)))
	c.crash(1) // the controller
	c.awaitReplicas("a", map[cluster.BrokerID]int{2: 6, 3: 6})
	c.awaitStored(operators, limits)
	keys := map[string]bool{}
	for _, record := range consume(t, c.client(kgo.ConsumeTopics("a")), count) {
		keys[string(record.Key)] = true
	}
	if len(keys) != count {
		t.Errorf("%d of %d records are left", len(keys), count)
	}
}

// Cruise Control skips a broker unless it has every kind of value for brokers.
func TestReportsForCruiseControl(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for name, create := range map[string]string{"by the reporter": "true", "on demand": "false"} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t, 1, map[string]string{
				"metric.reporters": "com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter", "num.partitions": "3",
				"cruise.control.metrics.reporter.metrics.reporting.interval.ms": "50", "cruise.control.metrics.topic.auto.create": create,
				"cruise.control.metrics.topic.num.partitions": "2", "cruise.control.metrics.topic.replication.factor": "1",
			})
			const topic = "__CruiseControlMetrics"
			c.awaitReplicas(topic, map[cluster.BrokerID]int{1: map[string]int{"true": 2, "false": 3}[create]})
			kinds := map[byte]bool{5: runtime.GOOS != "linux", 11: true, 12: true}        // of topics, Kafka has no replication, either
			classes := map[byte]byte{2: 1, 3: 1, 4: 2, 11: 1, 12: 1, 13: 1, 14: 1, 15: 1} // the scopes in RawMetricType; 0: a broker
			for _, record := range consume(t, c.client(kgo.ConsumeTopics(topic)), 300) {
				class, kind, length := record.Value[0], record.Value[2], 23
				if kinds[kind] = true; class > 0 {
					length += 4*int(class) + len(topic)
				}
				if class != classes[kind] || record.Value[1] != 0 || len(record.Value) != length {
					t.Fatalf("Cruise Control cannot read %x", record.Value)
				}
			}
			for kind := range byte(63) {
				if !kinds[kind] {
					t.Errorf("there is no value of kind %d", kind)
				}
			}
		})
	}
}

// Two partitions leave a broker that is down. An unclean election has lost records of one, which only this broker has.
func TestLeftoversAreDeleted(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	admin := kadm.NewClient(c.client())
	move := func(topic string, to ...int32) {
		var request kadm.AlterPartitionAssignmentsReq
		request.Assign(topic, 0, to)
		if _, err := admin.AlterPartitionAssignments(t.Context(), request); err != nil {
			t.Fatal(err)
		}
	}
	for topic, replicas := range map[string][]int32{"lost": {2}, "moved": {2, 1}} {
		c.createTopic(topic, 1, 2, nil)
		move(topic, replicas...)
		c.await(topic+" in place", func(image *metadata.Image) bool { return len(replicasOf(image, topic)) == len(replicas) })
		must.NoError(t, c.client().ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	}
	c.shutdown(2)
	c.awaitAlive(1)
	admin = kadm.NewClient(c.client())
	move("moved", 1)
	move("lost", 1)
	for !c.brokers[1].metadata.Image().AllLed("lost") { // it is refused until the new replica has said where its log ends
		if _, err := admin.ElectLeaders(t.Context(), kadm.ElectLiveReplica, kadm.TopicsSet{"lost": {0: {}}}); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitReplicas("lost", map[cluster.BrokerID]int{1: 1})
	c.awaitReplicas("moved", map[cluster.BrokerID]int{1: 1})
	logs := c.start(2).logs
	c.awaitStored("true", func(*registry.Registry) (any, error) {
		return logs.Get(cluster.TopicPartition{Topic: "moved"}) == nil, nil
	})
	lost := logs.Get(cluster.TopicPartition{Topic: "lost"})
	if lost == nil { // its turn is first
		t.Fatal("the only copy is deleted")
	}
	c.awaitStored("true", func(*registry.Registry) (any, error) { return lost.OnlyCopy(), nil })
}

// More partitions move than at one time. The first one takes hours until the limit is raised.
func TestASlowAutomaticMoveHoldsUpNoOther(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{
		"understudy.auto.balance.enable": "true", "understudy.auto.balance.bytes.per.second": "1000", "leader.imbalance.check.interval.seconds": "1",
	})
	c.createTopic("a", 2, 1, nil)
	c.createTopic("b", 2*balance.MovesTogether+20, 1, nil)
	records := make([]*kgo.Record, 12_000)
	for i := range records {
		records[i] = &kgo.Record{Topic: "a", Partition: int32(i % 2), Value: make([]byte, 1000)}
	}
	producer := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	must.NoError(t, producer.ProduceSync(t.Context(), records...).FirstErr())
	admin := kadm.NewClient(c.client())
	c.start(2)
	c.awaitReplicas("b", map[cluster.BrokerID]int{1: balance.MovesTogether + 10, 2: balance.MovesTogether + 10})
	c.awaitReplicas("a", map[cluster.BrokerID]int{1: 2, 2: 1})
	faster := []kadm.AlterConfig{{Name: "understudy.auto.balance.bytes.per.second", Value: kadm.StringPtr("1000000000")}}
	if _, err := admin.AlterBrokerConfigs(t.Context(), faster); err != nil {
		t.Fatal(err)
	}
	c.awaitReplicas("a", map[cluster.BrokerID]int{1: 1, 2: 1})
	c.awaitStored("map[]", func(r *registry.Registry) (any, error) { return r.BrokerConfig(t.Context(), 2) })
}
