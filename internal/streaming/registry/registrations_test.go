package registry

import (
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

func TestOnlyNewRegistrationsAreRead(t *testing.T) {
	for _, size := range []int{3, 30} {
		client, _ := connect(t, ensemble(t))
		store := &countingStore{Store: client}
		r := New(store, nil)
		must.NoError(t, r.EnsurePaths(t.Context()))
		register := func(id cluster.BrokerID) {
			client.Do(t.Context(), zkclient.Delete(BrokerPath(id), AnyVersion))
			must.NoError(t, client.Do(t.Context(), zkclient.CreateEphemeral(BrokerPath(id), []byte(`{"version":1,"host":"h","port":1}`))).Err)
		}
		var last Registrations
		expect := func(what string, returned cluster.BrokerID, requests int) {
			t.Helper()
			all, err := r.Brokers(t.Context(), false)
			must.NoError(t, err)
			store.count = 0
			last, err = r.RegistrationsSince(t.Context(), last, func(id cluster.BrokerID) bool { return id == returned })
			same := slices.EqualFunc(last.Brokers, all, func(a, b cluster.Broker) bool { return a.Epoch == b.Epoch })
			if !same || len(all) < size || store.count != requests || err != nil {
				t.Errorf("%s, among %d: current %v, after %d requests: %v", what, size, same, store.count, err)
			}
		}
		for id := range cluster.BrokerID(size) {
			register(id)
		}
		expect("at first", cluster.NoBroker, 2+size)
		expect("no change", cluster.NoBroker, 2)
		register(1)
		expect("one has returned", 1, 3)
		register(2)
		register(1)
		expect("another one has returned unnoticed", 1, 4+size)
		register(100)
		expect("a new one", cluster.NoBroker, 3)
	}
}

func TestABrokerReadsOnlySomeClocks(t *testing.T) {
	client, _ := connect(t, ensemble(t))
	store := &countingStore{Store: client}
	r := New(store, nil)
	must.NoError(t, r.ensure(t.Context(), []string{pathOwn}))
	for id := range 3 * otherClocksMax {
		store.count = 0
		_, others, err := r.ExchangeClocks(t.Context(), cluster.BrokerID(id), int64(id))
		if want := min(id, otherClocksMax); len(others) != want || store.count != want+4 || err != nil {
			t.Errorf("broker %d: %d clocks with %d requests: %v", id, len(others), store.count, err)
		}
	}
}
