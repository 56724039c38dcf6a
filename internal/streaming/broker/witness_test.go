package broker

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/vfs"
	"understudy/internal/process/faults"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// silentCluster has three brokers, each the leader of one partition of the topic t. Their sessions and the
// timeouts between them outlast the tests, so only the witnesses can move a leader.
type silentCluster struct {
	*testCluster
	mu     sync.Mutex
	frozen string // writes below this folder hang until thawed is closed
	thawed chan struct{}
}

func newSilentCluster(t *testing.T) *silentCluster {
	c := &silentCluster{thawed: make(chan struct{}), testCluster: newTestCluster(t, 0, map[string]string{
		"zookeeper.session.timeout.ms": "60000", "request.timeout.ms": "600000", "replica.lag.time.max.ms": "600000",
		"transaction.state.log.num.partitions": "1", "offsets.topic.replication.factor": "3", "min.insync.replicas": "2",
	})}
	c.faults = faults.NewList(c.logger)
	c.fs = vfs.WithFaults(vfs.OS(), func(operation vfs.Operation, path string) error {
		c.mu.Lock()
		hangs := operation == vfs.OpWrite && c.frozen != "" && strings.HasPrefix(path, c.frozen)
		c.mu.Unlock()
		if hangs {
			select {
			case <-c.thawed:
			case <-t.Context().Done():
			}
		}
		return nil
	})
	for id := 1; id <= 3; id++ {
		c.start(id)
	}
	c.awaitAlive(3)
	c.createTopic("t", 3, 3, nil)
	return c
}

// pick returns a broker that is, or is not, the controller, and the partition of t that it leads.
func (c *silentCluster) pick(controller bool) (*Broker, cluster.TopicPartition) {
	for partition := range int32(3) {
		if b := c.brokers[c.leader("t", partition)]; b.controller.Active() == controller {
			return b, cluster.TopicPartition{Topic: "t", Partition: partition}
		}
	}
	c.t.Fatal("no such broker leads")
	return nil, cluster.TopicPartition{}
}

// cutOff stops all traffic of a broker but that with the ensemble. The cluster's helpers leave it out until heal.
func (c *silentCluster) cutOff(b *Broker) (heal func()) {
	b.config.Faults.Pause()
	delete(c.brokers, int(b.id))
	heal = sync.OnceFunc(func() {
		b.config.Faults.Resume()
		c.brokers[int(b.id)] = b
	})
	c.t.Cleanup(heal)
	return heal
}

func (c *silentCluster) awaitReplaced(b *Broker) {
	c.t.Helper()
	c.await("the silent broker outside of all ISRs", func(image *metadata.Image) bool {
		return image.ControllerID() != b.id && !slices.ContainsFunc(image.Topic("t").Partitions, func(p *metadata.Partition) bool {
			return p.Leader == b.id || slices.Contains(p.ISR, b.id)
		})
	})
}

func (c *silentCluster) awaitStanding(b *Broker, want cluster.Standing) {
	c.t.Helper()
	c.until(fmt.Sprintf("broker %d is %v", b.id, want), func() bool { return b.replicas.Standing() == want })
}

func (c *silentCluster) awaitReturn(b *Broker) {
	c.t.Helper()
	c.await("full ISRs", func(image *metadata.Image) bool {
		return !slices.ContainsFunc(image.Topic("t").Partitions, func(p *metadata.Partition) bool { return len(p.ISR) < 3 })
	})
	c.awaitStanding(b, cluster.Trusted)
}

func (c *silentCluster) write(client *kgo.Client, tp cluster.TopicPartition, value string) {
	c.t.Helper()
	defer time.AfterFunc(30*time.Second, client.Close).Stop() // no context ends a batch that is in flight
	if err := client.ProduceSync(c.t.Context(), &kgo.Record{Topic: tp.Topic, Partition: tp.Partition, Value: []byte(value)}).FirstErr(); err != nil {
		c.t.Fatalf("write %.20s: %v", value, err)
	}
}

