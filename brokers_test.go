package understudy

import (
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

func TestBrokersCountFromZero(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 3, Faults: true, Properties: map[string]string{"broker.id": "0"}})
	if ids := cluster.BrokerIDs(); !slices.Equal(ids, []int{0, 1, 2}) {
		t.Fatal("the ids are", ids)
	}
	must.NoError(t, cluster.CreateTopic(t.Context(), Topic{Name: "orders", Replicas: 3}))
	if _, err := cluster.Provoke(t.Context(), Fault{Kind: Kill, Broker: 3}); err == nil || !strings.Contains(err.Error(), "are 0 to 2") {
		t.Error("a kill of broker 3:", err)
	}
	writer := producer(t, cluster)
	expect := func(fault Fault, did string) ProvokedFault {
		t.Helper()
		provoked := provoke(t, cluster, fault)
		if !strings.HasSuffix(provoked.Did[0], did) {
			t.Errorf("%+v has done %q", fault, provoked.Did)
		}
		return provoked
	}

	// A fault for broker 0 spares the others.
	expect(Fault{Kind: MoveLeader, Topic: "orders", Broker: 1}, "to 1")
	provoke(t, cluster, Fault{Kind: Refuse, Request: "Produce", Error: "NOT_ENOUGH_REPLICAS", OnlyBroker: true})
	produce(t, writer, "to broker 1")
	if did := cluster.Faults()[1].Did; len(did) > 0 {
		t.Error("the fault for broker 0:", did)
	}
	expect(Fault{Kind: MoveLeader, Topic: "orders", OnlyBroker: true}, "from broker 1 to 0")
	produce(t, writer, "to broker 0")
	if did := cluster.Faults()[1].Did; len(did) != 1 || !strings.HasPrefix(did[0], "broker 0: Produce") {
		t.Error("the fault for broker 0:", did)
	}

	killed := expect(Fault{Kind: Kill, Topic: "orders"}, "killed broker 0, the leader of orders-0")
	produce(t, writer, "without broker 0")
	must.NoError(t, cluster.RemoveFault(t.Context(), killed.ID))
	expect(Fault{Kind: Pause, OnlyBroker: true}, "paused broker 0")
	expect(Fault{Kind: Resume, OnlyBroker: true}, "resumed broker 0")
	must.NoError(t, cluster.KillBroker(0))
	heal(t, cluster)
	produce(t, writer, "after Heal")
}

func TestFirstBrokerHasAnyID(t *testing.T) {
	longtest.Slow(t)
	cluster := start(t, Config{Data: t.TempDir(), Brokers: 2, Faults: true, Properties: map[string]string{"broker.id": "101"}})
	must.NoError(t, cluster.CreateTopic(t.Context(), Topic{Name: "orders", Replicas: 2}))
	if killed := provoke(t, cluster, Fault{Kind: Kill, Topic: "orders"}).Broker; killed != 101 && killed != 102 {
		t.Error("the leader was broker", killed)
	}
	heal(t, cluster)
	produce(t, producer(t, cluster), "after Heal")
}
