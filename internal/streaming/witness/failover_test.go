package witness

import (
	"testing"
	"testing/synctest"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// freezeSecond lets broker 1 hear its peers. Then new connections to some are refused, and broker 2 stands still.
func freezeSecond(t *testing.T, v *view, refused ...int32) (*Witness, *firewall) {
	w, network := connectedWitness(t), newFirewall()
	w.config.Network, w.config.OnBrokenLinks = network, func([]journal.Silence) {}
	w.config.ReplaceController = func(cluster.BrokerEpoch, bool) {}
	w.follow(t.Context(), v)
	runFor(t, w, proofLasts)
	if dials := int(network.dials.Load()); dials != len(w.peers) {
		t.Errorf("%d connections to %d peers that are well", dials, len(w.peers))
	}
	network.refused.Store(&refused)
	network.frozen.Store(2)
	return w, network
}

func TestAReportNeedsANewConnection(t *testing.T) {
	for name, test := range map[string]struct {
		brokers int32
		refused []int32
		reports []journal.Silence
		want    string
	}{
		"new connections work":        {3, nil, nil, "[2 silent]"},
		"none works":                  {3, []int32{2, 3}, nil, "[]"},
		"one of three works":          {5, []int32{2, 3, 4}, nil, "[2 silent]"},
		"there is no third broker":    {2, []int32{2}, nil, "[2 silent]"},
		"another witness has a proof": {3, []int32{2, 3}, []journal.Silence{{Witness: 3, Broker: 2, BrokerEpoch: 20}}, "[2 silent]"},
		"its own report is no proof":  {3, []int32{2, 3}, []journal.Silence{{Witness: 2, Broker: 2, BrokerEpoch: 20}}, "[]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := viewOf(test.brokers)
			w, _ := freezeSecond(t, v, test.refused...)
			v.reports = test.reports
			if runFor(t, w, 1+ticksPerTimeout); describe(*w.wanted.Load()) != test.want {
				t.Errorf("%s: it reports %s, want %s", name, describe(*w.wanted.Load()), test.want)
			}
		})
	}
}

func TestTheLastConnectionToAPausedBrokerIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, network := freezeSecond(t, viewOf(3), 2, 3)
		runFor(t, w, withheldMax)
		network.frozen.Store(0)
		w.peer(2).mu.connection.(*openConnection).release()
		if runFor(t, w, 1); len(w.silent) > 0 {
			t.Errorf("it does not hear %v", w.silent)
		}
	})
}

func TestAWithheldReportFollowsTheRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, network := freezeSecond(t, viewOf(3), 2, 3)
		runFor(t, w, proofLasts)
		network.refused.Store(new([]int32))
		if runFor(t, w, proofLasts); describe(*w.wanted.Load()) != "[2 silent]" {
			t.Errorf("it reports %s", describe(*w.wanted.Load()))
		}
	})
}

func TestAReportWaitsOnlyForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := freezeSecond(t, viewOf(3), 2, 3)
		if runFor(t, w, 1+ticksPerTimeout+withheldMax); describe(*w.wanted.Load()) != "[2 silent]" {
			t.Errorf("it reports %s", describe(*w.wanted.Load()))
		}
	})
}

// Broker 1 has a new session. Its witness has not yet detected that its peers are unreachable.
func TestOnlyABrokerThatConnectsTakesOverForABrokenLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, network, v, takes := connectedWitness(t), newFirewall(), viewOf(3), false
		v.reports = []journal.Silence{{Witness: 2, Broker: 3, BrokerEpoch: 30, Follower: true}}
		w.config.Network, w.config.OnBrokenLinks = network, func([]journal.Silence) {}
		w.config.Controller = func() cluster.BrokerID { return 2 }
		w.config.ReplaceController = func(cluster.BrokerEpoch, bool) { takes = true }
		network.refused.Store(&[]int32{2, 3})
		w.follow(t.Context(), v)
		if runFor(t, w, brokenAfter+1); takes {
			t.Fatal("it takes the role")
		}
		network.refused.Store(new([]int32))
		if runFor(t, w, brokenAfter); !takes {
			t.Error("it does not take the role after the repair")
		}
	})
}