func (c *silentCluster) expect(want ...string) {
	c.t.Helper()
	var got []string
	for _, record := range consume(c.t.(*testing.T), c.client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), len(want)) {
		got = append(got, string(record.Value))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("read %q, want %q", got, want)
	}
}

var toChosenPartition = kgo.RecordPartitioner(kgo.ManualPartitioner())

func TestSilentBrokerIsReplacedAndReturns(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	for name, controller := range map[string]bool{"controller": true, "other broker": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newSilentCluster(t)
			victim, tp := c.pick(controller)
			c.write(c.client(toChosenPartition), tp, "before")
			heal := c.cutOff(victim)
			c.awaitReplaced(victim)
			c.write(c.client(toChosenPartition), tp, "during")

			// No controller reaches it, and yet it knows.
			c.awaitStanding(victim, cluster.Excluded)
			if state, _ := victim.Partition(tp); state.Leader != victim.id || victim.replicas.MayLead(tp) {
				t.Errorf("the silent broker takes %d for the leader, and may lead: %v", state.Leader, victim.replicas.MayLead(tp))
			}
			view, err := victim.registry.Health(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if found := view.Verdict.Of(victim.Epoch()); len(view.Verdict) != 1 || found == nil || found.Cause() != journal.Silent {
				t.Errorf("verdict %v", view.Verdict)
			}

			admin := c.client()
			c.until("tools are not sent to the silent broker", func() bool {
				described, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(t.Context(), admin.SeedBrokers()[0])
				return err == nil && len(described.Brokers) == 2
			})

			heal()
			c.awaitReturn(victim)
			c.expect("before", "during")
		})
	}
}

// packetMax is far more than the answer to a ping.
const packetMax = 8 << 10

// dropLargePackets is a proxy on a link with too small an MTU. A large response never arrives, and neither does what follows it.
func dropLargePackets(listener net.Listener, target string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", target)
		if err != nil {
			_ = near.Close()
			continue
		}
		go func() {
			_, _ = io.Copy(far, near)
			_ = far.Close()
		}()
		go func() {
			defer near.Close()
			var size uint32
			for binary.Read(far, binary.BigEndian, &size) == nil && size <= packetMax {
				_ = binary.Write(near, binary.BigEndian, size) // after a failure, the other goroutine closes far
				_, _ = io.CopyN(near, far, int64(size))
			}
			_, _ = io.Copy(io.Discard, far)
		}()
	}
}

func TestALeaderThatAnswersOnlyPingsIsReplaced(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	proxy, address := porttest.Listen(t), porttest.Address(t)
	go dropLargePackets(proxy, address)
	c.extra["listeners"] = "PLAINTEXT://" + address
	c.extra["advertised.listeners"] = "PLAINTEXT://" + proxy.Addr().String()
	c.start(4)
	c.awaitAlive(4)
	create := &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "large", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{4, 1, 2}}},
	}}}
	_, err := create.RequestWith(t.Context(), c.client())
	must.NoError(t, err)
	c.await("the topic's leader", func(image *metadata.Image) bool { return image.AllLed("large") })
	producer, tp := c.client(toChosenPartition, kgo.ProducerBatchCompression(kgo.NoCompression())), cluster.TopicPartition{Topic: "large"}
	c.write(producer, tp, "small")
	c.write(producer, tp, strings.Repeat("x", 2*packetMax))
	c.await("an election", func(image *metadata.Image) bool { return image.Topic("large").Partitions[0].LeaderEpoch > 0 })
}

func TestOnlyTheConsumersOfASilentLeadersTopicsAreDisconnected(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	c.createTopic("single", 1, 3, nil)
	healthy := c.brokers[c.leader("single", 0)]
	reader := func(topic string) (connected func() bool) {
		connection := c.connect(healthy.Endpoints()[0].Address(), topic)
		return func() bool {
			request := kmsg.NewPtrFetchRequest()
			request.Version = 11
			request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1}}}}
			_, err := connection.Do(t.Context(), request)
			return err == nil
		}
	}
	ofLed, ofFollowed := reader("t"), reader("single")
	if !ofLed() || !ofFollowed() {
		t.Fatal("cannot fetch")
	}
	c.cutOff(c.brokers[int(healthy.id)%3+1])
	c.until("the consumer of t looks for new leaders", func() bool { return !ofLed() })
	if !ofFollowed() {
		t.Error("the silent broker only followed a topic, whose consumer was disconnected")
	}
}

