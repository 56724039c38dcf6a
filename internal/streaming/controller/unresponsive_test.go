package controller

import (
	"slices"
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

func TestADeadFollowerLeavesTheISRWhenItsLeaderRespondsAgain(t *testing.T) {
	w := newWorld(t)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.returned(id)
	}
	w.addTopic("t", ids(2, 3))
	w.electedCore(1)
	w.step(judged(journal.Verdict{{Broker: 2, Epoch: w.epochOf(2)}, {Broker: 3, Epoch: w.epochOf(3)}}))
	w.unregister(3)
	w.step(brokersChanged{})
	wantState(t, w, 2, 0, 2, 3)
	w.step(judged(journal.Verdict{}))
	wantState(t, w, 2, 1, 2)
}

// Its log may be shorter than before. In the same epoch, it would give offsets that others have to other records.
func TestARestartedLeaderThatIsUnresponsiveDoesNotKeepItsEpoch(t *testing.T) {
	w := newWorld(t)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.returned(id)
	}
	w.addTopic("t", ids(2, 3))
	w.electedCore(1)
	w.unregister(2)
	w.unregister(3)
	w.returned(2)
	w.newVerdict = journal.Verdict{{Broker: 2, Epoch: w.epochOf(2)}}
	w.electedCore(1)
	wantState(t, w, cluster.NoBroker, 1, 2, 3)
	w.step(judged(journal.Verdict{}))
	if asked := w.tellLogEnds(nil, nil); len(asked) != 1 || w.state("t", 0).Leader >= 0 {
		t.Errorf("when it responds, %v are asked, and the state is %+v", asked, w.state("t", 0))
	}
}

// A broker with a closed port still fetches, so its leaders ask again and again.
func TestARefusedFollowerFillsNoQueue(t *testing.T) {
	w, _ := threeOf(t, (*world).returned)
	w.step(judged(journal.Verdict{{Broker: 3, Epoch: w.epochOf(3)}}))
	state := w.state("t", 0)
	w.sends = nil
	w.step(alterRequest(w, state.Leader, state.LeaderEpoch, state.PartitionEpoch, append(state.ISR, 3)...))
	if len(w.sends) > 0 || slices.Contains(w.state("t", 0).ISR, 3) {
		t.Errorf("%d requests to brokers, and the state is %+v", len(w.sends), w.state("t", 0))
	}
}

func TestNoRebalanceToABrokerThatMayStillStandAside(t *testing.T) {
	w := newFailingWorld(t, nil)
	w.confirmRoles(2)
	w.silence(1)
	w.silence()
	w.step(alterRequestFor(w, w.core.topics["t"].partitions[0], ids(2, 3, 1)))
	w.step(rebalanceTicked{})
	w.wantLeader("just after its verdict", 2)
	w.now = w.now.Add(standsAsideMax)
	w.step(rebalanceTicked{})
	w.wantLeader("later", 1)
}
