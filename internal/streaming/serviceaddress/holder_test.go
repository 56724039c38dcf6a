package serviceaddress

import (
	"net/netip"
	"slices"
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

func addressOf(id cluster.BrokerID) journal.ServiceAddress {
	ip := netip.AddrFrom4([4]byte{10, 0, 0, 100 + byte(id)})
	return journal.ServiceAddress{Owner: id, Epoch: cluster.BrokerEpoch(id), Address: netip.AddrPortFrom(ip, 9092), Subnet: netip.PrefixFrom(ip, 24).Masked()}
}

func running(ids ...cluster.BrokerID) *health.View {
	view := &health.View{}
	for _, id := range ids {
		view.Brokers = append(view.Brokers, cluster.Broker{ID: id, Epoch: cluster.BrokerEpoch(id)})
	}
	return view
}

func silent(id cluster.BrokerID, view *health.View) *health.View {
	view.Verdict = append(view.Verdict, journal.UnresponsiveBroker{Broker: id, Epoch: cluster.BrokerEpoch(id), Witnesses: []cluster.BrokerID{8, 9}})
	return view
}

func TestHolder(t *testing.T) {
	one, two, three := addressOf(1), addressOf(2), addressOf(3)
	all, far, heir := declarations{one, two, three}, three, three
	far.Subnet, heir.Address = netip.MustParsePrefix("10.0.1.0/24"), two.Address
	hung, restarted, reused := running(1, 2, 3), running(1, 2, 3), running(1, 3)
	hung.Verdict = journal.Verdict{{Broker: 2, Epoch: 2, Directory: "/data"}}
	restarted.Brokers[1].Epoch = 9
	reused.Brokers[1].Endpoints = []cluster.Endpoint{{Host: "10.0.0.102"}}
	for name, c := range map[string]struct {
		declared declarations
		view     *health.View
		want     cluster.BrokerID
	}{
		"the owner runs":                   {all, running(1, 2, 3), 2},
		"its disk hangs":                   {all, hung, 2},
		"it is silent":                     {all, silent(2, running(1, 2, 3)), 3},
		"it is down":                       {all, running(1, 3), 3},
		"the nearest is silent":            {all, silent(3, running(1, 3)), 1},
		"the nearest lacks the key":        {all[:2], running(1, 3), 1},
		"the nearest is in another subnet": {declarations{one, two, far}, running(1, 3), 1},
		"all are":                          {declarations{far, two}, running(3), cluster.NoBroker},
		"it has returned without the key":  {all, restarted, cluster.NoBroker},
		"a new broker has declared it":     {declarations{one, two, heir}, running(1, 3), cluster.NoBroker},
		"it has become a machine's own":    {all, reused, cluster.NoBroker},
	} {
		if got := c.declared.holder(c.view, two); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestTakers(t *testing.T) {
	type ids = []cluster.BrokerID
	for name, c := range map[string]struct {
		holders ids
		turns   int
		want    ids
	}{
		"the first tries alone":                    {nil, 0, ids{3}},
		"the second joins it":                      {nil, 1, ids{3, 1}},
		"in the end all try":                       {nil, 9, ids{3, 1, 4}},
		"the second has succeeded":                 {ids{1}, 9, ids{1}},
		"two have":                                 {ids{1, 3}, 0, ids{3}},
		"the silent owner's session has not ended": {ids{2}, 0, ids{3}},
	} {
		holdings := []journal.Holding{{ServiceAddress: addressOf(4), Holder: 4}}
		for _, id := range c.holders {
			holdings = append(holdings, journal.Holding{ServiceAddress: addressOf(2), Holder: id})
		}
		if got, _ := takers(addressOf(2), ids{3, 1, 4}, holdings, c.turns); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