func TestNewTopicAvoidsASilentBroker(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	victim, _ := c.pick(false)
	c.cutOff(victim)
	c.awaitReplaced(victim)
	c.createTopic("new", 3, 2, nil)
	want := map[cluster.BrokerID]int{1: 3, 2: 3, 3: 3}
	delete(want, victim.id)
	c.awaitReplicas("new", want)
}

func TestBrokerWhoseDiskHangsResigns(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	victim, tp := c.pick(true)
	producer := c.client(toChosenPartition, kgo.ProduceRequestTimeout(10*time.Minute)) // only a closed connection frees it
	c.write(producer, tp, "before")
	c.awaitTopicOfCoordinators()
	directory := victim.config.LogDirs[0]
	c.mu.Lock()
	c.frozen = directory + string(filepath.Separator)
	c.mu.Unlock()
	c.write(producer, tp, "during")

	// A new client that asks the victim first learns of the new leaders, or gets an error after which it tries again.
	c.awaitStanding(victim, cluster.Excluded)
	asker, err := kgo.NewClient(kgo.SeedBrokers(victim.Endpoints()[0].Address()))
	must.NoError(t, err)
	defer asker.Close()
	expectOtherLeaders(c, victim, asker.SeedBrokers()[0])
	create := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("missing")}}, AllowAutoTopicCreation: true}
	if _, err := create.RequestWith(t.Context(), asker.SeedBrokers()[0]); err == nil || !kgo.IsRetryableBrokerErr(err) {
		t.Errorf("metadata from the excluded broker: %v", err)
	}

	overview, err := victim.registry.Overview(t.Context())
	must.NoError(t, err)
	if text := overview.Explain(overview.Topic("t"), time.Time{}); !strings.Contains(text, "("+directory+") has not answered since") {
		t.Errorf("explain does not name the disk:\n%s", text)
	}

	if ready, reason := victim.Ready(); ready || !strings.Contains(reason, directory) {
		t.Errorf("the health check: %s", reason)
	}

	close(c.thawed)
	c.awaitReturn(victim)
	c.write(producer, tp, "after")
	c.expect("before", "during", "after")
}

// The controller's requests wait for the disk, so the broker learns of none of these changes.
func TestClusterChangesWhileADiskHangs(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	victim, tp := c.pick(true)
	c.createTopic("deleted", 1, 1, nil)
	must.NoError(t, victim.askController(t.Context(), reassignment("deleted", int32(victim.id%3+1))))
	c.awaitReplicas("deleted", map[cluster.BrokerID]int{victim.id%3 + 1: 1})
	c.createTopic("alone", 1, 1, map[string]*string{"min.insync.replicas": new("1")})
	must.NoError(t, victim.askController(t.Context(), reassignment("alone", int32(victim.id))))
	c.awaitReplicas("alone", map[cluster.BrokerID]int{victim.id: 1})
	producer := c.client(toChosenPartition)
	c.write(producer, cluster.TopicPartition{Topic: "alone"}, "kept")
	c.mu.Lock()
	c.frozen = victim.config.LogDirs[0] + string(filepath.Separator)
	c.mu.Unlock()
	c.write(producer, tp, "during")
	c.awaitStanding(victim, cluster.Excluded)
	delete(c.brokers, int(victim.id))
	defer func() { c.brokers[int(victim.id)] = victim }()

	must.NoError(t, victim.registry.MarkTopicsDeleted(t.Context(), []string{"deleted"})[0])
	c.createTopic("new", 1, 2, nil)
	joined := c.start(4)
	c.awaitAlive(4)
	moved, err := reassignment("alone", int32(victim.id), 4).RequestWith(t.Context(), c.client())
	must.NoError(t, err)
	if why := moved.Topics[0].Partitions[0].ErrorMessage; why == nil || !strings.Contains(*why, "is unresponsive (disk-hung)") {
		t.Errorf("a move from the victim: %+v", moved.Topics[0])
	}

	asked := c.client().Broker(int(victim.id))
	c.until("the victim lists the present brokers and topics", func() bool {
		all, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), asked)
		return err == nil && len(all.Brokers) == 4 && len(all.Topics) == 3
	})
	c.until("the victim names the new controller", func() bool {
		described, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(t.Context(), asked)
		return err == nil && described.ControllerID == int32(joined.metadata.Image().ControllerID())
	})
	c.until("the victim describes the new topic", func() bool {
		resources := []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "new"}}
		configs, err := (&kmsg.DescribeConfigsRequest{Resources: resources}).RequestWith(t.Context(), asked)
		return err == nil && configs.Resources[0].ErrorCode == 0
	})
	c.until("the victim gets producer ids", func() bool {
		id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), asked)
		return err == nil && id.ErrorCode == 0
	})
	if got := consume(t, c.client(kgo.ConsumeTopics("alone")), 1); string(got[0].Value) != "kept" {
		t.Errorf("read %q", got[0].Value)
	}
}

