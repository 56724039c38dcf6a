package understudy

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
)

// orders creates the topic with two partitions, and returns a client for a chosen partition.
func orders(t *testing.T, cluster *Cluster, factor int16, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	one := producer(t, cluster, append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if _, err := kadm.NewClient(one).CreateTopic(t.Context(), 2, factor, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	return one
}

// fetchCounter announces each Fetch that a client has sent.
type fetchCounter chan struct{}

func (c fetchCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == int16(kmsg.Fetch) {
		c <- struct{}{}
	}
}

// awaitIdleSession returns when the reader has both partitions in its session, has read all records, and has sent
// its next Fetch. It adds the partitions one by one, and only a new record ends its wait in between.
func awaitIdleSession(t *testing.T, writer, reader *kgo.Client, sent fetchCounter) {
	t.Helper()
	unread, seen := 0, map[int32]bool{}
	for <-sent; len(seen) < 2 || unread > 0; <-sent {
		if len(seen) < 2 {
			if err := writer.ProduceSync(t.Context(), &kgo.Record{Partition: 0}, &kgo.Record{Partition: 1}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			unread += 2
		}
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		unread -= fetches.NumRecords()
		fetches.EachRecord(func(record *kgo.Record) { seen[record.Partition] = true })
	}
}

// A consumer at the end of a topic waits in a Fetch of its session, which names no topic. It must get the error, and
// not the next record.
func TestFaultOfWaitingConsumer(t *testing.T) {
	longtest.Slow(t)
	for name, fault := range map[string]Fault{
		"topic": {Topic: "orders"}, "client": {Client: "reader"}, "partition": {Topic: "orders", OnlyPartition: true},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := start(t, Config{Data: t.TempDir(), Faults: true})
			writer, sent := orders(t, cluster, 1), make(fetchCounter, 1000)
			reader := client(t, kgo.SeedBrokers(cluster.Kafka()...), kgo.ConsumeTopics("orders"), kgo.ClientID("reader"),
				kgo.FetchMaxWait(time.Hour), kgo.WithHooks(sent))
			awaitIdleSession(t, writer, reader, sent)
			fault.Kind, fault.Request, fault.Error = Refuse, "Fetch", "TOPIC_AUTHORIZATION_FAILED"
			provoke(t, cluster, fault)
			produce(t, writer, "after")
			fetches := reader.PollFetches(t.Context())
			failures := fetches.Errors()
			if fetches.NumRecords() > 0 || len(failures) == 0 || !errors.Is(failures[0].Err, kerr.TopicAuthorizationFailed) {
				t.Fatalf("got %d records and %v", fetches.NumRecords(), failures)
			}
			if name == "partition" && (len(failures) > 1 || failures[0].Partition != 0) {
				t.Errorf("got %v", failures)
			}
		})
	}
}

// The other partitions of the same request are served.
func TestFaultOfOnePartition(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Faults: true})
	writer := orders(t, cluster, 1, kgo.ProducerLinger(time.Minute))
	both := func() (errs [2]error) {
		for number := range errs {
			writer.Produce(t.Context(), &kgo.Record{Partition: int32(number)}, func(_ *kgo.Record, err error) { errs[number] = err })
		}
		if err := writer.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		return errs
	}
	both()
	refusal := provoke(t, cluster, Fault{Kind: Refuse, Request: "Produce", Topic: "orders", Partition: 1, Error: "INVALID_RECORD", Count: 100})
	provoke(t, cluster, Fault{Kind: Refuse, Request: "OffsetCommit", Group: "g", Topic: "orders", OnlyPartition: true, Error: "OFFSET_METADATA_TOO_LARGE"})
	if errs := both(); errs[0] != nil || !errors.Is(errs[1], kerr.InvalidRecord) {
		t.Errorf("got %v", errs)
	}
	if err := cluster.RemoveFault(t.Context(), refusal.ID); err != nil {
		t.Fatal(err)
	}
	if errs := both(); errs != [2]error{} {
		t.Errorf("without the fault: %v", errs)
	}
	if err := cluster.RemoveFault(t.Context(), refusal.ID); !errors.Is(err, ErrNoFault) {
		t.Errorf("a second removal: %v", err)
	}
	admin := kadm.NewClient(writer)
	ends, err := admin.ListEndOffsets(t.Context(), "orders")
	if err != nil || ends["orders"][0].Offset != 3 || ends["orders"][1].Offset != 2 {
		t.Fatalf("got %v and %v", ends, err)
	}
	if err := admin.CommitAllOffsets(t.Context(), "other", ends.Offsets()); err != nil {
		t.Errorf("another group: %v", err)
	}
	results, err := admin.CommitOffsets(t.Context(), "g", ends.Offsets())
	if err != nil || !errors.Is(results["orders"][0].Err, kerr.OffsetMetadataTooLarge) || results["orders"][1].Err != nil {
		t.Errorf("got %v and %v", results, err)
	}
}

