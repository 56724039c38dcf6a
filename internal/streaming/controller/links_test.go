package controller

import (
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// broken makes the event from pairs of digits: the first broker does not hear the second.
func broken(pairs string) healthChanged {
	var links []health.Link
	for pair := range strings.FieldsSeq(pairs) {
		links = append(links, health.Link{Witness: cluster.BrokerID(pair[0] - '0'), Broker: cluster.BrokerID(pair[1] - '0')})
	}
	return healthChanged{&health.Summary{Links: health.NewLinks(links...), RecentLinks: health.NewLinks(links...)}}
}

func judged(verdict journal.Verdict) healthChanged {
	return healthChanged{&health.Summary{Verdict: verdict}}
}

func TestOnlyTransactionCoordinatorsLeaveABrokenLink(t *testing.T) {
	w := newWorld(t)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.register(id)
	}
	w.addTopic("t", ids(1, 2, 3))
	w.addTopic(cluster.TransactionsTopic, ids(1, 2, 3), ids(2, 1, 3), ids(3, 1, 2), ids(1, 2))
	w.electedCore(3)
	w.step(broken("12"))
	w.step(broken("12"))
	for number, want := range []cluster.PartitionState{{Leader: 3, LeaderEpoch: 1}, {Leader: 3, LeaderEpoch: 1}, {Leader: 3}, {Leader: 1}} {
		if got := w.state(cluster.TransactionsTopic, int32(number)); got.Leader != want.Leader || got.LeaderEpoch != want.LeaderEpoch {
			t.Errorf("partition %d: %+v, want leader %d in epoch %d", number, got, want.Leader, want.LeaderEpoch)
		}
	}
	if got := w.state("t", 0); got.Leader != 1 {
		t.Errorf("another topic's leader has moved: %+v", got)
	}
}

func fiveBrokers(t *testing.T, topic string) *world {
	w := newWorld(t)
	for id := cluster.BrokerID(1); id <= 5; id++ {
		w.register(id)
	}
	w.addTopic(topic, ids(1, 2, 3))
	w.electedCore(5)
	return w
}

func TestLeaderThatItsFollowersDoNotHearIsReplaced(t *testing.T) {
	for _, test := range []struct {
		name, topic, links string
		leader             cluster.BrokerID
		isr                []cluster.BrokerID
	}{
		{"both followers", "t", "21 31 12 13", 2, ids(2, 3)},
		{"they say it alone", "t", "21 31", 2, ids(2, 3)},
		{"a coordinator without a better successor", cluster.TransactionsTopic, "21 31 12 13", 2, ids(2, 3)},
		{"a coordinator whose followers have one broken link each", cluster.TransactionsTopic, "41 51 24 34", 2, ids(2, 3)},
		{"one follower", "t", "21 12", 1, ids(1, 2, 3)},
		{"a follower, and a broker that may coordinate transactions", "t", "31 41 13 14", 2, ids(1, 2, 3)},
		{"the follower that still copies", "t", "21 41 12 14", 3, ids(1, 2, 3)},
		{"two racks do not hear each other", "t", "21 31 12 13 24 34 42 43", 2, ids(2, 3)},
		{"the leader says it alone", "t", "12 13", 1, ids(1, 2, 3)},
		{"the first successor is cut off, too", "t", "21 31 12 32", 3, ids(2, 3)},
		{"no replica hears another", "t", "21 31 12 13 23 32", 1, ids(1, 2, 3)},
		{"the controller could not tell Apache's leader", "t", "21 31 51", 1, ids(1, 2, 3)},
		{"the leader cannot ask to remove a follower", "t", "12 21 15 51", 3, ids(2, 3)},
		{"it reaches all but the controller", "t", "15 51", 1, ids(1, 2, 3)},
		{"the controller could not tell the first successor", "t", "21 31 52", 3, ids(3)},
	} {
		w := fiveBrokers(t, test.topic)
		for id := range w.core.brokers {
			w.core.ours[id], w.core.brokers[id].answered = true, true // so that no ISR is held
		}
		w.core.census = nil
		w.core.brokers[1].Ours = !strings.Contains(test.name, "Apache's")
		w.step(broken(test.links))
		w.step(broken(test.links))
		if got := w.state(test.topic, 0); got.Leader != test.leader || !slices.Equal(got.ISR, test.isr) || got.LeaderEpoch > 1 {
			t.Errorf("%s: %+v, want leader %d with %v", test.name, got, test.leader, test.isr)
		}
	}
}

func TestPreferredLeaderReturnsWhenItsLinksAreWhole(t *testing.T) {
	w := fiveBrokers(t, cluster.TransactionsTopic)
	for _, step := range []struct {
		links  string
		leader cluster.BrokerID
	}{{"14", 2}, {"", 1}} {
		w.step(broken(step.links))
		w.step(rebalanceTicked{})
		if got := w.state(cluster.TransactionsTopic, 0); got.Leader != step.leader {
			t.Errorf("with the broken links %q: %+v, want leader %d", step.links, got, step.leader)
		}
	}
}

func TestPreferredLeaderWaitsForTheLinksThatItNeeds(t *testing.T) {
	for name, steps := range map[string][]struct {
		links  string
		leader cluster.BrokerID
	}{
		"until the leader hears it":             {{"21", 2}, {"41", 1}},
		"until the controller can tell the ISR": {{"53", 2}, {"52", 2}, {"54", 1}},
	} {
		w := fiveBrokers(t, "t")
		w.step(broken("21 31"))
		must.NoError(t, w.askForISR(2, 3, 1))
		for _, step := range steps {
			w.step(broken(step.links))
			if w.step(rebalanceTicked{}); w.state("t", 0).Leader != step.leader {
				t.Errorf("%s, with the broken links %q: %+v, want leader %d", name, step.links, w.state("t", 0), step.leader)
			}
		}
	}
}

func TestPreferredLeaderWaitsForALinkThatHasJustBroken(t *testing.T) {
	for _, links := range []string{"21", "12"} {
		w := fiveBrokers(t, "t")
		w.step(broken("21 31"))
		must.NoError(t, w.askForISR(2, 3, 1))
		w.step(healthChanged{&health.Summary{RecentLinks: broken(links).Links}})
		if w.step(rebalanceTicked{}); w.state("t", 0).Leader != 2 {
			t.Errorf("with the report %q: %+v, want leader 2", links, w.state("t", 0))
		}
	}
}

func TestALinkMovesNoLeaderToItsOnlyFollower(t *testing.T) {
	w := newFailingWorld(t, nil)
	w.electedCore(2)
	both := broken("12 21")
	both.Verdict = journal.Verdict{{Broker: 3, Epoch: w.epochOf(3)}}
	w.newVerdict = both.Verdict
	w.step(both)
	w.wantLeader("cut off from its follower, the controller", 1)
}

func TestAMemberThatCannotLeadIsNoSecondFollower(t *testing.T) {
	for name, disable := range map[string]func(*world){
		"restarted": func(w *world) { w.unregister(3); w.returned(3) },
		"without room": func(w *world) {
			w.newVerdict = journal.Verdict{{Broker: 3, Epoch: w.epochOf(3), Full: true, Replicas: "t 0"}}
		},
	} {
		w := newFailingWorld(t, nil)
		disable(w)
		w.electedCore(2)
		both := broken("12 21")
		both.Verdict = w.newVerdict
		w.step(both)
		if got := w.state("t", 0); got.Leader != 1 {
			t.Errorf("%s: %+v, want leader 1", name, got)
		}
	}
}
