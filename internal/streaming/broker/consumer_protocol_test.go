package broker

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/metric"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// TestGroupMigratesWhileItIsRead: a member of the consumer protocol joins a classic one and takes half of
// its partitions. Then each reads alone, and the group has the protocol of its members.
func TestGroupMigratesWhileItIsRead(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{"group.consumer.heartbeat.interval.ms": "20"})
	c.createTopic("t", 6, 1, nil)
	producer, total := c.client(), 0
	produce := func() {
		produceNumbers(t, producer, "t", total, total+100)
		total += 100
	}
	join := func(options ...kgo.Opt) *groupReader { return c.groupReader("g", "t", options...) }
	expect := func(protocol string) {
		t.Helper()
		groups, code := c.brokers[1].groups.List()
		if code != nil || len(groups) != 1 || groups[0].Type != protocol {
			t.Errorf("groups %v, %v; want %s", groups, code, protocol)
		}
	}
	produce()
	old := join()
	awaitReaders(t, "the classic member reads all", func() bool { return len(old.read) == total && old.assigned == 6 }, old)
	expect("classic")
	next := join(kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	awaitReaders(t, "three partitions each", func() bool { return old.assigned == 3 && next.assigned == 3 }, old, next)
	expect("consumer")
	counted := slices.ContainsFunc(c.brokers[1].Metrics(), func(m metric.Metric) bool { return m.Name == "kafka_consumergroup_members" && m.Value == 2 })
	if !counted {
		t.Error("the metrics do not have both members")
	}
	produce()
	awaitReaders(t, "both read", func() bool { return len(old.read)+len(next.read) == total && len(next.read) > 0 }, old, next)
	next.client.Close()
	awaitReaders(t, "the classic member takes over", func() bool { return old.assigned == 6 }, old)
	expect("classic")
	next = join(kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	awaitReaders(t, "three partitions each again", func() bool { return old.assigned == 3 && next.assigned == 3 }, old, next)
	old.client.Close()
	awaitReaders(t, "the new member takes over", func() bool { return next.assigned == 6 }, next)
	expect("consumer")
}

// A broker of ours is replaced by Apache's while no client asks. A producer that is restarted then must not be offered
// the transactions of Kafka 4.
func TestABrokerThatReturnsMayBeApaches(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 2, nil)
	mixed := zkmode.NewMixedCluster(c.brokers[1].zk)
	c.until("the registrations are read", func() bool { return mixed.Check() == nil })
	c.shutdown(2)
	c.awaitAlive(1)
	c.registerApacheBroker(2)
	c.awaitAlive(2)
	if _, ours := mixed.Features(); ours {
		t.Error("the broker counts as ours")
	}
}

// TestNothingOfKafka4NextToApacheBrokers registers a broker as Apache's do. While it is there, members of
// the consumer protocol are refused, and told why, and producers use the transactions of Kafka 3.9.
func TestNothingOfKafka4NextToApacheBrokers(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	client := c.client()
	// join returns the response that is not "try again".
	join := func() *kmsg.ConsumerGroupHeartbeatResponse {
		t.Helper()
		for {
			request := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			request.Group, request.MemberID, request.RebalanceTimeoutMillis = "g", "member", 1000
			request.SubscribedTopicNames, request.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			response, err := request.RequestWith(t.Context(), client)
			must.NoError(t, err)
			if response.ErrorCode != kerr.CoordinatorLoadInProgress.Code {
				return response
			}
		}
	}
	newest := int64(0)
	expectTransactions := func(version int16) {
		t.Helper()
		request := kmsg.NewPtrApiVersionsRequest()
		request.ClientSoftwareName, request.ClientSoftwareVersion = "test", "1"
		response, err := request.RequestWith(t.Context(), client)
		must.NoError(t, err)
		got := int16(0)
		for _, feature := range response.FinalizedFeatures {
			got = feature.MaxVersionLevel
		}
		if got != version || response.FinalizedFeaturesEpoch < newest {
			t.Errorf("transactions of version %d, want %d; epoch %d after %d", got, version, response.FinalizedFeaturesEpoch, newest)
		}
		newest = response.FinalizedFeaturesEpoch + 1 // only a change has to be newer
	}
	if response := join(); response.ErrorCode != 0 {
		t.Fatalf("without Apache's broker: %v", kerr.ErrorForCode(response.ErrorCode))
	}
	expectTransactions(2)
	c.registerApacheBroker(9)
	c.awaitAlive(2)
	if response := join(); response.ErrorCode != kerr.UnsupportedVersion.Code || !strings.Contains(*response.ErrorMessage, "Broker 9 runs Apache Kafka") {
		t.Errorf("next to Apache's broker: %+v", response)
	}
	expectTransactions(0)

	// It is down, and has a replica. That is all that a broker knows which starts in that time.
	c.createTopic("both", 1, 2, nil)
	must.NoError(t, c.brokers[1].registry.DeleteTree(t.Context(), nil, registry.BrokerPath(9)))
	c.awaitAlive(1)
	if response := join(); response.ErrorCode != kerr.UnsupportedVersion.Code {
		t.Errorf("while Apache's broker is down: %v", kerr.ErrorForCode(response.ErrorCode))
	}
	late := zkmode.NewMixedCluster(c.brokers[1].zk)
	c.until("the registrations are read", func() bool { return !errors.Is(late.Check(), kerr.CoordinatorLoadInProgress) })
	if _, ours := late.Features(); ours {
		t.Error("a broker that has not seen Apache's offers the transactions of Kafka 4")
	}

	moved, err := kadm.NewClient(client).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"both": {0: {1}}})
	if err = errors.Join(err, moved.Error()); err != nil {
		t.Fatal(err)
	}
	c.await("the replica is gone", func(image *metadata.Image) bool { return len(image.Topic("both").Partitions[0].Replicas) == 1 })
	if response := join(); response.ErrorCode != 0 {
		t.Errorf("after Apache's broker has left: %v", kerr.ErrorForCode(response.ErrorCode))
	}
}