func (c *silentCluster) awaitTopicOfCoordinators() {
	c.t.Helper()
	_, err := (&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}).RequestWith(c.t.Context(), c.client())
	must.NoError(c.t, err)
	c.await("the topic of the groups", func(image *metadata.Image) bool { return image.AllLed("__consumer_offsets") })
}

// expectOtherLeaders waits until a broker whose disk hangs names others as controller, leaders and coordinators.
func expectOtherLeaders(c *silentCluster, victim *Broker, asked *kgo.Broker) {
	c.t.Helper()
	other := func(id int32) bool { return id > 0 && id != int32(victim.id) }
	c.until("the victim names other leaders", func() bool {
		request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
		response, err := request.RequestWith(c.t.Context(), asked)
		return err == nil && other(response.ControllerID) && len(response.Topics[0].Partitions) == 3 &&
			!slices.ContainsFunc(response.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return !other(p.Leader) })
	})
	c.until("the victim names other coordinators", func() bool {
		response, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"a", "b", "c"}}).RequestWith(c.t.Context(), asked)
		return err == nil && len(response.Coordinators) == 3 &&
			!slices.ContainsFunc(response.Coordinators, func(found kmsg.FindCoordinatorResponseCoordinator) bool { return !other(found.NodeID) })
	})
}

func TestMarkersDoNotWaitForAReplacedLeader(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	producer := c.client(toChosenPartition, kgo.TransactionalID("payer"))
	if _, _, err := producer.ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	coordinator := c.leader("__transaction_state", 0)
	tp := cluster.TopicPartition{Topic: "t"}
	for c.leader("t", tp.Partition) == coordinator {
		tp.Partition++
	}
	must.NoError(t, producer.BeginTransaction())
	c.write(producer, tp, "paid")
	victim := c.brokers[c.leader("t", tp.Partition)]
	// The victim must not hold up the decision, or the markers would only be sent after it was replaced.
	if err := c.brokers[coordinator].askController(t.Context(),
		reassignment("__transaction_state", int32(coordinator), int32(6-coordinator)-int32(victim.id))); err != nil {
		t.Fatal(err)
	}
	c.await("two replicas of the transactions", func(image *metadata.Image) bool {
		return len(image.Topic("__transaction_state").Partitions[0].Replicas) == 2
	})
	c.cutOff(victim)
	must.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	c.awaitReplaced(victim)
	c.expect("paid")
}

func reassignment(topic string, replicas ...int32) *kmsg.AlterPartitionAssignmentsRequest {
	return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 30_000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
	}}}
}