// placement returns the leader and the replicas of all partitions, according to each broker.
func placement(t *testing.T, cluster *Cluster, asking *kgo.Client) (lines []string) {
	t.Helper()
	for id := range cluster.Kafka() {
		response, err := asking.Broker(id+1).RetriableRequest(t.Context(), kmsg.NewPtrMetadataRequest())
		if err != nil {
			t.Fatal(err)
		}
		for _, topic := range response.(*kmsg.MetadataResponse).Topics {
			for _, p := range topic.Partitions {
				lines = append(lines, fmt.Sprint(*topic.Topic, p.Partition, p.Leader, p.Replicas))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func TestHealRestoresLeaders(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 3, Faults: true, Properties: map[string]string{
		"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
	}})
	writer := orders(t, cluster, 3, kgo.TransactionalID("payments"))
	coordinators := func() map[string]int {
		request := kmsg.NewPtrFindCoordinatorRequest()
		found := map[string]int{}
		for kind, key := range []string{"billing", "payments"} {
			for request.CoordinatorType, request.CoordinatorKey = int8(kind), key; found[key] < 1; {
				if response, err := request.RequestWith(t.Context(), writer); err == nil {
					found[key] = int(response.NodeID)
				}
			}
		}
		return found
	}
	first := coordinators()
	var before []string
	for len(before) != 3*8 || len(slices.Compact(slices.Clone(before))) != 8 { // until all brokers agree
		before = placement(t, cluster, writer)
	}
	for _, fault := range []Fault{
		{Kind: Kill, Topic: "orders"}, {Kind: MoveLeader, Topic: "orders", Partition: 1},
		{Kind: Kill, Group: "billing"}, {Kind: MoveLeader, Group: "billing"}, {Kind: Restart, TransactionalID: "payments"},
	} {
		provoked := provoke(t, cluster, fault)
		if id, named := first[fault.Group+fault.TransactionalID]; named && (provoked.Broker == id) == (fault.Kind == MoveLeader) {
			t.Errorf("the coordinator is broker %d: %+v", id, provoked)
		}
		heal(t, cluster)
		if after := placement(t, cluster, writer); !slices.Equal(after, before) {
			t.Fatalf("%+v\nbefore: %v\nhealed: %v", fault, before, after)
		}
	}
}

// During an outage of the ensemble, leaders continue to take records.
func TestOutageOfEnsemble(t *testing.T) {
	longtest.Slow(t)
	cluster := faulty(t)
	writer := orders(t, cluster, 3)
	produce(t, writer, "before")
	outage := provoke(t, cluster, Fault{Kind: StopEnsemble})
	if socket, err := net.Dial("tcp", cluster.ZooKeeper()); err == nil {
		t.Errorf("the ensemble accepts connections (%v)", socket.Close())
	}
	produce(t, writer, "during")
	for _, fault := range []Fault{{Kind: StopEnsemble}, {Kind: Restart, Broker: 1}, {Kind: MoveLeader, Topic: "orders"}} {
		if _, err := cluster.Provoke(t.Context(), fault); err == nil || !strings.Contains(err.Error(), "ensemble does not run") {
			t.Errorf("%+v: %v", fault, err)
		}
	}
	if err := cluster.RemoveFault(t.Context(), outage.ID); err != nil {
		t.Fatal(err)
	}
	provoke(t, cluster, Fault{Kind: StopEnsemble})
	provoke(t, cluster, Fault{Kind: Kill, Topic: "orders"})
	heal(t, cluster)
	produce(t, writer, "after")
	if ends, err := kadm.NewClient(writer).ListEndOffsets(t.Context(), "orders"); err != nil || ends["orders"][0].Offset != 3 {
		t.Errorf("got %v and %v", ends, err)
	}
	select {
	case <-cluster.Done():
		t.Error(cluster.Err())
	default:
	}
	provoke(t, cluster, Fault{Kind: StopEnsemble}) // the cluster can stop nevertheless
}

// All brokers have lost their sessions, and none knows that yet.
func TestHealAfterAllBrokersWerePaused(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 3, Faults: true})
	writer := orders(t, cluster, 3)
	heal(t, cluster)
	before := placement(t, cluster, writer)
	for id := 1; id <= 3; id++ {
		provoke(t, cluster, Fault{Kind: Pause, Broker: id})
	}
	if _, err := cluster.Provoke(t.Context(), Fault{Kind: Pause, Broker: 1}); err == nil || !strings.Contains(err.Error(), "paused already") {
		t.Errorf("a second pause: %v", err)
	}
	var epochs []int64
	for id := 1; id <= 3; id++ {
		epochs = append(epochs, int64(cluster.brokers[id-1].Epoch()))
		provoke(t, cluster, Fault{Kind: ExpireSession, Broker: id})
	}
	heal(t, cluster)
	for i, one := range cluster.brokers {
		if int64(one.Epoch()) == epochs[i] {
			t.Errorf("broker %d has not registered again", i+1)
		}
	}
	if after := placement(t, cluster, writer); !slices.Equal(after, before) {
		t.Errorf("before: %q\nafter: %q", before, after)
	}
}