// The witness is stopped, and the test sets the standing.
func TestReplacedBrokerSendsClientsToTheOthers(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	c.createTopic("single", 3, 1, nil)
	c.awaitTopicOfCoordinators()
	victim, _ := c.pick(true)
	victim.witness.Stop()
	others := slices.DeleteFunc([]cluster.BrokerID{1, 2, 3}, func(id cluster.BrokerID) bool { return id == victim.id })
	ofTopics := func(names ...string) kmsg.Request {
		request := &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{}}
		for _, name := range names {
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		return request
	}
	settings := func(kind kmsg.ConfigResourceType, name string) kmsg.Request {
		return &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	}
	for _, test := range []struct {
		name    string
		request kmsg.Request
		upTo    cluster.Standing // the worst in which it answers
	}{
		{"the brokers", ofTopics(), cluster.Isolated},
		{"a topic of which it has an only replica", ofTopics("t", "single"), cluster.Isolated},
		{"a topic that the others can lead", ofTopics("t"), cluster.Doubtful},
		{"a topic that may be new", ofTopics("single", "new"), cluster.Doubtful},
		{"a coordinator", &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"g"}}, cluster.Doubtful},
		{"a topic's settings", settings(kmsg.ConfigResourceTypeTopic, "t"), cluster.Doubtful},
		{"its own settings", settings(kmsg.ConfigResourceTypeBroker, fmt.Sprint(victim.id)), cluster.Excluded},
	} {
		for _, standing := range []cluster.Standing{cluster.Doubtful, cluster.Isolated, cluster.Excluded} {
			victim.replicas.SetStatus(health.Status{Standing: standing, Silent: others})
			_, err := c.connect(victim.Endpoints()[0].Address(), "test").Do(t.Context(), test.request)
			if answers := standing <= test.upTo; answers != (err == nil) {
				t.Errorf("asked for %s, a broker that is %v should answer: %v, and the error is %v", test.name, standing, answers, err)
			}
			if ready, reason := victim.Ready(); ready != (standing == cluster.Doubtful) || ready != victim.speaksForCluster() {
				t.Errorf("a controller that is %v: %s; it has the cluster's metrics: %v", standing, reason, victim.speaksForCluster())
			}
		}
	}

	victim.replicas.SetStatus(health.Status{Standing: cluster.Isolated, Silent: others})
	create := &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}}
	created, err := c.connect(victim.Endpoints()[0].Address(), "test").Do(t.Context(), create)
	if must.NoError(t, err); created.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode != kerr.NotController.Code {
		t.Errorf("an isolated controller answers %+v", created)
	}
	for _, asks := range []bool{true, false} {
		request := &kmsg.MetadataRequest{Version: 12}
		if asks {
			request.UnknownTags.Set(journal.TroubleTag, nil)
		}
		response, err := c.connect(victim.Endpoints()[0].Address(), "test").Do(t.Context(), request)
		must.NoError(t, err)
		if text, _ := cluster.Tagged(&response.(*kmsg.MetadataResponse).UnknownTags, journal.TroubleTag); asks != (string(text) == `{"isolated":true}`) {
			t.Errorf("a client that asks for trouble (%v) gets %q", asks, text)
		}
	}
}

// The state is written as an unclean election would. No controller can tell the old leader, and it needs no follower.
func TestAnExcludedLeaderFindsOutThatItWasReplaced(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newSilentCluster(t)
	c.createTopic("alone", 3, 1, nil)
	victim, _ := c.pick(false)
	tp := cluster.TopicPartition{Topic: "alone"}
	for c.leader("alone", tp.Partition) != int(victim.id) {
		tp.Partition++
	}
	c.cutOff(victim)
	c.awaitStanding(victim, cluster.Excluded)
	if !victim.replicas.MayLead(tp) {
		t.Fatal("it does not serve its only replica")
	}
	state := fmt.Appendf(nil, `{"controller_epoch":1,"leader":%d,"version":1,"leader_epoch":9,"isr":[%[1]d]}`, victim.id%3+1)
	must.NoError(t, victim.session.Client().Do(t.Context(), zkclient.SetData(registry.StatePath(tp), state, registry.AnyVersion)).Err)
	c.until("the old leader stops", func() bool { return !victim.replicas.MayLead(tp) })
}
